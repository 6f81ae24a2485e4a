"""Read-only calls to the ECS API."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, ErrorCause
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.shared.aws import AwsClient, get_error_code, get_region

Json = dict[str, Any]
ECS = AwsClient("Amazon ECS", service="ecs", target_prefix="AmazonEC2ContainerServiceV20141113")
MAX_HISTORY = 10  # each task definition in the history costs one request per poll
MAX_PAGES = 2


def get_service_key(access: ConnectionConfig) -> dict[str, str]:
    """Return the request parameters that identify the connection's service."""
    return {name: str(access.settings.get(name) or "").strip() for name in ("cluster", "service")}


def get_resource_name(arn: str) -> str:
    """Return the last part of an ARN, such as `shop:3` for a task definition."""
    return arn.rpartition("/")[2]


def list_names(access: ConnectionConfig, operation: str, key: str, subject: str, **parameters: str) -> Iterator[str]:
    """Yield the names of the resources that a paginated operation lists under `key`."""
    for _ in range(MAX_PAGES):
        page = ECS.call(access, operation, {**parameters, "maxResults": 100}, subject)
        yield from map(get_resource_name, page[key])
        if not page.get("nextToken"):
            return
        parameters["nextToken"] = page["nextToken"]


def describe_service(access: ConnectionConfig) -> Json:
    """Return the service. Raises AccessDeniedError if it does not exist, or if ECS does not control its deployments."""
    key = get_service_key(access)
    subject = sanitise_text(f"The service {key['cluster']}/{key['service']} in {get_region(access)}")
    response = ECS.call(access, "DescribeServices", {"cluster": key["cluster"], "services": [key["service"]]}, subject)
    service: Json | None = next((service for service in response["services"] if service["status"] == "ACTIVE"), None)
    rejected = ErrorCause(ErrorCategory.REJECTED)
    if service is None:
        raise AccessDeniedError(f"{subject} does not exist. Check the region and the names.", cause=rejected)
    controller = service.get("deploymentController", {}).get("type", "ECS")
    if controller != "ECS":
        raise AccessDeniedError(
            f"{subject} uses the {sanitise_text(controller)} deployment controller, so ECS cannot change its task "
            "definition. Roll back in that system, or switch the service to the ECS controller.",
            cause=rejected,
        )
    return service


def list_history(access: ConnectionConfig) -> list[tuple[Json, Json]]:
    """Return recent service deployments, oldest first, each with the service revision that it deployed."""
    subject = "The service's deployment history"
    page = ECS.call(access, "ListServiceDeployments", {**get_service_key(access), "maxResults": MAX_HISTORY}, subject)
    deployments = sorted(page["serviceDeployments"], key=lambda deployment: deployment["createdAt"])
    if not deployments:
        return []
    includes_oldest = not page.get("nextToken")
    if includes_oldest:  # ECS keeps only 90 days of deployments, so add the revisions that the oldest one replaced
        deployments = _list_predecessors(access, deployments[0], subject) + deployments

    arns = list(dict.fromkeys(deployment["targetServiceRevisionArn"] for deployment in deployments))
    response = ECS.call(access, "DescribeServiceRevisions", {"serviceRevisionArns": arns}, subject)
    revisions = {revision["serviceRevisionArn"]: revision for revision in response["serviceRevisions"]}
    history = []
    for deployment in deployments:
        if revision := revisions.get(deployment["targetServiceRevisionArn"]):
            history.append((deployment, revision))
    return history


def describe_task_definition(access: ConnectionConfig, name: str) -> Json | None:
    """Return a revision, or a family's latest active one. Returns None if it has been deleted."""
    call = ECS.build_call("DescribeTaskDefinition", {"taskDefinition": name})
    response = ECS.read(access, "/", method="POST", **call)
    if response.status == 400 and get_error_code(response) == "ClientException":
        return None
    if not response.ok:
        raise ECS.build_read_error(access, response, f"The task definition {sanitise_text(get_resource_name(name))}")
    definition: Json = response.json()["taskDefinition"]
    return definition


def _list_predecessors(access: ConnectionConfig, oldest: Json, subject: str) -> list[Json]:
    """Return stub deployments for the service revisions that the `oldest` listed deployment replaced.

    ECS lists only the last 90 days of deployments, so those revisions would otherwise be missing from the history.
    """
    body = {"serviceDeploymentArns": [oldest["serviceDeploymentArn"]]}
    details = ECS.call(access, "DescribeServiceDeployments", body, subject)["serviceDeployments"]
    sources = [source for detail in details for source in detail.get("sourceServiceRevisions", [])]
    return [{"targetServiceRevisionArn": source["arn"]} for source in sources[:MAX_HISTORY]]
