"""The decisions that the portal makes in place of an operator for the run of an unattended drill."""

from __future__ import annotations

from django.db import transaction

from apps.rollbacks import events, lifecycle, step_requests
from apps.rollbacks.interventions.results import resume_run
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import RollbackState
from apps.rollbacks.transitions import record_run_event
from apps.timeline.audit_log import SYSTEM


def cancel_drill_run(rollback: Rollback, reason: str) -> None:
    """Cancel the run as the system. A drill's run is never in a group, so this bypasses `commands`."""
    lifecycle.cancel(rollback, by=SYSTEM, reason=reason)


@transaction.atomic
def abandon_stopped_run(rollback: Rollback) -> None:
    """End a scheduled drill that has stopped for an operator, since none is watching. Idempotent."""
    step_requests.lock_open_requests(rollback)
    rollback = lifecycle.lock_with_approval_request(rollback)
    if rollback.state != RollbackState.NEEDS_OPERATOR or rollback.cancel_requested:
        return
    if rollback.compensating:  # it stopped while undoing its changes
        cancel_drill_run(rollback, f"The undo failed. {rollback.reason}")
        return
    rollback.compensating = True  # undo its changes
    rollback.save(update_fields=["compensating"])
    record_run_event(events.COMPENSATING, rollback, by=SYSTEM, title=rollback.title)
    resume_run(rollback)
