"""Queues approval requests and their reminders for chats and approvers."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from datetime import timedelta
from functools import partial
from typing import NamedTuple
from uuid import UUID

from django.db import transaction
from django.db.models import Q
from django.db.models.functions import Now

from apps.accounts.events import ROLE_ASSIGNED
from apps.accounts.models import Person
from apps.accounts.permissions import FULL_VISIBILITY, get_scope, get_visibility
from apps.approvals import events
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.requests import format_slot_roles, list_reason_lines, may_read_reason
from apps.approvals.voters import get_barred_requester_id, list_awaited_roles, list_open_slots
from apps.chat.buttons import get_request_url
from apps.chat.group_progress import get_channel_visibility, list_decided_together
from apps.chat.models import LiveMessageKind
from apps.chat.threads import enqueue_in_thread
from apps.communications.approvals import approval_messages
from apps.communications.approvals.approval_messages import MAX_CHAT_REASON_LENGTH
from apps.communications.approvals.reachability import get_pending_approvers, list_notifications
from apps.communications.approvals.stale_requests import has_stale_plan
from apps.communications.channels import format_channel_name
from apps.communications.direct_messages import post_and_mention
from apps.deployments.events import ENVIRONMENT_CHANGED
from apps.detection.models import Proposal
from apps.incidents.lifecycle import is_urgent
from apps.notifications.audiences import is_internal_channel
from apps.notifications.events import DEVICE_ADDED
from apps.notifications.outbox import RelatedObjects
from apps.notifications.personal_messages import RecipientChannels, notify_people, send_direct_messages
from apps.notifications.scoped_channels import (
    CHAT_ROLE,
    list_connections,
    list_run_connections,
)
from apps.people.on_call import get_role_contacts
from apps.providers.models import Connection
from apps.rollbacks.advice import StartOptions
from apps.rollbacks.proposals import MAX_REQUEST_REASON_LENGTH
from apps.status_pages.events import ROUTE_RETIRED
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event
from rollback_portal.text import join_names

MAX_REPORT_WAIT = timedelta(seconds=10)
MAX_NAMES_LISTED = 5  # above this, show a count
TAKEOVER_HINT = "No one can approve it as it is. Take over the plan in the portal, so that another user can approve."


# Eager, because a request that is decided before a worker reads the event would never get its card in the chat.
@event_handler("announce approval requests", events.APPROVAL_REQUESTED, eager=True)
def announce_request(event: Event) -> None:
    approval_request = _get_request(event)
    if approval_request.joint_id:  # its requests are created together, and the first open one announces them all
        open_requests = ApprovalRequest.objects.filter(joint=approval_request.joint_id, state=ApprovalState.OPEN)
        if approval_request != open_requests.order_by("requested_at", "pk").first():
            return
    if notify_approvers(approval_request) and _awaits_failure_report(approval_request):
        # The report joins these messages and releases them. If none follows, they are only late.
        unsent = approval_request.notifications.filter(person__isnull=False, attempts=0)
        unsent.update(next_attempt_at=Now() + MAX_REPORT_WAIT)


def _awaits_failure_report(approval_request: ApprovalRequest) -> bool:
    """Return whether this is the portal's own proposal, and the response loop is still in the pass that made it."""
    proposals = Proposal.objects.filter(rollback__approval_request=approval_request)
    return proposals.filter(rollback__environment__response__leased_until__gt=Now()).exists()


@event_handler("announce unsent approval requests", DEVICE_ADDED, ENVIRONMENT_CHANGED, ROLE_ASSIGNED, ROUTE_RETIRED)
def announce_unsent_requests(event: Event) -> None:
    """Announce the open requests of which no one could be notified, now that there may be a channel or an approver."""
    open_requests = ApprovalRequest.objects.filter(organisation=event.organisation_id, state=ApprovalState.OPEN)
    # The messages about the portal's proposal may all have gone to people who cannot approve it.
    unsent_requests = open_requests.filter(Q(notifications=None) | Q(is_automatic=True)).distinct()
    first_requests: dict[UUID, ApprovalRequest] = {}  # one announcement covers a joint approval
    for approval_request in unsent_requests.order_by("requested_at"):
        first_requests.setdefault(approval_request.joint_id or approval_request.pk, approval_request)
    for approval_request in first_requests.values():
        notify_approvers(approval_request)


