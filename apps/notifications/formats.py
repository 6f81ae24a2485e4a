"""Pure functions that turn a message into a provider call: chat post or reply, email, status page entry."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from apps.notifications.models import PersonalChannel
from apps.providers import registry
from apps.providers.models import Connection
from apps.timeline.models import Visibility
from rollback_portal.sdk.capabilities.chat import SupportsChat
from rollback_portal.sdk.contract import ActionCall, Provider

MAX_PAGE_SUMMARY_LENGTH = 200  # the full text is behind the link


@dataclass(frozen=True)
class MessageContent:
    """Provider-independent content of a message.

    `status` makes it a status update, and is named as in Statuspage and Cachet.
    """

    text: str
    subject: str = ""
    title: str = ""
    status: str = ""
    external_reference: str = ""  # of the thread or incident that it follows up, if any
    audience: str = ""
    recipients: tuple[str, ...] = ()
    unsubscribe_urls: tuple[str, ...] = ()  # one per recipient
    details: Mapping[str, object] | None = None  # for generic HTTP receivers


def _build_chat_call(content: MessageContent) -> ActionCall:
    if content.external_reference:
        return ActionCall("reply", {"thread": content.external_reference, "text": content.text})
    return ActionCall("post", {"text": content.text})


def _build_email_call(content: MessageContent) -> ActionCall:
    params = {"to": list(content.recipients), "subject": content.subject or content.title, "text": content.text}
    if content.unsubscribe_urls:
        params["unsubscribe"] = list(content.unsubscribe_urls)
    return ActionCall("send", params)


def _build_status_page_call(content: MessageContent) -> ActionCall:
    """Build the provider call that creates, updates or resolves an incident on an external status page."""
    provider_status = content.status or "investigating"
    if not content.external_reference:
        return ActionCall("create", {"name": content.title, "body": content.text, "status": provider_status})
    if provider_status == "resolved":
        return ActionCall("resolve", {"incident": content.external_reference, "body": content.text})
    return ActionCall(
        "update", {"incident": content.external_reference, "body": content.text, "status": provider_status}
    )


def _build_paging_call(content: MessageContent) -> ActionCall:
    """Build the call that pages someone, or that updates an incident at a paging provider such as PagerDuty."""
    if not content.status:  # a page, rather than an incident update
        summary = content.subject or content.title or content.text
        return ActionCall("trigger", {"summary": summary[:MAX_PAGE_SUMMARY_LENGTH]})

    is_for_stakeholders = content.audience != Visibility.INTERNAL
    if is_for_stakeholders:
        params = {
            "incident": content.external_reference,
            "message": content.text,
            "subject": content.subject or content.title,
        }
        return ActionCall("status_update", params)
    if content.status == "resolved":
        return ActionCall("resolve", {"incident": content.external_reference, "resolution": content.text})
    return ActionCall("note", {"incident": content.external_reference, "content": content.text})


def build_phone_call(channel: str, content: MessageContent, callback_url: str) -> ActionCall:
    """Build the provider call for an SMS or a voice call. A voice call reads only the subject, without the URL."""
    number = content.recipients[0]
    if channel == PersonalChannel.CALL:
        text = f"This is Rollback Portal. {content.subject[:MAX_PAGE_SUMMARY_LENGTH]}. Please open the portal now."
    else:
        url = content.text.rsplit(maxsplit=1)[-1]  # the text ends with the link
        text = f"{content.subject[:MAX_PAGE_SUMMARY_LENGTH]}\n{url}"
    params = {"to": [number], "text": text}
    if callback_url:
        params["status_callback_url"] = callback_url
    return ActionCall(str(channel), params, part=number)  # `part` selects the entry of `to` that this call handles


def _build_http_call(content: MessageContent) -> ActionCall:
    details = content.details or {}
    return ActionCall("request", {"method": "POST", "path": "/", "json": {**details, "text": content.text}})


def _build_issue_call(content: MessageContent) -> ActionCall:
    return ActionCall("create_issue", {"title": content.subject or content.title, "description": content.text})


CALL_BUILDER_BY_ROLE: dict[str, Callable[[MessageContent], ActionCall]] = {
    "chat": _build_chat_call,
    "mail": _build_email_call,
    "status": _build_status_page_call,
    "paging": _build_paging_call,
}
HTTP_PROVIDER = "http"
TRACKER_ROLE = "tracker"


def get_chat_provider(connection: Connection) -> SupportsChat | None:
    """Return the connection's provider if it is an interactive chat, otherwise None."""
    try:
        provider = registry.get_provider(connection.provider)
    except registry.UnknownProviderError:
        return None
    return provider if isinstance(provider, SupportsChat) else None


def get_call_builder(provider: Provider) -> Callable[[MessageContent], ActionCall] | None:
    """Return the function that builds this provider's notification call, or None if it cannot be notified."""
    if provider.slug == HTTP_PROVIDER:
        return _build_http_call
    return next((CALL_BUILDER_BY_ROLE[role] for role in provider.roles if role in CALL_BUILDER_BY_ROLE), None)


def get_message_role(slug: str) -> str:
    """Return the kind of message that the provider takes, such as "chat" or "mail", or "" if there is none."""
    if slug == HTTP_PROVIDER:  # the generic HTTP provider has many roles, but one message format of its own
        return ""
    try:
        roles = registry.get_provider(slug).roles
    except registry.UnknownProviderError:
        return ""
    return next((role for role in roles if role in CALL_BUILDER_BY_ROLE), "")


def is_email_provider(slug: str) -> bool:
    """Return True if the provider sends email. The generic HTTP provider never counts as one."""
    try:
        return slug != HTTP_PROVIDER and "mail" in registry.get_provider(slug).roles
    except KeyError:
        return False


def get_issue_call_builder(provider: Provider) -> Callable[[MessageContent], ActionCall] | None:
    """Return the function that builds a create-issue call, or None. Trackers receive tasks, never routed updates."""
    return _build_issue_call if TRACKER_ROLE in provider.roles else None


def supports_notifications(slug: str) -> bool:
    """Return True if connections to this provider can deliver notifications."""
    try:
        return get_call_builder(registry.get_provider(slug)) is not None
    except KeyError:
        return False
