"""Says whose vote is not enough alone: those who brought about what a signal asks, and accounts that may belong to
whoever asked or has voted. They agree beside somebody who is neither.

Postgres counts the same way (`demand_somebody_else`).
"""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.db import connection

from apps.accounts.models import Person
from apps.accounts.people.duplicate_accounts import SAME, alike_around
from apps.approvals import events
from apps.approvals.models import Question, Vote
from apps.approvals.rules.seats import listed
from apps.approvals.voters.voters import free_seats
from apps.timeline.audit_log import record

START = "rollback.start"
DOUBTS = """
SELECT p.one, p.other, p.same FROM approvals_question q, perhaps_one_person(q.organisation_id) p
 WHERE q.organisation_id = %(organisation)s AND q.id = %(question)s AND (
   (p.one = ANY (%(agreed)s) AND (p.other = q.requester_id OR p.other = ANY (%(agreed)s)))
   OR (q.state = 'open' AND p.other = q.requester_id AND p.one IN (SELECT r.person_id FROM rightful_holdings(q) r)))
"""


def why_not_alone(person: Person, question: Question) -> str:
    """Say why somebody cannot take the last free seat; empty where they can, or others can still sit."""
    if len(free_seats(question)) > 1:
        return ""
    agreed = _agreed(question)
    alike = alike_around(person)
    counted = {question.requester_id, person.pk, *agreed}

    def stands_alone(one: UUID) -> bool:
        return one not in question.involved and not any((one, other) in alike for other in counted)

    if any(stands_alone(one) for one in {person.pk, *agreed}):
        return ""
    if person.pk in question.involved:
        return f"You {question.causes[str(person.pk)]}, so somebody else must approve."
    return _why_one_person(question, next(other for other in counted if (person.pk, other) in alike), person)


def _why_one_person(question: Question, other_id: UUID, person: Person) -> str:
    other = Person.objects.get(pk=other_id, organisation_id=question.organisation_id)
    did = "asked for this" if other.pk == question.requester_id else "has approved this"
    same = alike_around(person)[person.pk, other.pk]
    return (
        f"{other.name} ({other.email}) {did} and may be you: {same}. One more person must approve. "
        "If you are two people, an administrator can say so under People."
    )


def told(question: Question) -> list[dict[str, Any]]:
    """Return whose vote is not enough alone, and why: who brought it about, and accounts that may be one person."""
    doubts = _doubts(question)
    keys = {*question.involved, *(key for one, other, _ in doubts for key in (one, other))}
    if not keys:
        return []
    rows = Person.objects.filter(organisation_id=question.organisation_id, pk__in=keys).select_related("user")
    people = {one.pk: one for one in rows.order_by("name")}
    brought = [
        {"person": one.email, "name": one.name, "by": question.causes[str(one.pk)]}
        for one in people.values()
        if one.pk in question.involved
    ]
    return brought + [
        {
            "person": people[one].email,
            "name": people[one].name,
            "by": f"may be the same person as {people[other].name} ({people[other].email}): {SAME[same]}",
        }
        for one, other, same in doubts
    ]


def in_words(question: Question) -> str:
    """Return the same as a sentence for those who are asked; empty where nobody but who asked is involved."""
    known = told(question)
    others = [one for one in known[: len(question.involved)] if one["person"] != question.requester.email]
    said = ""
    if others:
        who = listed([f"{one['name']} {one['by']}" for one in others], "and")
        again = f", unless {question.requester.name} plans it again" if question.kind == START else ""
        said = f"{who}. Somebody else must approve too{again}."
    if doubts := known[len(question.involved) :]:
        who = " ".join(f"{one['name']} ({one['person']}) {one['by']}." for one in doubts)
        said += f" {who}" + (" One more person must approve." if question.state == "open" else "")
    return said.strip()


def record_doubts(question: Question, cast: Vote) -> None:
    """Keep that whoever has just agreed may be somebody who asked or agreed already."""
    alike = alike_around(cast.person)
    if not any(one == cast.person_id for one, _ in alike):
        return
    others = [one for one in {question.requester_id, *_agreed(question)} if (cast.person_id, one) in alike]
    for other in Person.objects.filter(organisation_id=question.organisation_id, pk__in=others).order_by("email"):
        record(
            events.PERHAPS_ONE_PERSON, question, by=cast.person, incident=question.incident_id, title=question.title,
            email=cast.person.email, other=other.name, other_email=other.email,
            same=alike[cast.person_id, other.pk],
        )  # fmt: skip


def _agreed(question: Question) -> list[UUID]:
    return [vote.person_id for vote in question.votes.all() if vote.decision == "approve"]


def _doubts(question: Question) -> list[tuple[UUID, UUID, str]]:
    with connection.cursor() as cursor:
        given: dict[str, Any] = {"organisation": question.organisation_id, "question": question.pk}
        given["agreed"] = _agreed(question)
        cursor.execute(DOUBTS, given)
        return sorted(cursor.fetchall())
