"""Time-critical notifications on all of a person's channels: overdue votes, acknowledgements and updates."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial
from hashlib import sha256
from typing import NamedTuple, Unpack

from django.conf import settings
from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now
from django.urls import reverse

from apps.accounts.events import DEACTIVATION_FAILED
from apps.accounts.models import Person
from apps.accounts.permissions import Scope, get_scope
from apps.approvals import events
from apps.approvals.break_glass.lifecycle import list_team
from apps.approvals.models import ApprovalRequest, ApprovalState, PendingAcknowledgement
from apps.chat.threads import enqueue_in_thread
from apps.communications.approvals.approval_messages import format_request_subject
from apps.communications.approvals.reachability import get_pending_approvers
from apps.communications.approvals.stale_requests import has_stale_plan
from apps.core.clock import database_now
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.events import RESERVATION_REQUESTED
from apps.deployments.models import Reservation
from apps.incidents.lifecycle import is_urgent
from apps.incidents.models import Incident
from apps.notifications.models import Notification, PersonalChannel
from apps.notifications.outbox import RelatedObjects, fit_subject
from apps.notifications.people import REDACTED_TEXT, get_linked_accounts, get_mention_handles, is_hidden_from
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.notifications.scoped_channels import find_connection, list_connections
from apps.notifications.time_format import format_local_time
from apps.paging.external_pagers import enqueue_trigger
from apps.paging.pagerduty_incidents import PAGING_ROLE
from apps.people.on_call import list_on_call
from apps.providers.models import Connection
from apps.timeline.consumers import event_handler
from apps.timeline.event_kinds import EVENT_KINDS, EventDetails
from apps.timeline.models import Event

REMINDER_LEAD_TIME = timedelta(minutes=3)
OVERDUE_GRACE_PERIOD = timedelta(minutes=5)
OVERDUE_EVENT_KINDS = frozenset({events.OVERDUE.name, events.ESCALATED.name})
SUBJECT_LABELS = {
    events.OVERDUE.name: "Approval overdue",
    events.ESCALATED.name: "Approval escalated",
    events.ACKNOWLEDGEMENT_REQUIRED.name: "Acknowledgement needed",
    events.ACKNOWLEDGEMENT_OVERDUE.name: "Acknowledgement overdue",
    events.CONTROL_CHANGED.name: "Approval control weakened",
    RESERVATION_REQUESTED.name: "Reserved environment requested",
    DEACTIVATION_FAILED.name: "Could not deactivate the only administrator",
}


@dataclass(frozen=True)
class RecipientDetails(EventDetails):
    """The people and the page that an event about an approval request or a reservation names, if any."""

    url: str = ""
    person_id: str | None = field(default=None, metadata={"key": "person"})
    person_ids: Sequence[str] = field(default=(), metadata={"key": "people"})
    substitute_ids: Sequence[str] = field(default=(), metadata={"key": "substitutes"})
    escalated_after_minutes: int | None = field(default=None, metadata={"key": "minutes"})


class EventMessage(NamedTuple):
    """The text that announces an event, and the key under which its notifications are deduplicated."""

    summary: str
    deduplication_key: str


def _page_on_call(event: Event, request: ApprovalRequest, text: str) -> int:
    """Page the on-call engineer about an escalated approval request. Return the number of pages queued."""
    pager = find_connection(PAGING_ROLE, event.incident or request, event.organisation_id)
    if pager is None:
        return 0
    # Requests that are decided together have the same `joint_id`, and so cause only one page.
    deduplication_key = f"called:{request.joint_id or request.pk}"
    return enqueue_trigger(
        pager,
        text,
        deduplication_key=deduplication_key,
        scopes=[get_scope(request)],
        subject=_format_subject(event, request),
        incident=event.incident,
        approval_request=request,
    )


@event_handler(
    "send direct messages",
    events.OVERDUE,
    events.ESCALATED,
    events.ACKNOWLEDGEMENT_REQUIRED,
    events.ACKNOWLEDGEMENT_OVERDUE,
    events.CONTROL_CHANGED,
    RESERVATION_REQUESTED,
    DEACTIVATION_FAILED,
)
def notify_of_event(event: Event) -> int:
    """Post an event in chat and notify the people it names on all their channels. Return the number queued.

    If an approval request for an urgent incident escalates, the on-call engineer is also paged.
    """
    incident = event.incident
    default_link = incident.get_absolute_url() if incident else reverse("incidents:home")
    link = RecipientDetails.parse(event.details).url or default_link
    subject = _get_event_subject(event)
    is_overdue = event.kind in OVERDUE_EVENT_KINDS
    if _is_obsolete(event, subject):
        return 0
    summary, deduplication_key = _describe_event(event, subject)
    absolute_link = link if link.startswith("http") else settings.BASE_URL + link
    text = f"{summary}\n{absolute_link}"

    related: RelatedObjects = {"incident": incident}  # the foreign keys to set on each notification
    recipients = _list_recipients(event, subject)
    connection_owner = incident or subject  # determines which connections apply
    scopes = [get_scope(subject)]
    urgent = is_urgent(incident)
    queued_count = 0
    for chat in list_connections("chat", connection_owner, event.organisation_id):
        # Several events can share one channel message. With `direct_text`, their recipients still get direct messages.
        queued_count += post_and_mention(
            chat,
            recipients,
            text,
            deduplication_key=deduplication_key,
            scopes=scopes,
            direct_text=lambda _: text,
            **related,
        )

    if isinstance(subject, ApprovalRequest) and is_overdue:
        # Link the notifications below to the request, so that unsent ones are dropped once it is decided.
        related["approval_request"] = subject
        if urgent and event.kind == events.ESCALATED.name:
            queued_count += _page_on_call(event, subject, text)

    urgent_ids = {person.pk for person in recipients} if urgent else set()
    queued_count += notify_people(
        RecipientChannels(recipients, connection_owner, event.organisation_id),
        summary,
        deduplication_key=deduplication_key,
        scopes=scopes,
        subject=_format_subject(event, subject),
        link_url=link,
        urgent_ids=urgent_ids,
        phone_alert_ids=urgent_ids if is_overdue else (),
        **related,
    )
    return queued_count


def _is_obsolete(event: Event, subject: ApprovalRequest | Reservation | None) -> bool:
    """Return whether what the event asks for has been done since, or another message asks for it."""
    if subject is None:
        return False
    if isinstance(subject, Reservation):
        return subject.released_at is not None
    if event.kind == events.ACKNOWLEDGEMENT_REQUIRED.name and subject.break_glass_id:
        announced_ids = {str(person.pk) for person in list_team(subject)}
        return announced_ids.issuperset(RecipientDetails.parse(event.details).person_ids)
    if event.kind == events.ACKNOWLEDGEMENT_OVERDUE.name:
        person_id = RecipientDetails.parse(event.details).person_id
        pending = PendingAcknowledgement.objects.filter(Q(person=person_id), acknowledged_at=None)
        if subject.break_glass_id and subject.incident_id:  # one reminder is enough for a series of uses
            series = pending.filter(incident=subject.incident_id, approval_request__break_glass__isnull=False)
            return series.values_list("approval_request", flat=True).first() != subject.pk
        return not pending.filter(approval_request=subject).exists()
    return event.kind in OVERDUE_EVENT_KINDS and (subject.state != ApprovalState.OPEN or has_stale_plan(subject))


def post_and_mention(
    chat: Connection,
    people: Iterable[Person],
    text: str,
    *,
    deduplication_key: str,
    scopes: Sequence[Scope],
    direct_text: Callable[[Person], str] | None = None,
    **related: Unpack[RelatedObjects],
) -> int:
    """Queue a channel message that mentions `people`, and a direct message to each one with a linked account.

    Return the number queued. `direct_text` words each person's direct message.
    """
    repeats_channel_text = direct_text is None
    if (
        repeats_channel_text
        and Notification.objects.filter(connection=chat, deduplication_key=deduplication_key).exists()
    ):
        return 0  # the channel message is a duplicate, so skip its direct copies too
    recipients = {person.pk: person for person in people if PersonalChannel.CHAT not in person.disabled_channels}
    accounts = get_linked_accounts(chat, list(recipients))
    with transaction.atomic():
        mentions = sorted(get_mention_handles(chat, list(recipients)).values())
        queued_count = enqueue_in_thread(
            chat, text, deduplication_key=deduplication_key, scopes=scopes, mentions=mentions, **related
        )
        for person_id, account in accounts.items():
            person = recipients[person_id]
            personal_text = direct_text(person) if direct_text else text
            queued_count += enqueue_in_thread(
                chat,
                REDACTED_TEXT if is_hidden_from(person, scopes) else personal_text,
                deduplication_key=f"{deduplication_key}:{person_id}",
                scopes=scopes,
                channel=account,
                person_id=person_id,
                delivery_channel=PersonalChannel.CHAT,
                **related,
            )
    return queued_count


def _format_subject(event: Event, subject: ApprovalRequest | Reservation | None) -> str:
    label = SUBJECT_LABELS[event.kind]
    if isinstance(subject, ApprovalRequest):
        return format_request_subject(label, subject)
    topic = subject.environment if subject else event.details.get("title") or event.details.get("name", "")
    return fit_subject(f"{label}: {{}}", topic)


def _describe_event(event: Event, subject: ApprovalRequest | Reservation | None) -> EventMessage:
    """Return the event's text and its deduplication key.

    Approval requests that are decided together have the same `joint_id`. Equivalent events of those requests get the
    same text and key, so that only one message is sent.
    """
    if not isinstance(subject, ApprovalRequest) or not subject.joint_id:
        return EventMessage(event.text, f"event:{event.pk}")

    # Events are equivalent if they have the same kind and concern the same person or escalation level.
    details = RecipientDetails.parse(event.details)
    deduplication_key = f"{subject.joint_id}:{event.kind}:"
    if details.person_id:
        deduplication_key += str(details.person_id)
    elif details.escalated_after_minutes is not None:
        deduplication_key += str(details.escalated_after_minutes)
    digest = sha256(deduplication_key.encode()).hexdigest()[:32]  # short enough for `Notification.deduplication_key`

    values = {**event.details, "actor": event.actor_name, "title": subject.decision_title}
    return EventMessage(summary=EVENT_KINDS[event.kind].render(values), deduplication_key=f"joint:{digest}")


def _get_event_subject(event: Event) -> ApprovalRequest | Reservation | None:
    """Return the approval request or reservation that the event refers to."""
    if event.subject_kind == "occupancy":  # the stored subject kind of reservations
        return Reservation.objects.filter(pk=event.subject_id, organisation_id=event.organisation_id).first()
    return ApprovalRequest.objects.filter(pk=event.subject_id, organisation_id=event.organisation_id).first()


def _list_recipients(event: Event, subject: ApprovalRequest | Reservation | None) -> list[Person]:
    """Return the people that the event names and, for an overdue approval, the approvers who have not voted."""
    details = RecipientDetails.parse(event.details)
    person_ids = [*details.person_ids, *details.substitute_ids, details.person_id]
    people = Person.objects.filter(organisation_id=event.organisation_id, pk__in=filter(None, person_ids), active=True)
    recipients = list(people.select_related("user", "organisation"))
    if event.kind == events.OVERDUE.name and isinstance(subject, ApprovalRequest):
        recipients += get_pending_approvers(subject)
    if event.kind == events.ACKNOWLEDGEMENT_REQUIRED.name and isinstance(subject, ApprovalRequest):
        acknowledged_ids = subject.pending_acknowledgements.exclude(acknowledged_at=None).values_list(
            "person", flat=True
        )
        recipients = [person for person in recipients if person.pk not in acknowledged_ids]
    return list(dict.fromkeys(recipients))


def get_incidents_due_for_update() -> QuerySet[Incident]:
    """Return the active incidents whose next status update is due soon or overdue."""
    return Incident.objects.active().filter(next_update_at__lt=Now() + REMINDER_LEAD_TIME)


@periodic_task("send status update reminders", interval_seconds=10, due=[get_incidents_due_for_update])
def send_update_reminders() -> int:
    """Post a chat reminder when a status update is due soon, and another when it is well overdue; each once."""
    now = database_now()
    incidents = get_incidents_due_for_update().select_related("commander", "organisation")
    return sum(process_each(incidents, partial(_send_update_reminder, now=now)))


def _send_update_reminder(incident: Incident, now: datetime) -> int:
    """Queue a “due soon” or “overdue” reminder in the incident's chat. Return the number queued."""
    due_at = incident.next_update_at
    chat = find_connection("chat", incident, incident.organisation_id)
    if chat is None or due_at is None:
        return 0
    due_text = format_local_time(incident.organisation, due_at)
    lead_text = _describe_lead(incident)
    link = f"{settings.BASE_URL}{incident.get_absolute_url()}#update"
    if due_at > now:
        text = f"Status update for {incident.reference} is due at {due_text}. {lead_text}"
        stage = "soon"
    elif now - due_at > OVERDUE_GRACE_PERIOD:
        text = f"Status update for {incident.reference} is overdue (due at {due_text}). Post an update now. {lead_text}"
        stage = "late"
    else:
        return 0  # overdue, but within the grace period

    people = [incident.commander] if incident.commander else []
    deduplication_key = f"{stage}:{incident.pk}:{due_at:%H%M%S}"
    return post_and_mention(
        chat, people, f"{text}\n{link}", deduplication_key=deduplication_key, scopes=(), incident=incident
    )


def _describe_lead(incident: Incident) -> str:
    """Name the incident's commander or, if it has none, the first person on call."""
    on_call = list_on_call(incident.organisation_id)
    on_call_name = on_call[0].person.name if on_call else ""
    if incident.commander:
        return f"Commander: {incident.commander.name}."
    if on_call_name:
        return f"No commander is assigned. {on_call_name} is on call."
    return "No commander is assigned."
