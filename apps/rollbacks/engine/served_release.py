"""Records the live release as soon as a run verifies it, rather than when the run ends."""

from __future__ import annotations

from apps.deployments.events import WENT_LIVE
from apps.deployments.models import Deployment
from apps.releases.tracking.live_release import record_went_live
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event


def record_target_live(run: Rollback) -> None:
    """Record once that the run's target is live. Call inside the fenced transaction."""
    if not _is_recorded(run):
        record_went_live(run.environment, run.target, by=SYSTEM, pinned=run.kind == "rollback", rollback=run)


def record_restored_release(run: Rollback, deployment: Deployment) -> None:
    """Record that a release is live again because the run undid its change. Call inside a transaction."""
    record_went_live(run.environment, deployment, by=SYSTEM, pinned=run.kind != "rollback", rollback=run)


def _is_recorded(run: Rollback) -> bool:
    """Return whether the run has already recorded that its target deployment went live."""
    # Recording a rollback also creates a pin, which blocks other releases. That is proof even if the provider
    # redeployed the target as a new deployment, whose event the query below would miss.
    if run.environment.pins.filter(rollback_id=run.pk).exists():
        return True
    went_live_events = Event.objects.filter(
        organisation_id=run.organisation_id,
        kind=WENT_LIVE.name,
        subject_kind="deployment",
        subject_id__in=[str(pk) for pk in (run.target_id, *run.target.merged_ids)],  # including merged duplicates
        incident_id=run.incident_id,
        occurred_at__gte=run.approved_at,
    )
    return went_live_events.exists()
