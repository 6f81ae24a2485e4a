"""Selects how a notice is sent, and how to check whether an earlier attempt delivered it."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from django.conf import settings

from apps.approvals.states import ApprovalState
from apps.chat import incident_channels, live_messages
from apps.chat.buttons import build_page_buttons, build_reply
from apps.chat.models import LiveMessage, LiveMessageKind
from apps.core.email_layout import render_email
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.notifications.formats import (
    MessageContent,
    build_phone_call,
    get_call_builder,
    get_chat_provider,
    get_issue_call_builder,
    is_email_provider,
)
from apps.notifications.models import TELEPHONY_CHANNELS, Notification
from apps.notifications.outbox import CORRECTION_PREFIX
from apps.notifications.people.portal_email import send_email
from apps.notifications.people.push_service import send_push
from apps.paging import external_pagers, pagerduty_incidents
from apps.paging.page_links import get_acknowledgement_url, get_outgoing_text
from apps.paging.pagerduty_incidents import PAGING_ROLE
from apps.providers import registry
from apps.providers.connections import credentials, webhooks
from apps.providers.models import Connection
from apps.status_pages.models import Update
from apps.timeline.models import Visibility
from rollback_portal.sdk.capabilities.chat import Message, SupportsChat
from rollback_portal.sdk.capabilities.chat_channels import SupportsChannels
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Provider,
    ProviderError,
)

logger = logging.getLogger(__name__)

REQUEST_CLOSED_MESSAGE = "Not sent: the approval request was already closed."
MAX_PHONE_ATTEMPTS = 2
NO_EXTERNAL_INCIDENT_MESSAGE = "No {name} incident is linked. Link one in the incident's notification log."


@dataclass(frozen=True)
class SendMethod:
    """How to send a notice. `find_existing` looks for an earlier delivery; None if duplicates are harmless."""

    send: Callable[[AttemptContext], Outcome]
    find_existing: Callable[[AttemptContext], Observation] | None = None


def get_send_method(notification: Notification) -> SendMethod:
    """Return the send method for a notification. Raises if the connection's credentials cannot be decrypted."""
    # A notification with a `trigger` acknowledges or resolves the page that the trigger sent to a paging service.
    if external_pagers.is_obsolete(notification):
        return _build_rejecting_method("Not sent: the page was already acknowledged or closed.")
    if notification.connection is None:
        return _get_builtin_method(notification)
    if notification.connection.removed_at:
        advice = " Update the incident at the pager manually." if notification.trigger_id else ""
        return _build_rejecting_method(f"The connection was removed.{advice}")
    chat_provider = get_chat_provider(notification.connection)
    if chat_provider is not None:
        return _get_chat_method(chat_provider, credentials.load_config(notification.connection), notification)
    try:
        provider = registry.get_provider(notification.connection.provider)
    except registry.UnknownProviderError:
        return _build_rejecting_method(f"{notification.connection.name} does not support notifications.")
    if notification.delivery_channel in TELEPHONY_CHANNELS:
        return _get_phone_method(provider, notification)
    if notification.trigger:
        call = external_pagers.build_state_change_call(notification.trigger, notification.pager_state)
        method = _get_call_method(provider, notification.connection, call)
        return SendMethod(method.send)  # setting a state twice is harmless, so a retry needs no lookup
    return _get_action_method(provider, notification)


