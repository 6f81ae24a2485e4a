"""Decides whom to notify of an event and on which channel, and queues one outbox row per message.

The `delivery` module sends the rows. The post-commit signal is only the fast path; `sweep` catches anything that it
misses.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import timedelta
from functools import partial
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet, TextField
from django.db.models.functions import Cast, Now

from apps.approvals import events
from apps.approvals.events import APPROVAL_REQUESTED, REMINDER_SENT
from apps.approvals.models import ApprovalRequest
from apps.approvals.states import ApprovalState
from apps.chat.incident_channels import request_channel
from apps.chat.live_messages import is_internal_chat, schedule_refresh
from apps.chat.models import LiveMessageKind
from apps.communications.approvals.approval_notifications import notify_approvers, remind_approvers
from apps.communications.direct_messages import DIRECT_MESSAGE_HANDLERS
from apps.communications.incidents.corrections import apply_update_correction, notify_pagers_of_change
from apps.communications.incidents.routes import route_update, send_to_newly_due_routes
from apps.communications.incidents.scope_announcements import SCOPE_CHANGE_KINDS, announce_scope_changes
from apps.core.periodic_tasks import DueCondition
from apps.core.task_isolation import load_rows, process_each, run_phases
from apps.deployments.models import EnvironmentConnection
from apps.incidents import events as incidents
from apps.incidents.events import CLIENTS_MARKED, DECLARED, IDENTIFIED, RECOVERY_STARTED, RESOLVED
from apps.incidents.models import Incident
from apps.notifications.formats import get_chat_provider
from apps.notifications.models import Notification
from apps.notifications.outbox import enqueue, enqueue_thread_root, get_channel_mentions
from apps.notifications.scoped_channels import (
    CHAT_ROLE,
    find_connection,
)
from apps.providers.models import Connection
from apps.rollbacks.groups import events as group_events
from apps.status_pages.events import UPDATE_CORRECTED, UPDATE_OVERDUE, UPDATE_POSTED
from apps.status_pages.models import Update
from apps.status_pages.subscribers.mailing import email_subscribers
from apps.status_pages.updates import lifecycle
from apps.status_pages.updates.auto_rollback_updates import (
    announce_automatic_rollbacks,
    get_recent_automatic_proposals,
)
from apps.status_pages.updates.playbook_messages import apply_update_deadlines, get_recent_chat_steps
from apps.status_pages.updates.resolution import (
    get_unannounced_resolutions,
    post_missing_resolutions,
    post_resolution,
)
from apps.timeline.models import Event

SWEEP_WINDOW = timedelta(hours=1)  # the sweep ignores anything older

_is_muted: ContextVar[bool] = ContextVar("notifications_muted", default=False)


@contextmanager
def muted() -> Iterator[None]:
    """Suppress notifications for the events committed in the block, such as the demo's backdated history.

    `sweep` is not muted, so it still catches up on any that are dated within `SWEEP_WINDOW`.
    """
    token = _is_muted.set(True)
    try:
        yield
    finally:
        _is_muted.reset(token)


def is_muted() -> bool:
    return _is_muted.get()


def handle_event(sender: object, *, event_id: UUID, kind: str, **kwargs: object) -> None:
    """Queue notifications for a newly committed event. The sweep recovers from any failure here."""
    is_relevant = kind in EVENT_HANDLERS or kind in REFRESH_EVENT_KINDS
    if is_muted() or not is_relevant:
        return
    if event := Event.objects.select_related("incident").filter(pk=event_id).first():
        schedule_refresh(event)
        if kind in EVENT_HANDLERS:
            EVENT_HANDLERS[kind](event)


def sweep() -> int:
    """Queue notifications that were missed because a process crashed or a signal was lost.

    Only open approval requests are scanned, so the cost does not grow with the audit log.
    """
    queued_counts = run_phases(
        _announce_missed_requests,
        _replay_reminders,
        _start_missing_threads,
        _route_unsent_updates,
        apply_update_deadlines,
        announce_automatic_rollbacks,
        post_missing_resolutions,
        _record_overdue_updates,
    )
    return sum(queued_counts)


def _announce_missed_requests() -> int:
    unannounced = _get_unannounced_requests().select_related("incident", "organisation").order_by("requested_at")
    requests_by_decision = {request.joint_id or request.pk: request for request in load_rows(unannounced)}
    return sum(process_each(requests_by_decision.values(), notify_approvers))


def _replay_reminders() -> int:
    return sum(process_each(_list_reminder_events(), partial(_on_reminder_requested, is_replay=True)))


def _start_missing_threads() -> int:
    return sum(process_each(_get_incidents_without_thread(), _start_incident_thread))


def _route_unsent_updates() -> int:
    return sum(process_each(_get_unsent_updates().order_by("created_at"), _route_and_email))


def _route_and_email(update: Update) -> int:
    return route_update(update) + email_subscribers(update)


def _record_overdue_updates() -> int:
    return sum(process_each(_get_newly_overdue_incidents(), lifecycle.record_overdue))


def list_sweep_conditions() -> list[DueCondition]:
    """Return the querysets from which `sweep` gets its work."""
    return [
        _get_unannounced_requests,
        _get_reminded_requests,
        _get_incidents_without_thread,
        _get_unsent_updates,
        get_recent_chat_steps,
        get_recent_automatic_proposals,
        get_unannounced_resolutions,
        _get_newly_overdue_incidents,
    ]


def _get_recent_open_requests() -> QuerySet[ApprovalRequest]:
    return ApprovalRequest.objects.filter(state=ApprovalState.OPEN, requested_at__gt=Now() - SWEEP_WINDOW)


def _get_unannounced_requests() -> QuerySet[ApprovalRequest]:
    """Return the recent open approval requests that no one has been notified of.

    Requests that are approved together (`joint`) are announced once, so a notification for any of them counts for all.
    """
    initial_notifications = Notification.objects.filter(reason__startswith="asked:")  # as opposed to reminders
    return _get_recent_open_requests().filter(
        ~Exists(initial_notifications.filter(approval_request=OuterRef("pk"))),
        ~Exists(initial_notifications.filter(approval_request__joint=OuterRef("joint"))),
    )


def _get_reminder_events() -> QuerySet[Event]:
    return Event.objects.filter(kind=REMINDER_SENT.name, subject_kind="question")


def _get_reminded_requests() -> QuerySet[ApprovalRequest]:
    reminders = _get_reminder_events().filter(
        organisation_id=OuterRef("organisation_id"), subject_id=Cast(OuterRef("pk"), TextField())
    )
    return _get_recent_open_requests().filter(Exists(reminders))


def _list_reminder_events() -> list[Event]:
    """Return the reminder events of the recent open approval requests, oldest first."""
    request_keys = list(_get_reminded_requests().values_list("organisation_id", "pk"))
    reminders = _get_reminder_events().filter(
        organisation_id__in={organisation_id for organisation_id, _ in request_keys},
        subject_id__in=[str(request_id) for _, request_id in request_keys],
    )
    return load_rows(reminders.order_by("pk"))


def _get_unsent_updates() -> QuerySet[Update]:
    return Update.objects.filter(Q(routed_at=None) | Q(mailed_at=None), created_at__gt=Now() - SWEEP_WINDOW)


def _get_newly_overdue_incidents() -> QuerySet[Incident]:
    overdue_events = Event.objects.filter(
        incident=OuterRef("pk"), kind=UPDATE_OVERDUE.name, occurred_at__gte=OuterRef("next_update_at")
    )
    return Incident.objects.active().filter(~Exists(overdue_events), next_update_at__lt=Now())


def _get_incidents_without_thread() -> QuerySet[Incident]:
    """Return recent incidents that have a chat connection but no thread yet."""
    thread_roots = Notification.objects.filter(incident=OuterRef("pk"), live_message__kind=LiveMessageKind.INCIDENT)
    chat_environments = EnvironmentConnection.objects.filter(role=CHAT_ROLE).values("environment")
    recent_incidents = Incident.objects.active().filter(declared_at__gt=Now() - SWEEP_WINDOW)
    return recent_incidents.affecting_any(chat_environments).exclude(Exists(thread_roots))


def get_incident_chat(incident: Incident | None, organisation_id: UUID) -> Connection | None:
    """Return the chat connection of the incident's environment."""
    return find_connection(CHAT_ROLE, incident, organisation_id)


