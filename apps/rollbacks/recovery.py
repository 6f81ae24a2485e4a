"""Moves an incident out of the ROLLING_BACK state when the last of its rollbacks ends."""

from __future__ import annotations

from apps.accounts.models import Person
from apps.incidents import lifecycle as incidents
from apps.incidents.impact import lock_incident
from apps.incidents.models import Incident
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.states import EXCLUSIVE_STATES, RollbackState
from apps.timeline.audit_log import SYSTEM, System

APPLIED_STATES = frozenset({RollbackState.SUCCEEDED, RollbackState.SUPERSEDED})


def end_after_run(run: Rollback, *, reason: str = "", by: Person | System = SYSTEM) -> None:
    """Update the incident after a run has ended. A member of a group leaves that to its group."""
    if run.group_id or not run.purpose.affects_recovery:
        return
    if run.purpose.is_backward:
        _update_incident(run.incident, run.state, reason, by, ended_run=run)
    elif run.state in APPLIED_STATES:
        incidents.monitor_fix(run.incident, by=by)


def end_after_group(group: RollbackGroup) -> None:
    _update_incident(group.incident, group.state, group.reason, SYSTEM)


def _update_incident(
    incident: Incident, state: str, reason: str, by: Person | System, ended_run: Rollback | None = None
) -> None:
    """Update the incident after a rollback ended in `state`, unless another environment is still being rolled back.

    The incident is locked first, so that of two runs that end together, the second sees that the first has ended.
    """
    lock_incident(incident)
    runs_in_progress = Rollback.objects.backward().filter(incident=incident, state__in=EXCLUSIVE_STATES)
    if ended_run:  # its row still looks active, because its final state is written at the end of this transaction
        runs_in_progress = runs_in_progress.exclude(pk=ended_run.pk)
    # A group rolls back several environments in stages. Stage 0 means that it has not started.
    groups_in_progress = incident.rollback_groups.filter(finished_at=None, current_stage__gt=0)
    if runs_in_progress.exists() or groups_in_progress.exists():
        return
    if state in APPLIED_STATES and ended_run and ended_run.purpose.restores_known_fault:
        incidents.halt_recovery(incident, reason="The switch was undone.", by=by)
    elif state in APPLIED_STATES:  # the rollback took effect
        incidents.start_monitoring(incident, by=by)
    else:
        incidents.halt_recovery(incident, reason=reason, by=by)