def _get_action_method(provider: Provider, notification: Notification) -> SendMethod:
    """Return the method that sends the notification as a provider action, such as an email, a page or an issue."""
    connection = notification.required_connection
    build_call = get_call_builder(provider) or get_issue_call_builder(provider)
    if build_call is None:
        return _build_rejecting_method(f"{connection.name} does not support notifications.")

    is_paging = provider.roles == (PAGING_ROLE,)
    get_thread = _get_external_incident_reference if is_paging else _get_first_message_reference
    content = _build_content(notification, get_thread)
    # At a paging service, a message without an incident phase opens a new incident. Any other updates an existing one.
    updates_pager_incident = is_paging and bool(content.phase)
    pager_incident_id = content.thread
    if updates_pager_incident and not pager_incident_id:
        message = NO_EXTERNAL_INCIDENT_MESSAGE.format(name=connection.name)
        return SendMethod(lambda attempt: Outcome(OutcomeKind.NOT_SENT, message))

    call = build_call(content)
    # The HTML version has no unsubscribe link unless the provider inserts one.
    can_send_html = not content.unsubscribe_urls or provider.inserts_unsubscribe_link
    if is_email_provider(provider.slug) and can_send_html:
        html = render_email(content.subject or content.title, content.text, sender=notification.organisation.name)
        call = _add_optional_parameters(provider, call, html=html)
    if is_paging and not updates_pager_incident and notification.incident:
        incident_url = settings.BASE_URL + notification.incident.get_absolute_url()
        call = _add_optional_parameters(provider, call, details=notification.text, url=incident_url)
    return _get_call_method(provider, connection, call)


def _add_optional_parameters(provider: Provider, call: ActionCall, **values: str) -> ActionCall:
    """Add those of `values` that the action declares. A plugin's action need not declare any."""
    actions = [action for action in provider.actions if action.name == call.action]
    declared_names = {parameter.name for action in actions for parameter in action.parameters}
    additions = {name: value for name, value in values.items() if name in declared_names}
    return replace(call, parameters={**call.parameters, **additions})


def _get_call_method(provider: Provider, connection: Connection, call: ActionCall) -> SendMethod:
    """Return the method that makes a provider call, or one that rejects it if the call is invalid."""
    config = credentials.load_config(connection)
    if problems := provider.validate_action(call):
        return _build_rejecting_method(problems[0])

    # A retry first looks for an earlier delivery (`find_existing`), unless sending twice is harmless.
    send = partial(provider.apply, config, call)
    if is_email_provider(provider.slug):  # duplicate emails share a Message-ID, and a duplicate is better than a delay
        return SendMethod(send)
    if provider.action(call.action).idempotency_class is IdempotencyClass.KEYED:
        return SendMethod(send)  # the provider deduplicates by idempotency key
    return SendMethod(send, find_existing=partial(provider.observe, config, call))


def _get_phone_method(provider: Provider, notification: Notification) -> SendMethod:
    """Return how to send an SMS or a call, or a method that rejects it if it is no longer needed.

    An unconfirmed delivery is retried up to a limit, because a duplicate is better than a missed alert.
    """
    approval_request = notification.approval_request
    if approval_request is not None:
        is_closed = approval_request.state != ApprovalState.OPEN
        if is_closed or approval_request.votes.filter(person=notification.person).exists():
            return _build_rejecting_method(REQUEST_CLOSED_MESSAGE)
    may_have_been_sent = not notification.unsent  # `unsent`: every earlier attempt is known to have failed
    is_over_limit = notification.attempts > MAX_PHONE_ATTEMPTS  # the count includes the current attempt
    if is_over_limit and may_have_been_sent:
        return _build_rejecting_method(
            f"{notification.required_connection.name} did not confirm delivery after two attempts "
            "and will not be retried."
        )

    config = credentials.load_config(notification.required_connection)
    webhook_url = webhooks.get_webhook_url(notification.required_connection)
    callback_url = webhook_url if webhook_url.startswith("https://") else ""  # for optional delivery reports
    content = MessageContent(
        get_outgoing_text(notification), notification.subject, recipients=tuple(notification.recipients)
    )
    call = build_phone_call(notification.delivery_channel, content, callback_url)
    keypress_url = get_acknowledgement_url(notification, "paging:page_keypress")
    if keypress_url.startswith("https://"):
        call = _add_optional_parameters(provider, call, acknowledgement_url=keypress_url)
    return SendMethod(lambda attempt: provider.apply(config, call, attempt))


