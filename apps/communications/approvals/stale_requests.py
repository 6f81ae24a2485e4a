"""Keeps messages from asking for a vote on a plan that can no longer start."""

from __future__ import annotations

from django.db.models import Q

from apps.approvals.models import ApprovalRequest
from apps.core.exceptions import ApplicationError
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import RollbackState


def has_stale_plan(request: ApprovalRequest) -> bool:
    """Return whether the request, or one that is decided with it, would start a run whose plan is outdated."""
    if request.subject_kind != "plan":
        return False
    is_covered = Q(approval_request__joint=request.joint_id) if request.joint_id else Q(approval_request=request)
    runs = Rollback.objects.filter(is_covered, state=RollbackState.AWAITING_APPROVAL).select_related("environment")
    return any(run.is_stale_in(run.environment) for run in runs)


def reject_stale_reminder(request: ApprovalRequest) -> None:
    if has_stale_plan(request):
        raise ApplicationError(
            "The live release has changed, so this plan is outdated. No reminder was sent. Update the plan first.",
            state=request.state,
        )
