"""Withdraws the votes of people who may no longer vote, and notifies those who can fill the slots.

A vote lapses when the voter leaves or loses the role, or the role loses the permission. Postgres identifies such votes
with the same function that it uses for counting.
"""

from __future__ import annotations

from typing import NamedTuple
from uuid import UUID

from django.db import connection, transaction

from apps.accounts import events as account_events
from apps.accounts.models import RoleAssignment
from apps.accounts.permission_codes import PERMISSION_LABELS
from apps.approvals import events
from apps.approvals.models import ApprovalRequest, ApprovalState, Vote
from apps.approvals.permissions import get_role_names
from apps.approvals.requests.audit import record_request_event
from apps.approvals.requests.reminders import record_reminder
from apps.approvals.voters.monitor_owner import is_barred_requester
from apps.approvals.voters.voters import list_open_slots, load_voter
from apps.core.clock import database_now
from apps.core.task_isolation import process_each
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event

LAPSED_VOTES_SQL = """
SELECT v.id, v.question_id FROM approvals_question q
  JOIN approvals_seat s ON s.organisation_id = q.organisation_id AND s.question_id = q.id
  JOIN approvals_vote v ON v.organisation_id = q.organisation_id AND v.question_id = q.id AND v.seat_id = s.id
 WHERE q.state = 'open' AND v.withdrawn_at IS NULL AND NOT is_voter_eligible(q, s, v)
   AND (%(organisation)s::uuid IS NULL OR q.organisation_id = %(organisation)s)
   AND (%(question)s::uuid IS NULL OR q.id = %(question)s)
"""


class LapsedVote(NamedTuple):
    """A row of `LAPSED_VOTES_SQL`."""

    id: UUID
    request_id: UUID


@event_handler(
    "withdraw lapsed votes",
    account_events.PERSON_DEACTIVATED,
    account_events.ROLE_REVOKED,
    account_events.ROLE_CHANGED,
    account_events.ROLE_GRANT_CHANGED,
    account_events.ROLE_SUBSTITUTES_CHANGED,
    eager=True,
)
def withdraw_after_access_change(event: Event) -> None:
    for request_id in sorted({vote.request_id for vote in _find_lapsed(organisation_id=event.organisation_id)}):
        _lock_and_withdraw(request_id)


def withdraw_all() -> int:
    """Withdraw the votes that lapsed without an audit event, as when an account is disabled. Return the count."""
    return sum(process_each({vote.request_id for vote in _find_lapsed()}, _lock_and_withdraw))


@transaction.atomic
def _lock_and_withdraw(request_id: UUID) -> int:
    approval_request = (
        ApprovalRequest.objects.select_for_update().filter(pk=request_id, state=ApprovalState.OPEN).first()
    )
    return withdraw_lapsed_votes(approval_request) if approval_request else 0


def withdraw_lapsed_votes(approval_request: ApprovalRequest) -> int:
    """Withdraw the votes of people who may no longer vote on an open request, and return the count.

    The caller must hold the request's row lock.
    """
    vote_ids = [vote.id for vote in _find_lapsed(request_id=approval_request.pk)]
    if not vote_ids:
        return 0
    votes = list(Vote.objects.filter(pk__in=vote_ids).select_related("person__user", "slot"))
    names_by_role = get_role_names(approval_request.organisation_id)
    for vote in votes:
        vote.withdrawn_at = database_now()
        vote.withdrawal_reason = _get_lapse_reason(vote, approval_request, names_by_role)
        vote.save(update_fields=["withdrawn_at", "withdrawal_reason"])
        record_request_event(
            events.VOTE_LAPSED,
            approval_request,
            by=SYSTEM,
            name=vote.person.name,
            role=names_by_role.get(vote.role, vote.role),
            because=vote.withdrawal_reason,
        )
    # The withdrawn votes must be cast again, so remind the approvers.
    record_reminder(approval_request, list_open_slots(approval_request), by=SYSTEM)
    return len(votes)


def _find_lapsed(organisation_id: UUID | None = None, request_id: UUID | None = None) -> list[LapsedVote]:
    """Return the votes on open requests whose voters are no longer eligible. A None argument does not filter."""
    with connection.cursor() as cursor:
        # "question" is the legacy name of an approval request.
        cursor.execute(LAPSED_VOTES_SQL, {"organisation": organisation_id, "question": request_id})
        return [LapsedVote(*row) for row in cursor.fetchall()]


def _get_lapse_reason(vote: Vote, approval_request: ApprovalRequest, names_by_role: dict[str, str]) -> str:
    """Return the most likely reason why the voter is no longer eligible, so that their vote has stopped counting."""
    person = vote.person
    role = names_by_role.get(vote.role, vote.role)
    is_active = person.active and person.user is not None and person.user.is_active
    if not is_active:
        return f"{person.name} was deactivated"
    if is_barred_requester(person.pk, approval_request):
        return "the pre-approval no longer applies"
    voter = load_voter(person)
    if voter.get_permitted_roles(approval_request, vote.slot) and voter.list_missing_read_permissions(approval_request):
        return f"{person.name} can no longer read the request"
    if person.pk in vote.slot.substitutes:
        return f"{person.name} is no longer a backup approver for {role}"
    still_has_role = RoleAssignment.objects.filter(person=person, role__slug=vote.role).exists()
    if still_has_role:
        return (
            f"{role} no longer has permission to {PERMISSION_LABELS[vote.slot.get_permission(approval_request)]} here"
        )
    return f"{person.name} no longer has that role"
