"""Call people to a run that waits for a decision: at once, after 5 and 15 minutes, then every 15, by every way.

Each time is claimed with an event, so that two workers call once. It ends when somebody has asked for a way on, or the
run goes on.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any

from django.conf import settings
from django.db import transaction

from apps.accounts.models import Person
from apps.accounts.on_call import schedule
from apps.approvals.models import Question
from apps.approvals.rules.seats import listed
from apps.communications.models import Moment, Notice
from apps.communications.notifications.alarms import PAGING
from apps.communications.notifications.direct_messages import call
from apps.communications.notifications.personal_messages import Ways, is_urgent, tell
from apps.communications.notifications.routes import routes_for
from apps.communications.notifications.run_messages import stopped_text
from apps.communications.notifications.scoped_channels import connection_of, connections_of
from apps.communications.outbox.formats import conversing, sends_mails
from apps.communications.outbox.outbox import put
from apps.rollbacks import events
from apps.rollbacks.lifecycle import lock
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.approval_rules import roles_that_operate
from apps.rollbacks.states import RollbackState
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now
from apps.timeline.models import Event, Visibility

FIRST_AGAIN, EVERY = timedelta(minutes=5), timedelta(minutes=15)
RELATED = ("question", "incident__commander", "incident__environment__live", "organisation", "plan")
CALLED = (events.PEOPLE_CALLED.name, events.NOBODY_CALLED.name)
NO_WAY = "No chat, mail or pager is connected here."


def call_people(now: datetime | None = None) -> int:
    """Call people to every run that waits for a decision, when it is time. Returns how many runs that were."""
    waiting = Rollback.objects.filter(state=RollbackState.NEEDS_OPERATOR).select_related(*RELATED)
    return sum(_call(run, now or database_now()) for run in waiting)


def times_called(waited: timedelta) -> int:
    """Return which time it is that people are called, from 0, after a run has waited for so long."""
    return int(waited >= FIRST_AGAIN) + waited // EVERY


def _call(run: Rollback, now: datetime) -> int:
    stop = _told(run, [events.NEEDS_OPERATOR.name])
    if stop is None:
        return 0
    number = times_called(now - stop.occurred_at)
    key = f"stopped:{stop.pk}:{number}"
    last = _told(run, CALLED)
    if last and last.details["key"] == key:
        return _tell_unheard(run, last)
    if number and _somebody_is_at_it(run, stop.occurred_at):
        return 0
    people = _people(run)
    text = stopped_text(run, stop)
    with transaction.atomic():
        if lock(run).state != RollbackState.NEEDS_OPERATOR or _told(run, CALLED) != last:
            return 0
        _record(run, key, people, _send(run, people, text, key, first=not number))
    return 1


def _told(run: Rollback, kinds: Sequence[str]) -> Event | None:
    rows = Event.objects.filter(organisation_id=run.organisation_id, subject_kind="rollback", subject_id=str(run.pk))
    return rows.filter(kind__in=kinds).order_by("-pk").first()


def _somebody_is_at_it(run: Rollback, since: datetime) -> bool:
    """Say whether somebody has asked others to agree to a way on since the run has stopped."""
    steps = [str(pk) for pk in run.steps.values_list("pk", flat=True)]
    asked = Question.objects.filter(
        organisation_id=run.organisation_id,
        subject_kind="step",
        subject_id__in=steps,
        state="open",
        asked_at__gte=since,
    )
    return asked.exists()


def _people(run: Rollback) -> list[Person]:
    """Return who leads the incident, who is on call, and everybody who may decide about the run; each once."""
    operate = Person.objects.filter(
        organisation_id=run.organisation_id, active=True, holdings__role__slug__in=roles_that_operate(run)
    )
    on_call = [one.person for one in schedule.on_call(run.organisation_id)]
    leads = [run.incident.commander] if run.incident.commander else []
    found = dict.fromkeys([*leads, *on_call, *operate.order_by("name").select_related("user", "organisation")])
    return list(found)


def _send(run: Rollback, people: Sequence[Person], text: str, key: str, *, first: bool) -> list[str]:
    """Put the message into the outbox for each way, and return their names. A pager repeats by itself."""
    about: dict[str, Any] = {"reason": key, "incident": run.incident}
    ways, subject = [], text.splitlines()[0]
    for chat in connections_of("chat", run.incident, run.organisation_id):
        call(chat, people, text, **about)
        ways.append(chat.name)
    alone = Ways(people, run.incident, run.organisation_id)
    said, _, link = text.rpartition("\nDecide: ")
    rings = {person.pk for person in people} if is_urgent(run.incident) else set()
    leads_to = link.removeprefix(settings.BASE_URL)
    tell(alone, said, subject=subject, leads_to=leads_to, rings=rings, wakes=rings, **about)
    ways += [alone.mail.name if alone.mail else "mail"] if any(alone.may_mail(person) for person in people) else []
    ways += ["notification"] if any(alone.devices_of(person) for person in people) else []
    ways += ["call"] if any(person.pk in rings and alone.by_telephone(person) for person in people) else []
    for route in routes_for(run.incident, Visibility.INTERNAL):
        reads = conversing(route.connection) or sends_mails(route.connection.provider)
        if reads and route.moment == Moment.AT_ONCE and route.connection.name not in ways:
            more = {**about, "reason": f"{key}:{route.pk}", "route": route, "recipients": route.recipients}
            put(route.connection, text, subject=subject, **more)
            ways.append(route.name)
    if pager := connection_of(PAGING, run.incident, run.organisation_id):
        ways.append(pager.name)
        if first:
            put(pager, text, subject=subject, **about)
    return ways


def _record(run: Rollback, key: str, people: Sequence[Person], ways: Sequence[str]) -> None:
    if not ways or not people:
        _nobody(run, key, people, NO_WAY if not ways else "Nobody here may decide about it.")
        return
    record(
        events.PEOPLE_CALLED, run, by=SYSTEM, incident=run.incident_id, key=key, title=run.question.title,
        people=listed([person.name for person in people], "and"), ways=listed(list(ways), "and"),
    )  # fmt: skip


def _nobody(run: Rollback, key: str, people: Sequence[Person], because: str) -> None:
    whom = f" Call {people[0].name}." if people else ""
    record(
        events.NOBODY_CALLED, run, by=SYSTEM, incident=run.incident_id, key=key, title=run.question.title,
        because=f"{because}{whom}",
    )  # fmt: skip


def _tell_unheard(run: Rollback, last: Event) -> int:
    """Write once that no message has arrived, where every way has failed so far."""
    if last.kind == events.NOBODY_CALLED.name:
        return 0
    sent = list(Notice.objects.filter(organisation_id=run.organisation_id, reason__startswith=last.details["key"]))
    failing = [one for one in sent if one.state == "given_up" or (one.last_error and one.state != "delivered")]
    if not sent or len(failing) < len(sent):
        return 0
    with transaction.atomic():
        if lock(run).state != RollbackState.NEEDS_OPERATOR or _told(run, CALLED) != last:
            return 0
        _nobody(run, last.details["key"], _people(run), f"No message has arrived: {failing[0].last_error}")
    return 1
