"""Whom to tell by which channel when something happens: a row per message, delivered by `delivering`.

The signal after the commit is only the fast way; `sweep` finds whatever it missed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import timedelta
from typing import Any

from django.conf import settings
from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from apps.accounts.models import Person
from apps.accounts.on_call import schedule
from apps.approvals import events
from apps.approvals.events import ASKED, ASKED_AGAIN
from apps.approvals.models import Question
from apps.approvals.requests.lifecycle import role_names
from apps.approvals.requests.self_approval import asks_nobody
from apps.approvals.rules.seats import approvers, listed
from apps.communications.chat.buttons import address_of
from apps.communications.chat.live_messages import touch
from apps.communications.events import POSTED, UPDATE_CORRECTED
from apps.communications.models import Notice, Shows, Update
from apps.communications.notifications.channels import name_of_channel
from apps.communications.notifications.corrections import put_right_update, tell_pagers
from apps.communications.notifications.direct_messages import REACHED, call, remind_of_updates
from apps.communications.notifications.personal_messages import Ways, is_urgent, tell
from apps.communications.notifications.reachability import voters
from apps.communications.notifications.routes import catch_up, send_along
from apps.communications.notifications.scoped_channels import connection_of, connections_of
from apps.communications.outbox.formats import conversing
from apps.communications.outbox.outbox import begin_thread, called_at, put
from apps.communications.subscribers.mailing import mail_subscribers
from apps.communications.time_words import clock
from apps.communications.updates import lifecycle
from apps.communications.updates.auto_rollback_updates import tell_of_automatic_rollbacks
from apps.communications.updates.closing import say_it_is_over, say_what_is_over
from apps.communications.updates.playbook_words import hear_promises
from apps.deployments.models import EnvironmentConnection
from apps.incidents import events as incidents
from apps.incidents.events import CLIENTS_MARKED, DECLARED, IDENTIFIED, RECOVERY_BEGUN, RESOLVED
from apps.incidents.models import Incident
from apps.providers.models import Connection
from apps.timeline.models import Event

CHAT = "chat"
NAMED = 5  # more people are counted
MISSED = timedelta(hours=1)  # how long ago something may have happened for the sweep to tell of it


def listen(sender: Any, *, event_id: Any, kind: str, **more: Any) -> None:
    """Tell of an event that has just been committed; anything that fails here is found again by the sweep."""
    if kind not in TOLD and kind not in SHOWN:
        return
    if event := Event.objects.select_related("incident").filter(pk=event_id).first():
        touch(event)
        if kind in TOLD:
            TOLD[kind](event)


def sweep() -> int:
    """Tell of whatever waits for people and was not told: a process died, or the signal was lost.

    Looks at open questions only, so it costs the same however long the record has become.
    """
    waiting = Question.objects.filter(state="open", asked_at__gt=Now() - MISSED)
    waiting = waiting.select_related("incident", "organisation")
    told = Notice.objects.filter(question=OuterRef("pk"), reason__startswith="asked:")
    made = sum(tell_approvers(question) for question in waiting.exclude(Exists(told)).order_by("asked_at"))
    made += sum(_asked_again(event) for event in _reminders(waiting))
    made += sum(_begin_thread(incident) for incident in _without_thread())
    untold = Update.objects.filter(Q(routed_at=None) | Q(mailed_at=None), created_at__gt=Now() - MISSED)
    made += sum(send_along(update) + mail_subscribers(update) for update in untold.order_by("created_at"))
    made += hear_promises() + tell_of_automatic_rollbacks() + say_what_is_over() + remind_of_updates()
    late = Incident.objects.active().filter(next_update_at__lt=Now())
    return made + sum(lifecycle.tell_overdue(incident) for incident in late)


def _reminders(waiting: QuerySet[Question]) -> QuerySet[Event]:
    """The times somebody asked again about these questions."""
    asked = list(waiting.values_list("organisation_id", "pk"))
    return Event.objects.filter(
        kind=ASKED_AGAIN.name, subject_kind="question", organisation_id__in={organisation for organisation, _ in asked},
        subject_id__in=[str(question) for _, question in asked],
    ).order_by("pk")  # fmt: skip


def _without_thread() -> QuerySet[Incident]:
    """New incidents that no chat has heard of, where one has to."""
    begun = Notice.objects.filter(incident=OuterRef("pk"), living__shows=Shows.INCIDENT)
    chat = EnvironmentConnection.objects.filter(environment=OuterRef("environment"), role=CHAT)
    declared = Incident.objects.active().filter(declared_at__gt=Now() - MISSED)
    return declared.filter(Exists(chat)).exclude(Exists(begun))


@transaction.atomic
def tell_approvers(question: Question) -> int:
    """Ask whoever could vote, in the chat of the question's environment and alone: what, by when, and what is lost."""
    if question.state != "open":
        return 0
    chats = _chats_of(question)
    ways = Ways(voters(question), question.incident or question, question.organisation_id)
    if not chats and not any(ways.of(person) for person in ways.people):
        return 0
    until = clock(question.organisation, question.clock_until)
    if asks_nobody(question):
        lines = [f"Ready to start, until {until}: {question.title}"]
    else:
        who = approvers(question.rule, role_names(question.organisation_id))
        lines = [f"Approve or reject by {until}: {question.title}", f"Approvers: {who}"]
    if question.losses:
        more = f", and {len(question.losses) - 1} more" if len(question.losses) > 1 else ""
        lines.insert(1, f"Lost for good: {question.losses[0].rstrip('.')}{more}")
    if called := schedule.in_words(
        question.organisation_id, {role for seat in question.seats.all() for role in seat.roles}
    ):
        lines.append(f"On call now: {called}.")
    if question.incident:
        lines.insert(1, f"{question.incident.severity}: {question.incident.title}")
    text, reason = "\n".join([*lines, address_of(question)]), f"asked:{question.pk}"
    about: dict[str, Any] = {"reason": reason, "question": question, "incident": question.incident}
    made = sum(put(chat, text, shows=Shows.QUESTION, **about) for chat in chats)
    rings = _on_duty(question, ways.people) if is_urgent(question.incident) else set()
    return made + tell(ways, "\n".join(lines), subject=lines[0], leads_to=question.url, rings=rings, **about)