def _on_approval_requested(event: Event) -> int:
    approval_request = _find_approval_request(event)
    return notify_approvers(approval_request) if approval_request else 0


def _on_reminder_requested(event: Event, *, is_replay: bool = False) -> int:
    approval_request = _find_approval_request(event)
    return remind_approvers(approval_request, event, is_replay=is_replay) if approval_request else 0


def _find_approval_request(event: Event) -> ApprovalRequest | None:
    approval_requests = ApprovalRequest.objects.select_related("incident", "organisation")
    return approval_requests.filter(pk=event.subject_id, organisation_id=event.organisation_id).first()


def _on_update_posted(event: Event) -> int:
    update = Update.objects.filter(pk=event.subject_id, organisation_id=event.organisation_id).first()
    return route_update(update) if update else 0


def _on_route_conditions_changed(event: Event) -> int:
    return send_to_newly_due_routes(event.incident) if event.incident else 0


def _on_incident_resolved(event: Event) -> int:
    return post_resolution(event.incident) if event.incident else 0


def _on_incident_opened(event: Event) -> int:
    return _start_incident_thread(event.incident) if event.incident and not event.incident.resolved_at else 0


def _on_scope_changed(event: Event) -> int:
    """Announce a change to an incident's affected environments. Return the number of messages queued.

    One transaction can record an event for each of many environments, so only its first event is announced.
    """
    transaction_events = Event.objects.filter(
        incident=event.incident_id, transaction=event.transaction, kind__in=SCOPE_CHANGE_KINDS
    )
    if event.incident is None or transaction_events.filter(pk__lt=event.pk).exists():
        return 0
    return announce_scope_changes(event.incident)


