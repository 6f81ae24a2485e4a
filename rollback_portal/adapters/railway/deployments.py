"""Reads a service's deployments, and groups each with the copies that rollbacks made of it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from rollback_portal.adapters.railway.client import run_query
from rollback_portal.adapters.railway.variables import Variables, fetch_variables
from rollback_portal.sdk.api_client import require_timestamp
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, ProcessStatus
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.shared.hosting import HostState
from rollback_portal.sdk.timestamps import parse_timestamp

# Built deployments are listed separately, so that failed builds cannot push the rollback targets off the page.
# The plan is read through a nullable field, so that a token that may not see it still gets the rest.
STATE_QUERY = """
query State($project: String!, $environment: String!, $service: String!) {
  built: deployments(first: 50, input: {
    projectId: $project, environmentId: $environment, serviceId: $service
    status: {in: [SUCCESS, SLEEPING, CRASHED, REMOVING, REMOVED]}
  }) { ...Page }
  recent: deployments(first: 50, input: {
    projectId: $project, environmentId: $environment, serviceId: $service
    status: {notIn: [SKIPPED, NEEDS_APPROVAL]}
  }) { ...Page }
  serviceInstance(environmentId: $environment, serviceId: $service) {
    activeDeployments { ...Details }
    latestDeployment { service { project { subscriptionType } } }
    domains { customDomains { domain } serviceDomains { domain } }
    cronSchedule healthcheckPath healthcheckTimeout overlapSeconds drainingSeconds
  }
}
fragment Page on QueryDeploymentsConnection { edges { node { ...Details } } pageInfo { hasNextPage } }
fragment Details on Deployment { id status createdAt statusUpdatedAt canRollback deploymentStopped snapshotId meta }
"""
ID_SETTINGS = ("project", "environment", "service")
SERVING_STATUSES = frozenset({"SUCCESS", "SLEEPING", "CRASHED"})
BUILT_STATUSES = SERVING_STATUSES | {"REMOVING", "REMOVED"}
PENDING_STATUSES = frozenset({"QUEUED", "WAITING", "INITIALIZING", "BUILDING", "DEPLOYING"})
IGNORED_STATUSES = frozenset({"SKIPPED", "NEEDS_APPROVAL"})
BUILD_KEYS = ("imageDigest", "image", "commitHash")  # in `meta`, the most specific first
ROLLOUT_TIME_SETTINGS = ("healthcheckTimeout", "overlapSeconds", "drainingSeconds")
IMAGE_RETENTION_HOURS = {"free": 24, "trial": 24, "hobby": 72, "pro": 120}

Deployment = Mapping[str, Any]
ServiceInstance = Mapping[str, Any]
Group = list[Deployment]  # a deployment, followed by its copies


@dataclass(frozen=True)
class Service:
    """What a read reveals besides the releases.

    `rollback_ids` maps a release to the deployment that Railway can restore it from, and `active_id` is the deployment
    that serves. `same_build_references` are the other releases with its build. `rollout_seconds` is by release.
    `remaining_requests` is what is left of the hourly rate limit.
    """

    rollback_ids: Mapping[str, str]
    active_id: str
    has_exited: bool
    same_build_references: frozenset[str]
    rollout_seconds: Mapping[str, int]
    remaining_requests: int | None
    is_on_free_plan: bool


def read_state(access: ConnectionConfig) -> HostState[Service]:
    """Fetch the service's deployments, and work out which releases are serving and which one should be (`desired`)."""
    ids = {name: access.settings.get(name, "").strip() for name in ID_SETTINGS}
    data, response = run_query(access, STATE_QUERY, ids, "The service")
    instance = data["serviceInstance"]
    listed = [edge["node"] for name in ("built", "recent") for edge in data[name]["edges"]]
    deployments = _sort_deployments([*listed, *instance["activeDeployments"]])  # oldest first
    active = _list_active(instance, deployments)
    active_ids = {node["id"] for node in active}
    newest_active = active[-1] if active else None

    # A release is a deployment and its rollback copies. Its reference is the ID of the original, which comes first.
    groups = _resolve_groups(access, deployments, active)
    reference_by_id = {node["id"]: group[0]["id"] for group in groups for node in group}
    active_references = {reference_by_id[node["id"]] for node in active}
    groups_with_active_build = _list_same_build(groups, newest_active) if newest_active else []
    references_with_active_build = frozenset(group[0]["id"] for group in groups_with_active_build)

    desired = _find_desired(deployments, active)
    has_failed = desired is not None and desired["status"] == "FAILED"
    desired_reference = reference_by_id[desired["id"]] if desired else ""

    subscription = dig(instance, "latestDeployment", "service", "project", "subscriptionType")
    retention_hours = IMAGE_RETENTION_HOURS.get(subscription)
    service = Service(
        # For each release, the newest deployment that Railway can restore it from.
        rollback_ids={reference_by_id[node["id"]]: node["id"] for node in deployments if node["canRollback"]},
        active_id=newest_active["id"] if newest_active else "",
        has_exited=newest_active is not None and _has_exited(newest_active),
        same_build_references=references_with_active_build - active_references,
        rollout_seconds={group[0]["id"]: _get_rollout_seconds(instance, group[0]) for group in groups},
        remaining_requests=_parse_count(response.headers.get("x-ratelimit-remaining", "")),
        is_on_free_plan=subscription == "free",
    )
    return HostState(
        request_limit=_parse_count(response.headers.get("x-ratelimit-limit", "")),
        releases=tuple(_build_release(group, active_ids, retention_hours) for group in reversed(groups)),
        # Railway does not report which deployment gets the requests while two overlap.
        serving=dict.fromkeys(active_references, 100) if len(active_references) == 1 else {},
        desired=desired_reference,
        resource=service,
        is_rolling_out=len(active_references) > 1 or any(node["status"] in PENDING_STATUSES for node in deployments),
        failures={desired_reference: "See the deployment's logs in Railway."} if has_failed else {},
        problem=_describe_problem(instance, newest_active) if newest_active else "",
        is_complete=not data["built"]["pageInfo"]["hasNextPage"],
        processes=(ProcessStatus("service", is_crashing=any(node["status"] == "CRASHED" for node in active)),),
        health_path=_get_health_path(instance, newest_active) if newest_active else "",
    )


