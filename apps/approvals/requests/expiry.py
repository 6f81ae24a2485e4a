"""Reminds people once when a question is overdue, and ends it when its time is up."""

from __future__ import annotations

from typing import Any

from django.db import transaction

from apps.approvals import events, permissions, substitutes
from apps.approvals.models import Question
from apps.approvals.requests import acknowledgements, escalation, lapsed_votes
from apps.approvals.requests.handlers import DECIDED, close
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now


def close_overdue() -> int:
    """End every question whose time is up, tell once of whatever is past its due time, and free seats whose votes no
    longer count. Returns how many changed."""
    now = database_now()
    open_questions = Question.objects.filter(state="open")
    expired = list(open_questions.filter(expires_at__lte=now).values_list("pk", flat=True)[:100])
    overdue = open_questions.filter(due_at__lte=now, overdue_recorded_at=None, expires_at__gt=now)
    late = list(overdue.values_list("pk", flat=True)[:100])
    changed = sum(_expire(pk) for pk in expired) + sum(_tell_overdue(pk) for pk in late)
    return changed + lapsed_votes.free_all() + escalation.climb() + acknowledgements.tell_overdue()


@transaction.atomic
def _expire(pk: Any) -> int:
    question = Question.objects.select_for_update(skip_locked=True).filter(pk=pk, state="open").first()
    if question is None:
        return 0
    close(question, "expired")
    record(events.EXPIRED, question, by=SYSTEM, incident=question.incident_id, title=question.title)
    handlers = DECIDED.get(question.kind)
    if handlers and handlers.expired:
        handlers.expired(question)
    return 1


@transaction.atomic
def _tell_overdue(pk: Any) -> int:
    found = Question.objects.select_for_update(skip_locked=True).filter(pk=pk, state="open", overdue_recorded_at=None)
    question = found.first()
    if question is None:
        return 0
    question.overdue_recorded_at = database_now()
    question.save(update_fields=["overdue_recorded_at"])
    missing = permissions.needed_roles(question)
    people, words = substitutes.now_standing_in(question)
    record(
        events.OVERDUE,
        question,
        by=SYSTEM,
        incident=question.incident_id,
        title=question.title,
        missing=missing,
        standing_in=f". {words}" if words else "",
        substitutes=people,
        url=question.url,
    )
    return 1
