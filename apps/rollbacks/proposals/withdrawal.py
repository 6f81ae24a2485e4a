"""Closes the proposals that have outlived their premise."""

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from apps.approvals.models import ApprovalState
from apps.approvals.requests import void_request
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.databases.events import EXEMPTION_REVOKED, SCHEMA_STATUS_CHANGED
from apps.deployments.events import DEPLOYMENT_REGISTERED
from apps.deployments.models import BACKWARD_PURPOSES, build_purpose_filter
from apps.incidents.models import Incident
from apps.rollbacks.lifecycle import cancel, expire, lock, lock_with_approval_request
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.approval_rules import get_awaiting_approval
from apps.rollbacks.planning.new_risks import describe_new_risk
from apps.rollbacks.states import RollbackState
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event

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


@event_handler(
    "withdraw plans that predate a migration", DEPLOYMENT_REGISTERED, SCHEMA_STATUS_CHANGED, EXEMPTION_REVOKED
)
def withdraw_outdated_plans(event: Event) -> None:
    """Withdraw the requests that lack a data loss or a schema risk. A person's run stays open, for them to update."""
    is_registration = event.kind == DEPLOYMENT_REGISTERED.name
    is_affected = Q(environment__deployments=event.subject_id) if is_registration else Q(environment=event.subject_id)
    runs = get_awaiting_approval().filter(is_affected)
    for run in runs.select_related("plan", "target", "previous", "environment").order_by("pk"):
        if run.is_stale_in(run.environment) or not (risk := describe_new_risk(run)):
            continue
        if hasattr(run, "automatic_proposal"):  # a reverse relation from a higher app
            withdraw_proposal(run, reason=f"{risk.capitalize()}.")
        elif lock_with_approval_request(run).plan_id == run.plan_id:
            void_request(run.approval_request, by=SYSTEM, reason=f"{risk}; update the plan")


def get_runs_cancelled_by_resolution(incident: Incident) -> QuerySet[Rollback]:
    """Return the proposals, and the unstarted members of coordinated rollbacks, that end with the incident."""
    is_proposal = build_purpose_filter(*BACKWARD_PURPOSES) & Q(state=RollbackState.AWAITING_APPROVAL, group=None)
    is_waiting_member = Q(group__isnull=False, first_call_at=None, finished_at=None)
    return Rollback.objects.filter(is_proposal | is_waiting_member, incident=incident).order_by("number")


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
