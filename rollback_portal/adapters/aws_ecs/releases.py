"""Derives a service's releases and traffic from its deployments.

A release is a task definition together with the image digest that it ran, because ECS resolves tags again for each
deployment. Its reference is `family:revision`; a later digest of the same revision gets `family:revision@digest`.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime

from rollback_portal.adapters.aws_ecs import client
from rollback_portal.adapters.aws_ecs.client import HistoryEntry, Json, get_resource_name
from rollback_portal.adapters.aws_ecs.strategies import REVERT_FAILED, Strategy, TrafficShift, fetch_traffic_shift
from rollback_portal.adapters.aws_ecs.task_definitions import collect_variables, get_container, get_origin
from rollback_portal.runner.health_commands import find_health_path
from rollback_portal.sdk.api_client import require_timestamp
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, ProcessStatus
from rollback_portal.sdk.capabilities.images import ContainerImage
from rollback_portal.sdk.capabilities.variables import fingerprint_variables
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.image_names import split_image
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.shared.hosting import HostState

COMMIT_LABEL = "org.opencontainers.image.revision"
COMMIT_RE = re.compile(r"[0-9a-f]{7,40}")
FAILED_HEALTH_CHECK_RE = re.compile(r"Task failed (?:ELB|container) health checks")
MAX_ORIGIN_LENGTH = 120
SHORT_DIGEST_LENGTH = 12
FAILURE_BY_STATUS = {
    **dict.fromkeys(("STOP_REQUESTED", "STOPPED"), "ECS stopped the deployment."),
    **dict.fromkeys(("ROLLBACK_REQUESTED", "ROLLBACK_IN_PROGRESS"), "ECS is reverting the deployment."),
    "ROLLBACK_SUCCESSFUL": "ECS reverted the deployment.",
    REVERT_FAILED: "ECS could not revert the deployment.",
}


@dataclass(frozen=True)
class Rollout:
    """One deployment of a task definition. `image` and `digest` are those of the application's container."""

    id: str
    definition_name: str
    definition: Json | None = field(repr=False)  # None if it has been deleted
    origin: str
    image: str
    digest: str  # empty until ECS has resolved the tag, or if it never does
    created_at: datetime
    has_served: bool
    failure: str
    reference: str = ""  # of its release


@dataclass(frozen=True)
class ServiceDetails:
    """The service, its rollouts (oldest first), and the name of the application's container, if known."""

    service: Json
    rollouts: tuple[Rollout, ...]
    container_name: str
    strategy: Strategy
    shift: TrafficShift | None

    @property
    def source(self) -> Rollout | None:
        """The rollout that the unfinished traffic shift replaces."""
        if not self.shift:
            return None
        return next((rollout for rollout in self.rollouts if rollout.id == self.shift.source_id), None)

    def get_revertible_shift(self, reference: str) -> TrafficShift | None:
        """Return the unfinished traffic shift (such as a canary), if aborting it restores the release `reference`."""
        old_rollout = self.source
        if not self.shift or not old_rollout:
            return None
        restores_release = old_rollout.reference == reference and old_rollout.has_served
        return self.shift if restores_release and self.shift.is_revertible else None

    def list_rollouts(self, reference: str) -> list[Rollout]:
        """Return the rollouts of one release, oldest first."""
        return [rollout for rollout in self.rollouts if rollout.reference == reference]

    def list_definitions(self, reference: str) -> list[Json]:
        """Return the task definitions of one release that still exist, most recently deployed first."""
        return [rollout.definition for rollout in reversed(self.list_rollouts(reference)) if rollout.definition]


def read_state(access: ConnectionConfig) -> HostState[ServiceDetails]:
    """Read the service's releases, their traffic and failures, and whether a deployment is in progress.

    A rollout is one ECS deployment. Rollouts of the same task definition and image share a release `reference`.
    """
    details = _read_details(access)
    shift = details.shift  # an unfinished blue/green, canary or linear deployment, if any
    old_rollout = details.source  # the rollout that it moves traffic away from
    current = _get_current_rollout(details)
    deployments = {get_resource_name(deployment["id"]): deployment for deployment in details.service["deployments"]}
    current_deployment = deployments.get(current.id, {})
    old_deployments = [deployment for rollout_id, deployment in deployments.items() if rollout_id != current.id]
    serving = _get_traffic(details)

    failures = _find_failures(list(details.rollouts), current, current_deployment)
    has_revert_failed = shift is not None and shift.status == REVERT_FAILED
    if has_revert_failed and old_rollout:
        is_old_release_restored = list(serving) == [old_rollout.reference]
        if not is_old_release_restored:
            failures[old_rollout.reference] = FAILURE_BY_STATUS[REVERT_FAILED]

    has_old_tasks = any(deployment["runningCount"] for deployment in old_deployments)
    is_shifting = shift is not None and not has_revert_failed
    is_unfinished = current_deployment.get("rolloutState") == "IN_PROGRESS" or has_old_tasks or is_shifting
    is_rolling_out = is_unfinished and current.reference not in failures
    containers = current.definition["containerDefinitions"] if current.definition else []
    container = get_container(containers, details.container_name) if containers else {}
    return HostState(
        releases=_build_releases(access, details, serving),
        serving=serving,
        desired=current.reference,
        resource=details,
        is_rolling_out=is_rolling_out,
        failures=failures,
        problem="" if is_rolling_out else _describe_problem(details.service),
        processes=_read_crashes(access, current) if list(serving) == [current.reference] else None,
        health_path=find_health_path([dig(container, "healthCheck", "command")]),
    )


