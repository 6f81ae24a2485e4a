"""Selects how a notice is sent, and how to check whether an earlier attempt delivered it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace

from apps.communications.chat import (
    live_messages,
    pagerduty_incidents,
)
from apps.communications.chat.buttons import build_reply
from apps.communications.chat.pagerduty_incidents import PAGING_ROLE
from apps.communications.models import TELEPHONY_CHANNELS, LiveMessage, LiveMessageKind, Notification, Update
from apps.communications.outbox.formats import (
    MessageContent,
    build_phone_call,
    get_call_builder,
    get_chat_provider,
    get_issue_call_builder,
    is_email_provider,
)
from apps.communications.outbox.outbox import CORRECTION_PREFIX
from apps.communications.people.portal_email import send_email
from apps.communications.people.push_service import send_push
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.providers import registry
from apps.providers.connections import credentials, webhooks
from apps.timeline.models import Visibility
from rollback_portal.sdk.capabilities.chat import Message, SupportsChat
from rollback_portal.sdk.contract import (
    AttemptContext,
    ConnectionConfig,
    IdempotencyClass,
    Observation,
    Outcome,
    OutcomeKind,
    Provider,
)

REQUEST_CLOSED_MESSAGE = "Not sent: the approval request was already closed."
MAX_PHONE_ATTEMPTS = 2
NO_EXTERNAL_INCIDENT_MESSAGE = "No {name} incident is linked. Link one in the incident's notification log."


@dataclass(frozen=True)
class SendMethod:
    """How to send a notice. `find_existing` looks for an earlier delivery; None if duplicates are harmless."""

    send: Callable[[AttemptContext], Outcome]
    find_existing: Callable[[AttemptContext], Observation] | None = None


def get_send_method(notice: Notification) -> SendMethod:
    """Return the send method for a notice. Raises if the connection's credentials cannot be decrypted."""
    if notice.connection is None:
        return _get_builtin_method(notice)
    chat_provider = get_chat_provider(notice.connection)
    if chat_provider is not None:
        return _get_chat_method(chat_provider, credentials.load_config(notice.connection), notice)
    try:
        provider = registry.get_provider(notice.connection.provider)
    except registry.UnknownProviderError:
        return _build_rejecting_method(f"{notice.connection.name} does not support notifications.")
    if notice.delivery_channel in TELEPHONY_CHANNELS:
        return _get_phone_method(provider, notice)
    build_call = get_call_builder(provider) or get_issue_call_builder(provider)
    if build_call is None:
        return _build_rejecting_method(f"{notice.connection.name} does not support notifications.")
    is_paging = provider.roles == (PAGING_ROLE,)
    content = _build_content(notice, _get_external_incident_reference if is_paging else _get_first_message_reference)
    if is_paging and content.phase and not content.thread:
        return SendMethod(
            lambda attempt: Outcome(
                OutcomeKind.NOT_SENT, NO_EXTERNAL_INCIDENT_MESSAGE.format(name=notice.required_connection.name)
            )
        )
    call, config = build_call(content), credentials.load_config(notice.connection)
    if problems := provider.problems(call):
        return _build_rejecting_method(problems[0])
    # Duplicate emails share a Message-ID, and a duplicate is better than a delay.
    is_idempotent = (
        is_email_provider(provider.slug) or provider.action(call.action).idempotency_class is IdempotencyClass.KEYED
    )
    return SendMethod(
        lambda attempt: provider.apply(config, call, attempt),
        None if is_idempotent else lambda attempt: provider.observe(config, call, attempt),
    )


def _get_phone_method(provider: Provider, notice: Notification) -> SendMethod:
    """Return the method for an SMS or call, unless it is no longer needed. Prefers a duplicate to a miss."""
    approval_request, person = notice.approval_request, notice.person
    if approval_request is not None and (
        approval_request.state != "open" or approval_request.votes.filter(person=person).exists()
    ):
        return _build_rejecting_method(REQUEST_CLOSED_MESSAGE)
    if notice.attempts > MAX_PHONE_ATTEMPTS and not notice.unsent:
        return _build_rejecting_method(
            f"{notice.required_connection.name} did not confirm delivery after two attempts and will not be retried."
        )
    config = credentials.load_config(notice.required_connection)
    callback_url = webhooks.get_webhook_url(notice.required_connection)
    content = MessageContent(notice.text, notice.subject, recipients=tuple(notice.recipients))
    call = build_phone_call(
        notice.delivery_channel, content, callback_url if callback_url.startswith("https://") else ""
    )
    return SendMethod(lambda attempt: provider.apply(config, call, attempt))