def _sort_deployments(nodes: Sequence[Deployment]) -> list[Deployment]:
    """Return the deployments oldest first, without duplicates and without skipped or unapproved ones."""
    by_id = {node["id"]: node for node in nodes if node["status"] not in IGNORED_STATUSES}
    return sorted(by_id.values(), key=lambda node: require_timestamp(node["createdAt"], "Railway"))


def _list_active(instance: ServiceInstance, deployments: Sequence[Deployment]) -> list[Deployment]:
    """Return the deployments that are currently live, oldest first."""
    active_ids = {node["id"] for node in instance["activeDeployments"] if node["status"] in SERVING_STATUSES}
    if not active_ids:  # Railway may list none for a job that is between runs, so use the job's latest build
        built = [node for node in deployments if node["status"] in BUILT_STATUSES]
        if built and _is_job(instance, built[-1]):
            active_ids = {built[-1]["id"]}
    return [node for node in deployments if node["id"] in active_ids and node["status"] in SERVING_STATUSES]


def _is_job(instance: ServiceInstance, node: Deployment) -> bool:
    """Return True if the deployment may exit: it runs on a schedule, or has neither a domain nor a health check."""
    if _get_deploy_setting(node, "cronSchedule") or instance["cronSchedule"]:
        return True
    return not _get_health_path(instance, node) and not any(instance["domains"].values())


def _get_health_path(instance: ServiceInstance, node: Deployment) -> str:
    return str(_get_deploy_setting(node, "healthcheckPath") or instance["healthcheckPath"] or "")


def _get_deploy_setting(node: Deployment, name: str) -> object:
    """Return a deployment's own setting. Those from railway.json or railway.toml are not copied to the service."""
    return dig(node, "meta", "serviceManifest", "deploy", name)