def _read_crashes(access: ConnectionConfig, rollout: Rollout) -> tuple[ProcessStatus, ...] | None:
    """Count the rollout's crashed tasks as restarts of one process, because each replacement is a new task.

    Returns None if they cannot be read, which must not prevent a rollback. The connection check reports it.
    """
    try:
        tasks = client.list_stopped_tasks(access)
    except ProviderError:
        return None
    own_tasks = [task for task in tasks if get_resource_name(task.get("startedBy", "")) == rollout.id]
    return (ProcessStatus("task", restarts=sum(map(_has_crashed, own_tasks))),)


def _has_crashed(task: Json) -> bool:
    """Return False for a task that a deployment, a scale-in, a user or a Spot interruption stopped."""
    if task.get("stopCode") == "ServiceSchedulerInitiated":  # only the reason tells a failed health check from those
        return bool(FAILED_HEALTH_CHECK_RE.match(task.get("stoppedReason", "")))
    return task.get("stopCode") == "EssentialContainerExited"


def _read_details(access: ConnectionConfig) -> ServiceDetails:
    service = client.describe_service(access)
    configured_name = access.settings.get("container") or dig(service, "loadBalancers", 0, "containerName")
    container_name = str(configured_name or "").strip()
    deployments = client.list_deployments(access)
    rollouts = _assign_references(_read_rollouts(access, service, deployments, container_name))
    strategy = Strategy.from_service(service)
    shift = None
    if deployments and not strategy.is_rolling:
        shift = fetch_traffic_shift(access, deployments[-1])
    return ServiceDetails(service, tuple(rollouts), container_name, strategy, shift)


def _get_current_rollout(details: ServiceDetails) -> Rollout:
    """Return the rollout that ECS is working towards: the PRIMARY deployment, unless that is being reverted."""
    if details.shift and details.shift.is_reverting and details.source:
        return details.source
    deployment_by_status = {deployment["status"]: deployment for deployment in details.service["deployments"]}
    rollout_by_id = {rollout.id: rollout for rollout in details.rollouts}
    return rollout_by_id[get_resource_name(deployment_by_status["PRIMARY"]["id"])]


def _get_traffic(details: ServiceDetails) -> dict[str, float]:
    """Return each release's percentage of the traffic, or {} if it is unknown.

    Traffic normally follows the number of running tasks. In a blue/green or canary deployment (`shift`), tasks can run
    without traffic, so the weights that ECS reports are used instead.
    """
    running = [deployment for deployment in details.service["deployments"] if deployment["runningCount"]]
    task_counts = {get_resource_name(deployment["id"]): deployment["runningCount"] for deployment in running}
    task_shares = _sum_by_release(details, task_counts)
    possibly_serving = set(task_shares)
    if details.source and details.shift and details.shift.is_revertible:
        possibly_serving.add(details.source.reference)  # the old release, even if its tasks have all crashed
    if len(possibly_serving) <= 1 or not details.strategy.shifts_traffic:
        return task_shares
    return _sum_by_release(details, details.shift.traffic) if details.shift else {}


def _sum_by_release(details: ServiceDetails, weights: dict[str, float]) -> dict[str, float]:
    """Convert positive weights by rollout ID to percentages by release. Returns nothing if a rollout is unknown."""
    reference_by_id = {rollout.id: rollout.reference for rollout in details.rollouts}
    if not weights.keys() <= reference_by_id.keys():
        return {}
    total = sum(weights.values())
    percentages: defaultdict[str, float] = defaultdict(float)
    for rollout_id, weight in weights.items():
        percentages[reference_by_id[rollout_id]] += 100 * weight / total
    return dict(percentages)