def _on_duty(question: Question, people: Sequence[Person]) -> set[Any]:
    """Return whose sleep a first request may end: who is on call for the roles, else everybody who could vote."""
    roles = {role for seat in question.seats.all() for role in seat.roles}
    called = schedule.called_as(question.organisation_id, roles, but=question.requester_id).values()
    able = {person.pk for person in people}
    return {person.pk for found in called for person in found.people if person.pk in able} or able


@transaction.atomic
def tell_again(question: Question, event: Event) -> int:
    """Call once more those who are missing, in the chat and alone; a reason per event, so that each is told once."""
    reason = f"asked-again:{event.pk}"
    told = Q(reason=reason) | Q(reason__startswith=f"{reason}:")
    if question.state != "open" or Notice.objects.filter(told, question=question).exists():
        return 0
    until = clock(question.organisation, question.clock_until)
    lines = [
        f"Reminder, vote by {until}: {question.title}",
        f"{event.details['missing']}: approve or reject by {until}. Reminder from {event.actor_name}.",
    ]
    asked = [seat.roles for seat in question.seats.filter(position__in=event.details["seats"])]
    missing = list(voters(question, asked))
    about: dict[str, Any] = {
        "reason": reason, "question": question, "incident": question.incident,
    }  # fmt: skip
    text = "\n".join([*lines, address_of(question)])
    made = sum(call(chat, missing, text, **about) for chat in _chats_of(question))
    ways = Ways(missing, question.incident or question, question.organisation_id)
    rings = {person.pk for person in missing} if is_urgent(question.incident) else set()
    said: dict[str, Any] = {"subject": lines[0], "leads_to": question.url, "rings": rings, "wakes": rings}
    return made + tell(ways, "\n".join(lines), **said, **about)