def _get_request(event: Event) -> ApprovalRequest:
    return ApprovalRequest.objects.select_related("incident", "organisation").get(pk=event.subject_id)


@transaction.atomic
def notify_approvers(approval_request: ApprovalRequest) -> int:
    """Announce an approval request in the environments' chats and to each approver. Return the number queued."""
    if approval_request.state != ApprovalState.OPEN or has_stale_plan(approval_request):
        return 0
    # Requests that are approved together share a `joint_id`, and so one deduplication key and one announcement.
    deduplication_key = f"asked:{approval_request.joint_id or approval_request.pk}"
    if approval_request.joint_id and _was_sent(approval_request, deduplication_key):
        return 0

    incident = approval_request.incident
    requests = list_decided_together(approval_request)
    chats = _list_request_chats(requests)
    start_options = StartOptions(requests)
    requests_by_approver = _assign_recipients(approval_request, requests, start_options)
    channels = RecipientChannels(requests_by_approver, incident or approval_request, approval_request.organisation_id)
    can_reach_approver = any(channels.list_labels(person) for person in channels.people)
    if not (chats or can_reach_approver or approval_request.is_automatic):
        return 0

    message = approval_messages.ApprovalMessage(requests)
    related: RelatedObjects = {"approval_request": approval_request, "incident": incident}
    scopes = [get_scope(request) for request in requests]
    queued_count = _notify_non_approvers(start_options, requests_by_approver, message)
    queued_count += sum(
        enqueue_in_thread(
            chat,
            _format_chat_text(chat, approval_request, message, start_options),
            live_kind=LiveMessageKind.QUESTION,
            deduplication_key=deduplication_key,
            scopes=scopes,
            **related,
        )
        for chat in chats
    )

    def render(person: Person, reason_limit: int = 0) -> str:
        reason_limit = reason_limit if may_read_reason(person, requests) else 0
        return start_options.add_hint(message.render(get_visibility(person), reason_limit=reason_limit), person)

    if not any(map(is_internal_channel, chats)):  # no card mentions the approvers
        url = get_request_url(approval_request)
        queued_count += send_direct_messages(
            channels,
            lambda person: f"{render(person, MAX_CHAT_REASON_LENGTH)}\n{url}",
            deduplication_key=deduplication_key,
            scopes=scopes,
            **related,
        )
    urgent_ids = _get_urgent_recipient_ids(requests, channels.people) if is_urgent(incident) else set()
    return queued_count + notify_people(
        channels,
        render,
        email_text=partial(render, reason_limit=MAX_REQUEST_REASON_LENGTH),
        subject=message.subject,
        link_url=approval_request.url,
        urgent_ids=urgent_ids,
        requests_by_person=requests_by_approver,
        deduplication_key=deduplication_key,
        scopes=scopes,
        **related,
    )


def _assign_recipients(
    approval_request: ApprovalRequest, requests: Sequence[ApprovalRequest], start_options: StartOptions
) -> dict[Person, ApprovalRequest]:
    """Map each person who can approve or start the requests to the one that they are notified of."""
    requests_by_person = approval_messages.assign_approvers(requests)
    if approval_request.awaits_assistant_owner:  # an AI assistant made it, and its user must confirm or start it
        requests_by_person[approval_request.requester] = approval_request
    return requests_by_person | dict.fromkeys(start_options.list_starters(), approval_request)


def _notify_non_approvers(
    start_options: StartOptions, approvers: Collection[Person], message: approval_messages.ApprovalMessage
) -> int:
    """Tell the responders who cannot approve a monitor's proposal about it, and return the number queued."""
    approval_request = start_options.first
    non_approvers = start_options.list_non_approvers(approvers)
    if not non_approvers:
        return 0
    incident = approval_request.incident
    channels = RecipientChannels(non_approvers, incident or approval_request, approval_request.organisation_id)

    def render(person: Person) -> str:
        text = message.render(get_visibility(person), is_for_non_approver=True)
        return start_options.add_hint(text if approvers else f"{text}\n{TAKEOVER_HINT}", person)

    key, scopes = f"asked:{approval_request.pk}", [get_scope(approval_request)]
    related: RelatedObjects = {"approval_request": approval_request, "incident": incident}
    url = get_request_url(approval_request)
    queued_count = send_direct_messages(
        channels, lambda person: f"{render(person)}\n{url}", deduplication_key=key, scopes=scopes, **related
    )
    return queued_count + notify_people(
        channels,
        render,
        subject=message.non_approver_subject,
        link_url=approval_request.url,
        # Without an approver, nothing happens until one of them acts.
        urgent_ids=[person.pk for person in non_approvers] if is_urgent(incident) and not approvers else (),
        deduplication_key=key,
        scopes=scopes,
        **related,
    )


