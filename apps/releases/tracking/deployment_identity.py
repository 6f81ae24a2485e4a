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
from apps.deployments.models import Deployment, Environment
from apps.deployments.services import get_deployment_names
from apps.releases.identity.linking import link_deployment
from apps.releases.identity.release_identity import DIGEST_RE, ReleaseIdentity
from apps.releases.tracking.host import HostReport
from apps.timeline.audit_log import SYSTEM, record_event
from rollback_portal.sdk.capabilities.hosting import HostedDeployment

SUFFIX_LENGTH = 12
MAX_REGISTRATION_LEAD = timedelta(hours=1)  # a pipeline may register a deployment before it creates the workload


def sync_identities(environment: Environment, report: HostReport) -> None:
    """Update the stored deployments' immutable IDs and references from the hosting provider's report.

    A reference, such as a revision number, can be reused or changed by the provider; an immutable ID cannot.
    The caller holds the environment's row lock.
    """
    by_reference = {reference: hosted for reference, hosted in report.deployments.items() if hosted.immutable_id}
    if not by_reference:
        return
    by_id = {hosted.immutable_id: hosted for hosted in by_reference.values()}
    related = environment.deployments.filter(Q(reference__in=by_reference) | Q(immutable_id__in=by_id))
    deployments = list(related.order_by("deployed_at", "pk"))

    for deployment in deployments:
        if deployment.reference in by_reference:
            _reconcile_immutable_id(deployment, by_reference[deployment.reference])
    for hosted in by_id.values():
        _update_renumbered_reference(hosted, deployments)


def _reconcile_immutable_id(deployment: Deployment, hosted: HostedDeployment) -> None:
    """Reconcile a stored deployment with the provider's entry that has the same reference (revision number)."""
    if hosted.immutable_id == deployment.immutable_id:
        return
    if not deployment.immutable_id and _is_same_deployment(deployment, hosted):
        deployment.immutable_id = hosted.immutable_id
        deployment.save(update_fields=["immutable_id"])
        link_deployment(deployment)  # to its release
    else:  # the provider has reused the reference for another deployment
        _free_reference(deployment)


def _update_renumbered_reference(hosted: HostedDeployment, oldest_first: list[Deployment]) -> None:
    """If the provider has renumbered a revision, give its new reference to the oldest deployment of that revision."""
    matches = [deployment for deployment in oldest_first if deployment.immutable_id == hosted.immutable_id]
    has_current_reference = any(deployment.reference in hosted.references for deployment in matches)
    if matches and not has_current_reference:
        _set_reference(matches[0], hosted.reference)


def find_deployment(environment: Environment, hosted: HostedDeployment) -> Deployment | None:
    """Return the stored deployment that has the immutable ID and image digest of the provider's entry, or None.

    Falls back to a deployment whose digest is unknown, and may then save the reported digest on it.
    """
    # Several deployments share an immutable ID if a tag such as "latest" has moved to another image.
    matches = list(environment.deployments.filter(immutable_id=hosted.immutable_id).order_by("-deployed_at", "-pk"))
    matches.sort(key=lambda deployment: deployment.pk != environment.live_id)  # the live one first, then the latest
    if not hosted.image_digest:
        return matches[0] if matches else None
    listed = ReleaseIdentity(image_digest=hosted.image_digest)
    for deployment in matches:
        if listed.has_same_digest(ReleaseIdentity.from_deployment(deployment)):
            return deployment
    without_digest = [deployment for deployment in matches if not deployment.image_digest]
    if not without_digest:
        return None
    deployment = without_digest[0]
    _record_digest(deployment, hosted.image_digest)
    return deployment


def store_other_digests(deployment: Deployment, hosted: HostedDeployment) -> None:
    """Keep the image's other digests as aliases, so that the deployment is found by whichever one a pipeline has.

    They replace the earlier ones, which would otherwise accumulate with every rebuild.
    """
    if not hosted.other_digests or deployment.image_digest not in hosted.digests:
        return
    digests = [digest for digest in hosted.digests if DIGEST_RE.fullmatch(digest) and digest != deployment.image_digest]
    aliases = [*(alias for alias in deployment.aliases if not DIGEST_RE.fullmatch(alias)), *digests]
    if set(aliases) != set(deployment.aliases):
        deployment.aliases = aliases
        deployment.save(update_fields=["aliases"])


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
    """Return the identifying model fields for storing the provider's entry `hosted` as a new deployment.

    If its revision number is already stored, a tag such as "latest" has moved and the revision now runs a second image.
    The new deployment then gets a reference and a version of its own.
    """
    fields: IdentityFields = {"immutable_id": hosted.immutable_id, "image_digest": hosted.image_digest}
    existing = environment.deployments.filter(reference__in=hosted.references)
    used_references = set(existing.values_list("reference", flat=True))
    if not used_references or not hosted.image_digest:
        return fields

    _, _, digest_hex = hosted.image_digest.rpartition(":")
    short_digest = digest_hex[:SUFFIX_LENGTH]
    # An entry gains a revision number each time its workload is restarted, so one of them may still be unused.
    free_references = [reference for reference in hosted.references if reference not in used_references]
    if free_references:
        new_reference = free_references[-1]
    else:
        new_reference = _add_suffix(hosted.reference, f"@{short_digest}", max_length=200)
    return fields | {
        "reference": new_reference,
        "version": _add_suffix(version, f" ({short_digest})", max_length=100),
        "commit": "",  # the provider's commit comes from the image tag, which now points to another image
        "deployed_at": observed_at,
    }


