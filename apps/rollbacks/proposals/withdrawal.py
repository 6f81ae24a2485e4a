"""Closes the proposals that have outlived their premise."""

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from apps.approvals.models import ApprovalState
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import BACKWARD_PURPOSES, build_purpose_filter
from apps.rollbacks.lifecycle import cancel, expire, lock, lock_with_approval_request
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import RollbackState
from apps.timeline.audit_log import SYSTEM

# Such a rollback can neither start nor have its plan updated.
HAS_RESOLVED_INCIDENT = Q(
    build_purpose_filter(*BACKWARD_PURPOSES), incident__resolved_at__isnull=False, incident__merged_into=None
)


@transaction.atomic
def withdraw_proposal(run: Rollback, *, reason: str) -> bool:
    """Cancel the run and return True, unless it has been decided or planned again since it was read."""
    current = lock_with_approval_request(run)
    if current.state != RollbackState.AWAITING_APPROVAL or current.plan_id != run.plan_id:
        return False
    cancel(run, by=SYSTEM, reason=reason)
    return True


def get_abandoned_proposals() -> QuerySet[Rollback]:
    return Rollback.objects.filter(
        Q(approval_request__state=ApprovalState.VOID, approval_request__expires_at__lte=Now()) | HAS_RESOLVED_INCIDENT,
        state=RollbackState.AWAITING_APPROVAL,
        group=None,  # the coordinator expires a group's members together
    )


@periodic_task("expire outdated plans", interval_seconds=10, due=[get_abandoned_proposals])
def expire_abandoned_proposals() -> int:
    """Close the proposals of resolved incidents, and those whose withdrawn request would never expire by itself."""
    return sum(process_each(get_abandoned_proposals(), _expire_if_abandoned))


@transaction.atomic
def _expire_if_abandoned(rollback: Rollback) -> bool:
    if Rollback.objects.filter(HAS_RESOLVED_INCIDENT, pk=rollback.pk).exists():
        return withdraw_proposal(rollback, reason="Its incident was resolved.")
    current = lock(rollback)
    if current.approval_request_id != rollback.approval_request_id:  # the plan has just been updated
        return False
    expire(current.approval_request)
    return True
