"""Tells which release visitors get as soon as a run has seen it, and not when the run ends."""

from __future__ import annotations

from apps.deployments import lifecycle
from apps.deployments.events import WENT_LIVE
from apps.deployments.models import Deployment
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event


def tell_moved(run: Rollback) -> None:
    """Write once that the run's target is live. The caller holds the fenced transaction."""
    if not _is_told(run):
        lifecycle.went_live(run.environment, run.target, by=SYSTEM, pinned=run.kind == "rollback", rollback=run)


def tell_moved_back(run: Rollback, deployment: Deployment) -> None:
    """Write that a release is live again, because the run has undone what it did. The caller holds the transaction."""
    lifecycle.went_live(run.environment, deployment, by=SYSTEM, pinned=run.kind != "rollback", rollback=run)


def _is_told(run: Rollback) -> bool:
    told = Event.objects.filter(
        organisation_id=run.organisation_id, kind=WENT_LIVE.name, subject_kind="deployment",
        subject_id=str(run.target_id), incident_id=run.incident_id, occurred_at__gte=run.approved_at,
    )  # fmt: skip
    return told.exists()
