"""The details with which audit events name an environment or a deployment."""

from typing import TypedDict

from apps.deployments.models import Deployment, Environment


class EnvironmentNames(TypedDict):
    environment: str
    service: str


class DeploymentNames(EnvironmentNames):
    version: str


def get_environment_names(environment: Environment) -> EnvironmentNames:
    return {"environment": environment.name, "service": environment.service.name}


def get_deployment_names(deployment: Deployment) -> DeploymentNames:
    return {"version": deployment.version, **get_environment_names(deployment.environment)}
