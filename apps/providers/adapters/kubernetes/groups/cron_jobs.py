"""Roll back the images of a CronJob in a workload group.

A CronJob has no revision history. Its earlier images are taken from the other members' revisions for the release, or
from a Job that it created. An image that the cluster has no record of is never written.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, field
from datetime import UTC, datetime

from apps.providers.adapters.kubernetes import client, field_ownership, outcomes
from apps.providers.adapters.kubernetes.client import PatchOperation
from apps.providers.adapters.kubernetes.groups import matching as group_matching
from apps.providers.adapters.kubernetes.groups.members import Member, get_repository
from apps.providers.adapters.kubernetes.groups.spec import CRON_JOB
from apps.providers.adapters.kubernetes.workloads import images
from apps.providers.adapters.kubernetes.workloads.revisions import Revision
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import dig

TEMPLATE_KEYS = ("spec", "jobTemplate", "spec", "template")
TEMPLATE_PATH = f"/{'/'.join(TEMPLATE_KEYS)}"
NUMERIC_VERSION_RE = re.compile(r"v?([0-9]{1,18}(?:\.[0-9]{1,18})*)")


@dataclass
class ImagePlan:
    """The images to write, by container name, and what approvers must know about the other containers."""

    images: dict[str, str] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)
    refusals: list[str] = field(default_factory=list)


def plan_images(cron_job: Member, targets: Sequence[tuple[Member, Revision]], *, is_rollback: bool) -> ImagePlan:
    """Derive the release's images from the other members' target revisions, the primary first. Raises ProviderError."""
    plan = ImagePlan()
    for name, image in get_images(cron_job.workload.template).items():
        sources = [
            (member, revision, target_image)
            for member, revision in targets
            for target_image in get_images(revision.template).values()
            if get_repository(target_image) == get_repository(image)
        ]
        if not sources:
            _plan_from_jobs(plan, cron_job, name, image, *targets[0])
            continue
        member, revision, target_image = next(
            (source for source in sources if _list_uses(source[0], image)), sources[0]
        )
        is_used = bool(_list_uses(member, image))
        if target_image == image:
            plan.images[name] = image
        elif _is_later(member, revision, image, target_image) or (is_used and not is_rollback):
            plan.images[name] = target_image
        else:
            plan.warnings.append(
                f"Container {name} of {cron_job} keeps {image}, which is not from a later release than {target_image}."
            )
    return plan


def get_images(template: object) -> dict[str, str]:
    """Return the image of each container and init container, by name."""
    return {str(dig(container, "name")): str(dig(container, "image")) for container in images.list_containers(template)}


def set_images(template: dict[str, object], new_images: Mapping[str, str]) -> dict[str, object]:
    """Return a copy of the pod template with the given images, by container name."""
    updated = deepcopy(template)
    for container in images.list_containers(updated):
        container["image"] = new_images.get(container["name"], container["image"])
    return updated


def describe_running_jobs(cron_job: Member) -> str:
    """Return a sentence about the Jobs that are running, or "" if there are none."""
    names = ", ".join(str(dig(job, "name")) for job in dig(cron_job.workload.body, "status", "active") or [])
    return f"Running Jobs of {cron_job} are not stopped and finish on their current image: {names}." if names else ""


def observe(cron_job: Member, call: ActionCall) -> Observation:
    """Report whether the CronJob has the call's images."""
    state = ObservedState.DESIRED if _has_images(cron_job, call) else ObservedState.OTHER
    return Observation(state, f"{cron_job} is set to {cron_job.get_image()}.", as_of=datetime.now(UTC))


def apply(cron_job: Member, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Write the images, provided that the CronJob's template is unchanged since it was read."""
    access, workload = cron_job.access, cron_job.workload
    template = set_images(workload.template, call.parameters["images"])
    last_applied = field_ownership.build_last_applied(workload.body, TEMPLATE_KEYS, template)
    operations: list[PatchOperation] = [
        {"op": "test", "path": "/metadata/uid", "value": workload.uid},
        {"op": "test", "path": TEMPLATE_PATH, "value": workload.template},
        {"op": "replace", "path": TEMPLATE_PATH, "value": template},
        *client.build_annotation_patch(workload.annotations, last_applied),
    ]
    response, warning = field_ownership.patch(access, attempt, workload.ref.path, workload.body, operations)
    if not response.ok:
        return outcomes.build_failure(access, response, f"set the images of {cron_job}")
    message = f"{cron_job} is set to {describe_images(call)}.{warning}"
    return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status)


