"""Edits delivered chat messages so that they always show the current state.

Claim (transaction) → edit (no transaction) → save (only while the lease is held). There is no queue of edits: each
message is reconciled with its desired content, so after an outage it is edited once, to the latest state.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import NamedTuple
from uuid import UUID, uuid4

from django.conf import settings
from django.db.models import Case, Q, QuerySet, When
from django.db.models.functions import Now

from apps.accounts.permissions import FULL_VISIBILITY
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.requests import get_role_names, list_reason_lines, needs_no_approvers
from apps.approvals.rules import describe_requirement
from apps.approvals.voters import get_eligible_assignments, list_open_slots
from apps.chat import group_progress
from apps.chat.buttons import add_approval_buttons
from apps.chat.models import LiveMessage, LiveMessageKind
from apps.core.clock import clock_timestamp, database_now
from apps.core.compiled_queries import compiled_query
from apps.core.leases import Backoff, Lease, process_per_destination
from apps.core.periodic_tasks import periodic_task
from apps.core.wakeups import Channel, Topic
from apps.incidents.impact import copy_for_viewer, describe_environments, get_environment_ids
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.notifications.audiences import EXTERNAL_AUDIENCES, is_withheld
from apps.notifications.delivery import BULKHEAD
from apps.notifications.formats import get_chat_provider
from apps.notifications.models import Notification
from apps.notifications.people import get_mention_handles
from apps.notifications.time_format import format_local_time
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from apps.providers.models import Connection
from apps.rollbacks.advice import StartOptions
from apps.rollbacks.outcomes import find_fetched_changes
from apps.rollbacks.planning import list_joint_remarks
from apps.rollbacks.states import RollbackState
from apps.status_pages.route_matching import has_eligible_route
from apps.status_pages.status_labels import INCIDENT_NOT_FOLLOWED, MILESTONES, PHASES
from apps.timeline.models import Event
from rollback_portal.sdk.capabilities.chat import Button, Message
from rollback_portal.sdk.contract import AttemptContext, Outcome, OutcomeKind

LEASE_DURATION = timedelta(seconds=60)
RECHECK_INTERVAL = timedelta(seconds=30)  # fallback for when no event triggers a check
TIMEOUT_SECONDS = 10.0
BACKOFF = Backoff(2, 5, 15, 60, 120, 300)
MAX_FAILURES = 20
REFRESH_REQUESTED = Topic(Channel.QUEUES, "live chat messages")
WITHHELD_CARD = Message("This message is no longer shown in this channel.")


def schedule_refresh(event: Event) -> int:
    """Mark the chat messages about the event's incident or approval request as due for a refresh. Return how many."""
    is_approval_card = Q(kind=LiveMessageKind.QUESTION)  # "question" is the stored name of an approval request
    subject_filter = Q()
    if event.incident_id:
        is_in_incident = Q(notification__incident=event.incident_id)
        incident_cards = is_in_incident & Q(kind=LiveMessageKind.INCIDENT)
        # The approval card of a multi-environment rollback also shows its progress, until the rollback ends.
        is_multi_environment = Q(notification__approval_request__joint__isnull=False)
        is_still_updating = Q(next_check_at__isnull=False)
        progress_cards = is_approval_card & is_still_updating & is_multi_environment & is_in_incident
        subject_filter = incident_cards | progress_cards
    if event.subject_kind == "question":
        subject_filter |= is_approval_card & Q(notification__approval_request=event.subject_id)
    if not subject_filter:
        return 0

    affected_messages = LiveMessage.objects.filter(
        subject_filter, organisation_id=event.organisation_id, notification__state="delivered"
    )
    due_count = affected_messages.update(next_check_at=clock_timestamp())
    if due_count:
        REFRESH_REQUESTED.notify()
    return due_count


def get_due_messages() -> QuerySet[LiveMessage]:
    return LiveMessage.objects.filter(next_check_at__lte=Now(), notification__state="delivered")


@periodic_task("update live chat messages", interval_seconds=2, due=[get_due_messages], wake_on=REFRESH_REQUESTED)
def refresh_due() -> int:
    """Edit every due message that is out of date, and return how many were edited. Idempotent."""
    edited = process_per_destination(
        get_due_messages(), "next_check_at", LEASE_DURATION, _refresh_message, destination="notification__connection"
    )
    return sum(edited)


def compute_fingerprint(message: Message) -> str:
    """Hash a message's content, ignoring its channel and thread."""
    return hashlib.sha256(repr(replace(message, channel="", thread="", broadcast=False)).encode()).hexdigest()


