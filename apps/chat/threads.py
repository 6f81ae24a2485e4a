"""Queues chat messages in their incident's thread, whose first message may mention the whole channel."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Unpack
from uuid import UUID

from django.db import transaction

from apps.accounts.models import Organisation
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import Principal, Scope, may
from apps.chat import events
from apps.chat.models import IncidentChannel, LiveMessage, LiveMessageKind, MentionPolicy
from apps.core.clock import database_now
from apps.incidents.lifecycle import parse_severity
from apps.incidents.models import Incident
from apps.notifications import outbox
from apps.notifications.audiences import has_external_route, is_internal_channel
from apps.notifications.formats import get_chat_provider
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.notifications.outbox import THREAD_ROOT_PREFIX, NotificationFields
from apps.providers.models import Connection
from apps.timeline.audit_log import record_event
from rollback_portal.sdk.capabilities.chat import MENTION_CHANNEL, MENTION_HERE


@transaction.atomic
def enqueue_in_thread(
    connection: Connection,
    text: str,
    *,
    deduplication_key: str,
    scopes: Sequence[Scope],
    subject: str = "",
    live_kind: str = "",
    is_public: bool = False,
    **fields: Unpack[NotificationFields],
) -> int:
    """Queue a message as `outbox.enqueue` does and, in a chat's default channel, the root of its incident's thread.

    `live_kind`, if set, makes a chat message a status card that is later edited in place. If the default channel is
    external, an internal reply goes to the incident's own channel, provided that it has one.
    """
    notifications = Notification.objects.filter(
        organisation_id=connection.organisation_id, deduplication_key=deduplication_key, connection=connection
    )
    is_chat = get_chat_provider(connection) is not None
    incident = fields.get("incident")
    is_reply = is_chat and "channel" not in fields and live_kind != LiveMessageKind.INCIDENT
    if is_reply and isinstance(incident, Incident) and not notifications.exists():
        is_public_reply = has_external_route(Notification(**fields))
        enqueue_thread_root(connection, incident, is_public=is_public_reply)
        if not is_public_reply and not is_internal_channel(connection):
            own_channels = IncidentChannel.objects.filter(incident=incident, connection=connection)
            if own_channel := own_channels.exclude(reference="").first():
                fields["channel"] = own_channel.reference
    created = outbox.enqueue(
        connection,
        text,
        deduplication_key=deduplication_key,
        scopes=scopes,
        subject=subject,
        is_public=is_public,
        **fields,
    )
    if created and live_kind and is_chat:
        LiveMessage.objects.create(
            organisation_id=connection.organisation_id,
            notification=notifications.get(),
            kind=live_kind,
            next_check_at=database_now(),
        )
    return created


def enqueue_thread_root(connection: Connection, incident: Incident, *, is_public: bool = False) -> int:
    """Queue the root message of the incident's thread, once. Return 1 if it is new.

    A root that is waiting for a retry is made due immediately, because a reply depends on it. `is_public` means that
    the reply is for stakeholders or the public, in which case the root is posted as the incident's public card.
    """
    root_key = f"{THREAD_ROOT_PREFIX}{incident.pk}"
    text = f"{incident.reference} {incident.severity} {incident.title}"
    mentions = [] if incident.resolved_at else list(get_channel_mentions(incident.severity, incident.organisation_id))
    fields: NotificationFields = {"kind": NotificationKind.THREAD_ROOT, "incident": incident, "mentions": mentions}
    created = enqueue_in_thread(
        connection,
        text,
        deduplication_key=root_key,
        scopes=(),
        live_kind=LiveMessageKind.INCIDENT,
        is_public=is_public,
        **fields,
    )
    if not created:
        waiting_roots = Notification.objects.filter(connection=connection, deduplication_key=root_key, state="waiting")
        waiting_roots.update(next_attempt_at=database_now())
    return created


@transaction.atomic
def set_mention_policy(
    organisation: Organisation, *, by: Principal, channel_severities: Iterable[str], here_severities: Iterable[str]
) -> MentionPolicy:
    """Set the severities that mention all channel members, and those that mention only active members.

    Raises ForbiddenError or InvalidInputError.
    """
    may(by, ADMINISTER).raise_if_denied()
    severity_lists = {
        "channel_severities": sorted({parse_severity(organisation.pk, severity) for severity in channel_severities}),
        "here_severities": sorted({parse_severity(organisation.pk, severity) for severity in here_severities}),
    }
    policy, _ = MentionPolicy.objects.update_or_create(organisation=organisation, defaults=severity_lists)
    record_event(
        events.CHANNEL_MENTIONS_CHANGED,
        policy,
        by=by,
        everybody=_format_severities(policy.channel_severities),  # @channel
        present=_format_severities(policy.here_severities),  # @here
    )
    return policy


def get_mention_policy(organisation_id: UUID) -> MentionPolicy:
    """Return the organisation's channel mention policy, or an unsaved default that mentions no one."""
    policy = MentionPolicy.objects.filter(organisation_id=organisation_id).first()
    return policy or MentionPolicy(organisation_id=organisation_id)


def get_channel_mentions(severity: str, organisation_id: UUID) -> tuple[str, ...]:
    """Return the channel-wide mention for this severity: all members, active members or none."""
    policy = get_mention_policy(organisation_id)
    if severity in policy.channel_severities:
        return (MENTION_CHANNEL,)
    return (MENTION_HERE,) if severity in policy.here_severities else ()


def _format_severities(severities: Sequence[str]) -> str:
    return ", ".join(severities) or "none"