def _format_chat_text(
    chat: Connection,
    approval_request: ApprovalRequest,
    message: approval_messages.ApprovalMessage,
    start_options: StartOptions,
) -> str:
    visibility = FULL_VISIBILITY
    # A message has a status only if several environments are rolled back together. This chat may not see them all.
    if approval_request.incident and message.status:
        visibility = get_channel_visibility(chat, approval_request.incident)
    body = message.render(visibility, is_in_thread=True, reason_limit=MAX_CHAT_REASON_LENGTH)
    return "\n".join([body, *start_options.channel_hints, get_request_url(approval_request)])


def _was_sent(approval_request: ApprovalRequest, deduplication_key: str) -> bool:
    has_key = Q(deduplication_key=deduplication_key) | Q(deduplication_key__startswith=f"{deduplication_key}:")
    return list_notifications(approval_request).filter(has_key).exists()


def _get_urgent_recipient_ids(requests: Sequence[ApprovalRequest], people: Sequence[Person]) -> set[UUID]:
    """Return the IDs of the users whose quiet hours the first notification overrides.

    For each request, these are the on-call approvers or, if there are none, all eligible approvers.
    `requests` are approved together, and `people` is everyone who is notified of them.
    """
    first = requests[0]
    contacts = get_role_contacts(
        first.organisation_id, approval_messages.list_roles(requests), excluded_person_id=get_barred_requester_id(first)
    )
    on_call_ids = {person.pk for group in contacts.values() for person in group.people}
    has_several_requests = bool(first.joint_id)  # otherwise `people` are its approvers, which saves a query
    approvers_per_request = map(get_pending_approvers, requests) if has_several_requests else [people]
    recipient_ids: set[UUID] = set()
    for approvers in approvers_per_request:
        eligible_ids = {person.pk for person in approvers}
        on_call_approver_ids = on_call_ids & eligible_ids
        recipient_ids.update(on_call_approver_ids or eligible_ids)
    if first.awaits_assistant_owner:  # an AI assistant made the request, and its user must confirm or start it
        recipient_ids.add(first.requester_id)
    return recipient_ids


@event_handler("send approval reminders", events.REMINDER_SENT)
def remind_approvers(event: Event) -> int:
    """Remind pending approvers in chat and individually, and return the number of notifications queued."""
    approval_request = _get_request(event)
    if approval_request.state != ApprovalState.OPEN or has_stale_plan(approval_request):
        return 0
    requests = list_decided_together(approval_request)
    incident = approval_request.incident
    # Requests that are approved together each record an event. Those close in time share one deduplication key,
    # so a later event reaches only the approvers that the earlier ones did not.
    first_event_id = approval_messages.get_reminder_round(requests, event)
    deduplication_key = f"asked-again:{first_event_id}"

    deadline = approval_messages.format_deadline(requests)
    approvers, missing_roles = _select_reminded(approval_request, requests, event)
    label = f"Reminder: approval needed by {deadline}"
    headline = f"{label}: {approval_request.decision_title}"
    body = f"{headline}\nWaiting for {missing_roles} to approve or reject by {deadline}. Sent by {event.actor_name}."
    related: RelatedObjects = {"approval_request": approval_request, "incident": incident}
    scopes = [get_scope(request) for request in requests]
    url = get_request_url(approval_request)
    start_options = StartOptions(requests)

    queued_count = 0
    for chat in _list_request_chats(requests):
        queued_count += post_and_mention(
            chat,
            approvers,
            f"{_add_reason(body, approval_request, None, MAX_CHAT_REASON_LENGTH)}\n{url}",
            direct_text=lambda person: f"{_add_reason(body, approval_request, person, MAX_CHAT_REASON_LENGTH)}\n{url}",
            deduplication_key=deduplication_key,
            scopes=scopes,
            **related,
        )
    urgent_ids = {person.pk for person in approvers} if is_urgent(incident) else set()
    return queued_count + notify_people(
        RecipientChannels(approvers, incident or approval_request, approval_request.organisation_id),
        partial(start_options.add_hint, body),
        email_text=lambda person: start_options.add_hint(_add_reason(body, approval_request, person), person),
        subject=approval_messages.format_request_subject(label, approval_request),
        link_url=approval_request.url,
        urgent_ids=urgent_ids,
        phone_alert_ids=urgent_ids,
        requests_by_person=approvers,
        deduplication_key=deduplication_key,
        scopes=scopes,
        **related,
    )