def record_posted_content(notification: Notification, message: Message) -> None:
    """Store the fingerprint of a newly posted message and schedule its first recheck."""
    live_notices = LiveMessage.objects.filter(notification=notification)
    live_notices.update(content_hash=compute_fingerprint(message), next_check_at=database_now() + RECHECK_INTERVAL)


@BULKHEAD.activate()
def _refresh_message(lease: Lease[LiveMessage]) -> bool:
    """Edit the message if it is out of date and schedule the next check or retry. Return True if it was edited."""
    live_message = lease.row
    message, is_final = build_card(live_message.notification, live_message.kind)
    fingerprint = compute_fingerprint(message)
    if fingerprint == live_message.content_hash:
        next_check_at = None if is_final else database_now() + RECHECK_INTERVAL
        _save_result(lease, next_check_at=next_check_at)
        return False

    outcome = _edit_message(live_message, message)
    now = database_now()
    if outcome.kind is OutcomeKind.SUCCEEDED:
        next_check_at = None if is_final else now + RECHECK_INTERVAL
        _save_result(lease, content_hash=fingerprint, failures=0, next_check_at=next_check_at)
        return True

    retry_at = None
    if outcome.kind is not OutcomeKind.REJECTED and live_message.failures < MAX_FAILURES:
        retry_at = now + BACKOFF.get_delay(live_message.failures + 1, outcome.retry_after_seconds)
    _save_result(lease, failures=live_message.failures + 1, next_check_at=retry_at)
    return False


def _edit_message(live_message: LiveMessage, message: Message) -> Outcome:
    notification = live_message.notification
    provider = get_chat_provider(notification.connection)
    if provider is None:
        connection_name = notification.connection.name
        return Outcome(OutcomeKind.REJECTED, f"{connection_name} does not support editing messages.")
    attempt = AttemptContext(
        idempotency_key=str(notification.pk),
        attempt_id=str(uuid4()),
        marker=str(notification.pk),
        reason=notification.deduplication_key,
        deadline_seconds=TIMEOUT_SECONDS,
    )
    try:
        config = load_config(notification.connection)
    except (DecryptionError, EncryptionKeysError) as error:
        return Outcome(OutcomeKind.NOT_SENT, str(error))
    addressed_message = replace(message, channel=notification.channel)
    return provider.update_message(config, notification.external_reference, addressed_message, attempt)


def _save_result(lease: Lease[LiveMessage], **fields: str | int | datetime | None) -> None:
    """Save the result of editing a chat message, unless another worker or a new event has rescheduled it.

    In that case the edit may already be out of date, so force another refresh.
    """
    if lease.held.update(**fields):
        return
    # This also revokes any other worker's lease. Without a delay, two workers would keep revoking each other's.
    next_check_at = Case(When(next_check_at__lte=Now(), then="next_check_at"), default=Now() + BACKOFF.get_delay(1))
    # An empty hash matches no content.
    LiveMessage.objects.filter(pk=lease.row.pk).update(content_hash="", next_check_at=next_check_at)


TITLE_BY_STATE = {
    "open": "Pending approval",
    "granted": "Approved",
    "rejected": "Rejected",
    "expired": "Expired",
    "void": "Cancelled",
}


VOTE_LABELS = {"approve": "Approved by", "reject": "Rejected by"}


class CardContent(NamedTuple):
    """The content of a self-updating message. Final content is not refreshed again."""

    message: Message
    is_final: bool


def build_card(notification: Notification, kind: str) -> CardContent:
    """Return the current content of a self-updating chat message (a card), and whether to stop refreshing it.

    A card with internal text is blanked if its channel has become external since it was posted.
    """
    if kind == LiveMessageKind.INCIDENT and not notification.update_id:
        (incident,) = _fetch_incident(notification.pk)
        card = _build_incident_card(incident, notification)
        return CardContent(card, is_final=incident.state == IncidentState.RESOLVED)

    if notification.update_id:  # a status update has fixed text; correcting it schedules its own refresh
        content = CardContent(Message(notification.text, mentions=tuple(notification.mentions)), is_final=True)
    else:
        approval_requests = ApprovalRequest.objects.select_related("organisation", "incident", "environment")
        approval_request = approval_requests.prefetch_related("slots", "votes__person").get(notifications=notification)
        content = build_request_card(approval_request, notification.required_connection)
    return CardContent(WITHHELD_CARD, content.is_final) if is_withheld(notification) else content


def get_public_replies(root: Notification) -> QuerySet[Notification]:
    """Return the messages for stakeholders or the public in the thread that an incident's card starts."""
    return Notification.objects.filter(
        connection=root.connection_id,
        channel=root.channel,
        incident=root.incident_id,
        route__audience__in=EXTERNAL_AUDIENCES,
    )