def _read_rollouts(
    access: ConnectionConfig, service: Json, deployments: list[Json], container_name: str
) -> list[Rollout]:
    """Return the service's past and present ECS deployments as rollouts.

    `deployments` is the history from ListServiceDeployments. `service["deployments"]` has only the current ones.
    """
    history = client.fetch_history(access, deployments)
    # A service revision's ARN ends with the ID of its deployment.
    listed_ids = {get_resource_name(entry.revision["serviceRevisionArn"]) for entry in history}
    for deployment in sorted(service["deployments"], key=lambda deployment: deployment["createdAt"]):
        if get_resource_name(deployment["id"]) not in listed_ids:
            # The history lacks this one, so convert it to the shape of a history entry.
            status = "SUCCESSFUL" if deployment.get("rolloutState") == "COMPLETED" else "IN_PROGRESS"
            revision = {**deployment, "serviceRevisionArn": deployment["id"]}
            history.append(HistoryEntry({"status": status}, revision))

    arns = dict.fromkeys(entry.revision["taskDefinition"] for entry in history)
    definitions = {arn: client.describe_task_definition(access, arn) for arn in arns}
    return [
        _build_rollout(entry.deployment, entry.revision, definitions[entry.revision["taskDefinition"]], container_name)
        for entry in history
    ]


def _build_rollout(deployment: Json, revision: Json, definition: Json | None, container_name: str) -> Rollout:
    """Build a rollout from an ECS deployment, its service revision and its task definition (None if deleted)."""
    definition_name = get_resource_name(revision["taskDefinition"])
    # The revision has the image digests. It is also the only source of the containers if the definition was deleted.
    revision_containers = [{**entry, "name": entry["containerName"]} for entry in revision.get("containerImages", [])]
    digest_by_container = {entry["name"]: entry.get("imageDigest", "") for entry in revision_containers}
    containers = definition["containerDefinitions"] if definition else revision_containers
    container = get_container(containers, container_name) if containers else {"name": ""}
    image = container.get("image", "")

    status = deployment.get("status", "SUCCESSFUL")
    failure = FAILURE_BY_STATUS.get(status, "")
    if failure:
        reason = sanitise_text(deployment.get("statusReason"))
        failure = f"{failure} {reason}".strip()
    return Rollout(
        id=get_resource_name(revision["serviceRevisionArn"]),
        definition_name=definition_name,
        definition=definition,
        # The portal sometimes deploys a copy of a task definition. `origin` then names the original.
        origin=get_origin(definition) if definition else definition_name,
        image=image,
        digest=split_image(image).digest or digest_by_container.get(container["name"], ""),
        created_at=require_timestamp(revision["createdAt"], "Amazon ECS"),
        has_served=status == "SUCCESSFUL",
        failure=failure,
    )


def _assign_references(rollouts: list[Rollout]) -> list[Rollout]:
    """Return the rollouts, oldest first, with `reference` set to the name of the release that each one ran.

    The first image that task definition "web:7" ran is the release "web:7". If its image tag later moves, the new image
    is the release "web:7@<short digest>".
    """
    first_digest_by_definition: dict[str, str] = {}
    assigned = []
    for index, rollout in enumerate(rollouts):
        digest = rollout.digest or _infer_digest(rollouts, index)
        definition_name = rollout.origin  # a copied task definition counts as its original
        first_digest = first_digest_by_definition.setdefault(definition_name, digest)
        reference = definition_name if digest == first_digest else _qualify(definition_name, digest)
        assigned.append(replace(rollout, reference=reference))
    return assigned


def _infer_digest(rollouts: list[Rollout], index: int) -> str:
    """Guess a rollout's missing image digest from other rollouts of the same task definition, or return "".

    Searches backwards in time and then forwards, and prefers a rollout with the same image name.
    """
    rollout = rollouts[index]
    earlier = reversed(rollouts[:index])
    later = rollouts[index + 1 :]
    same_definition = [other for other in (*earlier, *later) if other.origin == rollout.origin and other.digest]
    for other in same_definition:
        if other.image == rollout.image:
            return other.digest
    return same_definition[0].digest if same_definition else ""


def _qualify(origin: str, digest: str) -> str:
    return f"{origin}@{digest.rpartition(':')[2][:SHORT_DIGEST_LENGTH]}"


def _find_failures(rollouts: list[Rollout], current: Rollout, current_deployment: Json) -> dict[str, str]:
    """Map each release whose latest rollout failed to the reason.

    `current` is the rollout that ECS is working towards, and `current_deployment` is its record in the service.
    """
    # A failed deployment that ECS has reverted appears only in the history. A later success overwrites it with "".
    failures = {rollout.reference: rollout.failure for rollout in (*rollouts, current)}
    if current_deployment.get("rolloutState") == "FAILED" and not current.failure:
        failures[current.reference] = (
            sanitise_text(current_deployment.get("rolloutStateReason")) or "Its tasks did not start."
        )

    for reference in _list_missed_targets(rollouts, current):
        failures[reference] = "Its image tag has moved, so ECS deployed another image."
    return {reference: reason for reference, reason in failures.items() if reason}