def _has_exited(node: Deployment) -> bool:
    """Return True if the process ended without an error, which Railway shows as "Completed"."""
    return node["status"] == "SUCCESS" and bool(node["deploymentStopped"])


def _get_rollout_seconds(instance: ServiceInstance, node: Deployment) -> int:
    """Return the most time that a rollback to this deployment can spend on health checks, overlap and draining."""
    total_seconds = 0
    for name in ROLLOUT_TIME_SETTINGS:
        # Either the service's current setting or the deployment's own may apply, so allow for the larger.
        values = (instance[name], _get_deploy_setting(node, name))
        total_seconds += max((value for value in values if isinstance(value, int)), default=0)
    return total_seconds


def _resolve_groups(
    access: ConnectionConfig, deployments: Sequence[Deployment], active: Sequence[Deployment]
) -> list[Group]:
    """Group each original deployment with the copies that rollbacks made of it.

    If an active or the latest deployment cannot be matched, fetch environment variables to compare and group again.
    """
    groups = _group_deployments(deployments, variables={})
    active_and_latest = [*active, *deployments[-1:]]
    rollbacks = [node for node in active_and_latest if _may_be_rollback(node, deployments)]
    if ambiguous_ids := _list_ambiguous_ids(groups, rollbacks):
        return _group_deployments(deployments, fetch_variables(access, ambiguous_ids))
    return groups


def _find_desired(deployments: Sequence[Deployment], active: Sequence[Deployment]) -> Deployment | None:
    """Return the deployment that Railway is meant to serve: the newest that is active or pending."""
    for node in reversed(deployments):
        # A rollback that just failed also counts. Otherwise, after a lost response, it would seem never to have been
        # requested, and would be sent again.
        has_just_failed = node is deployments[-1] and node["status"] == "FAILED"
        is_failed_rollback = has_just_failed and _may_be_rollback(node, deployments)
        if node in active or node["status"] in PENDING_STATUSES or is_failed_rollback:
            return node
    return None


def _describe_problem(instance: ServiceInstance, node: Deployment) -> str:
    if node["status"] == "CRASHED":
        return "The active deployment has crashed."
    return "The active deployment is stopped." if _has_exited(node) and not _is_job(instance, node) else ""


def _group_deployments(deployments: Sequence[Deployment], variables: Mapping[str, Variables]) -> list[Group]:
    """Group each deployment with its later copies, oldest first. A group's first element is the original."""
    groups: list[Group] = []
    for node in deployments:
        candidates = _list_same_build(groups, node)
        matches = [group for group in candidates if _has_same_configuration(group[0], node, variables)]
        if not matches and _is_marked_as_rollback(node):
            # A rollback is always a copy, so the same build is enough. A shared configuration snapshot breaks ties.
            same_snapshot = [group for group in candidates if _has_snapshot(group, node["snapshotId"])]
            matches = same_snapshot or candidates
        if len(matches) == 1:
            matches[0].append(node)
        else:  # an original, or a copy whose original is uncertain
            groups.append([node])
    return groups


def _list_ambiguous_ids(groups: Sequence[Group], rollbacks: Sequence[Deployment]) -> list[str]:
    """Return the IDs of each rollback whose source is unknown, and of the earlier deployments that it could copy.

    Railway rolls back by copying a deployment. A copy whose source is known follows that source in its group.
    """
    ids: list[str] = []
    for index, group in enumerate(groups):
        deployment = group[0]
        is_rollback_without_source = deployment in rollbacks
        if not is_rollback_without_source:
            continue
        earlier_groups = groups[:index]
        if candidate_groups := _list_same_build(earlier_groups, deployment):
            ids.append(deployment["id"])
            ids += [candidate_group[0]["id"] for candidate_group in candidate_groups]
    return list(dict.fromkeys(ids))


def _list_same_build(groups: Sequence[Group], node: Deployment) -> list[Group]:
    return [group for group in groups if group[0]["status"] in BUILT_STATUSES and _is_same_build(group[0], node)]


