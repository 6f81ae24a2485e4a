"""Keep delivered messages true: whoever reads one later reads how things stand now.

Claim (a transaction) → change (none) → settle (only while the claim holds). There is no queue of changes: a message is
compared with what it should say, so that after an outage it is changed once, to the newest.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta
from typing import Any
from uuid import uuid4

from django.conf import settings
from django.db import transaction
from django.db.models import Q

from apps.approvals.models import Question
from apps.approvals.requests.lifecycle import role_names
from apps.approvals.requests.self_approval import asks_nobody
from apps.approvals.rules.seats import sentence
from apps.approvals.voters.voters import free_seats, holders_of
from apps.communications.chat import accounts
from apps.communications.chat.buttons import buttons
from apps.communications.models import LivingNotice, Notice, Route, Shows
from apps.communications.outbox.formats import conversing
from apps.communications.status_words import PHASES
from apps.communications.time_words import clock
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.providers.connections import credentials
from apps.providers.connections.credentials import KeysMissing, SealBroken
from apps.providers.models import Connection
from apps.timeline.clock import clock_timestamp, database_now
from apps.timeline.models import Event, Visibility
from rollback_portal.sdk.capabilities.chat import Button, Message
from rollback_portal.sdk.contract import Outcome, OutcomeKind, Sending

LEASE = timedelta(seconds=60)


AGAIN = timedelta(seconds=30)  # how often it is compared although nobody said that something changed


CALL_SECONDS = 10.0


AT_ONCE = 10


BACK_OFF_SECONDS = (2, 5, 15, 60, 120, 300)


MOST_FAILURES = 20


def touch(event: Event) -> int:
    """Look at once at the messages that show what this event is about."""
    about = Q(notice__incident=event.incident_id, shows=Shows.INCIDENT) if event.incident_id else Q()
    if event.subject_kind == "question":
        about |= Q(notice__question=event.subject_id, shows=Shows.QUESTION)
    rows = LivingNotice.objects.filter(about, organisation_id=event.organisation_id, notice__state="delivered")
    return rows.update(look_at=clock_timestamp()) if about else 0


def keep_true() -> int:
    """Change every message that no longer says how things stand; returns how many were changed. Safe to do twice."""
    return sum(_keep_true(living) for living in _claim())


def fingerprint(message: Message) -> str:
    """Return by what two messages that say the same are known, wherever they stand."""
    return hashlib.sha256(repr(replace(message, channel="", thread="", broadcast=False)).encode()).hexdigest()


def said(notice: Any, message: Message) -> None:
    """Remember what a message said when it was posted, and look at it again from now on."""
    rows = LivingNotice.objects.filter(notice=notice)
    rows.update(said=fingerprint(message), look_at=database_now() + AGAIN)


def _claim() -> list[LivingNotice]:
    """Take those that are due; a claim is the time at which it runs out."""
    now = database_now()
    with transaction.atomic():
        rows = LivingNotice.objects.select_for_update(skip_locked=True, of=("self",))
        rows = rows.filter(look_at__lte=now, notice__state="delivered").select_related("notice__connection")
        found = list(rows.order_by("look_at")[:AT_ONCE])
        for living in found:
            living.look_at = now + LEASE
            living.save(update_fields=["look_at"])
    return found


def _keep_true(living: LivingNotice) -> bool:
    message, last = card_of(living.notice, living.shows)
    if fingerprint(message) == living.said:
        _settle(living, look_at=None if last else database_now() + AGAIN)
        return False
    outcome = _change(living, message)
    now = database_now()
    if outcome.kind is OutcomeKind.SUCCEEDED:
        _settle(living, said=fingerprint(message), failures=0, look_at=None if last else now + AGAIN)
        return True
    hopeless = outcome.kind is OutcomeKind.REJECTED or living.failures >= MOST_FAILURES
    usual = BACK_OFF_SECONDS[min(living.failures, len(BACK_OFF_SECONDS) - 1)]
    later = now + timedelta(seconds=max(usual, outcome.retry_after_seconds or 0))
    _settle(living, failures=living.failures + 1, look_at=None if hopeless else later)
    return False


def _change(living: LivingNotice, message: Message) -> Outcome:
    notice = living.notice
    provider = conversing(notice.connection)
    if provider is None:
        return Outcome(OutcomeKind.REJECTED, f"Messages in {notice.connection.name} cannot be changed.")
    sending = Sending(str(notice.pk), str(uuid4()), str(notice.pk), notice.reason, CALL_SECONDS)
    try:
        access = credentials.access(notice.connection)
    except (SealBroken, KeysMissing) as broken:
        return Outcome(OutcomeKind.NOT_SENT, str(broken))
    there = replace(message, channel=notice.channel)
    return provider.change(access, notice.external_reference, there, sending)


def _settle(living: LivingNotice, **values: Any) -> None:
    """Write what came of it. Where something changed meanwhile, or somebody else took over, it is written anew."""
    rows = LivingNotice.objects.filter(pk=living.pk)
    if not rows.filter(look_at=living.look_at).update(**values):
        rows.update(said="", look_at=database_now())


HEADS = {
    "open": "Waiting for approval",
    "granted": "Approved",
    "rejected": "Rejected",
    "expired": "Expired",
    "void": "Withdrawn",
}


VOTED = {"approve": "Approved by", "reject": "Rejected by"}


def card_of(notice: Notice, shows: str) -> tuple[Message, bool]:
    """Return what a living message says now, and whether that is the last it will say."""
    if notice.update_id:  # corrected words, in the place of the first ones
        return Message(notice.text, mentions=tuple(notice.mentions)), True
    if shows == Shows.INCIDENT:
        incident = Incident.objects.told().select_related("organisation").get(notices=notice)
        inside = _is_inside(notice.through)
        said = replace(_inside(incident), mentions=tuple(notice.mentions)) if inside else _outside(incident)
        return said, incident.state == IncidentState.RESOLVED
    rows = Question.objects.select_related("organisation", "incident", "environment")
    question = rows.prefetch_related("seats", "votes__person").get(notices=notice)
    return _call(question, notice.through), question.state != "open"


def _call(question: Question, connection: Connection) -> Message:
    """Return the call for votes: what, who must agree, until when, who has; calls only those who have not."""
    waits = question.state == "open"
    return Message(
        title="Ready to start" if waits and asks_nobody(question) else HEADS[question.state],
        text=question.title,
        facts=tuple(_about(question, waits)),
        buttons=buttons(question),
        mentions=tuple(_missing(question, connection)) if waits else (),
    )


def _about(question: Question, waits: bool) -> Iterator[str]:
    names = role_names(question.organisation_id)
    if question.incident:
        yield f"Incident: {question.incident.severity} {question.incident.title}"
    if waits:
        yield f"{sentence(question.rule, names)} by {clock(question.organisation, question.clock_until)}"
    for vote in question.votes.all():
        yield f"{VOTED[vote.decision]}: {vote.person.name}, {names.get(vote.role, vote.role)}"


def _missing(question: Question, connection: Connection) -> list[str]:
    """Return the accounts of those whose vote is still missing."""
    roles = sorted({role for seat in free_seats(question) for role in seat.roles})
    if not roles:
        return []
    answered = {vote.person_id for vote in question.votes.all()}
    people = set(holders_of(question, roles).values_list("person_id", flat=True)) - answered
    return sorted(accounts.callable_as(connection, people).values())


def _is_inside(connection: Connection) -> bool:
    """Say whether only the team reads this chat: no route lets others hear something there."""
    others = Route.objects.filter(connection=connection, retired_at=None).exclude(audience=Visibility.INTERNAL)
    return not others.exists()


def _inside(incident: Incident) -> Message:
    state = IncidentState(incident.state).label
    place = f"{incident.service.name}, {incident.environment.name}"
    return Message(
        title=f"{incident.reference} {incident.severity}: {state}",
        text=incident.title,
        facts=(
            f"Where: {place}",
            f"Led by: {incident.commander.name if incident.commander else 'nobody yet'}",
            *_times(incident),
        ),
        buttons=(Button("Open the incident", "open", url=settings.BASE_URL + incident.get_absolute_url()),),
    )


def _outside(incident: Incident) -> Message:
    """Return only what the status page says to everybody."""
    state = IncidentState(incident.state)
    return Message(
        title=str(state.label), text=f"{incident.title}\n{PHASES[state]}", facts=tuple(_times(incident)),
    )  # fmt: skip


def _times(incident: Incident) -> Iterator[str]:
    yield f"Since: {clock(incident.organisation, incident.started_at)}"
    if incident.resolved_at:
        yield f"Until: {clock(incident.organisation, incident.resolved_at)}"
    elif incident.next_update_at:
        yield f"Next update: by {clock(incident.organisation, incident.next_update_at)}"
