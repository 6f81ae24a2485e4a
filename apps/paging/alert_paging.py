"""Turns stored page requests into chat messages and, if they are urgent, pages."""

from __future__ import annotations

from datetime import datetime
from uuid import UUID

from django.db import transaction
from django.db.models import F, Q, QuerySet
from django.db.models.functions import Now

from apps.accounts.permissions import get_scope
from apps.chat.threads import enqueue_in_thread
from apps.core.periodic_tasks import PAGING_MAX_SKIP_SECONDS, periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import Environment
from apps.detection.alarms.detections import PAGE_REQUESTED, request_batch_pages
from apps.detection.alerts.alert_incidents import format_title
from apps.detection.models import Alert, IncidentDetection, PageRequest
from apps.incidents.impact import get_environment_ids
from apps.incidents.models import URGENT_SEVERITIES, Incident
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.notifications.scoped_channels import CHAT_ROLE, find_connection, list_additional_connections
from apps.paging import failure_notices, lifecycle, messages
from apps.paging.models import Page
from apps.paging.pagerduty_incidents import PAGING_ROLE
from apps.paging.state_text import describe_state
from apps.providers.models import Connection
from apps.timeline.consumers import wake


def get_due_requests() -> QuerySet[PageRequest]:
    return PageRequest.objects.filter(due_at__lte=Now())


def get_due_alerts() -> QuerySet[Alert]:
    return Alert.objects.filter(page_due_at__lte=Now(), incident__isnull=False)


@periodic_task(
    "page on-call responders",
    interval_seconds=2,
    due=[get_due_requests, get_due_alerts],
    max_skip_seconds=PAGING_MAX_SKIP_SECONDS,
    wake_on=PAGE_REQUESTED,
)
def page_on_call() -> int:
    """Announce the due requests, and return the number of notifications."""
    process_each(get_due_alerts().order_by().values_list("incident", flat=True).distinct(), _request_missing_batches)
    return sum(process_each(get_due_requests().order_by("due_at", "pk"), _handle_after_notice))


def send_monitor_pages(incident: Incident, environment: Environment) -> None:
    """Announce the due requests that the environment's monitors have made for the incident."""
    for request in get_due_requests().filter(incident=incident, environment=environment, alert=None, is_batch=False):
        _handle_request(request)


def _handle_after_notice(request: PageRequest) -> int:
    """Have a failure's notice queued first, so that the page can adopt it. If that fails, the page is still sent."""
    if request.alert_id is None and (report := failure_notices.find_recent_report(request.environment)):
        wake(report)
    return _handle_request(request)


def _request_missing_batches(incident_id: UUID) -> None:
    """Cover the alerts that were locked while their batch was announced."""
    request_batch_pages(get_due_alerts().filter(incident=incident_id))


@transaction.atomic
def _handle_request(request: PageRequest) -> int:
    incident = lifecycle.lock_incident(request.incident_id)
    deleted_count, _ = PageRequest.objects.filter(pk=request.pk).delete()
    if not deleted_count:  # another worker was first, or a more severe signal replaced it
        return 0
    if request.is_batch and not _collect_batch(incident, request):
        return 0
    if incident.resolved_at or _is_announced(incident, request.deduplication_key):
        return 0
    return _announce(incident, request)


def _collect_batch(incident: Incident, request: PageRequest) -> bool:
    """Mark the batch's alerts as handled, and describe it by the most severe. Return False if none was firing."""
    alerts = Alert.objects.filter(incident__in=[request.incident_id, incident.pk], page_due_at=request.due_at)
    was_firing_when_due = Q(ended_at=None) | Q(changed_at__gt=request.due_at)
    firing_alerts = alerts.filter(was_firing_when_due, rule__isnull=False)
    # An alert that was dismissed meanwhile comes last, because a page about it would stop at once.
    ranked = firing_alerts.order_by("rule__severity", "pk")
    undismissed = ranked.exclude(key__in=_list_dismissed_keys(incident, since=request.created_at))
    worst = None if incident.resolved_at else undismissed.first() or ranked.first()
    if worst and worst.rule:
        request.alert = worst
        request.environment = worst.rule.environment
        request.severity = worst.rule.severity
        request.title = request.headline = format_title(worst.title, firing_alerts.count())

    # Skip the rows that a webhook has locked. The next run finds them, and the key prevents a second page.
    unlocked = alerts.order_by().select_for_update(skip_locked=True, no_key=True)
    paged_at = request.due_at if worst else F("paged_at")
    Alert.objects.filter(pk__in=unlocked.values("pk")).update(page_due_at=None, paged_at=paged_at)
    return worst is not None


def _list_dismissed_keys(incident: Incident, *, since: datetime) -> list[str]:
    detection = IncidentDetection.objects.filter(incident=incident, confirmed=False, reviewed_at__gte=since).first()
    if detection is None:
        return []
    pages = incident.pages.filter(deduplication_key=detection.page_key, alert__isnull=False)
    return list(pages.values_list("alert__key", flat=True))


def _is_announced(incident: Incident, key: str) -> bool:
    pages = Page.objects.filter(organisation=incident.organisation_id, deduplication_key=key)
    return (
        pages.exists()
        or Notification.objects.filter(organisation=incident.organisation_id, deduplication_key=key).exists()
    )


def _announce(incident: Incident, request: PageRequest) -> int:
    """Post in the locked incident's chats and, if the request is urgent, page. Return the number of notifications."""
    is_still_affected = request.environment_id in get_environment_ids(incident)
    environment = request.environment if is_still_affected else incident.environment
    key = request.deduplication_key
    cause = lifecycle.PageCause(key, request.severity, request.title, environment, request.alert, request.headline)
    page = lifecycle.build_page(incident, cause)  # supplies the text, and is saved only if urgent
    state_text = describe_state(environment.pk, request.created_at)
    is_urgent = cause.severity in URGENT_SEVERITIES
    queued_count = 0
    if is_urgent:
        if stop_reason := lifecycle.find_stop_reason(page, since=request.created_at):
            page.save()  # so that the audit log says why no one was paged, and the page can resume
            lifecycle.resolve(page, stop_reason)
            return 0
        lifecycle.trigger(page, _list_connections(PAGING_ROLE, incident))
        queued_count = page.notifications.count()
    for chat in _list_connections(CHAT_ROLE, incident):
        queued_count += enqueue_in_thread(
            chat,
            messages.format_body_with_link(page, state_text),
            deduplication_key=key,
            kind=NotificationKind.ALERT,
            scopes=[get_scope(page)],
            subject=messages.format_subject(page),
            incident=incident,
            page=page if is_urgent else None,
            alert=None if is_urgent else cause.alert,
            state_text=state_text,
        )
    return queued_count


def _list_connections(role: str, incident: Incident) -> list[Connection]:
    """Return the distinct connections with this role in all the environments that the incident affects."""
    primary = find_connection(role, incident, incident.organisation_id)
    connections = dict.fromkeys([primary, *list_additional_connections(role, incident)])
    return [connection for connection in connections if connection]
