"""Derives a service's releases and traffic from its deployments.

A release is a task definition together with the image digest that it ran, because ECS resolves tags again for each
deployment. Its reference is `family:revision`; a later digest of the same revision gets `family:revision@digest`.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime

from apps.providers.adapters.aws_ecs import client
from apps.providers.adapters.aws_ecs.client import Json, get_resource_name
from apps.providers.adapters.aws_ecs.task_definitions import get_container, get_origin
from rollback_portal.sdk.api_client import require_timestamp
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.capabilities.images import ContainerImage
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.image_names import split_image
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.shared.hosting import HostState

COMMIT_LABEL = "org.opencontainers.image.revision"
COMMIT_RE = re.compile(r"[0-9a-f]{7,40}")
MAX_ORIGIN_LENGTH = 120
SHORT_DIGEST_LENGTH = 12
FAILURE_BY_STATUS = {
    **dict.fromkeys(("STOP_REQUESTED", "STOPPED"), "ECS stopped the deployment."),
    **dict.fromkeys(("ROLLBACK_REQUESTED", "ROLLBACK_IN_PROGRESS"), "ECS is reverting the deployment."),
    "ROLLBACK_SUCCESSFUL": "ECS reverted the deployment.",
    "ROLLBACK_FAILED": "ECS could not revert the deployment.",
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

    def list_rollouts(self, reference: str) -> list[Rollout]:
        """Return the rollouts of one release, oldest first."""
        return [rollout for rollout in self.rollouts if rollout.reference == reference]

    def list_definitions(self, reference: str) -> list[Json]:
        """Return the task definitions of one release that still exist, most recently deployed first."""
        return [rollout.definition for rollout in reversed(self.list_rollouts(reference)) if rollout.definition]


def read_state(access: ConnectionConfig) -> HostState[ServiceDetails]:
    """Read the service's state. The traffic share of each release is its share of the running tasks.

    A rollout is one ECS deployment. Rollouts of the same task definition and image share a release `reference`.
    """
    service = client.describe_service(access)
    configured_name = access.settings.get("container") or dig(service, "loadBalancers", 0, "containerName")
    container_name = str(configured_name or "").strip()
    rollouts = _assign_references(_read_rollouts(access, service, container_name))
    details = ServiceDetails(service, tuple(rollouts), container_name)

    rollout_by_id = {rollout.id: rollout for rollout in rollouts}
    task_counts = _count_running_tasks(service, rollout_by_id)
    total_tasks = task_counts.total()
    traffic_percents = {reference: 100 * count / total_tasks for reference, count in task_counts.items() if count}

    deployment_by_status = {deployment["status"]: deployment for deployment in service["deployments"]}
    primary = deployment_by_status["PRIMARY"]  # ECS's term for the most recent deployment
    primary_rollout = rollout_by_id[get_resource_name(primary["id"])]
    failures = _find_failures(rollouts, primary_rollout, primary)
    has_old_tasks = total_tasks > primary["runningCount"]
    is_unfinished = primary.get("rolloutState") == "IN_PROGRESS" or has_old_tasks
    is_rolling_out = is_unfinished and primary_rollout.reference not in failures
    return HostState(
        releases=_build_releases(details),
        serving=traffic_percents,
        desired=primary_rollout.reference,
        resource=details,
        is_rolling_out=is_rolling_out,
        failures=failures,
        problem="" if is_rolling_out else _describe_problem(service),
    )


def _count_running_tasks(service: Json, rollout_by_id: dict[str, Rollout]) -> Counter[str]:
    """Return the number of running tasks by release reference."""
    task_counts: Counter[str] = Counter()
    for deployment in service["deployments"]:
        rollout = rollout_by_id[get_resource_name(deployment["id"])]
        task_counts[rollout.reference] += deployment["runningCount"]
    return task_counts


def _read_rollouts(access: ConnectionConfig, service: Json, container_name: str) -> list[Rollout]:
    """Return a rollout for each entry of the deployment history, then for each current deployment that it lacks."""
    history = client.list_history(access)
    # A service revision's ARN ends with the ID of its deployment.
    listed_ids = {get_resource_name(revision["serviceRevisionArn"]) for _, revision in history}
    for deployment in sorted(service["deployments"], key=lambda deployment: deployment["createdAt"]):
        if get_resource_name(deployment["id"]) not in listed_ids:
            # Convert it to the (deployment, revision) pair that the history would list.
            status = "SUCCESSFUL" if deployment.get("rolloutState") == "COMPLETED" else "IN_PROGRESS"
            revision = {**deployment, "serviceRevisionArn": deployment["id"]}
            history.append(({"status": status}, revision))

    arns = dict.fromkeys(revision["taskDefinition"] for _, revision in history)
    definitions = {arn: client.describe_task_definition(access, arn) for arn in arns}
    return [
        _build_rollout(deployment, revision, definitions[revision["taskDefinition"]], container_name)
        for deployment, revision in history
    ]


def _build_rollout(deployment: Json, revision: Json, definition: Json | None, container_name: str) -> Rollout:
    """Build a rollout from an ECS deployment, its service revision and its task definition (None if deleted)."""
    definition_name = get_resource_name(revision["taskDefinition"])
    # The revision also lists its containers, with their digests. They stand in for a deleted definition's.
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
        origin=get_origin(definition) if definition else definition_name,  # the definition that it was copied from
        image=image,
        digest=split_image(image).digest or digest_by_container.get(container["name"], ""),
        created_at=require_timestamp(revision["createdAt"], "Amazon ECS"),
        has_served=status == "SUCCESSFUL",
        failure=failure,
    )


def _assign_references(rollouts: list[Rollout]) -> list[Rollout]:
    """Return the rollouts with `reference` set to the name of the release that each one ran.

    The name is the rollout's original task definition (`origin`), such as "web:7". If the same definition later ran
    another image because its tag moved, that is a separate release, named "web:7@<short digest>".
    """
    first_digests: dict[str, str] = {}
    assigned = []
    for index, rollout in enumerate(rollouts):
        digest = rollout.digest or _infer_digest(rollouts, index)
        first_digest = first_digests.setdefault(rollout.origin, digest)
        reference = rollout.origin if digest == first_digest else _qualify(rollout.origin, digest)
        assigned.append(replace(rollout, reference=reference))
    return assigned


def _infer_digest(rollouts: list[Rollout], index: int) -> str:
    """Return the digest of the nearest rollout of the same task definition, preferring the same image, or ""."""
    rollout = rollouts[index]
    earlier = reversed(rollouts[:index])
    later = rollouts[index + 1 :]
    related = [other for other in (*earlier, *later) if other.origin == rollout.origin and other.digest]
    for other in related:
        if other.image == rollout.image:
            return other.digest
    return related[0].digest if related else ""


def _qualify(origin: str, digest: str) -> str:
    return f"{origin}@{digest.rpartition(':')[2][:SHORT_DIGEST_LENGTH]}"


def _find_failures(rollouts: list[Rollout], current: Rollout, primary: Json) -> dict[str, str]:
    """Map each release whose latest rollout failed to the reason. `primary` is the ECS deployment of `current`."""
    # Use the whole history: once ECS has reverted a failed deployment, nothing else shows it. Later rollouts win.
    failures = {rollout.reference: rollout.failure for rollout in (*rollouts, current)}
    if primary.get("rolloutState") == "FAILED" and not current.failure:
        failures[current.reference] = sanitise_text(primary.get("rolloutStateReason")) or "Its tasks did not start."

    for reference in _list_missed_targets(rollouts, current):
        failures[reference] = "Its image tag has moved, so ECS deployed another image."
    return {reference: reason for reference, reason in failures.items() if reason}


def _list_missed_targets(rollouts: list[Rollout], current: Rollout) -> list[str]:
    """Return the releases that `current` failed to restore: it reused their task definition, but got another image."""
    earlier = rollouts[: rollouts.index(current)]
    is_redeployment = bool(earlier) and earlier[-1].origin == current.origin  # same definition, so not a rollback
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


def _build_releases(details: ServiceDetails) -> tuple[HostedDeployment, ...]:
    """Group the rollouts into releases, newest first."""
    releases = []
    used_versions: set[str] = set()
    for reference in dict.fromkeys(rollout.reference for rollout in details.rollouts):
        release = _build_release(details, reference, used_versions)
        used_versions.add(release.version)
        releases.append(release)
    return tuple(reversed(releases))


def _build_release(details: ServiceDetails, reference: str, used_versions: set[str]) -> HostedDeployment:
    """Build one release from the ECS deployments (rollouts) that ran it.

    Its version is the image tag, followed by `reference` if the tag is "latest" or is already in `used_versions`.
    """
    rollouts = details.list_rollouts(reference)
    first = rollouts[0]
    tag = split_image(first.image).tag
    is_tag_unique = tag != "latest" and tag not in used_versions
    digest = next((rollout.digest for rollout in rollouts if rollout.digest), "")

    definitions = details.list_definitions(reference)  # task definitions; empty if all were deleted
    container = get_container(definitions[0]["containerDefinitions"], details.container_name) if definitions else {}
    original_definition_name = first.origin[-MAX_ORIGIN_LENGTH:]  # truncated to fit `immutable_id`
    return HostedDeployment(
        reference,
        first.created_at,
        ready=True,
        served_production=any(rollout.has_served for rollout in rollouts),
        commit=_find_commit(container, tag),
        is_candidate=bool(definitions),  # a rollback to it needs a task definition
        version=tag if is_tag_unique else f"{tag} ({reference})",
        aliases=_list_aliases(rollouts, reference, digest),
        immutable_id=f"{original_definition_name}@{digest}" if digest else "",
        image_digest=digest,
        never_healthy=all(rollout.failure for rollout in rollouts),
        images=_list_images(definitions[0], container, digest) if definitions else (),
    )


def _list_aliases(rollouts: Sequence[Rollout], reference: str, digest: str) -> tuple[str, ...]:
    """Return a release's names other than `reference`: copies of its task definition, and "<definition>@<digest>"."""
    original_name = rollouts[0].origin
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
