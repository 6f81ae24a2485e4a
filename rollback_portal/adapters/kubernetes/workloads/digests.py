"""Observe, pin and verify the digest of a workload's main image.

A revision stores an image reference, and a tag can move. The same revision can therefore run other code than it did
before, and only the `imageID` of its pods shows which.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from rollback_portal.adapters.kubernetes.actions import IMAGE_DIGEST, PIN_DIGEST, REJECTED_DIGESTS, ROLLBACK
from rollback_portal.adapters.kubernetes.workloads import argo_rollouts, images, revisions, stale_pods
from rollback_portal.adapters.kubernetes.workloads.resources import ROLLOUT, Workload
from rollback_portal.adapters.kubernetes.workloads.revisions import Revision
from rollback_portal.sdk.contract import (
    ActionCall,
    ConnectionConfig,
    ProviderError,
    ResolvedParameters,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import dig

logger = logging.getLogger(__name__)

PIN_KEY = "pinned_digest"  # in `Observation.identity`


def list_pods_if_readable(access: ConnectionConfig, workload: Workload) -> Sequence[Mapping[str, object]]:
    """List the workload's pods, or none on an error, which leaves digests unknown instead of failing the caller."""
    try:
        return stale_pods.list_pods(access, workload)
    except ProviderError as error:
        logger.info("Image digests of %s are unknown: %s", workload.ref, error)
        return []


def get_serving_digest(pods: Iterable[Mapping[str, object]], image: str) -> str:
    """Return the digest in `image` or the one that all its ready pods run. Return "" if unknown or mixed."""
    if digest := images.get_digest(image):
        return digest
    serving: set[str] = set()
    for pod in filter(revisions.is_ready, pods):
        serving.update(images.list_pod_digests(pod, image))
    return serving.pop() if len(serving) == 1 else ""


def get_revision_digest(workload: Workload, revision: Revision, pods: Iterable[Mapping[str, object]]) -> str:
    """Return the digest of the main image that a revision serves, or "" if it is unknown."""
    image = images.get_main_image(revision.template, workload.ref.name)
    return get_serving_digest(revisions.filter_pods(pods, revision), image)


def get_pin(call: ActionCall) -> str:
    """Return the digest that the call writes into the pod template, or ""."""
    return str(call.parameters.get(IMAGE_DIGEST.name) or "") if call.parameters.get(PIN_DIGEST.name) else ""


def is_pin_applied(call: ActionCall, workload: Workload) -> bool:
    """Return True if the call pins no digest, or the workload's spec has that digest."""
    pin = get_pin(call)
    image = images.get_main_image(workload.template, workload.ref.name)
    return not pin or pin == images.get_digest(image)


def get_identity(workload: Workload | None) -> dict[str, str]:
    """Return the pin for `Observation.identity`, since the template's fingerprint ignores it."""
    pin = images.get_pinned_digest(workload.template) if workload else ""
    return {PIN_KEY: pin} if pin else {}


def get_readings(access: ConnectionConfig, workload: Workload | None) -> dict[str, str]:
    """Return the image digest that the workload runs, as an observation's readings, so that an undo can restore it."""
    if workload is None:
        return {}
    image = images.get_main_image(workload.template, workload.ref.name)
    digest = images.get_digest(image) or get_serving_digest(list_pods_if_readable(access, workload), image)
    return {IMAGE_DIGEST.name: digest} if digest else {}


def plan(access: ConnectionConfig, call: ActionCall, image: str, workload: Workload | None) -> ResolvedParameters:
    """Return the parameters and the note for approvers that guard against `image`'s tag having moved to other code.

    `image` is the rollback target's. `workload` is the main workload as it is now, if any. Raises ProviderError.
    """
    is_referenced_by_tag = bool(image) and not images.get_digest(image)
    if not is_referenced_by_tag:
        # To pin is to append a digest to the image reference. That is pointless here, so turn it off if requested.
        return ResolvedParameters({PIN_DIGEST.name: False} if get_pin(call) else {})

    current_image, running_digests = _read_current_image(access, workload)
    is_current_image = image == current_image
    risks = []
    if images.has_moving_tag(image):
        risks.append(f"{image} has a moving tag, which may point to other code by now.")
    if is_current_image:
        risks.append(f"The current revision uses the same image reference, {image}.")

    if call.parameters.get(IMAGE_DIGEST.name):
        safeguard = _plan_for_known_digest(call, image, running_digests, is_current_image=is_current_image)
    else:
        safeguard = _plan_for_unknown_digest(call, image, running_digests, is_current_image=is_current_image)
    level = "warning" if risks else "ok"
    message = " ".join([*risks, safeguard.description])
    return ResolvedParameters(safeguard.parameters, notes=((level, message),))


@dataclass(frozen=True)
class _Safeguard:
    """How a step guards against a moved image tag: a note for approvers, and the call parameters to add."""

    description: str
    parameters: dict[str, object] = field(default_factory=dict)


def _plan_for_known_digest(
    call: ActionCall, image: str, running_digests: set[str], *, is_current_image: bool
) -> _Safeguard:
    """Deploy the target by digest ("pin" it) if its tag may have moved. Otherwise only verify the digest afterwards."""
    digest = str(call.parameters[IMAGE_DIGEST.name])
    runs_target_digest = running_digests == {digest}
    # The workload already has the target's tag, yet its pods are not known to run the target's code.
    is_tag_reused = is_current_image and not runs_target_digest
    may_have_moved = images.has_moving_tag(image) or is_tag_reused
    is_pin_requested = bool(get_pin(call))
    if may_have_moved or is_pin_requested:
        description = f"This step pins the target's recorded digest, {digest}, until a deployment sets the image again."
        return _Safeguard(description, {PIN_DIGEST.name: True})
    if runs_target_digest:
        return _Safeguard(f"The pods already run the target's digest, {digest}, so only the configuration changes.")
    return _Safeguard(f"The step fails unless the pods run the target's recorded digest, {digest}.")