@compiled_query
def _fetch_incident(notification_id: UUID) -> QuerySet[Incident]:
    return Incident.objects.with_related().select_related("organisation").filter(notifications=notification_id)


def build_request_card(approval_request: ApprovalRequest, connection: Connection) -> CardContent:
    """Return the current card of an approval request, as this chat may see it."""
    if approval_request.joint_id:  # one of several requests that approve a coordinated rollback together
        return _build_group_card(approval_request, connection)
    card = _build_approval_card(approval_request, connection)
    return CardContent(card, is_final=approval_request.state != ApprovalState.OPEN)


def _build_incident_card(incident: Incident, notification: Notification) -> Message:
    """Build an incident's status message with only the details that this chat may see."""
    chat = notification.required_connection
    public_replies = get_public_replies(notification)
    if is_withheld(notification):
        if not public_replies.exists():  # no rule has told this channel of the incident
            return WITHHELD_CARD
        is_internal = False
    else:  # the rule's connection may have moved to another channel, leaving its readers here
        is_internal = not public_replies.filter(route__retired_at=None).exists()
    visibility = group_progress.get_channel_visibility(chat, incident)
    # A chat sees the environments that it is attached to, or all of them if a notification rule sends it the incident.
    if not visibility.unrestricted and has_eligible_route(incident, chat):
        visibility = FULL_VISIBILITY
    sees_incident = visibility.unrestricted or not visibility.environments.isdisjoint(get_environment_ids(incident))
    if not sees_incident:  # the chat has lost access since the message was posted, so show only the state
        merged_label, _ = MILESTONES["merged"]
        state_label = merged_label if incident.merged_into_id else str(IncidentState(incident.state).label)
        text_as_first_posted = (notification.text,) if is_internal else ()
        return Message(title=state_label, text=INCIDENT_NOT_FOLLOWED, facts=text_as_first_posted)
    if not is_internal:
        return build_public_card(incident)
    card = build_internal_card(copy_for_viewer(incident, visibility), chat)
    return replace(card, mentions=tuple(notification.mentions))


def _build_group_card(approval_request: ApprovalRequest, connection: Connection) -> CardContent:
    """Build the chat card for a coordinated rollback of several environments: its approval, then its progress."""
    status = group_progress.find_status(approval_request)
    title = approval_request.decision_title
    requests = group_progress.list_decided_together(approval_request)
    withdrawn_heading = TITLE_BY_STATE[ApprovalState.VOID]
    if status is None:  # the rollback was replanned, and its new approval request has its own message
        card = add_approval_buttons(Message(title=withdrawn_heading, text=title), requests, shows_all=False)
        return CardContent(card, is_final=True)

    # Each member is one environment's rollback. Omit the environments that this chat may not see.
    group = status.group
    visibility = group_progress.get_channel_visibility(connection, group.incident)
    visible_members = group_progress.filter_visible(status.members, visibility)
    visible_request_ids = {member.approval_request_id for member in visible_members}
    visible_requests = [request for request in requests if request.pk in visible_request_ids]

    is_open = all(request.state == ApprovalState.OPEN for request in requests)
    if group.state != RollbackState.AWAITING_APPROVAL:
        heading = group.get_state_display()
    elif is_open:
        heading = _get_open_heading(requests)
    else:  # one environment's request has been closed, which ends the vote for all of them
        heading = withdrawn_heading

    lines = [
        f"{group.reference}: {title}",
        *group_progress.describe_stages(status, visibility),
        *list_reason_lines(visible_requests),
    ]
    unique_facts = dict.fromkeys(_iter_approval_facts(visible_requests, is_open))
    mentions = _list_pending_approver_handles(requests, connection) if is_open else []
    card = Message(title=heading, text="\n".join(lines), facts=tuple(unique_facts), mentions=tuple(mentions))
    # Voting is offered only if the chat may see every environment.
    card = add_approval_buttons(card, requests, shows_all=len(visible_requests) == len(requests))
    return CardContent(card, is_final=group.finished_at is not None)


def _get_open_heading(requests: Sequence[ApprovalRequest]) -> str:
    return "Ready to start" if all(needs_no_approvers(request) for request in requests) else TITLE_BY_STATE["open"]


