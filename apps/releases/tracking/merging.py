"""Merges two rows that describe one deployment, and keeps the ID of the deleted row resolvable."""

from __future__ import annotations

from collections.abc import Iterable

from django.db import connection

from apps.deployments import events
from apps.deployments.event_names import get_deployment_names
from apps.deployments.models import Deployment
from apps.releases.identity.linking import link_deployment
from apps.timeline.audit_log import SYSTEM, record_event

EVIDENCE_FIELDS = (
    "verification_attempt", "verification_coverage", "passed_verification", "failed_previous_attempt",
    "adverse_evidence_at",
)  # fmt: skip


def merge_deployments(survivor: Deployment, duplicate: Deployment) -> bool:
    """Merge `duplicate` and all references to it into `survivor`. The caller holds the environment's lock.

    Returns whether the merge took place.
    """
    # The SQL function takes the verification state from the row that was live last. Its evidence must follow.
    observed = Deployment.objects.filter(pk=duplicate.pk).exclude(verification_state="").exclude(went_live_at=None)
    if survivor.went_live_at:
        observed = observed.filter(went_live_at__gt=survivor.went_live_at)
    evidence = observed.values(*EVIDENCE_FIELDS).first()
    with connection.cursor() as cursor:
        cursor.execute("SELECT merge_deployments(%s, %s)", [survivor.pk, duplicate.pk])
        (is_merged,) = cursor.fetchone()
    # The SQL function declines if a row is locked, or if a run is using the duplicate. In the second case it records
    # the duplicate in `survivor.merged_ids`, so that `confirm_deployments` merges it later.
    if not is_merged:
        return False
    if evidence:
        Deployment.objects.filter(pk=survivor.pk).update(**evidence)
    survivor.refresh_from_db()
    link_deployment(survivor)
    details = {"reference": survivor.reference, "duplicate": str(duplicate.pk)}
    record_event(events.DEPLOYMENT_MERGED, survivor, details, by=SYSTEM, **get_deployment_names(survivor))
    return True


def find_survivor(deployment: Deployment, others: Iterable[Deployment]) -> Deployment | None:
    """Return the one of `others` that a postponed merge will merge this deployment into, or None."""
    return next((other for other in others if deployment.pk in other.merged_ids), None)