def _is_same_build(first: Deployment, second: Deployment) -> bool:
    """Compare the most specific build identifier that both deployments have."""
    for key in BUILD_KEYS:
        if _get_meta(first, key) and _get_meta(second, key):
            return _get_meta(first, key) == _get_meta(second, key)
    return False


def _has_same_configuration(first: Deployment, second: Deployment, variables: Mapping[str, Variables]) -> bool:
    """Return True if the settings and the variables are known to be equal."""
    first_variables = variables.get(first["id"])
    if first_variables is None or first_variables != variables.get(second["id"]):
        return False
    if None in first_variables.values():  # a sealed variable hides its value
        return False
    return bool(dig(first, "meta", "serviceManifest") == dig(second, "meta", "serviceManifest"))


def _has_snapshot(group: Group, snapshot_id: str | None) -> bool:
    return bool(snapshot_id) and any(node["snapshotId"] == snapshot_id for node in group)


def _may_be_rollback(node: Deployment, deployments: Sequence[Deployment]) -> bool:
    """Return True if a deployment is marked as a rollback, or returns to a build that another one had replaced."""
    if _is_marked_as_rollback(node):
        return True
    earlier = [other for other in deployments[: deployments.index(node)] if other["status"] in BUILT_STATUSES]
    reuses_build = any(_is_same_build(other, node) for other in earlier)
    return reuses_build and not _is_same_build(earlier[-1], node)


def _is_marked_as_rollback(node: Deployment) -> bool:
    """Railway does not document this marker, so its absence proves nothing."""
    return _get_meta(node, "reason") == "rollback"


def _get_meta(node: Deployment, key: str) -> str:
    return sanitise_text(dig(node, "meta", key))


def _build_release(group: Group, active_ids: set[str], retention_hours: int | None) -> HostedDeployment:
    """Build a release from a deployment and the copies that rollbacks made of it."""
    original, *copies = group
    is_active = any(node["id"] in active_ids for node in group)
    restorable = [node for node in group if node["canRollback"]]
    is_rollback_target = is_active or bool(restorable)
    # An active release does not expire. Otherwise, it lasts as long as its newest restorable deployment.
    expires_at = _get_expiry(restorable[-1], retention_hours) if restorable and not is_active else None
    return HostedDeployment(
        reference=original["id"],
        created_at=parse_timestamp(original["createdAt"]),
        ready=original["status"] in BUILT_STATUSES,
        # For any other release, whether it was ever live is unknown: replaced and cancelled ones are both REMOVED.
        served_production=True if is_rollback_target else None,
        commit=_get_meta(original, "commitHash"),
        branch=_get_meta(original, "branch"),
        message=_get_meta(original, "commitMessage"),
        author=_get_meta(original, "commitAuthor"),
        is_candidate=is_rollback_target,
        expires_at=expires_at,
        version=_parse_version(_get_meta(original, "image")),
        aliases=tuple(node["id"] for node in copies),
        image_digest=_get_meta(original, "imageDigest"),
        never_healthy=all(node["status"] == "CRASHED" for node in group),
    )


def _parse_version(image: str) -> str:
    """Return the image's tag if it contains a digit. A tag such as `latest` names no version."""
    without_digest, _, _ = image.partition("@")
    _, _, name_and_tag = without_digest.rpartition("/")
    _, _, tag = name_and_tag.partition(":")
    return tag if any(character.isdigit() for character in tag) else ""


def _get_expiry(node: Deployment, retention_hours: int | None) -> datetime | None:
    """Return when Railway will delete a removed deployment's image, or None if that is unknown or already overdue."""
    removed_at = parse_timestamp(node["statusUpdatedAt"] or "")  # its last status change is taken as its removal
    if removed_at is None or retention_hours is None:
        return None
    expires_at = removed_at + timedelta(hours=retention_hours)
    return expires_at if expires_at > datetime.now(UTC) else None


def _parse_count(header: str) -> int | None:
    return int(header) if header.isdecimal() else None