def _on_incident_merged(event: Event) -> int:
    """Announce the merge in the duplicate incident's paging systems and internal chat threads."""
    duplicate = event.incident
    if duplicate is None:
        return 0
    # The chats that have a thread for the incident are those in which its status card was posted.
    incident_cards = duplicate.notifications.filter(live_message__kind=LiveMessageKind.INCIDENT)
    text = f"{event.text}\n{settings.BASE_URL}{duplicate.get_absolute_url()}"
    queued_count = notify_pagers_of_change(event)
    for chat in Connection.objects.filter(pk__in=incident_cards.values("connection")):
        if is_internal_chat(chat):
            queued_count += enqueue(chat, text, reason=f"event:{event.pk}", scopes=(), incident=duplicate)
    return queued_count


@transaction.atomic
def _start_incident_thread(incident: Incident) -> int:
    chat = get_incident_chat(incident, incident.organisation_id)
    if chat is None or get_chat_provider(chat) is None:
        return 0
    request_channel(chat, incident)
    return enqueue_thread_root(chat, incident)


def _on_severity_changed(event: Event) -> int:
    """Notify the paging systems, and mention the channel if the new severity calls for it."""
    return notify_pagers_of_change(event) + _mention_channel_for_severity(event)


def _mention_channel_for_severity(event: Event) -> int:
    """Post a new message to mention the channel after a severity increase, since an edit notifies no one."""
    chat = get_incident_chat(event.incident, event.organisation_id)
    if chat is None or event.incident is None or event.incident.resolved_at:
        return 0
    change = incidents.SeverityChangeDetails.parse(event.details)
    mentions = get_channel_mentions(change.after, event.organisation_id)
    if not mentions or mentions == get_channel_mentions(change.before, event.organisation_id):
        return 0
    text = f"{event.text}\n{settings.BASE_URL}{event.incident.get_absolute_url()}"
    return enqueue(chat, text, reason=f"event:{event.pk}", scopes=(), mentions=list(mentions), incident=event.incident)


EVENT_HANDLERS: dict[str, Callable[[Event], int]] = {
    DECLARED.name: _on_incident_opened,
    incidents.SEVERITY_CHANGED.name: _on_severity_changed,
    APPROVAL_REQUESTED.name: _on_approval_requested,
    REMINDER_SENT.name: _on_reminder_requested,
    UPDATE_POSTED.name: _on_update_posted,
    UPDATE_CORRECTED.name: apply_update_correction,
    incidents.TITLE_CORRECTED.name: notify_pagers_of_change,
    IDENTIFIED.name: _on_route_conditions_changed,
    RECOVERY_STARTED.name: _on_route_conditions_changed,
    CLIENTS_MARKED.name: _on_route_conditions_changed,
    RESOLVED.name: _on_incident_resolved,
    incidents.MERGED.name: _on_incident_merged,
    incidents.REOPENED.name: _on_incident_opened,  # it may have been moved while it was resolved
    **dict.fromkeys(SCOPE_CHANGE_KINDS, _on_scope_changed),
    **DIRECT_MESSAGE_HANDLERS,
}
REFRESH_EVENT_KINDS = frozenset(  # these change live messages
    kind.name
    for kind in (
        events.APPROVED,
        events.REJECTED,
        events.VOTE_WITHDRAWN,
        events.GRANTED,
        events.EXPIRED,
        events.VOIDED,
        events.CONFIRMED,
        group_events.STAGE_STARTED,
        group_events.STATE_CHANGED,
        group_events.NEEDS_OPERATOR,
        *group_events.TERMINAL_EVENTS,
        incidents.COMMAND_TAKEN,
        incidents.COMMAND_ASSIGNED,
        incidents.RECOVERY_HALTED,
        incidents.MONITORING_STARTED,
        incidents.FACTS_CORRECTED,
    )
)
