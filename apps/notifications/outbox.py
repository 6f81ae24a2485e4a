"""Transactional outbox: one row per deduplication key (`reason`) and connection, sent by `delivery`."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TypedDict, Unpack
from uuid import UUID

from django.db import transaction

from apps.accounts.actors import Principal
from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.accounts.scopes import Scope
from apps.approvals.models import ApprovalRequest
from apps.chat import events
from apps.chat.models import LiveMessage, LiveMessageKind, MentionPolicy
from apps.core.clock import database_now
from apps.deployments.validation import INVISIBLE_CHARS
from apps.detection.models import Alert
from apps.incidents.models import Incident
from apps.incidents.terms import parse_severity
from apps.notifications.formats import get_chat_provider
from apps.notifications.models import Notification
from apps.paging.models import Page
from apps.providers.models import Connection
from apps.status_pages.models import Route, Update
from apps.timeline.audit_log import record_event
from rollback_portal.sdk.capabilities.chat import MENTION_CHANNEL, MENTION_HERE

THREAD_ROOT_PREFIX = "incident:"  # `reason` prefix of a thread root
CORRECTION_PREFIX = "corrected:"  # `reason` prefix of a pager note
MAX_CHANNEL_LENGTH = 120


# Bidi controls and invisible characters: our pages make them visible, but email and chat clients would apply them.
STRIP_INVISIBLE_CHARS = {ord(char): "\n" if char in "\u2028\u2029" else None for char in INVISIBLE_CHARS}


def sanitise_body(text: str) -> str:
    return text.translate(STRIP_INVISIBLE_CHARS)


def sanitise_subject(subject: str) -> str:
    """Return the subject as it is sent: one line of limited length, without invisible characters."""
    return " ".join(sanitise_body(subject).split())[:200]


def list_scope_ids(scopes: Sequence[Scope]) -> list[UUID]:
    return list(filter(None, {scope.environment or scope.service for scope in scopes}))


class RelatedObjects(TypedDict, total=False):
    """What a notification is about."""

    incident: Incident | None
    approval_request: ApprovalRequest | None
    page: Page | None
    page_level: str


class NotificationFields(RelatedObjects, total=False):
    """The fields of `Notification` that a caller of `enqueue` may set."""

    id: UUID
    route: Route
    update: Update | None
    subscribers: int
    unsubscribe_urls: Sequence[str]
    recipients: Sequence[str]  # email addresses, a phone number, or the sole viewer of a chat message
    channel: str  # replaces the chat's default channel
    mentions: Sequence[str]
    person: Person
    person_id: UUID
    delivery_channel: str
    urgent: bool
    link_url: str
    alert: Alert | None
    pager_state: str
    trigger: Notification
    scope_ids: Sequence[UUID] | None  # replaces `scopes`, for a message that quotes a stored one


def enqueue(
    connection: Connection,
    text: str,
    *,
    reason: str,
    scopes: Sequence[Scope],
    subject: str = "",
    live_kind: str = "",
    **fields: Unpack[NotificationFields],
) -> int:
    """Queue a message and return the number queued: 1, or 0 for a duplicate.

    `reason` is the deduplication key, unique per connection.
    `scopes` are what the text names or quotes. Pass none if it is only about its incident or the whole organisation.
    `live_kind`, if set, makes a chat message a status card (such as for an incident) that is later edited in place.
    `subject` is collapsed to one line to prevent header injection.
    """
    duplicates = Notification.objects.filter(
        organisation_id=connection.organisation_id, reason=reason, connection=connection
    )
    if duplicates.exists():
        return 0

    # Chat messages about an incident go in its thread in the default channel, so the thread's root must exist first.
    incident = fields.get("incident")
    is_chat = get_chat_provider(connection) is not None
    is_thread_root = live_kind == LiveMessageKind.INCIDENT
    uses_default_channel = "channel" not in fields
    is_thread_reply = is_chat and uses_default_channel and not is_thread_root
    default_channel = str(connection.settings.get("channel") or "")
    with transaction.atomic():
        if incident and is_thread_reply:
            enqueue_thread_root(connection, incident)
        notification, created = Notification.objects.get_or_create(
            organisation_id=connection.organisation_id,
            reason=reason,
            connection=connection,
            defaults={
                "channel": default_channel[:MAX_CHANNEL_LENGTH],
                "scope_ids": list_scope_ids(scopes),
                **fields,
                "text": sanitise_body(text),
                "subject": sanitise_subject(subject),
                "next_attempt_at": database_now(),
            },
        )
        if created and live_kind and is_chat:
            LiveMessage.objects.create(
                organisation_id=connection.organisation_id,
                notification=notification,
                kind=live_kind,
                next_check_at=database_now(),
            )
    return int(created)


def enqueue_thread_root(connection: Connection, incident: Incident) -> int:
    """Queue the root message of the incident's thread, once. Return 1 if it is new.

    A root that is waiting for a retry is made due immediately, because a reply depends on it.
    """
    dedupe_key = f"{THREAD_ROOT_PREFIX}{incident.pk}"
    text = f"{incident.reference} {incident.severity} {incident.title}"
    mentions = [] if incident.resolved_at else list(get_channel_mentions(incident.severity, incident.organisation_id))
    fields: NotificationFields = {"incident": incident, "mentions": mentions}
    created = enqueue(connection, text, reason=dedupe_key, scopes=(), live_kind=LiveMessageKind.INCIDENT, **fields)
    if not created:
        waiting_roots = Notification.objects.filter(connection=connection, reason=dedupe_key, state="waiting")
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
