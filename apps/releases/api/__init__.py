from apps.releases.api.deployments import DeploymentListing, get_deployment, list_deployments