def _list_missed_targets(rollouts: list[Rollout], current: Rollout) -> list[str]:
    """Return the releases that the rollout `current` tried to roll back to, but missed because an image tag moved.

    For example, "web:7" is deployed again after "web:8", but its tag now points to another image.
    """
    earlier = rollouts[: rollouts.index(current)]
    # Deploying the same task definition (or a copy of it) twice in a row is not a rollback.
    is_redeployment = bool(earlier) and earlier[-1].origin == current.origin
    if is_redeployment or not current.digest:
        return []
    same_definition = [rollout for rollout in earlier if rollout.definition_name == current.definition_name]
    return [rollout.reference for rollout in same_definition if rollout.reference != current.reference]


def _describe_problem(service: Json) -> str:
    running = service["runningCount"]
    desired = service["desiredCount"]
    if not desired:
        return "The service is scaled to zero tasks."
    running_or_starting = running + service["pendingCount"]
    lacks_tasks = not running or running_or_starting < desired
    return f"{running} of {desired} tasks are running." if lacks_tasks else ""


def _build_releases(
    access: ConnectionConfig, details: ServiceDetails, serving: dict[str, float]
) -> tuple[HostedDeployment, ...]:
    """Group the rollouts into releases, newest first."""
    releases = []
    used_versions: set[str] = set()
    for reference in dict.fromkeys(rollout.reference for rollout in details.rollouts):
        release = _build_release(details, reference, used_versions)
        if definitions := details.list_definitions(reference):
            values = [(name, value) for _, name, value in sorted(collect_variables(definitions[0]))]
            release = replace(release, variables=fingerprint_variables(access, values))
        # A blue/green or canary deployment takes traffic before ECS reports it as successful.
        if details.strategy.shifts_traffic and reference in serving:
            release = replace(release, served_production=True)
        used_versions.add(release.version)
        releases.append(release)
    return tuple(reversed(releases))


def _build_release(details: ServiceDetails, reference: str, used_versions: set[str]) -> HostedDeployment:
    """Build the release named `reference`, such as "web:7", from the ECS deployments (rollouts) that ran it.

    Its version is the image tag, followed by `reference` if the tag is "latest" or is already in `used_versions`.
    """
    rollouts = details.list_rollouts(reference)
    oldest_rollout = rollouts[0]
    tag = split_image(oldest_rollout.image).tag
    is_tag_unique = tag != "latest" and tag not in used_versions
    digest = next((rollout.digest for rollout in rollouts if rollout.digest), "")

    definitions = details.list_definitions(reference)  # task definitions; empty if all were deleted
    container = get_container(definitions[0]["containerDefinitions"], details.container_name) if definitions else {}
    definition_name = oldest_rollout.origin[-MAX_ORIGIN_LENGTH:]  # truncated to fit the `immutable_id` column
    return HostedDeployment(
        reference,
        oldest_rollout.created_at,
        ready=True,
        served_production=any(rollout.has_served for rollout in rollouts),
        commit=_find_commit(container, tag),
        is_candidate=bool(definitions),  # a rollback to it needs a task definition
        version=tag if is_tag_unique else f"{tag} ({reference})",
        aliases=_list_aliases(rollouts, reference, digest),
        immutable_id=f"{definition_name}@{digest}" if digest else "",
        image_digest=digest,
        never_healthy=all(rollout.failure for rollout in rollouts),
        images=_list_images(definitions[0], container, digest) if definitions else (),
    )


def _list_aliases(rollouts: Sequence[Rollout], reference: str, digest: str) -> tuple[str, ...]:
    """Return the names other than `reference` under which the release of these rollouts may be looked up.

    For "web:7", they are "web:7@<short digest>" and the names of any copies of that task definition, such as "web:9".
    """
    original_name = rollouts[0].origin  # the same for all rollouts of a release
    aliases = {rollout.definition_name for rollout in rollouts if rollout.definition_name != original_name}
    if digest:
        name_with_digest = _qualify(original_name, digest)
        if name_with_digest != reference:
            aliases.add(name_with_digest)
    return tuple(sorted(aliases))


def _find_commit(container: Json, tag: str) -> str:
    """Return the commit hash from the container's label, or else from a non-numeric image tag, or ""."""
    label: str = dig(container, "dockerLabels", COMMIT_LABEL) or ""
    if COMMIT_RE.fullmatch(label):
        return label
    return tag if COMMIT_RE.fullmatch(tag) and not tag.isdigit() else ""


def _list_images(definition: Json, main_container: Json, digest: str) -> tuple[ContainerImage, ...]:
    """Return the application's image, by digest if ECS recorded one, and then those of the other containers."""
    main_image = main_container["image"]
    if digest and not split_image(main_image).digest:
        main_image = f"{main_image}@{digest}"
    containers = definition["containerDefinitions"]
    other_images = [container["image"] for container in containers if container["image"] != main_container["image"]]
    return tuple(ContainerImage(name) for name in dict.fromkeys([main_image, *other_images]))