def ways_to_ask_again(question: Question, seat: int | None) -> list[str]:
    """Return how those are asked again whose votes are missing, or who could take one seat: in channels, and alone."""
    named = [(chat.name, name_of_channel(chat.settings.get("channel"))) for chat in _chats_of(question)]
    asked = None if seat is None else [each.roles for each in question.seats.filter(position=seat)]
    ways = Ways(voters(question, asked), question.incident or question, question.organisation_id)
    wakes = is_urgent(question.incident)
    reached = {
        person.name: ways.of(person) + [way.value for way in ways.by_telephone(person) if wakes]
        for person in ways.people
    }
    alone = [f"{name} by {listed(found, 'and')}" for name, found in reached.items() if found]
    if len(alone) > NAMED:
        alone = [f"{len(alone)} people by mail or notification"]
    return [" ".join(filter(None, one)) for one in named] + alone


def _chats_of(question: Question) -> list[Connection]:
    return connections_of(CHAT, question.incident or question, question.organisation_id)


def chat_of(incident: Incident | None, organisation_id: Any) -> Connection | None:
    """Return the chat of the incident's environment."""
    return connection_of(CHAT, incident, organisation_id)


def _asked(event: Event) -> int:
    question = _question(event)
    return tell_approvers(question) if question else 0


def _asked_again(event: Event) -> int:
    question = _question(event)
    return tell_again(question, event) if question else 0


def _question(event: Event) -> Question | None:
    rows = Question.objects.select_related("incident", "organisation")
    return rows.filter(pk=event.subject_id, organisation_id=event.organisation_id).first()


def _posted(event: Event) -> int:
    update = Update.objects.filter(pk=event.subject_id, organisation_id=event.organisation_id).first()
    return send_along(update) if update else 0


def _catch_up(event: Event) -> int:
    return catch_up(event.incident) if event.incident else 0


def _resolved(event: Event) -> int:
    return say_it_is_over(event.incident) if event.incident else 0


def _declared(event: Event) -> int:
    return _begin_thread(event.incident) if event.incident else 0


def _begin_thread(incident: Incident) -> int:
    chat = chat_of(incident, incident.organisation_id)
    return begin_thread(chat, incident) if chat and conversing(chat) else 0


def _judged(event: Event) -> int:
    """Tell the pagers, and call the channel where the new severity is one at which it is called."""
    return tell_pagers(event) + _call_again(event)


def _call_again(event: Event) -> int:
    """Call a channel for a worse severity: a message that changes in place calls nobody."""
    chat = chat_of(event.incident, event.organisation_id)
    before, after = (called_at(event.details[name], event.organisation_id) for name in ("before", "after"))
    if chat is None or event.incident is None or event.incident.resolved_at or not after or after == before:
        return 0
    text = f"{event.text}\n{settings.BASE_URL}{event.incident.get_absolute_url()}"
    return put(chat, text, reason=f"event:{event.pk}", mentions=list(after), incident=event.incident)


TOLD: dict[str, Callable[[Event], int]] = {
    DECLARED.name: _declared,
    incidents.SEVERITY_CHANGED.name: _judged,
    ASKED.name: _asked,
    ASKED_AGAIN.name: _asked_again,
    POSTED.name: _posted,
    UPDATE_CORRECTED.name: put_right_update,
    incidents.TITLE_CORRECTED.name: tell_pagers,
    IDENTIFIED.name: _catch_up,
    RECOVERY_BEGUN.name: _catch_up,
    CLIENTS_MARKED.name: _catch_up,
    RESOLVED.name: _resolved,
    **REACHED,
}
SHOWN = frozenset(  # what living messages show
    kind.name
    for kind in (
        events.APPROVED, events.REJECTED, events.WITHDRAWN, events.GRANTED, events.EXPIRED,
        events.VOIDED, incidents.COMMAND_TAKEN, incidents.COMMAND_GIVEN, incidents.RECOVERY_HALTED,
        incidents.MONITORED, incidents.REOPENED,
    )
)  # fmt: skip
