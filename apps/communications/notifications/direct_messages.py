"""Reach people when time runs, by every way they have: for votes, for deeds they must read, for promises."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from datetime import timedelta
from typing import Any

from django.conf import settings
from django.db import transaction

from apps.accounts.models import Person
from apps.accounts.on_call import schedule
from apps.approvals import events
from apps.approvals.models import Question
from apps.communications.chat.accounts import callable_as, known
from apps.communications.chat.pagerduty_incidents import PAGING
from apps.communications.models import Notice, Way
from apps.communications.notifications.personal_messages import Ways, is_urgent, tell
from apps.communications.notifications.reachability import voters
from apps.communications.notifications.scoped_channels import connection_of, connections_of
from apps.communications.outbox.outbox import put
from apps.communications.time_words import clock
from apps.deployments.events import WANTED
from apps.deployments.models import Occupancy
from apps.incidents.models import Incident
from apps.providers.models import Connection
from apps.timeline.clock import database_now
from apps.timeline.models import Event

SOON = timedelta(minutes=3)
LATE = timedelta(minutes=5)
WAKING = frozenset({events.OVERDUE.name, events.RUNG_REACHED.name})  # a vote is missing, and the time for it is up


def reach(event: Event) -> int:
    """Tell of an event by chat, and those whom it names by every way they have. Returns how many are new.

    Where nobody has decided in time about a P0 or P1, the pager wakes who is on call: once for each question.
    """
    details, incident = event.details, event.incident
    link = str(details.get("url") or (incident.get_absolute_url() if incident else "/"))
    text = f"{event.text}\n{link if link.startswith('http') else settings.BASE_URL + link}"
    about: dict[str, Any] = {"reason": f"event:{event.pk}", "incident": incident}
    subject = _subject(event)
    named = _named(event, subject)
    where, organisation = incident or subject, event.organisation_id
    urgent = is_urgent(incident)
    made = sum(call(chat, named, text, **about) for chat in connections_of("chat", where, organisation))
    if isinstance(subject, Question):
        about["question"] = subject
        pager = (
            connection_of(PAGING, where, organisation) if urgent and event.kind == events.RUNG_REACHED.name else None
        )
        if pager:
            made += put(pager, text, subject=event.text[:200], **{**about, "reason": f"called:{subject.pk}"})
    rings = {person.pk for person in named} if urgent else set()
    told = Ways(named, where, organisation)
    wakes = rings if event.kind in WAKING else set()
    return made + tell(told, event.text, subject=event.text, leads_to=link, rings=rings, wakes=wakes, **about)


def call(chat: Connection, people: Iterable[Person], text: str, *, reason: str, **about: Any) -> int:
    """Say something in a chat that calls these people, and to each of them alone, where their accounts are known."""
    if Notice.objects.filter(connection=chat, reason=reason).exists():
        return 0
    wanted = [person.pk for person in people if Way.CHAT not in person.ways_off]
    accounts = known(chat, wanted)
    with transaction.atomic():
        made = put(chat, text, reason=reason, mentions=sorted(callable_as(chat, wanted).values()), **about)
        return made + sum(
            put(chat, text, reason=f"{reason}:{person}", channel=account, person_id=person, way=Way.CHAT, **about)
            for person, account in accounts.items()
        )


def _subject(event: Event) -> Question | Occupancy | None:
    """Return the question or the reservation that an event is about."""
    rows: Any = Occupancy.objects if event.subject_kind == "occupancy" else Question.objects
    return rows.filter(pk=event.subject_id, organisation_id=event.organisation_id).first()


def _named(event: Event, subject: Question | Occupancy | None) -> list[Person]:
    """Return the people whom an event names, and whose votes are missing when the time for them is up."""
    named = [*event.details.get("people", []), *event.details.get("substitutes", []), event.details.get("person")]
    rows = Person.objects.filter(organisation_id=event.organisation_id, pk__in=filter(None, named), active=True)
    late = voters(subject) if event.kind == events.OVERDUE.name and isinstance(subject, Question) else {}
    return list(dict.fromkeys([*rows.select_related("user", "organisation"), *late]))


def remind_of_updates() -> int:
    """Say in the chat that a promised update is due soon, and again when it is badly late; each once."""
    now = database_now()
    rows = Incident.objects.active().filter(next_update_at__lt=now + SOON).select_related("commander", "organisation")
    return sum(_remind(incident, now) for incident in rows)


def _remind(incident: Incident, now: Any) -> int:
    due, chat = incident.next_update_at, connection_of("chat", incident, incident.organisation_id)
    if chat is None or due is None:
        return 0
    when = clock(incident.organisation, due)
    called = next((one.person.name for one in schedule.on_call(incident.organisation_id)), "")
    nobody = f"There is no incident lead; {called} is on call." if called else "There is no incident lead."
    who = f"{incident.commander.name} leads." if incident.commander else nobody
    link = f"{settings.BASE_URL}{incident.get_absolute_url()}#update"
    if due > now:
        words, stage = f"Status update for {incident.reference} due at {when}. {who}", "soon"
    elif now - due > LATE:
        words = f"The status update for {incident.reference} was due at {when}. Post it now. {who}"
        stage = "late"
    else:
        return 0
    leads = [incident.commander] if incident.commander else []
    return call(chat, leads, f"{words}\n{link}", reason=f"{stage}:{incident.pk}:{due:%H%M%S}", incident=incident)


REACHED: dict[str, Callable[[Event], int]] = {
    kind.name: reach
    for kind in (
        events.OVERDUE,
        events.RUNG_REACHED,
        events.OWED,
        events.DEBT_OVERDUE,
        events.CONTROL_CHANGED,
        WANTED,
    )
}
