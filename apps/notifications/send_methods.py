"""The ways to send a notification, each with its check of whether an earlier attempt delivered it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

from apps.notifications.formats import (
    MessageContent,
    build_phone_call,
    is_email_provider,
)
from apps.notifications.models import Notification, PersonalChannel
from apps.notifications.people.devices import load_push_app
from apps.notifications.people.messages import get_tracking_url
from apps.notifications.people.portal_email import send_email
from apps.notifications.people.preferences import is_in_quiet_hours
from apps.notifications.people.push_service import send_push
from apps.notifications.push_apps.base import PushApp, PushMessage, Urgency
from apps.notifications.quotas import explain_withholding
from apps.providers.connections import get_webhook_url, load_config
from apps.providers.models import Connection
from apps.timeline.isolation.row_security import release_connection
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ErrorCategory,
    ErrorCause,
    IdempotencyClass,
    Observation,
    Outcome,
    OutcomeKind,
    Provider,
)
from rollback_portal.sdk.shortening import fit_message

MAX_PHONE_ATTEMPTS = 2


@dataclass(frozen=True)
class SendMethod:
    """How to send a notice. `find_existing` looks for an earlier delivery; None if duplicates are harmless."""

    send: Callable[[AttemptContext], Outcome]
    find_existing: Callable[[AttemptContext], Observation] | None = None
    contacts_destination: bool = True  # if not, a failure says nothing about the destination
    is_needed: bool = True  # if not, the failure is not reported


def add_optional_parameters(provider: Provider, call: ActionCall, **values: str) -> ActionCall:
    """Add those of `values` that the action declares. A plugin's action need not declare any."""
    actions = [action for action in provider.actions if action.name == call.action]
    declared_names = {parameter.name for action in actions for parameter in action.parameters}
    additions = {name: value for name, value in values.items() if name in declared_names}
    return replace(call, parameters={**call.parameters, **additions})


def get_call_method(provider: Provider, connection: Connection, call: ActionCall) -> SendMethod:
    """Return the method that makes a provider call, or one that rejects it if the call is invalid."""
    config = load_config(connection)
    call = fit_message(provider, call)
    if problems := provider.validate_action(call):
        return reject(problems[0])

    # A retry first looks for an earlier delivery (`find_existing`), unless sending twice is harmless.
    send = partial(provider.apply, config, call)
    if is_email_provider(provider.slug):  # duplicate emails share a Message-ID, and a duplicate is better than a delay
        return SendMethod(send)
    if provider.action(call.action).idempotency_class is IdempotencyClass.KEYED:
        return SendMethod(send)  # the provider deduplicates by idempotency key
    return SendMethod(send, find_existing=partial(provider.observe, config, call))


def get_phone_method(provider: Provider, notification: Notification, text: str, keypress_url: str) -> SendMethod:
    """Return how to send an SMS or a call. A key press during the call is reported to `keypress_url`.

    An unconfirmed delivery is retried up to a limit, because a duplicate is better than a missed alert.
    """
    is_over_limit = notification.attempts > MAX_PHONE_ATTEMPTS  # the count includes the current attempt
    if is_over_limit and not notification.is_known_unsent:
        return reject(
            f"{notification.required_connection.name} did not confirm delivery after two attempts "
            "and will not be retried."
        )

    config = load_config(notification.required_connection)
    webhook_url = get_webhook_url(notification.required_connection)
    callback_url = webhook_url if webhook_url.startswith("https://") else ""  # for optional delivery reports
    content = MessageContent(text, notification.subject, recipients=tuple(notification.recipients))
    call = build_phone_call(notification.delivery_channel, content, callback_url)
    if keypress_url.startswith("https://"):
        call = add_optional_parameters(provider, call, acknowledgement_url=keypress_url)
    return SendMethod(lambda attempt: provider.apply(config, call, attempt))


def get_builtin_method(notification: Notification, text: str, url: str, callback_url: str) -> SendMethod:
    """Return the method that emails `text` from the portal, or pushes to a device. `url` replaces a push's link.

    A retry simply sends it again, because mailboxes and most devices deduplicate by message ID.
    """
    device = notification.device
    if device is None:
        return SendMethod(partial(send_email, notification, text))
    if device.kind == PersonalChannel.PHONE and not device.ended_at:
        return SendMethod(partial(send_push, notification, device, url))
    app = None if device.ended_at else load_push_app(device)
    if app is None:
        return reject(f"Push notifications are disabled on {device.name}.")
    urgency = _get_urgency(notification)
    if urgency in (Urgency.QUIET, Urgency.NORMAL) and (refusal := _check_quota(notification, app)):
        return refusal
    message = PushMessage(
        id=notification.pk.hex,
        title=notification.subject,
        text=notification.text,
        urgency=urgency,
        url=url or get_tracking_url(notification),
        url_label="Acknowledge" if url else "Open",
        callback_url=callback_url if callback_url.startswith("https://") else "",
    )
    return SendMethod(lambda attempt: app.send(app.build_publish_request(message), attempt.permit))


def _check_quota(notification: Notification, app: PushApp) -> SendMethod | None:
    """Ask the service for its quota, and return the method that drops a routine message if it has no room for it."""
    release_connection()
    quota = app.fetch_quota()
    if quota is None:
        return None
    if quota.remaining <= 0:
        outcome = app.build_quota_outcome(quota.resets_at)
        return SendMethod(lambda attempt: outcome)
    reason = explain_withholding(notification, quota)
    return skip(reason, ErrorCause(ErrorCategory.QUOTA)) if reason else None


def _get_urgency(notification: Notification) -> Urgency:
    if notification.page_level:
        return Urgency.PAGE
    if notification.urgent:
        return Urgency.URGENT
    return Urgency.QUIET if notification.person and is_in_quiet_hours(notification.person) else Urgency.NORMAL


def reject(reason: str) -> SendMethod:
    """Return a method that fails the notification for good."""
    return SendMethod(lambda attempt: Outcome(OutcomeKind.REJECTED, reason))


def skip(reason: str, cause: ErrorCause | None = None) -> SendMethod:
    """Return a method that drops a notification without reporting a failure, as when it is no longer needed."""
    outcome = Outcome(OutcomeKind.REJECTED, reason, evidence={"skipped": True}, cause=cause)
    return SendMethod(lambda attempt: outcome, is_needed=False)


def was_skipped(outcome: Outcome) -> bool:
    return outcome.evidence.get("skipped") is True