def _get_builtin_method(notice: Notification) -> SendMethod:
    """Return the method for a notice without a connection: portal email or Web Push.

    Mailboxes and devices deduplicate retries by message id.
    """
    if notice.approval_request is not None and notice.approval_request.state != "open":
        return _build_rejecting_method(REQUEST_CLOSED_MESSAGE)
    device = notice.device
    if device is None:
        return SendMethod(lambda attempt: send_email(notice, attempt))
    if device.ended_at:
        return _build_rejecting_method(f"Push notifications are disabled on {device.name}.")
    return SendMethod(lambda attempt: send_push(notice, device, attempt))


def _build_rejecting_method(reason: str) -> SendMethod:
    return SendMethod(lambda attempt: Outcome(OutcomeKind.REJECTED, reason))


def _build_content(notice: Notification, get_thread: Callable[[Notification, Incident], str]) -> MessageContent:
    """Build the message content. `get_thread` returns the external reference that an update is attached to."""
    if notice.reason.startswith(CORRECTION_PREFIX) and notice.incident:
        thread = get_thread(notice, notice.incident)
        return MessageContent(
            notice.text, phase=IncidentState.INVESTIGATING, thread=thread, audience=Visibility.INTERNAL
        )
    if notice.update_id is None:
        return MessageContent(
            notice.text,
            notice.subject,
            recipients=tuple(notice.recipients),
            unsubscribe_urls=tuple(notice.unsubscribe_urls),
        )
    update = Update.objects.select_related("incident").get(pk=notice.update_id)
    incident = update.incident
    return MessageContent(
        text=notice.text,
        subject=notice.subject,
        title=incident.title,
        phase=update.phase,
        thread=get_thread(notice, incident),
        recipients=tuple(notice.recipients),
        unsubscribe_urls=tuple(notice.unsubscribe_urls),
        audience=notice.route.audience if notice.route else update.audience,
        details={
            "id": str(notice.pk),
            "incident": incident.reference,
            "title": incident.title,
            "phase": update.phase,
            "audience": update.audience,
            "told_at": update.created_at.isoformat(),
        },
    )


def _get_first_message_reference(notice: Notification, incident: Incident) -> str:
    """Return the reference of the status page entry that the notice targets, else of the incident's first message."""
    if notice.channel and notice.route_id is None:
        return notice.channel
    update_notices = Notification.objects.filter(connection=notice.connection, incident=incident, update__isnull=False)
    update_notices = update_notices.exclude(external_reference="").order_by("created_at")
    return update_notices.values_list("external_reference", flat=True).first() or ""


def _get_external_incident_reference(notice: Notification, incident: Incident) -> str:
    """Return the reference of the linked incident in the paging system, or an empty string."""
    reference = pagerduty_incidents.get_reference(incident, notice.required_connection)
    return reference or pagerduty_incidents.fetch_triggered_incident(incident, notice.required_connection)


def _get_chat_method(chat_provider: SupportsChat, config: ConnectionConfig, notice: Notification) -> SendMethod:
    """Return the method for a chat: an ephemeral message to one user, or a post in the incident's thread."""
    if notice.recipients:
        ephemeral = replace(build_reply(notice.text), channel=notice.channel)
        return SendMethod(
            lambda attempt: chat_provider.post_ephemeral(config, notice.recipients[0], ephemeral, attempt)
        )
    message = _build_chat_message(notice)

    def send(attempt: AttemptContext) -> Outcome:
        outcome = chat_provider.post_message(config, message, attempt)
        if outcome.kind is OutcomeKind.REJECTED and message.thread:  # the thread root was deleted
            outcome = chat_provider.post_message(config, replace(message, thread=""), attempt)
        if outcome.kind is OutcomeKind.SUCCEEDED:
            live_messages.record_posted_content(notice, message)
        return outcome

    return SendMethod(send, lambda attempt: chat_provider.find_message(config, message, attempt))


def _build_chat_message(notice: Notification) -> Message:
    """Build the chat message. Messages about an incident are posted as replies in its thread."""
    live_kind = LiveMessage.objects.filter(notification=notice).values_list("kind", flat=True).first()
    plain_message = Message(notice.text, mentions=tuple(notice.mentions))
    message = live_messages.build_card(notice, live_kind)[0] if live_kind else plain_message
    is_thread_root = live_kind == LiveMessageKind.INCIDENT and notice.update_id is None
    thread = "" if is_thread_root or notice.incident_id is None else _get_thread_reference(notice)
    return replace(message, channel=notice.channel, thread=thread, broadcast=notice.update_id is None)


def _get_thread_reference(notice: Notification) -> str:
    """Return the reference of the incident's thread root in this channel, or an empty string."""
    thread_roots = Notification.objects.filter(
        connection=notice.connection, incident=notice.incident_id, channel=notice.channel
    )
    thread_roots = thread_roots.filter(live_message__kind=LiveMessageKind.INCIDENT, update=None)
    return thread_roots.values_list("external_reference", flat=True).first() or ""
