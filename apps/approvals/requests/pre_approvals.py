"""Answers a question by the votes that people gave beforehand, to a standing agreement. Postgres counts them."""

from __future__ import annotations

from django.db import transaction
from django.db.models import prefetch_related_objects

from apps.approvals import events
from apps.approvals.models import Question
from apps.approvals.requests.handlers import DECIDED, close
from apps.approvals.requests.vote_consumption import consume
from apps.approvals.rules.seats import listed
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.exceptions import Refused


@transaction.atomic
def grant_as_agreed(question: Question, standing: Question) -> None:
    """Do what an open question asks, because everybody it needs has agreed to `standing` before.

    Whoever calls it keeps the row by which Postgres finds that the one covers the other; without it the votes are
    missing and Refused is raised.
    """
    question = Question.objects.select_for_update().get(pk=question.pk, organisation_id=question.organisation_id)
    if question.state != "open" or question.votes.exists():
        raise Refused("People are deciding about it already.", code="decided", state=question.state)
    question.beforehand = standing
    question.save(update_fields=["beforehand"])
    close(question, "granted")
    names = names_of(standing)
    record(
        events.BEFOREHAND, question, by=SYSTEM, incident=question.incident_id, title=question.title, names=names,
        standing=str(standing.pk), content_hash=question.content_hash,
    )  # fmt: skip
    decided = DECIDED[question.kind]
    if decided.consumes:
        consume(question)
    decided.granted(question, SYSTEM)


def names_of(question: Question) -> str:
    """Return who has agreed to a question, as people say it."""
    prefetch_related_objects([question], "votes__person")  # nothing is read again where a list has done it for all
    agreed = sorted(
        (vote for vote in question.votes.all() if vote.decision == "approve"), key=lambda vote: vote.cast_at
    )
    return listed([vote.person.name for vote in agreed], "and")
