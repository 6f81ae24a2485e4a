"""Keeps an incident's chat threads current: starts them, refreshes their cards and posts what an edit cannot say."""

from __future__ import annotations

from uuid import UUID

from django.conf import settings

from apps.approvals import events
from apps.chat.incident_channels import request_channel
from apps.chat.live_messages import schedule_refresh
from apps.chat.models import LiveMessageKind
from apps.chat.threads import enqueue_in_thread, enqueue_thread_root, get_channel_mentions
from apps.deployments.events import ENVIRONMENT_CHANGED
from apps.incidents import events as incidents
from apps.incidents.models import Incident
from apps.notifications.formats import get_chat_provider
from apps.notifications.scoped_channels import CHAT_ROLE, find_connection
from apps.providers.models import Connection
from apps.rollbacks import events as rollback_events
from apps.status_pages.events import UPDATE_CORRECTED, UPDATE_POSTED
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


@event_handler("start incident threads", incidents.DECLARED, incidents.REOPENED, ENVIRONMENT_CHANGED)
def start_threads(event: Event) -> None:
    """Start the thread of an incident that opened, or of those in an environment that may have gained a chat."""
    active = Incident.objects.active()
    if event.kind == ENVIRONMENT_CHANGED.name:
        active = active.affecting(UUID(event.subject_id)).exclude(notifications__live_message__isnull=False)
    else:
        active = active.filter(pk=event.subject_id)
    for incident in active:
        chat = find_connection(CHAT_ROLE, incident, incident.organisation_id)
        if chat and get_chat_provider(chat):
            request_channel(chat, incident)
            enqueue_thread_root(chat, incident)


@event_handler(
    "refresh chat cards",
    events.APPROVED,
    events.REJECTED,
    events.VOTE_WITHDRAWN,
    events.GRANTED,
    events.EXPIRED,
    events.VOIDED,
    events.CONFIRMED,
    events.APPROVAL_REQUESTED,
    events.ESCALATED,
    rollback_events.GROUP_STAGE_STARTED,
    rollback_events.GROUP_STATE_CHANGED,
    rollback_events.GROUP_NEEDS_OPERATOR,
    *rollback_events.GROUP_TERMINAL_EVENTS,
    incidents.SEVERITY_CHANGED,
    incidents.TITLE_CORRECTED,
    incidents.FACTS_CORRECTED,
    incidents.COMMAND_TAKEN,
    incidents.COMMAND_ASSIGNED,
    incidents.IDENTIFIED,
    incidents.RECOVERY_STARTED,
    incidents.RECOVERY_HALTED,
    incidents.MONITORING_STARTED,
    incidents.INVESTIGATION_RESUMED,
    incidents.CLIENTS_MARKED,
    incidents.MOVED,
    incidents.ENVIRONMENT_ADDED,
    incidents.ENVIRONMENT_REMOVED,
    incidents.RESOLVED,
    incidents.REOPENED,
    incidents.MERGED,
    UPDATE_POSTED,
    UPDATE_CORRECTED,
)
def refresh_cards(event: Event) -> None:
    schedule_refresh(event)


@event_handler("announce merged incidents", incidents.MERGED)
def announce_merge(event: Event) -> None:
    """Announce the merge in the chats in which the duplicate's status card was posted."""
    assert event.incident is not None
    incident_cards = event.incident.notifications.filter(live_message__kind=LiveMessageKind.INCIDENT)
    for chat in Connection.objects.filter(pk__in=incident_cards.values("connection")):
        _post(chat, event, event.incident)


@event_handler("mention channels after a severity change", incidents.SEVERITY_CHANGED)
def mention_channel(event: Event) -> None:
    """Post a new message to mention the channel after a severity increase, since an edit notifies no one."""
    chat = find_connection(CHAT_ROLE, event.incident, event.organisation_id)
    if chat is None or event.incident is None or event.incident.resolved_at:
        return
    change = incidents.SeverityChangeDetails.parse(event.details)
    mentions = get_channel_mentions(change.after, event.organisation_id)
    was_lowered_since = event.incident.severity > change.after  # P0 is most severe
    if was_lowered_since and mentions != get_channel_mentions(event.incident.severity, event.organisation_id):
        return
    if mentions and mentions != get_channel_mentions(change.before, event.organisation_id):
        _post(chat, event, event.incident, mentions)


def _post(chat: Connection, event: Event, incident: Incident, mentions: tuple[str, ...] = ()) -> None:
    text = f"{event.text}\n{settings.BASE_URL}{incident.get_absolute_url()}"
    enqueue_in_thread(
        chat, text, deduplication_key=f"event:{event.pk}", scopes=(), mentions=list(mentions), incident=incident
    )
