"""Stores each channel's latest delivery result, and attributes a failure to the server or to one recipient."""

from __future__ import annotations

from datetime import datetime

from django.conf import settings
from django.db.models.functions import Now

from apps.core.clock import database_now
from apps.core.locks import advisory_lock
from apps.notifications import events
from apps.notifications.channel_health import Channel, is_used_as_channel
from apps.notifications.formats import get_message_role
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import ChannelFailure, Notification, PersonalChannel
from apps.notifications.push_apps.base import get_quota_reset
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM, record_event
from rollback_portal.sdk.contract import ErrorCategory, Outcome, OutcomeKind
from rollback_portal.sdk.outcomes import get_cause

MAX_ERROR_LENGTH = 500
MASK = "[redacted]"


def record_attempt(notification: Notification, outcome: Outcome, *, is_final: bool) -> None:
    """Update the channel's result after an attempt to send `notification`. Call it in a transaction."""
    role = get_message_role(notification.connection.provider) if notification.connection else ""
    if role == "paging" and (notification.update_id or notification.kind == NotificationKind.PAGER_UPDATE):
        return  # an update can use other credentials than a page, so it says nothing about paging
    channel = _get_channel(notification)
    has_recipient = _has_tracked_recipient(notification)
    cause = get_cause(outcome)
    if cause is None:
        keys = [channel.server_key, channel.recipient_key] if has_recipient else [channel.server_key]
        _save_result(notification, cleared_keys=keys)
        return

    is_rejected = outcome.kind is OutcomeKind.REJECTED
    is_repeated = notification.attempts > 1 and cause.category is not ErrorCategory.RATE_LIMIT
    if not (is_final or is_rejected or is_repeated or cause.is_fixable):
        return
    if outcome.kind is OutcomeKind.AMBIGUOUS and len(notification.recipients) > 1:
        return  # the server may have accepted it for the other recipients
    # A chat grants permissions for each conversation.
    is_denied_in_chat = role == "chat" and cause.category is ErrorCategory.PERMISSION
    is_unavailable = outcome.kind is OutcomeKind.RETRY_LATER and (outcome.status or 0) >= 500
    is_recipient_refused = cause.category is ErrorCategory.REJECTED and not is_unavailable
    if not (is_recipient_refused or is_denied_in_chat or notification.device):
        is_refused_email = channel.kind == PersonalChannel.MAIL and cause.category is ErrorCategory.PERMISSION
        _save_result(
            notification,
            cleared_keys=[],
            error=outcome.message,
            affects_server=True,
            may_depend_on_domain=is_refused_email,
        )
    elif has_recipient:
        has_server_replied = is_rejected and bool(outcome.status or outcome.cause)
        _save_result(
            notification,
            cleared_keys=[channel.server_key] if has_server_replied else [],
            error=outcome.message,
            quota_resets_at=get_quota_reset(outcome),
        )


def record_loss(notification: Notification, reason: str) -> None:
    """Record that a provider accepted a message but did not pass it on, unless it has accepted a later one."""
    later_deliveries = Notification.objects.filter(
        connection=notification.connection,
        person=notification.person,
        delivery_channel=notification.delivery_channel,
        update=None,
        trigger=None,
        state="delivered",
        created_at__gt=notification.created_at,
    )
    if not later_deliveries.exists():
        _save_result(notification, cleared_keys=[], error=reason)


def record_mail_check(connection: Connection, error: str | None) -> None:
    """Store a check's result, even if no environment uses the connection yet. Call it in a transaction.

    A check stops before DATA, so it never clears or replaces the failure of a delivery.
    """
    advisory_lock(f"channel-results:{connection.organisation_id}")
    key = Channel(connection).server_key
    failure = ChannelFailure.objects.filter(organisation_id=connection.organisation_id, key=key).first()
    if failure and not failure.is_from_check:
        return
    probe = Notification(organisation_id=connection.organisation_id, connection=connection)
    if error is None:
        _save_result(probe, cleared_keys=[key])
        return
    failure, is_new = ChannelFailure.objects.update_or_create(
        organisation_id=connection.organisation_id,
        key=key,
        defaults={
            "affects_server": True,
            "may_depend_on_domain": False,
            "connection": connection,
            "kind": PersonalChannel.MAIL,
            "error": _redact(error, probe),
            "failed_at": connection.checked_at or database_now(),
        },
    )
    if is_new:
        record_event(events.CHANNEL_FAILED, failure, by=SYSTEM, channel=failure.label)