def _plan_for_unknown_digest(
    call: ActionCall, image: str, running_digests: set[str], *, is_current_image: bool
) -> _Safeguard:
    """If the target's tag may now point to the bad release, make a rollback fail unless the pods' digest changes."""
    description = "The target's image digest is unknown, so the portal cannot confirm that it runs the same code again."
    # A tag such as v2, unlike v2.3.1, may have been pushed again if the bad release has it too.
    may_be_reused = is_current_image and not images.has_exact_tag(image)
    may_have_moved = images.has_moving_tag(image) or may_be_reused  # a moving tag is a name such as latest
    if may_have_moved and running_digests and call.action == ROLLBACK.name:
        description += " The step fails if the new pods run the same digest as the current ones."
        return _Safeguard(description, {REJECTED_DIGESTS.name: sorted(running_digests)})
    return _Safeguard(description)


def warn_about_other_images(templates: Iterable[object], main_image: str) -> list[tuple[str, str]]:
    """Warn about secondary images with a moving tag such as `latest`. Only the main image's digest is recorded."""
    other_images = set()
    for template in templates:
        for container in images.list_containers(template):
            image = str(dig(container, "image") or "")
            if image and image != main_image:
                other_images.add(image)
    moving = sorted(image for image in other_images if images.has_moving_tag(image))
    message = f"These images have moving tags and unknown digests, and may not be rolled back: {', '.join(moving)}."
    return [("warning", message)] if moving else []


def verify(
    access: ConnectionConfig, call: ActionCall, image: str, workloads: Sequence[Workload], rollout: Verification
) -> Verification:
    """Extend a passed `rollout` verification with a check of the digest that the pods run. Raises ProviderError.

    They must run the target's digest or, if that is unknown, at least none of the bad release's digests.
    """
    is_referenced_by_tag = bool(image) and not images.get_digest(image)
    if rollout.status is not VerificationStatus.SATISFIED or not is_referenced_by_tag:
        return rollout
    target_digest = str(call.parameters.get(IMAGE_DIGEST.name) or "")
    bad_digests = set(call.parameters.get(REJECTED_DIGESTS.name) or ())
    if not target_digest and not bad_digests:
        return _add_reading(rollout, "The target's image digest is unknown, so it was not verified.")

    pod_digests = _list_ready_digests(access, workloads, image)
    reported_digests = pod_digests - {""}  # "" stands for a pod that reports no digest
    wrong_digests = reported_digests - {target_digest} if target_digest else pod_digests & bad_digests
    if wrong_digests:
        message = _describe_wrong_digest(image, min(wrong_digests), target_digest)
        return Verification(VerificationStatus.VIOLATED, message, (("failed", message),))

    all_pods_report_digest = bool(pod_digests) and reported_digests == pod_digests
    if not all_pods_report_digest:
        return _add_reading(rollout, "The image digest is unknown: the pods do not report it.")
    if target_digest:
        return _add_reading(rollout, f"The pods run the target's digest, {target_digest}.")
    return _add_reading(rollout, "The image digest has changed. Whether it is the target's original one is unknown.")


def _list_ready_digests(access: ConnectionConfig, workloads: Sequence[Workload], image: str) -> set[str]:
    digests: set[str] = set()
    for workload in workloads:
        pods = _filter_current_pods(access, workload, stale_pods.list_pods(access, workload))
        for pod in filter(revisions.is_ready, pods):
            digests.update(images.list_pod_digests(pod, image))
    return digests


def _describe_wrong_digest(image: str, actual: str, expected: str) -> str:
    """Explain that the pods run the wrong digest. `expected` is "" if only the bad release's digest is known."""
    if expected:
        return (
            f"The pods run {actual}, not the target's digest {expected}. The tag of {image} has moved. "
            "Propose the rollback again to pin the digest."
        )
    return (
        f"The pods still run {actual}, the digest of the release that was to be rolled back. "
        f"Point {image} to the target's image, or redeploy the target by digest."
    )


def _read_current_image(access: ConnectionConfig, workload: Workload | None) -> tuple[str, set[str]]:
    """Return the workload's main image, minus any digest that a rollback added, and the digests that its pods run."""
    if workload is None:
        return "", set()
    image = images.get_main_image(images.unpin(workload.template), workload.ref.name)
    pods = _filter_current_pods(access, workload, list_pods_if_readable(access, workload))
    running_digests: set[str] = set()
    for pod in pods:
        running_digests.update(digest for digest in images.list_pod_digests(pod, image) if digest)
    return image, running_digests


def _filter_current_pods(
    access: ConnectionConfig, workload: Workload, pods: Iterable[Mapping[str, object]]
) -> Sequence[Mapping[str, object]]:
    """Return the pods of the revision that is now in the workload's spec, leaving out those of other revisions."""
    if workload.ref.kind is ROLLOUT:
        pod_hash = argo_rollouts.get_current_hash(workload)
        return [pod for pod in pods if dig(pod, "metadata", "labels", argo_rollouts.TEMPLATE_HASH_LABEL) == pod_hash]
    current = revisions.find_current(workload, revisions.list_revisions(access, workload))
    return revisions.filter_pods(pods, current)


def _add_reading(verification: Verification, text: str) -> Verification:
    return replace(verification, readings=(*verification.readings, ("done", text)))
