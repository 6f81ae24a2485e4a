"""Tells the teams' chats when an open incident is moved, or gains or loses an environment. No rule is needed."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from uuid import UUID

from django.conf import settings

from apps.accounts.permissions import Scope
from apps.chat.incident_channels import request_channel
from apps.chat.threads import enqueue_in_thread
from apps.deployments.models import EnvironmentConnection
from apps.incidents.events import ENVIRONMENT_ADDED, ENVIRONMENT_REMOVED, MOVED
from apps.incidents.impact import get_environment_ids
from apps.incidents.models import Incident
from apps.notifications.scoped_channels import CHAT_ROLE
from apps.providers.models import Connection
from apps.status_pages import status_labels
from apps.status_pages.models import NotifiedStatus
from apps.status_pages.route_matching import has_eligible_route
from apps.status_pages.subscribers import list_past_recipients, record_message
from apps.status_pages.updates import lock_incident
from apps.timeline.clock_corrections import list_corrected
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event

SCOPE_CHANGE_KINDS = (MOVED.name, ENVIRONMENT_ADDED.name, ENVIRONMENT_REMOVED.name)


@event_handler("announce incident scope changes", MOVED, ENVIRONMENT_ADDED, ENVIRONMENT_REMOVED, eager=True)
def announce_scope_change(event: Event) -> None:
    """The events of one transaction are one change, which each chat receives as one message."""
    assert event.incident_id is not None
    related = Event.objects.filter(incident=event.incident_id, transaction=event.transaction)
    change = related.filter(kind__in=SCOPE_CHANGE_KINDS).order_by("pk")
    if change.filter(pk__lt=event.pk).exists():
        return
    incident = lock_incident(event.incident_id, event.organisation_id)
    if not incident.resolved_at:
        _announce_change(incident, list_corrected(change))


def _announce_change(incident: Incident, change: Sequence[Event]) -> int:
    """Tell the chats concerned that the incident moved, or gained or lost environments. Return the number queued.

    `change` is the audit events of that edit, one per environment.
    """
    affected_ids = set(get_environment_ids(incident))
    changed_ids = {UUID(event.subject_id) for event in change}
    added_ids = changed_ids & affected_ids
    is_move = any(event.kind == MOVED.name for event in change)
    earlier_messages = incident.notifications.filter(created_at__lt=change[0].occurred_at)
    informed_chat_ids = set(earlier_messages.values_list("connection", flat=True))

    queued_count = 0
    for chat, chat_environment_ids in _get_environments_by_chat(affected_ids | changed_ids).items():
        is_newly_affected = bool(chat_environment_ids & added_ids)
        is_concerned = is_move or bool(chat_environment_ids & changed_ids)
        has_outdated_messages = is_concerned and chat.pk in informed_chat_ids
        if not is_newly_affected and not has_outdated_messages:
            continue
        is_affected = bool(chat_environment_ids & affected_ids)
        gets_further_updates = is_affected or has_eligible_route(incident, chat)  # a route is a notification rule
        text = _build_text(incident, change, chat_environment_ids, is_following=gets_further_updates)
        scopes = [Scope(environment=environment_id) for environment_id in chat_environment_ids & changed_ids]
        was_queued = enqueue_in_thread(
            chat, text, deduplication_key=f"event:{change[0].pk}", scopes=scopes, incident=incident
        )
        if not was_queued:
            continue
        queued_count += 1
        _record_for_routes(incident, chat)  # so that notification rules do not announce the change again
        if incident.environment_id in chat_environment_ids:  # the primary environment's chat gets an incident channel
            request_channel(chat, incident)
    return queued_count


def _get_environments_by_chat(environment_ids: set[UUID]) -> dict[Connection, set[UUID]]:
    links = EnvironmentConnection.objects.filter(role=CHAT_ROLE, environment__in=environment_ids)
    environments_by_chat = defaultdict(set)
    for link in links.select_related("connection"):
        environments_by_chat[link.connection].add(link.environment_id)
    return environments_by_chat


def _build_text(incident: Incident, change: Sequence[Event], environment_ids: set[UUID], *, is_following: bool) -> str:
    """Describe a change to the incident's environments, naming only the chat's own (`environment_ids`).

    `is_following` is False if the chat will get no further updates about the incident.
    """
    lines = []
    for event in change:
        if UUID(event.subject_id) in environment_ids:
            lines.append(f"{event.text}.")
        elif event.kind == MOVED.name:
            lines.append(f"{event.actor_name} moved the incident to another environment.")
    if not is_following:
        return "\n".join([incident.reference, *lines, status_labels.INCIDENT_NOT_FOLLOWED])
    headline = f"{incident.reference} {incident.severity}: {incident.title}"
    return "\n".join([headline, *lines, settings.BASE_URL + incident.get_absolute_url()])


def _record_for_routes(incident: Incident, chat: Connection) -> None:
    """Record that this chat's notification rules know of the change, so that no second notice is sent to it."""
    for past in list_past_recipients(incident, subscriber_emails=()):
        if past.destination.connection_id == chat.pk and past.status != NotifiedStatus.ENDED:
            status = NotifiedStatus.AFFECTED if has_eligible_route(incident, chat) else NotifiedStatus.WITHDRAWN
            record_message(incident, [past.recipient], status, title=past.title)
