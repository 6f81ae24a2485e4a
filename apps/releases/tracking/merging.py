"""Merges two rows that describe one deployment, and keeps the ID of the deleted row resolvable."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, datetime

from django.db import connection
from django.utils import timezone

from apps.deployments import events
from apps.deployments.models import Deployment
from apps.deployments.services import get_deployment_names, lock_environment
from apps.releases.identity.linking import link_deployment
from apps.releases.tracking.conditions import record_live_release
from apps.releases.tracking.configuration import record_configuration_change
from apps.timeline.audit_log import SYSTEM, record_event

EVIDENCE_FIELDS = (
    "verification_attempt",
    "verification_coverage",
    "is_single_page_pass",
    "passed_verification",
    "failed_previous_attempt",
)
MIN_TIME, MAX_TIME = datetime.min.replace(tzinfo=UTC), datetime.max.replace(tzinfo=UTC)


def merge_deployments(survivor: Deployment, duplicate: Deployment) -> bool:
    """Merge `duplicate` and all references to it into `survivor`. The caller holds the environment's lock.

    Returns whether the merge took place.
    """
    rows = Deployment.objects.in_bulk([survivor.pk, duplicate.pk])
    values = _merge_fields(rows[survivor.pk], rows[duplicate.pk])
    with connection.cursor() as cursor:
        cursor.execute("SELECT merge_deployments(%s, %s)", [survivor.pk, duplicate.pk])
        (is_merged,) = cursor.fetchone()
    # The SQL function declines if a row is locked, or if a run is using the duplicate. In the second case it records
    # the duplicate in `survivor.merged_ids`, so that `confirm_deployments` merges it later.
    if not is_merged:
        return False
    Deployment.objects.filter(pk=survivor.pk).update(**values)
    survivor.refresh_from_db()
    link_deployment(survivor)
    record_configuration_change(survivor)  # one row may have gone live, and the other have the changed variables
    details = {"reference": survivor.reference, "duplicate": str(duplicate.pk)}
    record_event(events.DEPLOYMENT_MERGED, survivor, details, by=SYSTEM, **get_deployment_names(survivor))
    record_live_release(lock_environment(survivor.environment), timezone.now())
    return True


def _merge_fields(survivor: Deployment, duplicate: Deployment) -> dict[str, object]:
    """Return the merged values of the fields that the SQL function does not know, or takes from only one row."""
    rows = (survivor, duplicate)
    # The SQL function takes the verification state from the row that was live last. Its evidence must follow.
    last_live = max(rows, key=lambda row: row.went_live_at or MIN_TIME)
    observed = last_live if last_live.verification_state else survivor
    adverse_times = [row.adverse_evidence_at for row in rows if row.adverse_evidence_at]
    # The row that went live second was compared with the first, and not with the deployment that both replaced.
    first_live = min(rows, key=lambda row: row.served_at or MAX_TIME)
    is_build_marked_bad = any(row.good is False and not row.has_proven_build for row in rows)
    return {
        **{name: getattr(observed, name) for name in EVIDENCE_FIELDS},
        "adverse_evidence_at": None if observed.has_passed_verification else max(adverse_times, default=None),
        "configuration": survivor.configuration or duplicate.configuration,
        "variables": survivor.variables or duplicate.variables,
        # Approvers must see every declared loss, so the limit on a registration does not apply.
        "losses": list(dict.fromkeys([*survivor.losses, *duplicate.losses])),
        "is_configuration_change": first_live.is_configuration_change,
        "has_proven_build": first_live.has_proven_build and not is_build_marked_bad,
    }


def find_survivor(deployment: Deployment, others: Iterable[Deployment]) -> Deployment | None:
    """Return the one of `others` that a postponed merge will merge this deployment into, or None."""
    return next((other for other in others if deployment.pk in other.merged_ids), None)
