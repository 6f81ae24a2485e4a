"""Creates a chat channel per incident and routes the incident's messages to it.

The incident's thread in the connection's channel always exists. It is the fallback until the channel is ready, if the
channel cannot be created, and for any message that would not reach its readers there.

Creation: claim (transaction) → create (no transaction) → save (only while the lease is held).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta
from uuid import uuid4

from django.db import transaction
from django.db.models import Exists, F, Q, QuerySet
from django.db.models.functions import Now
from django.utils.text import slugify

from apps.chat import events, live_messages
from apps.chat.models import IncidentChannel, LiveMessageKind
from apps.chat.threads import enqueue_in_thread
from apps.core.clock import database_now
from apps.core.leases import Backoff, Lease, process_per_destination
from apps.core.periodic_tasks import periodic_task
from apps.core.wakeups import Channel, Topic
from apps.deployments.models import EnvironmentConnection
from apps.incidents.models import Incident
from apps.notifications.audiences import has_external_route, is_internal_channel
from apps.notifications.delivery import BULKHEAD
from apps.notifications.formats import get_chat_provider
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.notifications.outbox import THREAD_ROOT_PREFIX
from apps.notifications.people import get_linked_accounts
from apps.notifications.scoped_channels import CHAT_ROLE
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM, record_event
from rollback_portal.sdk.capabilities.chat_channels import NAME_TAKEN, SupportsChannels
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, ObservedState, Outcome, OutcomeKind

LEASE_DURATION = timedelta(seconds=90)
TIMEOUT_SECONDS = 10.0
BACKOFF = Backoff(2, 5, 15, 30, 60)
MAX_ATTEMPTS = 8
MAX_NAME_CONFLICTS = 4
MAX_BASE_NAME_LENGTH = 60
CHANNEL_REQUESTED = Topic(Channel.QUEUES, "incident channels")


@dataclass(frozen=True)
class ChatLink:
    label: str
    url: str


def get_chat_link(incident: Incident) -> ChatLink | None:
    """Return the link to the incident's channel or else its thread, or None if it has neither yet.

    An incident can be moved to another environment, so use only its current environment's chats, if it has any.
    """
    environment_chats = EnvironmentConnection.objects.filter(environment=incident.environment_id, role=CHAT_ROLE)
    is_in_current_chat = Q(connection__in=environment_chats.values("connection")) | ~Exists(environment_chats)
    channels = IncidentChannel.objects.filter(is_in_current_chat, incident=incident).exclude(url="")
    channel = channels.annotate(connection_name=F("connection__name")).first()
    if channel:
        return ChatLink(f"#{channel.name} in {channel.connection_name}", channel.url)

    thread_roots = Notification.objects.filter(
        incident=incident, deduplication_key=f"{THREAD_ROOT_PREFIX}{incident.pk}"
    )
    linkable_roots = thread_roots.filter(is_in_current_chat).exclude(external_url="").order_by("created_at")
    root = linkable_roots.values("external_url", "connection__name").first()
    if root is None:
        return None
    return ChatLink(f"Thread in {root['connection__name']}", root["external_url"])


def request_channel(connection: Connection, incident: Incident) -> None:
    """Queue the creation of the incident's channel, if the connection is configured for it. Idempotent."""
    provider = get_chat_provider(connection)
    if isinstance(provider, SupportsChannels) and provider.has_incident_channels(connection.settings):
        name = slugify(f"{incident.reference} {incident.title}")[:MAX_BASE_NAME_LENGTH].rstrip("-_")
        IncidentChannel.objects.get_or_create(
            organisation_id=incident.organisation_id,
            incident=incident,
            connection=connection,
            defaults={"base_name": name, "next_attempt_at": database_now()},
        )
        CHANNEL_REQUESTED.notify()


def get_due_channels() -> QuerySet[IncidentChannel]:
    return IncidentChannel.objects.filter(next_attempt_at__lte=Now())


