"""The decision that the portal makes in place of an operator when the run of an unattended drill stops."""

from __future__ import annotations

from django.db import transaction

from apps.rollbacks import events, lifecycle, step_requests
from apps.rollbacks.interventions.results import resume_run
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import RollbackState
from apps.rollbacks.transitions import record_run_event
from apps.timeline.audit_log import SYSTEM


@transaction.atomic
def abandon_stopped_run(rollback: Rollback) -> None:
    """End an unattended drill's run that needs an operator: undo its changes, or cancel it if the undo failed.

    Idempotent.
    """
    step_requests.lock_open_requests(rollback)
    rollback = lifecycle.lock_with_approval_request(rollback)
    if rollback.state != RollbackState.NEEDS_OPERATOR or rollback.cancel_requested:
        return
    if rollback.compensating:
        lifecycle.cancel(rollback, by=SYSTEM, reason=f"The undo failed. {rollback.reason}")
        return
    rollback.compensating = True
    rollback.save(update_fields=["compensating"])
    record_run_event(events.COMPENSATING, rollback, by=SYSTEM, title=rollback.title)
    resume_run(rollback)
