"""Frees the seats of people who may not vote any more, and asks those who can fill them.

Somebody leaves, loses the role, or the role loses the right. Postgres says whose vote that is, by the same function by
which it counts.
"""

from __future__ import annotations

from typing import Any

from django.db import connection, transaction

from apps.accounts import events as people
from apps.accounts.models import RoleHolding
from apps.accounts.permission_codes import DEEDS
from apps.approvals import events
from apps.approvals.models import Question, Vote
from apps.approvals.permissions import role_names
from apps.approvals.requests.reminders import ask_again
from apps.approvals.voters.voters import free_seats
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now

LAPSED = """
SELECT v.id, v.question_id FROM approvals_question q
  JOIN approvals_seat s ON s.organisation_id = q.organisation_id AND s.question_id = q.id
  JOIN approvals_vote v ON v.organisation_id = q.organisation_id AND v.question_id = q.id AND v.seat_id = s.id
 WHERE q.state = 'open' AND v.withdrawn_at IS NULL AND NOT voter_still_may(q, s, v)
   AND (%(organisation)s::uuid IS NULL OR q.organisation_id = %(organisation)s)
   AND (%(question)s::uuid IS NULL OR q.id = %(question)s)
"""
AFTER = frozenset(
    kind.name
    for kind in (
        people.PERSON_DEACTIVATED, people.ROLE_TAKEN, people.ROLE_CHANGED, people.ROLE_GRANTED, people.ROLE_SUBSTITUTED,
    )
)  # fmt: skip


def listen(sender: Any, *, kind: str, organisation_id: Any, **more: Any) -> None:
    """Free the seats at once when somebody has just left or lost a role."""
    if kind in AFTER:
        free_all(organisation_id)


def free_all(organisation_id: Any = None) -> int:
    """Free every seat whose vote no longer counts, everywhere or in one organisation; returns how many."""
    return sum(_free(question) for question in {question for _, question in _lapsed(organisation=organisation_id)})


@transaction.atomic
def _free(question_id: Any) -> int:
    question = Question.objects.select_for_update().filter(pk=question_id, state="open").first()
    return free_in(question) if question else 0


def free_in(question: Question) -> int:
    """Free the seats of an open question whose row the caller holds; returns how many."""
    found = [vote for vote, _ in _lapsed(question=question.pk)]
    if not found:
        return 0
    votes = list(Vote.objects.filter(pk__in=found).select_related("person__user", "seat"))
    names = role_names(question.organisation_id)
    for vote in votes:
        vote.withdrawn_at, vote.withdrawn_because = database_now(), _because(vote, question, names)
        vote.save(update_fields=["withdrawn_at", "withdrawn_because"])
        record(
            events.LAPSED, question, by=SYSTEM, incident=question.incident_id, title=question.title,
            name=vote.person.name, role=names.get(vote.role, vote.role), because=vote.withdrawn_because,
        )  # fmt: skip
    ask_again(question, free_seats(question), by=SYSTEM)
    return len(votes)


def _lapsed(organisation: Any = None, question: Any = None) -> list[tuple[Any, Any]]:
    with connection.cursor() as cursor:
        cursor.execute(LAPSED, {"organisation": organisation, "question": question})
        return list(cursor.fetchall())


def _because(vote: Vote, question: Question, names: dict[str, str]) -> str:
    """Say why it no longer counts, as far as that can be told."""
    person, role = vote.person, names.get(vote.role, vote.role)
    if not person.active or person.user is None or not person.user.is_active:
        return f"{person.name} was deactivated"
    if person.pk in vote.seat.substitutes:
        return f"{person.name} no longer stands in for {role}"
    if RoleHolding.objects.filter(person=person, role__slug=vote.role).exists():
        return f"{role} may no longer {DEEDS[question.right]} here"
    return f"{person.name} no longer has that role"
