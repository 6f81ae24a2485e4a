"""Matches stored deployments to a hosting provider's by identity, for providers that reuse references.

A Kubernetes revision number starts again when the workload is recreated, and a revision runs other code after its
image tag has moved. A deployment therefore stays bound to the immutable ID and the image digest that were first
observed for it, and its reference follows the provider's numbering.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import TypedDict
from uuid import UUID

from django.db.models import Q

from apps.deployments import events
from apps.deployments.event_names import get_deployment_names
from apps.deployments.models import Deployment, Environment
from apps.deployments.production.host import HostReport
from apps.deployments.releases.linking import link_deployment
from apps.deployments.versions import is_same_version
from apps.timeline.audit_log import SYSTEM, record_event
from rollback_portal.sdk.capabilities.hosting import HostedDeployment

SUFFIX_LENGTH = 12
MAX_REGISTRATION_LEAD = timedelta(hours=1)  # a pipeline may register a deployment before it creates the workload


def sync_identities(environment: Environment, report: HostReport) -> None:
    """Bind deployments to the provider's immutable IDs, and update references that were reused or renumbered.

    The caller holds the environment's row lock.
    """
    by_reference = {reference: hosted for reference, hosted in report.deployments.items() if hosted.immutable_id}
    if not by_reference:
        return
    by_id = {hosted.immutable_id: hosted for hosted in by_reference.values()}
    related = environment.deployments.filter(Q(reference__in=by_reference) | Q(immutable_id__in=by_id))
    deployments = list(related.order_by("deployed_at", "pk"))
    for deployment in deployments:
        hosted = by_reference.get(deployment.reference)
        if hosted is None or hosted.immutable_id == deployment.immutable_id:
            continue
        if not deployment.immutable_id and _can_adopt(deployment, hosted):
            deployment.immutable_id = hosted.immutable_id
            deployment.save(update_fields=["immutable_id"])
            link_deployment(deployment)
        else:
            _free_reference(deployment)
    for hosted in by_id.values():
        matches = [deployment for deployment in deployments if deployment.immutable_id == hosted.immutable_id]
        if matches and not any(deployment.reference in hosted.references for deployment in matches):
            _set_reference(matches[0], hosted.reference)


def find_deployment(environment: Environment, hosted: HostedDeployment) -> Deployment | None:
    """Return the deployment with this immutable ID and digest, preferring the live one, then the latest.

    A deployment without a digest matches any, and records it. Returns None if the revision is new or runs a new digest.
    """
    matches = list(environment.deployments.filter(immutable_id=hosted.immutable_id).order_by("-deployed_at", "-pk"))
    matches.sort(key=lambda deployment: deployment.pk != environment.live_id)
    if not hosted.image_digest:
        return next(iter(matches), None)
    for deployment in matches:
        if deployment.image_digest == hosted.image_digest:
            return deployment
        if not deployment.image_digest and not any(other.image_digest == hosted.image_digest for other in matches):
            _record_digest(deployment, hosted.image_digest)
            return deployment
    return None


class IdentityFields(TypedDict, total=False):
    """The fields of `Deployment` that identify it."""

    immutable_id: str
    image_digest: str
    reference: str
    version: str
    commit: str
    deployed_at: datetime


def get_identity_fields(
    environment: Environment, hosted: HostedDeployment, version: str, observed_at: datetime
) -> IdentityFields:
    """Return the identity of a new deployment. If its revision ran another digest before, it gets its own labels."""
    fields: IdentityFields = {"immutable_id": hosted.immutable_id, "image_digest": hosted.image_digest}
    used_references = set(
        environment.deployments.filter(reference__in=hosted.references).values_list("reference", flat=True)
    )
    if not used_references or not hosted.image_digest:
        return fields
    short_digest = hosted.image_digest.rpartition(":")[2][:SUFFIX_LENGTH]
    # A restart gives the revision a new number, which is the reference that a pipeline would register.
    free_references = [reference for reference in hosted.references if reference not in used_references]
    return fields | {
        "reference": free_references[-1] if free_references else _add_suffix(hosted.reference, f"@{short_digest}", 200),
        "version": _add_suffix(version, f" ({short_digest})", 100),
        "commit": "",  # parsed from the tag, which has moved
        "deployed_at": observed_at,
    }


def free_reference_if_gone(environment: Environment, reference: str) -> None:
    """Before a registration, take `reference` from a deployment that the provider no longer retains.

    The caller holds the environment's row lock.
    """
    if retained := environment.host_report.get("identities"):
        holders = environment.deployments.filter(reference=reference).exclude(immutable_id__in=["", *retained])
        if deployment := holders.first():
            _free_reference(deployment)


def build_unique_reference(reference: str, deployment_id: UUID) -> str:
    """Return a variant of the reference that no provider resolves and no other row has."""
    return _add_suffix(reference, f"~{deployment_id.hex[-SUFFIX_LENGTH:]}", 200)


def has_unique_suffix(deployment: Deployment) -> bool:
    """Return True if the deployment's reference was made by `build_unique_reference`."""
    return deployment.reference.endswith(build_unique_reference("", deployment.pk))


def _can_adopt(deployment: Deployment, hosted: HostedDeployment) -> bool:
    """Return True if a deployment that is known only by its reference is the one that has this reference now."""
    if hosted.history_started_at and deployment.created_at < hosted.history_started_at:
        is_recent = hosted.history_started_at - deployment.created_at < MAX_REGISTRATION_LEAD
        has_same_commit = bool(hosted.commit) and deployment.commit.startswith(hosted.commit)
        has_same_code = has_same_commit or is_same_version(deployment.version, hosted.version)
        return is_recent and has_same_code and not deployment.discovered
    # A discovered deployment got its version from the provider. A pipeline may use any name.
    has_provider_version = deployment.discovered and deployment.version != deployment.reference
    if has_provider_version and hosted.version:
        return deployment.version.partition(" ")[0] == hosted.version.partition(" ")[0]  # without "(revision 3)"
    return True


def _record_digest(deployment: Deployment, digest: str) -> None:
    """Store the digest, unless a later deployment ran it first: this one's tag may have moved there."""
    later = Deployment.objects.filter(environment_id=deployment.environment_id, deployed_at__gt=deployment.deployed_at)
    if not later.filter(image_digest=digest).exists():
        deployment.image_digest = digest
        deployment.save(update_fields=["image_digest"])
        link_deployment(deployment)


def _free_reference(deployment: Deployment) -> None:
    """Give the deployment a reference that no provider resolves, so that it can never stand for other code."""
    _set_reference(deployment, build_unique_reference(deployment.reference, deployment.pk))


def _set_reference(deployment: Deployment, reference: str) -> None:
    details = {"previous": deployment.reference, "reference": reference}
    deployment.reference = reference
    deployment.usable, deployment.usable_reason, deployment.checked_at = None, "", None
    deployment.save(update_fields=["reference", "usable", "usable_reason", "checked_at"])
    record_event(events.REFERENCE_CHANGED, deployment, details, by=SYSTEM, **get_deployment_names(deployment))


def _add_suffix(text: str, suffix: str, max_length: int) -> str:
    return f"{text[: max_length - len(suffix)]}{suffix}"