def free_reference_if_gone(environment: Environment, reference: str) -> None:
    """Release `reference` (such as a revision number) for reuse if the provider has deleted the deployment with it.

    The caller holds the environment's row lock.
    """
    ids_at_provider = environment.host_state.immutable_ids
    if not ids_at_provider:
        return
    # Without an immutable ID, there is no telling whether a deployment was deleted.
    candidates = environment.deployments.filter(reference=reference).exclude(immutable_id="")
    if deployment := candidates.exclude(immutable_id__in=ids_at_provider).first():
        _free_reference(deployment)


def build_unique_reference(reference: str, deployment_id: UUID) -> str:
    """Return a variant of the reference that no provider resolves and no other row has."""
    return _add_suffix(reference, f"~{deployment_id.hex[-SUFFIX_LENGTH:]}", 200)


def has_unique_suffix(deployment: Deployment) -> bool:
    """Return True if the deployment's reference was made by `build_unique_reference`."""
    return deployment.reference.endswith(build_unique_reference("", deployment.pk))


def _is_same_deployment(deployment: Deployment, hosted: HostedDeployment) -> bool:
    """Return whether a stored deployment is the provider's entry `hosted`, given that their references are equal.

    That alone is no proof: revision numbers restart at 1 when a workload is recreated.
    """
    is_registered_by_ci = not deployment.discovered
    workload_created_at = hosted.history_started_at
    if workload_created_at and deployment.created_at < workload_created_at:
        # It belongs to an earlier workload, unless CI registered it just before creating this one.
        was_stored_just_before = workload_created_at - deployment.created_at < MAX_REGISTRATION_LEAD
        stored, listed = ReleaseIdentity.from_deployment(deployment), ReleaseIdentity(hosted.version, hosted.commit)
        has_same_code = stored.has_same_commit(listed) or stored.has_same_version(listed)
        return is_registered_by_ci and was_stored_just_before and has_same_code

    # Otherwise, assume a match unless the version names can be compared and differ.
    if is_registered_by_ci:  # CI may name versions differently from the provider
        return True
    if deployment.version == deployment.reference or not hosted.version:  # one side has no version name
        return True
    stored_version, _, _ = deployment.version.partition(" ")  # drop a suffix such as " (revision 3)"
    hosted_version, _, _ = hosted.version.partition(" ")
    return stored_version == hosted_version


def _record_digest(deployment: Deployment, digest: str) -> None:
    """Store the image digest, unless a later deployment already has it.

    In that case the image tag may have moved, so the digest may not be the one that this deployment ran.
    """
    later = Deployment.objects.filter(environment_id=deployment.environment_id, deployed_at__gt=deployment.deployed_at)
    if not later.filter(image_digest=digest).exists():
        deployment.image_digest = digest
        deployment.save(update_fields=["image_digest"])
        link_deployment(deployment)


def _free_reference(deployment: Deployment) -> None:
    """Give the deployment a reference that no provider resolves, so that it can never stand for other code."""
    _set_reference(deployment, build_unique_reference(deployment.reference, deployment.pk))


def _set_reference(deployment: Deployment, reference: str) -> None:
    """Change the deployment's provider reference, and discard the availability check made under the old one."""
    details = {"previous": deployment.reference, "reference": reference}
    deployment.reference = reference
    deployment.usable = None
    deployment.usable_reason = ""
    deployment.checked_at = None
    deployment.save(update_fields=["reference", "usable", "usable_reason", "checked_at"])
    record_event(events.REFERENCE_CHANGED, deployment, details, by=SYSTEM, **get_deployment_names(deployment))


def _add_suffix(text: str, suffix: str, max_length: int) -> str:
    return f"{text[: max_length - len(suffix)]}{suffix}"
