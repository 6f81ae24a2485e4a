"""An incident's latest rollback, and the recovery time that follows from it."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime

from django.utils import timezone

from apps.accounts.permissions import NO_VISIBILITY
from apps.deployments.models import FreezeSwitch
from apps.incidents.impact import get_runs_with_duplicates
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.rollbacks.engine.worker import count_live_workers
from apps.rollbacks.groups.views.progress import GroupProgress, load_progress
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.shared_freezes import list_frozen_steps
from apps.rollbacks.progress.forecast import (
    describe_blocker,
    estimate_recovery_at,
)
from apps.rollbacks.states import ACTIVE_STATES, FINAL_STATES, RollbackState


def select_latest_run(incident: Incident, runs: Iterable[Rollback]) -> Rollback | None:
    """Return the run that represents the incident's recovery: the newest unfinished one, or else the last rollback."""
    newest_first = sorted(
        (run for run in runs if run.purpose.affects_recovery and not run.is_outdated),
        key=lambda run: run.proposed_at,
        reverse=True,
    )
    for run in newest_first:
        if run.state in (*ACTIVE_STATES, RollbackState.AWAITING_APPROVAL):
            return run

    is_mitigated = incident.state in (IncidentState.MONITORING, IncidentState.RESOLVED)
    for run in newest_first:
        is_from_duplicate = run.incident_id != incident.pk  # from an incident that was merged into this one
        succeeded_for_duplicate = is_from_duplicate and run.group_or_self.state == RollbackState.SUCCEEDED
        if succeeded_for_duplicate and not is_mitigated:
            continue  # showing it would wrongly suggest that this incident has recovered
        if run.purpose.is_backward or run.approved_at:  # a roll-forward that never started says nothing about recovery
            return run
    return None


def forecast_recovery(incident: Incident) -> datetime | None:
    """Return when the latest rollback will have restored the service, or None if that is unknown."""
    runs = get_runs_with_duplicates(incident).select_related("environment", "group", "approval_request")
    rollback = select_latest_run(incident, runs)
    if rollback is None:
        return None
    if rollback.group_id:
        return _forecast_group_recovery(load_progress(rollback.group_id, incident.viewer_visibility))
    if rollback.state in FINAL_STATES and rollback.state != RollbackState.SUCCEEDED:
        return None

    steps = list(rollback.steps.all())
    freeze_switch = FreezeSwitch.objects.get(environment_id=rollback.environment_id)
    # A change freeze can cover the whole environment, or only a connection that one of the remaining steps needs.
    is_frozen = freeze_switch.frozen or bool(list_frozen_steps(rollback, steps, freeze_switch, NO_VISIBILITY))
    blocking_reason = describe_blocker(steps, frozen=is_frozen, worker_count=count_live_workers())
    return estimate_recovery_at(rollback, steps, timezone.now(), blocker=blocking_reason)


def _forecast_group_recovery(progress: GroupProgress) -> datetime | None:
    group = progress.group
    if group.finished_at:
        return group.finished_at if group.state == RollbackState.SUCCEEDED else None
    if not count_live_workers():
        return None
    now = timezone.now()
    remaining = progress.estimate_remaining(now)
    return None if remaining is None else now + remaining