def verify(cron_job: Member, call: ActionCall) -> Verification:
    """Verify the job template. The next Job may be days away, so there are no pods to check."""
    if not _has_images(cron_job, call):
        message = f"{cron_job} is no longer set to {describe_images(call)}. It was changed outside the portal."
        return Verification(VerificationStatus.VIOLATED, message, (("failed", message),))
    message = f"New Jobs of {cron_job} use {describe_images(call)}. {describe_running_jobs(cron_job)}".rstrip()
    readings = [("done", message)]
    if not all(map(images.get_digest, call.parameters["images"].values())):
        readings.append(("done", f"The digest that {cron_job} will pull is unknown until its next Job runs."))
    return Verification(VerificationStatus.SATISFIED, message, tuple(readings))


def describe_images(call: ActionCall) -> str:
    return ", ".join(dict.fromkeys(call.parameters["images"].values()))


def _has_images(cron_job: Member, call: ActionCall) -> bool:
    return bool(call.parameters["images"].items() <= get_images(cron_job.workload.template).items())


def _list_uses(member: Member, image: str) -> list[Revision]:
    """Return the member's revisions that use the image. A digest may have been added to it by an earlier rollback."""
    spellings = {image, image.partition("@")[0]}
    return [revision for revision in member.history if spellings & {*get_images(revision.template).values()}]


def _is_later(member: Member, target: Revision, image: str, target_image: str) -> bool:
    """Return True unless `image` predates the target, or its age is unknown. Such an image is kept on purpose."""
    if uses := _list_uses(member, image):
        return member.current in uses or member.history.index(uses[-1]) >= member.history.index(target)
    return is_higher_version(image, target_image)


def is_higher_version(image: str, other_image: str) -> bool:
    """Return True if both tags are numeric versions, and the first is higher."""
    first, second = (NUMERIC_VERSION_RE.fullmatch(images.get_tag(reference)) for reference in (image, other_image))
    return bool(first and second and [*map(int, first[1].split("."))] > [*map(int, second[1].split("."))])


def _plan_from_jobs(
    plan: ImagePlan, cron_job: Member, container: str, image: str, primary: Member, release: Revision
) -> None:
    """Plan a container whose repository no other member uses, if it is tagged with the primary's versions."""
    versions = [primary.get_version(revision) for revision in primary.history]
    tag, version = images.get_tag(image), primary.get_version(release)
    if not version or not tag or tag not in versions:
        plan.warnings.append(
            f"Container {container} of {cron_job} keeps {image}: nothing shows which image it had in "
            f"{group_matching.describe_release(primary, release)}."
        )
        return
    is_current = tag == primary.get_version()
    if tag == version or (not is_current and versions.index(tag) < versions.index(version)):
        return
    target_image = f"{get_repository(image)}:{version}"
    jobs = client.list_items(cron_job.access, cron_job.workload.ref.get_collection_path("jobs", CRON_JOB.api_path))
    for job in jobs:
        owner_uids = [dig(owner, "uid") for owner in dig(job, "metadata", "ownerReferences") or []]
        job_image = get_images(dig(job, "spec", "template")).get(container, "")
        if cron_job.workload.uid in owner_uids and job_image.partition("@")[0] == target_image:
            plan.images[container] = job_image
            return
    problem = (
        f"{cron_job} has no revision history, and no workload or retained Job shows that {target_image} exists. If it "
        f"does, run: kubectl set image --namespace {cron_job.workload.ref.namespace} {cron_job} "
        f"{container}={target_image}."
    )
    if cron_job.workload.replicas:
        plan.refusals.append(f"{problem} Otherwise suspend the CronJob, or remove it from the connection.")
    else:
        plan.warnings.append(f"{problem} The CronJob is suspended, and keeps {image}.")