def _get_builtin_method(notification: Notification) -> SendMethod:
    """Return the method for a notification without a connection: portal email or Web Push.

    A retry simply sends it again, because mailboxes and devices deduplicate by message ID.
    """
    if notification.approval_request is not None and notification.approval_request.state != ApprovalState.OPEN:
        return _build_rejecting_method(REQUEST_CLOSED_MESSAGE)
    device = notification.device
    if device is None:
        return SendMethod(lambda attempt: send_email(notification, attempt))
    if device.ended_at:
        return _build_rejecting_method(f"Push notifications are disabled on {device.name}.")
    return SendMethod(lambda attempt: send_push(notification, device, attempt))


def _build_rejecting_method(reason: str) -> SendMethod:
    return SendMethod(lambda attempt: Outcome(OutcomeKind.REJECTED, reason))


def _build_content(notification: Notification, get_thread: Callable[[Notification, Incident], str]) -> MessageContent:
    """Build the content of a correction, a plain message or a status update.

    `get_thread` returns the provider's ID for the incident, to which a correction or an update is attached.
    """
    if notification.reason.startswith(CORRECTION_PREFIX) and notification.incident:
        # A correction must become a note at the paging service. Any internal message with a phase other than
        # "resolved" does, so the phase below is only a placeholder.
        thread = get_thread(notification, notification.incident)
        return MessageContent(
            notification.text, phase=IncidentState.INVESTIGATING, thread=thread, audience=Visibility.INTERNAL
        )
    if notification.update_id is None:
        return MessageContent(
            get_outgoing_text(notification),
            notification.subject,
            recipients=tuple(notification.recipients),
            unsubscribe_urls=tuple(notification.unsubscribe_urls),
        )
    update = Update.objects.select_related("incident").get(pk=notification.update_id)
    return _build_update_content(notification, update, get_thread)


def _build_update_content(
    notification: Notification, update: Update, get_thread: Callable[[Notification, Incident], str]
) -> MessageContent:
    """Build the content of a status update. `get_thread` returns the provider's ID for an incident."""
    incident = update.incident
    # The notification may be for a duplicate that was merged into this incident, and that has its own thread.
    thread = get_thread(notification, notification.incident or incident)
    return MessageContent(
        text=notification.text,
        subject=notification.subject,
        title=incident.title,
        phase=update.phase,
        thread=thread,
        recipients=tuple(notification.recipients),
        unsubscribe_urls=tuple(notification.unsubscribe_urls),
        audience=notification.route.audience if notification.route else update.audience,
        details={
            "id": str(notification.pk),
            "incident": incident.reference,
            "title": incident.title,
            "phase": update.phase,
            "audience": update.audience,
            "told_at": update.created_at.isoformat(),
        },
    )


def _get_first_message_reference(notification: Notification, incident: Incident) -> str:
    """Return the provider's ID for the incident's first message, to which later updates are attached, or ""."""
    # An update to a specific entry of an external status page has no `route`, and stores the entry's ID in `channel`.
    targets_specific_entry = bool(notification.channel) and notification.route_id is None
    if targets_specific_entry:
        return notification.channel
    update_notifications = Notification.objects.filter(
        connection=notification.connection, incident=incident, update__isnull=False
    )
    with_reference = update_notifications.exclude(external_reference="").order_by("created_at")
    return with_reference.values_list("external_reference", flat=True).first() or ""


def _get_external_incident_reference(notification: Notification, incident: Incident) -> str:
    """Return the reference of the linked incident in the paging system, or an empty string."""
    reference = pagerduty_incidents.get_reference(incident, notification.required_connection)
    return reference or pagerduty_incidents.fetch_triggered_incident(incident, notification.required_connection)


def _get_chat_method(chat_provider: SupportsChat, config: ConnectionConfig, notification: Notification) -> SendMethod:
    """Return the method for a chat: an ephemeral message to one user, or a post about the incident."""
    if notification.recipients:  # in chat, only an ephemeral message has a recipient
        viewer = notification.recipients[0]
        ephemeral = replace(build_reply(notification.text), channel=notification.channel)
        return SendMethod(send=partial(chat_provider.post_ephemeral, config, viewer, ephemeral))
    return SendMethod(
        send=partial(_post_chat_message, chat_provider, config, notification),
        find_existing=partial(_find_chat_message, chat_provider, config, notification),
    )


