"""How one waiting message goes out: how it is sent, and how to look whether an earlier try has arrived."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace

from apps.communications.chat import (
    live_messages,
    pagerduty_incidents,
)
from apps.communications.chat.buttons import with_way
from apps.communications.chat.pagerduty_incidents import PAGING
from apps.communications.models import BY_TELEPHONE, LivingNotice, Notice, Shows, Update
from apps.communications.outbox.formats import Words, by_telephone, conversing, sends_mails, way_of, way_to_track
from apps.communications.outbox.outbox import CORRECTED
from apps.communications.people.portal_mail import mail
from apps.communications.people.push_service import push
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.providers import registry
from apps.providers.connections import credentials, webhooks
from apps.timeline.models import Visibility
from rollback_portal.sdk.capabilities.chat import Conversing, Message
from rollback_portal.sdk.contract import Access, IdempotencyClass, Observation, Outcome, OutcomeKind, Provider, Sending

OVER = "The request was closed before this could be sent."
MOST_CALLS = 2
NO_COUNTERPART = "Which incident in {name} goes with this one is not known. Name it on the page of these messages."


@dataclass(frozen=True)
class SendMethod:
    """`look` is None where a second try does no harm. `cannot` says why nothing can be sent at all."""

    send: Callable[[Sending], Outcome]
    look: Callable[[Sending], Observation] | None = None


def way_for(notice: Notice) -> SendMethod:
    """Return how this message goes out. Raises SealBroken or KeysMissing."""
    if notice.connection is None:
        return _alone(notice)
    talk = conversing(notice.connection)
    if talk is not None:
        return _talking(talk, credentials.access(notice.connection), notice)
    try:
        provider = registry.provider(notice.connection.provider)
    except registry.UnknownProvider:
        return _no_way(f"{notice.connection.name} cannot be told anything.")
    if notice.way in BY_TELEPHONE:
        return _telephone(provider, notice)
    say = way_of(provider) or way_to_track(provider)
    if say is None:
        return _no_way(f"{notice.connection.name} cannot be told anything.")
    paging = provider.roles == (PAGING,)
    words = _words(notice, _counterpart if paging else _first)
    if paging and words.phase and not words.thread:
        return SendMethod(
            lambda sending: Outcome(OutcomeKind.NOT_SENT, NO_COUNTERPART.format(name=notice.through.name))
        )
    call, access = say(words), credentials.access(notice.connection)
    if problems := provider.problems(call):
        return _no_way(problems[0])
    # A mail that comes twice has one Message-ID, and rather comes twice than late.
    known_by_key = (
        sends_mails(provider.slug) or provider.action(call.action).idempotency_class is IdempotencyClass.KEYED
    )
    return SendMethod(
        lambda sending: provider.apply(access, call, sending),
        None if known_by_key else lambda sending: provider.observe(access, call, sending),
    )


def _telephone(provider: Provider, notice: Notice) -> SendMethod:
    """Return how somebody is texted or called, unless that has become needless. Rather twice than never."""
    question, person = notice.question, notice.person
    if question is not None and (question.state != "open" or question.votes.filter(person=person).exists()):
        return _no_way(OVER)
    if notice.attempts > MOST_CALLS and not notice.unsent:
        return _no_way(f"{notice.through.name} did not say whether it got through, twice. Nobody is called again.")
    access, report_to = credentials.access(notice.through), webhooks.address_of(notice.through)
    words = Words(notice.text, notice.subject, recipients=tuple(notice.recipients))
    call = by_telephone(notice.way, words, report_to if report_to.startswith("https://") else "")
    return SendMethod(lambda sending: provider.apply(access, call, sending))


def _alone(notice: Notice) -> SendMethod:
    """Return how one person is told without a connection. Mailboxes and devices know a second try by its name."""
    if notice.question is not None and notice.question.state != "open":
        return _no_way(OVER)
    device = notice.device
    if device is None:
        return SendMethod(lambda sending: mail(notice, sending))
    if device.ended_at:
        return _no_way(f"{device.name} takes no notifications any more.")
    return SendMethod(lambda sending: push(notice, device, sending))


def _no_way(why: str) -> SendMethod:
    return SendMethod(lambda sending: Outcome(OutcomeKind.REJECTED, why))


def _words(notice: Notice, goes_on: Callable[[Notice, Incident], str]) -> Words:
    """Return what is said; `goes_on` names what the words of an update go on with there."""
    if notice.reason.startswith(CORRECTED) and notice.incident:
        there = goes_on(notice, notice.incident)
        return Words(notice.text, phase=IncidentState.INVESTIGATING, thread=there, audience=Visibility.INTERNAL)
    if notice.update_id is None:
        return Words(notice.text, notice.subject, recipients=tuple(notice.recipients), leaving=tuple(notice.leaving))
    update = Update.objects.select_related("incident").get(pk=notice.update_id)
    incident = update.incident
    return Words(
        text=notice.text, subject=notice.subject, title=incident.title, phase=update.phase,
        thread=goes_on(notice, incident), recipients=tuple(notice.recipients), leaving=tuple(notice.leaving),
        audience=notice.route.audience if notice.route else update.audience,
        details={"id": str(notice.pk), "incident": incident.reference, "title": incident.title, "phase": update.phase,
                 "audience": update.audience, "told_at": update.created_at.isoformat()},
    )  # fmt: skip


def _first(notice: Notice, incident: Incident) -> str:
    """Return the name of the first message about the incident there, or of the entry that this one is meant for."""
    if notice.channel and notice.route_id is None:
        return notice.channel
    first = Notice.objects.filter(connection=notice.connection, incident=incident, update__isnull=False)
    first = first.exclude(external_reference="").order_by("created_at")
    return first.values_list("external_reference", flat=True).first() or ""


def _counterpart(notice: Notice, incident: Incident) -> str:
    """Return the name of the incident there that goes with ours."""
    named = pagerduty_incidents.reference_of(incident, notice.through)
    return named or pagerduty_incidents.opened_by_us(incident, notice.through)


def _talking(talk: Conversing, access: Access, notice: Notice) -> SendMethod:
    """Return how it is said where people talk: to one of them, or in the thread of its incident."""
    if notice.recipients:
        whispered = replace(with_way(notice.text), channel=notice.channel)
        return SendMethod(lambda sending: talk.whisper(access, notice.recipients[0], whispered, sending))
    message = _message(notice)

    def send(sending: Sending) -> Outcome:
        outcome = talk.say(access, message, sending)
        if outcome.kind is OutcomeKind.REJECTED and message.thread:  # somebody removed the head of the thread
            outcome = talk.say(access, replace(message, thread=""), sending)
        if outcome.kind is OutcomeKind.SUCCEEDED:
            live_messages.said(notice, message)
        return outcome

    return SendMethod(send, lambda sending: talk.find(access, message, sending))


def _message(notice: Notice) -> Message:
    shows = LivingNotice.objects.filter(notice=notice).values_list("shows", flat=True).first()
    plain = Message(notice.text, mentions=tuple(notice.mentions))
    said = live_messages.card_of(notice, shows)[0] if shows else plain
    is_head = shows == Shows.INCIDENT and notice.update_id is None
    thread = "" if is_head or notice.incident_id is None else _thread(notice)
    return replace(said, channel=notice.channel, thread=thread, broadcast=notice.update_id is None)


def _thread(notice: Notice) -> str:
    """Return the name of the head of the incident's thread in this channel, or an empty text where there is none."""
    heads = Notice.objects.filter(connection=notice.connection, incident=notice.incident_id, channel=notice.channel)
    heads = heads.filter(living__shows=Shows.INCIDENT, update=None)
    return heads.values_list("external_reference", flat=True).first() or ""