def _add_reason(text: str, approval_request: ApprovalRequest, reader: Person | None, limit: int | None = None) -> str:
    """Add the reason to a reminder, which is the first message after an escalation. A channel has no `reader`."""
    if reader and not may_read_reason(reader, [approval_request]):
        return text
    return "\n".join([text, *list_reason_lines([approval_request], limit=limit)])


class ReminderRecipients(NamedTuple):
    """Whom to remind of which request, and the roles whose votes are missing."""

    approvers: dict[Person, ApprovalRequest]
    missing_roles: str


def _select_reminded(
    approval_request: ApprovalRequest, requests: Sequence[ApprovalRequest], event: Event
) -> ReminderRecipients:
    """Return the approvers to remind for a reminder event, and the roles whose votes are missing.

    If a user sends a reminder for every missing vote, it also covers the `requests` that are approved with this one.
    """
    reminder = events.ReminderDetails.parse(event.details)
    reminded_votes = list(approval_request.slots.filter(position__in=reminder.slot_positions))
    is_sent_by_user = bool(event.actor_id)
    if approval_request.joint_id and is_sent_by_user:
        covers_every_missing_vote = len(reminded_votes) >= len(list_open_slots(approval_request))
        if covers_every_missing_vote:
            missing_votes = [slot for request in requests for slot in list_open_slots(request)]
            missing_roles = format_slot_roles(approval_request, missing_votes)
            return ReminderRecipients(approval_messages.assign_approvers(requests), missing_roles)
    slot_roles = [list_awaited_roles(approval_request, slot) for slot in reminded_votes]
    approvers = approval_messages.assign_approvers([approval_request], slot_roles)
    return ReminderRecipients(approvers, reminder.missing_roles)


def describe_reminder_channels(approval_request: ApprovalRequest, position: int | None = None) -> list[str]:
    """Describe the chats and personal channels that a reminder would use.

    `position` is the number of one required vote, and limits the reminder to those who can cast it.
    """
    requests = list_decided_together(approval_request)
    chat_labels = []
    for chat in filter(is_internal_channel, _list_request_chats(requests)):
        channel_name = format_channel_name(chat.settings.get("channel"))
        chat_labels.append(f"{chat.name} {channel_name}" if channel_name else chat.name)

    if position is None:
        approvers = approval_messages.assign_approvers(requests)
    else:
        slots = approval_request.slots.filter(position=position)
        slot_roles = [list_awaited_roles(approval_request, slot) for slot in slots]
        approvers = approval_messages.assign_approvers([approval_request], slot_roles)
    incident = approval_request.incident
    subject = incident or approval_request  # selects the email, phone and chat connections
    channels = RecipientChannels(approvers, subject, approval_request.organisation_id)
    return chat_labels + _describe_personal_channels(channels, urgent=is_urgent(incident))


def _describe_personal_channels(channels: RecipientChannels, *, urgent: bool) -> list[str]:
    """Return a phrase such as "Ann via email and Slack" for each reachable person, or one summary if there are many."""
    labels_by_name = {}
    for person in channels.people:
        phone_labels = channels.list_phone_labels(person) if urgent else []
        labels_by_name[person.name] = channels.list_labels(person) + phone_labels
    descriptions = [f"{name} via {join_names(labels, 'and')}" for name, labels in labels_by_name.items() if labels]
    if len(descriptions) > MAX_NAMES_LISTED:
        return [f"{len(descriptions)} users via email or push notification"]
    return descriptions


def _list_request_chats(requests: Sequence[ApprovalRequest]) -> list[Connection]:
    if incident := requests[0].incident:
        return list_run_connections(CHAT_ROLE, incident, *(request.environment_id for request in requests))
    return list_connections(CHAT_ROLE, requests[0], requests[0].organisation_id)