@periodic_task("create incident channels", interval_seconds=2, due=[get_due_channels], wake_on=CHANNEL_REQUESTED)
def create_due_channels() -> int:
    """Make one attempt for each channel that is due. Return the number of attempts. Idempotent."""
    attempts = process_per_destination(
        get_due_channels(),
        "next_attempt_at",
        LEASE_DURATION,
        _create_channel,
        destination="connection",
        attempts=F("attempts") + 1,
        may_exist=True,  # saved before the request, in case this worker dies after sending it
    )
    return len(attempts)


def route_notification(notification: Notification, mentions: Sequence[str], attempt: AttemptContext) -> bool:
    """Redirect an unsent thread reply to the incident's own channel, inviting those it mentions. True if redirected.

    Call it only if no earlier attempt can have posted the message. It stays in the thread if it is for an external
    audience, or if it mentions anyone who could not be invited and would therefore not be notified.
    """
    connection = notification.required_connection
    # The incident's thread is in the connection's default channel.
    is_reply = notification.channel == _get_default_channel(connection) and not is_thread_root(notification)
    if has_external_route(notification) or not is_reply:
        return False
    channel = _get_open_channels(notification).first()
    provider = get_chat_provider(connection)
    if channel is None or not isinstance(provider, SupportsChannels):
        return False

    invitation = provider.invite_members(load_config(connection), channel.reference, mentions, attempt)
    if invitation.kind is not OutcomeKind.SUCCEEDED:
        return False
    return _move(notification, channel.reference, attempt)


def fall_back_to_thread(notification: Notification, attempt: AttemptContext) -> bool:
    """Redirect a message that the incident's own channel rejected to the incident's thread. True if redirected."""
    # The channel's opening message only repeats the card that starts the thread.
    if notification.kind == NotificationKind.CHANNEL_CARD or not is_in_channel(notification):
        return False
    connection = notification.required_connection
    return is_internal_channel(connection) and _move(notification, _get_default_channel(connection), attempt)


def is_in_channel(notification: Notification) -> bool:
    """Return whether the message is addressed to its incident's own channel."""
    return _get_open_channels(notification).filter(reference=notification.channel).exists()


def is_thread_root(notification: Notification) -> bool:
    return notification.kind == NotificationKind.THREAD_ROOT


def _get_open_channels(notification: Notification) -> QuerySet[IncidentChannel]:
    channels = IncidentChannel.objects.filter(incident=notification.incident_id, connection=notification.connection)
    return channels.exclude(reference="") if notification.incident_id else channels.none()


def _get_default_channel(connection: Connection) -> str:
    return str(connection.settings.get("channel") or "")


def _move(notification: Notification, channel: str, attempt: AttemptContext) -> bool:
    """Save the message's new channel before posting, so that a retry looks for it there. False if the lease is lost."""
    holds_lease = attempt.permit()  # renews this worker's exclusive claim on the notification
    if not holds_lease:
        return False
    notification.channel = channel
    notification.save(update_fields=["channel"])
    return True


@BULKHEAD.activate()
def _create_channel(lease: Lease[IncidentChannel]) -> None:
    """Create the incident's chat channel, invite the incident commander and save the result."""
    channel = lease.row  # as before the claim: `may_exist` means that an earlier request got no response
    provider = get_chat_provider(channel.connection)
    assert isinstance(provider, SupportsChannels)
    try:
        config = load_config(channel.connection)
    except (DecryptionError, EncryptionKeysError) as error:
        _save_failure(lease, Outcome(OutcomeKind.NOT_SENT, str(error)))
        return
    attempt = AttemptContext(
        idempotency_key=str(channel.pk),
        attempt_id=str(uuid4()),
        marker=str(channel.pk),
        reason=channel.name,
        deadline_seconds=TIMEOUT_SECONDS,
    )
    outcome = provider.create_channel(config, channel.name, attempt)
    if channel.may_exist and outcome.evidence.get("error") == NAME_TAKEN:
        # Our own earlier request may have taken the name, which counts as success.
        outcome = _reconcile(provider, config, channel, outcome)
    if outcome.kind is not OutcomeKind.SUCCEEDED:
        _save_failure(lease, outcome)
        return
    external_id = str(outcome.evidence.get("channel") or "")
    if not external_id:
        _save_failure(lease, Outcome(OutcomeKind.AMBIGUOUS, "The response had no channel ID."))
        return

    note = _invite_commander(provider, config, channel, external_id, attempt)
    _save_success(lease, external_id, provider.get_channel_url(config, external_id), note)