def _get_channel(notification: Notification) -> Channel:
    person = notification.person
    if person is None:
        return Channel(notification.connection)
    if notification.device:
        address = ""
    elif notification.delivery_channel == PersonalChannel.CHAT:
        address = notification.channel
    else:
        address = notification.recipients[0] if notification.recipients else person.email
    return Channel(notification.connection, notification.delivery_channel, person, address, notification.device)


def _has_tracked_recipient(notification: Notification) -> bool:
    """Return whether it is for a user, a pager or a chat's default channel, as opposed to subscribers, for example."""
    if notification.person_id:
        return bool(notification.delivery_channel)
    default_channel = notification.required_connection.settings.get("channel")
    return not notification.recipients and notification.channel in ("", default_channel)


def _save_result(
    notification: Notification,
    *,
    cleared_keys: list[str],
    error: str | None = None,
    affects_server: bool = False,
    may_depend_on_domain: bool = False,
    quota_resets_at: datetime | None = None,
) -> None:
    """Delete the cleared failures, and store `error` if there is one. The events make readiness check again."""
    failures = ChannelFailure.objects.filter(organisation_id=notification.organisation_id)
    cleared = failures.filter(key__in=cleared_keys)
    if error is None and notification.connection is None and notification.device is None:
        # No event reports a change of EMAIL_URL, so its first accepted email ends the previous server's failure.
        cleared |= failures.filter(connection=None, device=None, affects_server=True)
    if error is None and not cleared.exists():
        return
    advisory_lock(f"channel-results:{notification.organisation_id}")
    changes = []
    for failure in cleared:
        failures.filter(pk=failure.pk).delete()
        changes.append((events.CHANNEL_RECOVERED, failure))
        if failure.key in cleared_keys and (remaining := _narrow_to_recipient(failure, notification)):
            changes.append((events.CHANNEL_FAILED, remaining))

    if error is not None and (notification.connection is None or is_used_as_channel(notification.connection)):
        channel = _get_channel(notification)
        failures.filter(quota_resets_at__lte=Now()).delete()  # they have ended, so a recurrence is a new failure
        failure, is_new = ChannelFailure.objects.update_or_create(
            organisation_id=notification.organisation_id,
            key=channel.server_key if affects_server else channel.recipient_key,
            defaults={
                "affects_server": affects_server,
                "may_depend_on_domain": may_depend_on_domain,
                "connection": channel.connection,
                "person": channel.person,
                "device": channel.device,
                "kind": channel.kind,
                "error": _redact(error, notification),
                "failed_at": database_now(),
                "quota_resets_at": quota_resets_at,
            },
        )
        if is_new:
            changes.append((events.CHANNEL_FAILED, failure))
    for event_kind, failure in changes:
        record_event(event_kind, failure, by=SYSTEM, channel=failure.label)


def _narrow_to_recipient(failure: ChannelFailure, notification: Notification) -> ChannelFailure | None:
    """Keep a mail server's refusal as its recipient's failure, if `notification` went to another domain."""
    if not failure.may_depend_on_domain:
        return None
    channel = Channel.load(failure.connection, failure.kind, failure.person, device=None)
    addresses = notification.recipients or [_get_channel(notification).address]
    if channel.address.rpartition("@")[2].lower() in {address.rpartition("@")[2].lower() for address in addresses}:
        return None
    details = {name: getattr(failure, name) for name in ("connection", "person", "kind", "error", "failed_at")}
    remaining, is_new = ChannelFailure.objects.get_or_create(
        organisation_id=failure.organisation_id,
        key=channel.recipient_key,
        defaults={**details, "affects_server": False, "may_depend_on_domain": False},
    )
    return remaining if is_new else None


def _redact(error: str, notification: Notification) -> str:
    """Mask addresses, signed links and the portal's email credentials. Adapters mask their own credentials."""
    if notification.connection is None:
        for secret in (settings.EMAIL_HOST_PASSWORD, *settings.ANYMAIL.values()):
            if secret and isinstance(secret, str):
                error = error.replace(secret, MASK)
    private_parts = ("@", f"{settings.BASE_URL}/", notification.pk.hex, *notification.recipients)
    words = [MASK if any(part in word for part in private_parts) else word for word in error.split()]
    return " ".join(words)[:MAX_ERROR_LENGTH].removesuffix(".") + "."
