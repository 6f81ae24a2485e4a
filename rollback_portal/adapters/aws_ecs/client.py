"""Read-only calls to the ECS API."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import batched, islice
from typing import Any

from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, ErrorCause
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.pagination import Page, iter_items
from rollback_portal.sdk.shared.aws import AwsClient, get_error_code, get_region

Json = dict[str, Any]
ECS = AwsClient("Amazon ECS", service="ecs", target_prefix="AmazonEC2ContainerServiceV20141113")
MAX_HISTORY = 10  # each task definition in the history costs one request per poll
PAGE_SIZE, MAX_PAGES = 100, 50
MAX_STOPPED_TASKS = 3 * PAGE_SIZE
TASKS_SUBJECT = "The service's stopped tasks"
HISTORY_SUBJECT = "The service's deployment history"


@dataclass(frozen=True)
class HistoryEntry:
    """A service deployment and the service revision that it deployed."""

    deployment: Json
    revision: Json


def get_service_key(access: ConnectionConfig) -> dict[str, str]:
    """Return the request parameters that identify the connection's service."""
    return {name: str(access.settings.get(name) or "").strip() for name in ("cluster", "service")}


def get_resource_name(arn: str) -> str:
    """Return the last part of an ARN, such as `shop:3` for a task definition."""
    return arn.rpartition("/")[2]


def list_names(access: ConnectionConfig, operation: str, key: str, subject: str, **parameters: str) -> Iterator[str]:
    """Yield the names of the resources that a paginated operation lists under `key`."""
    return map(get_resource_name, _iter_list(access, operation, key, subject, parameters))


def describe_service(access: ConnectionConfig) -> Json:
    """Return the service, which must exist and have its deployments controlled by ECS.

    Otherwise raises AccessDeniedError, the SDK's error for any failed read that a retry cannot fix.
    """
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


def list_deployments(access: ConnectionConfig) -> list[Json]:
    """Return at least the newest MAX_HISTORY service deployments, oldest first. Older ones may be missing."""
    parameters: Json = {**get_service_key(access), "maxResults": PAGE_SIZE}
    first_page = ECS.call(access, "ListServiceDeployments", parameters, HISTORY_SUBJECT)
    deployments = first_page["serviceDeployments"]
    if first_page.get("nextToken"):
        # ECS documents no order, so any page may hold the newest. List them again, but skip those that the first page
        # already shows to be too old. The two listings overlap, so duplicates are removed below.
        creation_times = sorted((deployment["createdAt"] for deployment in deployments), reverse=True)
        if len(creation_times) > MAX_HISTORY:
            parameters["createdAt"] = {"after": creation_times[MAX_HISTORY]}
        deployments += _iter_list(access, "ListServiceDeployments", "serviceDeployments", HISTORY_SUBJECT, parameters)
    deployment_by_arn = {deployment["serviceDeploymentArn"]: deployment for deployment in deployments}
    return sorted(deployment_by_arn.values(), key=lambda deployment: deployment["createdAt"])


def describe_deployment(access: ConnectionConfig, arn: str) -> Json | None:
    """Return a service deployment with its source revisions and traffic weights, or None if ECS does not find it."""
    response = ECS.call(access, "DescribeServiceDeployments", {"serviceDeploymentArns": [arn]}, HISTORY_SUBJECT)
    deployments: list[Json] = response["serviceDeployments"]
    return deployments[0] if deployments else None


def fetch_history(access: ConnectionConfig, deployments: list[Json]) -> list[HistoryEntry]:
    """Return the most recent of `deployments` with their service revisions. Both lists are oldest first."""
    if not deployments:
        return []
    if len(deployments) > MAX_HISTORY:
        deployments = deployments[-MAX_HISTORY:]
    else:  # the history is short, so also include the revisions that the oldest deployment replaced
        deployments = _list_predecessors(access, deployments[0]) + deployments

    arns = list(dict.fromkeys(deployment["targetServiceRevisionArn"] for deployment in deployments))
    response = ECS.call(access, "DescribeServiceRevisions", {"serviceRevisionArns": arns}, HISTORY_SUBJECT)
    revisions = {revision["serviceRevisionArn"]: revision for revision in response["serviceRevisions"]}
    history = []
    for deployment in deployments:
        if revision := revisions.get(deployment["targetServiceRevisionArn"]):
            history.append(HistoryEntry(deployment, revision))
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


def list_stopped_tasks(access: ConnectionConfig) -> list[Json]:
    """Return the service's stopped tasks, which ECS lists for at least an hour. Raises ProviderError."""
    key = get_service_key(access)
    parameters = {"cluster": key["cluster"], "serviceName": key["service"], "desiredStatus": "STOPPED"}
    arns = islice(_iter_list(access, "ListTasks", "taskArns", TASKS_SUBJECT, parameters), MAX_STOPPED_TASKS)
    bodies = ({"cluster": key["cluster"], "tasks": list(batch)} for batch in batched(arns, PAGE_SIZE, strict=False))
    return [task for body in bodies for task in ECS.call(access, "DescribeTasks", body, TASKS_SUBJECT)["tasks"]]


def _list_predecessors(access: ConnectionConfig, oldest: Json) -> list[Json]:
    """Return stub deployments for the service revisions that the `oldest` listed deployment replaced.

    ECS lists only the last 90 days of deployments, so those revisions would otherwise be missing from the history.
    """
    details = describe_deployment(access, oldest["serviceDeploymentArn"]) or {}
    sources = details.get("sourceServiceRevisions", [])
    return [{"targetServiceRevisionArn": source["arn"]} for source in sources[:MAX_HISTORY]]


def _iter_list(access: ConnectionConfig, operation: str, key: str, subject: str, parameters: Json) -> Iterator[Any]:
    """Yield the items that a paginated operation lists under `key`. Raises ProviderError rather than omit any."""

    def fetch_page(token: str) -> Page[Any, str]:
        body = {**parameters, "maxResults": PAGE_SIZE}
        if token:
            body["nextToken"] = token
        response = ECS.call(access, operation, body, subject)
        return Page(response[key], response.get("nextToken"))

    limit_error = f"{subject} could not be read: there are more than {MAX_PAGES} pages."
    return iter_items(fetch_page, start="", max_pages=MAX_PAGES, limit_error=limit_error)