def _invite_commander(
    provider: SupportsChannels,
    config: ConnectionConfig,
    channel: IncidentChannel,
    external_id: str,
    attempt: AttemptContext,
) -> str:
    """Invite the incident commander, if any, to the channel. Return an error message, or "" on success."""
    commander_id = channel.incident.commander_id
    invitee_ids = [commander_id] if commander_id else []
    members = get_linked_accounts(channel.connection, invitee_ids)
    invitation = provider.invite_members(config, external_id, list(members.values()), attempt)
    if invitation.kind is OutcomeKind.SUCCEEDED:
        return ""
    return f"Could not invite the commander: {invitation.message}"


def _reconcile(
    provider: SupportsChannels, config: ConnectionConfig, channel: IncidentChannel, name_taken: Outcome
) -> Outcome:
    """After a "name taken" error, check whether an earlier request of ours created the channel but got no response.

    Return success if so, `name_taken` if someone else created it, and an ambiguous outcome if that is unknown.
    """
    observation = provider.find_created_channel(config, channel.name)
    if observation.state is ObservedState.DESIRED:  # we created it, and `readings` holds its details
        return Outcome(OutcomeKind.SUCCEEDED, observation.summary, evidence=dict(observation.readings))
    if observation.state is ObservedState.OTHER:  # the channel is not ours
        return name_taken
    return Outcome(OutcomeKind.AMBIGUOUS, observation.summary)


@transaction.atomic
def _save_success(lease: Lease[IncidentChannel], reference: str, url: str, note: str) -> None:
    """Store the created channel, record it on the timeline and queue its first message.

    `reference` is the provider's ID for the channel. `note` is appended to the timeline entry.
    """
    if not lease.held.update(reference=reference, url=url, next_attempt_at=None):
        return

    channel = lease.row
    incident = channel.incident
    connection = channel.connection
    event_suffix = ""
    if channel.name_conflicts:
        event_suffix += f" The name #{channel.base_name} was already taken."
    if note:
        event_suffix += f" {note}"
    details = {"channel": channel.name, "connection": connection.name, "note": event_suffix}
    event = record_event(events.CHAT_CHANNEL_CREATED, channel, details, by=SYSTEM, incident=incident)
    enqueue_in_thread(
        connection,
        f"{incident.reference} {incident.severity} {incident.title}",
        deduplication_key=f"channel:{incident.pk}",
        kind=NotificationKind.CHANNEL_CARD,
        scopes=(),
        live_kind=LiveMessageKind.INCIDENT,
        incident=incident,
        channel=reference,
    )
    live_messages.schedule_refresh(event)  # so that the incident's existing chat messages link to the new channel


@transaction.atomic
def _save_failure(lease: Lease[IncidentChannel], outcome: Outcome) -> None:
    """Handle a failure to create the channel: try another name, schedule a retry, or give up and record why."""
    channel = lease.row
    attempts = channel.attempts + 1
    now = database_now()
    is_name_taken = outcome.evidence.get("error") == NAME_TAKEN
    if is_name_taken and channel.name_conflicts < MAX_NAME_CONFLICTS:
        # The channel's name is derived from `name_conflicts`, so the next attempt uses a new one.
        lease.held.update(name_conflicts=channel.name_conflicts + 1, may_exist=False, next_attempt_at=now)
        return

    # A taken name belongs to someone else's channel. Otherwise an unanswered request may have created ours.
    may_exist = not is_name_taken and (channel.may_exist or outcome.kind is OutcomeKind.AMBIGUOUS)
    if outcome.kind is not OutcomeKind.REJECTED and attempts < MAX_ATTEMPTS:
        delay = BACKOFF.get_delay(attempts, outcome.retry_after_seconds)
        lease.held.update(may_exist=may_exist, next_attempt_at=now + delay)
    elif lease.held.update(may_exist=may_exist, next_attempt_at=None):
        details = {"channel": channel.name, "connection": channel.connection.name, "reason": outcome.message}
        record_event(events.CHAT_CHANNEL_FAILED, channel, details, by=SYSTEM, incident=channel.incident)
