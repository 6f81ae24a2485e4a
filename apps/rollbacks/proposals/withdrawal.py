"""Withdraws a proposal that has outlived its premise."""

from django.db import transaction

from apps.rollbacks.lifecycle import cancel, lock_with_approval_request
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import RollbackState
from apps.timeline.audit_log import SYSTEM


@transaction.atomic
def withdraw_proposal(run: Rollback, *, reason: str) -> bool:
    """Cancel the run and return True, unless it has been decided or planned again since it was read."""
    current = lock_with_approval_request(run)
    if current.state != RollbackState.AWAITING_APPROVAL or current.plan_id != run.plan_id:
        return False
    cancel(run, by=SYSTEM, reason=reason)
    return True
