"""Posts a queued message in chat, and finds one that an earlier attempt posted."""

from __future__ import annotations

import logging
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from apps.chat import incident_channels, live_messages
from apps.chat.buttons import build_page_buttons, build_reply
from apps.chat.models import LiveMessage, LiveMessageKind
from apps.notifications.models import Notification
from apps.notifications.send_methods import SendMethod
from rollback_portal.sdk.capabilities.chat import Message, SupportsChat
from rollback_portal.sdk.capabilities.chat_channels import SupportsChannels
from rollback_portal.sdk.contract import (
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ProviderError,
)

logger = logging.getLogger(__name__)


def get_chat_method(chat_provider: SupportsChat, config: ConnectionConfig, notification: Notification) -> SendMethod:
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