def _build_approval_card(approval_request: ApprovalRequest, connection: Connection) -> Message:
    """Build the approval card: subject, required approvers, deadline and votes. Mentions only pending approvers."""
    is_open = approval_request.state == ApprovalState.OPEN
    facts = list(_iter_approval_facts([approval_request], is_open))
    links = []
    if code_changes := find_fetched_changes(approval_request):
        facts.append(code_changes.summary)
        if code_changes.url:
            links.append(Button("View comparison", "open-comparison", url=code_changes.url))

    if is_open:
        heading = _get_open_heading([approval_request])
        mentions = _list_pending_approver_handles([approval_request], connection)
    else:
        heading = TITLE_BY_STATE[approval_request.state]
        mentions = []
    text = "\n".join([approval_request.title, *list_reason_lines([approval_request])])
    card = Message(title=heading, text=text, facts=tuple(facts), mentions=tuple(mentions))
    card = add_approval_buttons(card, [approval_request])
    return replace(card, buttons=(*card.buttons, *links))


def _iter_approval_facts(requests: Sequence[ApprovalRequest], is_open: bool) -> Iterator[str]:
    """Yield the detail lines of a chat message about approval requests that are decided by the same votes.

    They share an incident and a requester, so those are read from the first.
    """
    if not requests:
        return
    first = requests[0]
    role_labels = get_role_names(first.organisation_id)
    if first.incident:
        yield f"Incident: {first.incident.severity} {first.incident.title}"
    if first.via_assistant or first.is_automatic:  # point out that no person submitted it
        yield f"Requested by {first.requester_label}"

    if is_open:
        earliest_deadline = min(request.current_deadline for request in requests)
        deadline = format_local_time(first.organisation, earliest_deadline)
        for request in requests:
            yield f"{describe_requirement(request.rule, role_labels)} by {deadline}"
        plan_warnings = list_joint_remarks(requests)
        yield from plan_warnings
        yield from StartOptions(requests).channel_hints

    for request in requests:
        for vote in request.votes.all():
            role_label = role_labels.get(vote.role, vote.role)
            yield f"{VOTE_LABELS[vote.decision]}: {vote.person.name}, {role_label}"


def _list_pending_approver_handles(requests: Sequence[ApprovalRequest], connection: Connection) -> list[str]:
    """Return the mention handles of eligible approvers who have not voted yet."""
    pending_ids: set[UUID] = set()
    for request in requests:
        missing_votes = list_open_slots(request)
        needed_roles = {role for missing_vote in missing_votes for role in missing_vote.roles}
        if not needed_roles:
            continue
        voter_ids = {vote.person_id for vote in request.votes.all()}
        role_assignments = get_eligible_assignments(request, sorted(needed_roles))
        eligible_ids = set(role_assignments.values_list("person_id", flat=True))
        pending_ids.update(eligible_ids - voter_ids)
    if not pending_ids:
        return []
    return sorted(get_mention_handles(connection, pending_ids).values())


def build_internal_card(incident: Incident, chat: Connection | None = None) -> Message:
    """Build an incident card for the team, with links to its page and to its channel in `chat`, or its newest one."""
    incident_url = settings.BASE_URL + incident.get_absolute_url()
    if survivor := incident.merged_into:
        button = Button(f"View {survivor.reference}", "open", url=incident_url)
        return Message(
            title=f"{incident.reference}: Merged into {survivor.reference}", text=incident.title, buttons=(button,)
        )

    buttons = [Button("View incident", "open", url=incident_url)]
    channels = incident.chat_channels.exclude(url="")
    channel = channels.filter(connection=chat).first() if chat else channels.last()
    if channel:
        buttons.append(Button(f"Open #{channel.name}", "open-channel", url=channel.url))

    state_label = IncidentState(incident.state).label
    location = describe_environments(incident)
    commander_name = incident.commander.name if incident.commander else "unassigned"
    return Message(
        title=f"{incident.reference} {incident.severity}: {state_label}",
        text=incident.title,
        facts=(f"Service: {location}", f"Commander: {commander_name}", *_iter_time_facts(incident)),
        buttons=tuple(buttons),
    )


def build_public_card(incident: Incident) -> Message:
    """Build an incident card with only the information that is on the public status page."""
    if incident.merged_into_id:
        label, text = MILESTONES["merged"]
        return Message(title=label, text=f"{incident.title}\n{text}")
    state = IncidentState(incident.state)
    state_description = PHASES[state]
    return Message(
        title=str(state.label),
        text=f"{incident.title}\n{state_description}",
        facts=tuple(_iter_time_facts(incident)),
    )


def _iter_time_facts(incident: Incident) -> Iterator[str]:
    yield f"{incident.start_label}: {format_local_time(incident.organisation, incident.started_at)}"
    if incident.resolved_at:
        yield f"Resolved: {format_local_time(incident.organisation, incident.resolved_at)}"
    elif incident.next_update_at:
        yield f"Next update: by {format_local_time(incident.organisation, incident.next_update_at)}"
