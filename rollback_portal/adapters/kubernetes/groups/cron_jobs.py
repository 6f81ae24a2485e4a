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

from rollback_portal.adapters.kubernetes import client, field_ownership, outcomes
from rollback_portal.adapters.kubernetes.client import PatchOperation
from rollback_portal.adapters.kubernetes.groups import matching as group_matching
from rollback_portal.adapters.kubernetes.groups.members import Member, get_repository
from rollback_portal.adapters.kubernetes.groups.spec import CRON_JOB
from rollback_portal.adapters.kubernetes.workloads import images
from rollback_portal.adapters.kubernetes.workloads.revisions import Revision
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


@dataclass(frozen=True)
class _ImageSource:
    """An image in the target revision of another group member."""

    member: Member
    revision: Revision
    image: str


def plan_images(cron_job: Member, targets: Sequence[tuple[Member, Revision]], *, is_rollback: bool) -> ImagePlan:
    """Choose a CronJob's images for the release. It has no history, so they follow the other workloads' images.

    `targets` pairs each of those workloads with its target revision, the primary first. Raises ProviderError.
    """
    plan = ImagePlan()
    for name, image in get_images(cron_job.workload.template).items():
        source = _find_image_source(image, targets)
        if source is None:  # no other workload uses this image repository
            primary, release = targets[0]
            _plan_from_jobs(plan, cron_job, name, image, primary, release)
            continue
        # A rollback must not upgrade an image. A roll-forward may, if the other workload has run that image too.
        may_upgrade = not is_rollback and bool(_list_revisions_with_image(source.member, image))
        if source.image == image:
            plan.images[name] = image
        elif _is_at_least_as_new(image, source) or may_upgrade:
            plan.images[name] = source.image
        else:
            plan.warnings.append(
                f"Container {name} of {cron_job} keeps {image}, which is not from a later release than {source.image}."
            )
    return plan


def _find_image_source(image: str, targets: Sequence[tuple[Member, Revision]]) -> _ImageSource | None:
    """Find the image that another workload is moving to, from the same repository as `image`.

    `targets` pairs each workload with its target revision. One that has run `image` itself is preferred.
    """
    sources = []
    for member, revision in targets:
        for target_image in get_images(revision.template).values():
            if get_repository(target_image) == get_repository(image):
                sources.append(_ImageSource(member, revision, target_image))
    for source in sources:
        if _list_revisions_with_image(source.member, image):
            return source
    return sources[0] if sources else None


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
    state = ObservedState.DESIRED if _has_images(cron_job, call) else ObservedState.OTHER
    return Observation(state, f"{cron_job} is set to {cron_job.get_image()}.", as_of=datetime.now(UTC))


def apply(cron_job: Member, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Write the images, provided that the CronJob's template is unchanged since it was read."""
    access, workload = cron_job.access, cron_job.workload
    template = set_images(workload.template, call.parameters["images"])
    # Keep kubectl's last-applied annotation in step with the new template.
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
    planned_images = call.parameters["images"].values()
    if not all(images.get_digest(image) for image in planned_images):
        readings.append(("done", f"The digest that {cron_job} will pull is unknown until its next Job runs."))
    return Verification(VerificationStatus.SATISFIED, message, tuple(readings))


def describe_images(call: ActionCall) -> str:
    return ", ".join(dict.fromkeys(call.parameters["images"].values()))


def _has_images(cron_job: Member, call: ActionCall) -> bool:
    return bool(call.parameters["images"].items() <= get_images(cron_job.workload.template).items())


def _list_revisions_with_image(member: Member, image: str) -> list[Revision]:
    """Return the workload's revisions that use the image, oldest first."""
    without_digest, _, _ = image.partition("@")  # an earlier rollback may have added the digest
    revisions = []
    for revision in member.history:
        revision_images = get_images(revision.template).values()
        if image in revision_images or without_digest in revision_images:
            revisions.append(revision)
    return revisions


def _is_at_least_as_new(image: str, target: _ImageSource) -> bool:
    """Compare `image` with another workload's target image, by that workload's history or else by version number."""
    member = target.member
    revisions_with_image = _list_revisions_with_image(member, image)
    if not revisions_with_image:
        return is_higher_version(image, target.image)
    if member.current in revisions_with_image:  # the image is deployed now, whenever its revision was created
        return True
    last_use = revisions_with_image[-1]
    return member.history.index(last_use) >= member.history.index(target.revision)


def is_higher_version(image: str, other_image: str) -> bool:
    """Return True if both tags are numeric versions, and the first is higher."""
    version = _parse_version(image)
    other_version = _parse_version(other_image)
    if version is None or other_version is None:
        return False
    return version > other_version


def _parse_version(image: str) -> list[int] | None:
    """Return the numbers in an image's tag, such as [1, 2] for "v1.2", or None if the tag is not numeric."""
    match = NUMERIC_VERSION_RE.fullmatch(images.get_tag(image))
    return [int(number) for number in match[1].split(".")] if match else None


def _plan_from_jobs(
    plan: ImagePlan, cron_job: Member, container: str, image: str, primary: Member, release: Revision
) -> None:
    """Plan the image of a CronJob container that is versioned like the primary workload but has its own repository.

    The target is the same repository with the tag of `release`. It is used only if a past Job proves that it exists.
    """
    versions = [primary.get_version(revision) for revision in primary.history]  # oldest first
    tag = images.get_tag(image)
    target_version = primary.get_version(release)
    has_primary_version = bool(tag) and tag in versions
    if not target_version or not has_primary_version:
        plan.warnings.append(
            f"Container {container} of {cron_job} keeps {image}: nothing shows which image it had in "
            f"{group_matching.describe_release(primary, release)}."
        )
        return
    if tag == target_version:
        return
    is_in_step_with_primary = tag == primary.get_version()
    if not is_in_step_with_primary and versions.index(tag) < versions.index(target_version):
        return  # the CronJob has stayed on a version older than the target, so switching would upgrade it
    target_image = f"{get_repository(image)}:{target_version}"
    if job_image := _find_job_image(cron_job, container, target_image):
        plan.images[container] = job_image
    else:
        _report_unproven_image(plan, cron_job, container, image, target_image)


def _report_unproven_image(plan: ImagePlan, cron_job: Member, container: str, image: str, target_image: str) -> None:
    """Block the plan because `target_image` may not exist, or only warn if the CronJob is suspended."""
    problem = (
        f"{cron_job} has no revision history, and no workload or retained Job shows that {target_image} exists. If it "
        f"does, run: kubectl set image --namespace {cron_job.workload.ref.namespace} {cron_job} "
        f"{container}={target_image}."
    )
    if cron_job.workload.replicas:  # 0 for a suspended CronJob
        plan.refusals.append(f"{problem} Otherwise suspend the CronJob, or remove it from the connection.")
    else:
        plan.warnings.append(f"{problem} The CronJob is suspended, and keeps {image}.")


def _find_job_image(cron_job: Member, container: str, target_image: str) -> str:
    """Return `target_image` as one of the CronJob's Jobs ran it, with any digest, or "" if none did."""
    jobs_path = cron_job.workload.ref.get_collection_path("jobs", CRON_JOB.api_path)
    for job in client.list_items(cron_job.access, jobs_path):
        owners = dig(job, "metadata", "ownerReferences") or []
        is_own_job = any(dig(owner, "uid") == cron_job.workload.uid for owner in owners)
        job_image = get_images(dig(job, "spec", "template")).get(container, "")
        without_digest, _, _ = job_image.partition("@")
        if is_own_job and without_digest == target_image:
            return job_image
    return ""