def _post_chat_message(
    provider: SupportsChat, config: ConnectionConfig, notification: Notification, attempt: AttemptContext
) -> Outcome:
    """Post in the incident's own channel if possible, else in its thread, else as a top-level message."""
    message = _build_chat_message(notification)
    moved_to_channel = incident_channels.route_notification(notification, message.mentions, attempt)
    if moved_to_channel:
        message = _build_chat_message(notification)  # rebuilt for its new destination
    outcome = provider.post_message(config, message, attempt)

    if outcome.kind is OutcomeKind.REJECTED:
        moved_to_thread = incident_channels.fall_back_to_thread(notification, attempt)
        if moved_to_thread:
            message = _build_chat_message(notification)
            outcome = provider.post_message(config, message, attempt)
    if outcome.kind is OutcomeKind.REJECTED and message.thread:  # the thread root was deleted
        outcome = provider.post_message(config, replace(message, thread=""), attempt)
    if outcome.kind is not OutcomeKind.SUCCEEDED:
        return outcome

    live_messages.record_posted_content(notification, message)
    thread_url = _fetch_thread_url(provider, config, notification, outcome.evidence)
    return replace(outcome, external_url=thread_url)


def _find_chat_message(
    provider: SupportsChat, config: ConnectionConfig, notification: Notification, attempt: AttemptContext
) -> Observation:
    """Look for a message that an earlier attempt posted, so that a retry does not post it twice."""
    observation = provider.find_message(config, _build_chat_message(notification), attempt)
    was_posted = observation.state is ObservedState.DESIRED
    if not was_posted:
        return observation
    permalink = _fetch_thread_url(provider, config, notification, observation.readings)
    # The delivery worker reads the permalink from the key "page".
    return replace(observation, readings={**observation.readings, "page": permalink})


def _fetch_thread_url(
    provider: SupportsChat, config: ConnectionConfig, notification: Notification, evidence: Mapping[str, Any]
) -> str:
    """Return the permalink of a posted thread root, or "". A missing link must not fail the delivery."""
    if not isinstance(provider, SupportsChannels) or not incident_channels.is_thread_root(notification):
        return ""
    channel = evidence.get("channel") or notification.channel
    message_id = evidence.get("ts", "")  # `evidence` describes the posted message; "ts" is Slack's name for its ID
    try:
        return provider.fetch_permalink(config, channel, message_id)
    except ProviderError as error:
        logger.warning("Could not fetch the permalink of notification %s: %s", notification.pk, error)
        return ""


def _build_chat_message(notification: Notification) -> Message:
    """Build the chat message. Messages about an incident are replies in its thread, except in its own channel."""
    live_kind = LiveMessage.objects.filter(notification=notification).values_list("kind", flat=True).first()
    if live_kind:  # a status card for an incident or approval request, which is later edited in place
        message = live_messages.build_card(notification, live_kind).message
    else:
        message = Message(
            notification.text, mentions=tuple(notification.mentions), buttons=build_page_buttons(notification.page_id)
        )

    is_status_update = notification.update_id is not None
    is_thread_root = live_kind == LiveMessageKind.INCIDENT and not is_status_update
    is_top_level = is_thread_root or not notification.incident_id or incident_channels.is_in_channel(notification)
    parent_message_id = "" if is_top_level else _get_thread_reference(notification)
    also_send_to_channel = not is_status_update
    return replace(message, channel=notification.channel, thread=parent_message_id, broadcast=also_send_to_channel)


def _get_thread_reference(notification: Notification) -> str:
    """Return the chat provider's ID for the first message of the incident's thread in this channel, or ""."""
    in_channel = Notification.objects.filter(
        connection=notification.connection, incident=notification.incident_id, channel=notification.channel
    )
    # The thread starts with the incident's status card. Status updates can have such a card too, but are replies.
    thread_roots = in_channel.filter(live_message__kind=LiveMessageKind.INCIDENT, update=None)
    return thread_roots.values_list("external_reference", flat=True).first() or ""
