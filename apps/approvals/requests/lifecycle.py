"""Asks people to approve something, and withdraws the question. Knows nothing of what it is about.

Other apps import from here whatever they need of a question: `vote`, `withdraw_vote`, `when_decided` and their like.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db import models, transaction
from django.urls import reverse

from apps.accounts.models import Organisation, Person
from apps.approvals import events
from apps.approvals.models import Question, Seat
from apps.approvals.permissions import role_names
from apps.approvals.requests.acknowledgements import owe
from apps.approvals.requests.escalation import raise_ladder
from apps.approvals.requests.handlers import DECIDED, Decided, Fact, close, facts_of, when_decided
from apps.approvals.requests.vote_withdrawal import withdraw_vote
from apps.approvals.requests.votes import Stale, vote
from apps.approvals.requests.waiting import open_in, waiting_for
from apps.approvals.rules.seats import seats, sentence
from apps.approvals.substitutes import named_for
from apps.approvals.voters.voters import holders_of
from apps.timeline.audit_log import record
from apps.timeline.clock import database_now
from apps.timeline.ids import new_id

__all__ = [
    "DECIDED", "Decided", "Fact", "Stale", "ask", "close", "digest", "facts_of", "open_in", "role_names", "void",
    "vote", "waiting_for", "when_decided", "withdraw_vote",
]  # fmt: skip

EXPIRES_MINUTES = 60
NOBODY = "Nobody had to approve before."


def digest(content: bytes | Mapping[str, Any]) -> str:
    """Return the SHA-256 of the content, 64 hex digits; a mapping is written canonically first."""
    if not isinstance(content, bytes):
        content = json.dumps(content, sort_keys=True, separators=(",", ":"), ensure_ascii=False).encode()
    return hashlib.sha256(content).hexdigest()


@transaction.atomic
def ask(
    *, organisation: Organisation, kind: str, title: str, url: str = "", subject: models.Model, requester: Person,
    content: bytes | Mapping[str, Any], rule: Mapping[str, Any], due_minutes: float | None = None,
    expires_minutes: float = EXPIRES_MINUTES, incident: Any = None, losses: Sequence[str] = (), confirm: str = "",
    rule_reason: str = "", service: Any = None, environment: Any = None, right: str = "approve",
    ladder: Sequence[Mapping[str, Any]] = (), told_after: Sequence[str] = (), told_within_minutes: float = 60,
    by: Any = None, waits: bool = False, causes: Mapping[str, str] | None = None,
) -> Question:  # fmt: skip
    """Open a question about `content` and one seat per vote that `rule` needs (see `rules.seats`).

    `due_minutes` starts the clock that people see; `expires_minutes` ends the question. A voter must have `right` in
    the `environment`, its service or the whole organisation; without a place only the whole organisation counts.
    `ladder` is [{"minutes", "roles"}]. A rule that needs nobody is granted at once, without calling a handler, and the
    holders of `told_after` must acknowledge it within `told_within_minutes`. `by` may ask in the requester's name.
    Without a `url` it has a page of its own. `waits`: where nobody must approve it stays open all the same, until
    somebody starts it (`unasked_start`). `causes` say who brought it about, and by what: person id → “reported it”.
    """
    now = database_now()
    needed = seats(rule)
    key = new_id()
    url = url or reverse("approvals:question", args=[key])
    question = Question.objects.create(
        id=key,
        organisation=organisation,
        kind=kind,
        title=title,
        url=url,
        subject_kind=subject._meta.model_name or "",
        subject_id=str(subject.pk),
        incident_id=getattr(incident, "pk", incident),
        environment=environment,
        service_id=environment.service_id if environment else getattr(service, "pk", service),
        right=right,
        requester=requester,
        involved=[UUID(person) for person in causes or {}],
        causes=dict(causes or {}),
        content_hash=digest(content),
        rule=dict(rule),
        rule_reason=rule_reason,
        losses=list(losses),
        confirm=confirm,
        state="open" if needed or waits else "granted",
        due_at=now + timedelta(minutes=due_minutes) if due_minutes and needed else None,
        asked_at=now,
        expires_at=now + timedelta(minutes=expires_minutes),
        decided_at=None if needed or waits else now,
    )
    _set_seats(question, needed, now)
    who = f"({sentence(rule, role_names(organisation.pk))})"
    record(events.ASKED, question, by=by or requester, incident=incident, title=title, who=who, url=url)
    _start_clocks(question, now, ladder if needed else (), told_after, told_within_minutes)
    return question


def _set_seats(question: Question, needed: Sequence[Sequence[str]], now: datetime) -> None:
    """Write the seats; those who may stand in are fixed now, from the moment when the time is up.

    Where nobody else holds the role, as when the only commander asks, there is nobody to wait for: they may at once.
    """
    standing_in = named_for(question, needed) if question.due_at else [[] for _ in needed]
    held = set(holders_of(question, ()).values_list("role__slug", flat=True)) if any(standing_in) else set()
    Seat.objects.bulk_create(
        Seat(
            organisation_id=question.organisation_id,
            question=question,
            position=position,
            roles=list(roles),
            substitutes=people,
            substitutes_from=(question.due_at if held.intersection(roles) else now) if people else None,
        )
        for position, (roles, people) in enumerate(zip(needed, standing_in, strict=True), start=1)
    )


def _start_clocks(
    question: Question, now: datetime, ladder: Sequence[Mapping[str, Any]], told_after: Sequence[str], minutes: float
) -> None:
    if question.state == "open":
        raise_ladder(question, ladder, now)
    elif told_after:
        owe(question, told_after, within_minutes=minutes, because=str(question.rule.get("because") or NOBODY))


@transaction.atomic
def void(question: Question, *, by: Any, reason: str) -> None:
    """Take an open question back, with its votes: what it asked about has changed or is no longer wanted."""
    question = Question.objects.select_for_update().get(pk=question.pk)
    if question.state != "open":
        return
    close(question, "void")
    record(events.VOIDED, question, by=by, incident=question.incident_id, title=question.title, reason=reason)
