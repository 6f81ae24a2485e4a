"""Pages the on-call engineer when a signal raises an alert, through the environment's pager and chat.

Runs periodically in every worker, so a crashed process loses nothing; the outbox deduplicates pages.
"""

from __future__ import annotations

from datetime import datetime
from operator import itemgetter
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import F, Q, QuerySet
from django.db.models.functions import Now

from apps.communications.chat.pagerduty_incidents import PAGING_ROLE
from apps.communications.notifications.dispatcher import CHAT_ROLE, SWEEP_WINDOW
from apps.communications.notifications.personal_messages import URGENT_SEVERITIES
from apps.communications.notifications.scoped_channels import find_connection, list_additional_connections
from apps.communications.outbox.outbox import enqueue
from apps.core.task_isolation import process_each
from apps.detection.alert_incidents import format_title
from apps.detection.models import Alert, IncidentDetection
from apps.incidents.models import Incident

MAX_SUBJECT_LENGTH = 200


def get_recent_detections() -> QuerySet[IncidentDetection]:
    """Return the last hour's detections on unresolved incidents."""
    return IncidentDetection.objects.filter(raised_at__gt=Now() - SWEEP_WINDOW, incident__resolved_at=None)


def page_on_call() -> int:
    """Queue notifications for the recent detections, once per severity. Return how many."""
    detections = get_recent_detections().select_related("incident__service")
    return sum(process_each(detections.prefetch_related("incident__affected_environments"), _queue_alert_notifications))


def get_alerts_to_page() -> QuerySet[Alert]:
    """Return the alerts whose page is due."""
    return Alert.objects.filter(page_due_at__lte=Now())


def page_for_new_alerts() -> int:
    """Queue the due pages for alerts that joined or reopened an incident. Return the number of notifications."""
    due_pages = get_alerts_to_page().order_by("page_due_at").values_list("incident", "page_due_at").distinct()
    get_incident_id = itemgetter(0)
    return sum(process_each(due_pages, _page_for_alerts, key=get_incident_id))


@transaction.atomic
def _page_for_alerts(due_page: tuple[UUID, datetime | None]) -> int:
    """Page responders once for an incident's alerts that share a due time. Return the number of messages queued.

    The most severe alert supplies the text. Alerts that resolved before the due time are ignored.
    """
    incident_id, due_at = due_page
    assert due_at is not None
    alerts = Alert.objects.filter(incident=incident_id, page_due_at=due_at)
    was_firing_when_due = Q(ended_at=None) | Q(changed_at__gt=due_at)
    relevant = alerts.filter(was_firing_when_due, incident__resolved_at=None)
    most_severe_first = relevant.select_related("rule", "connection", "incident__service").order_by(
        "rule__severity", "pk"
    )
    worst = most_severe_first.first()

    queued_count = 0
    if worst and worst.incident and worst.rule:
        queued_count = _queue_page(
            worst.incident,
            severity=worst.rule.severity,
            title=format_title(worst.title, relevant.count()),
            description=f"Alert from {worst.connection.name} in {worst.incident.reference}: {worst.incident.title}",
            reason=f"alarm:{incident_id}:{due_at.timestamp():.6f}",  # the deduplication key
        )

    # Mark the alerts as handled, skipping rows that an incoming webhook has locked. Those are processed again on the
    # next run, where the deduplication key prevents a second page.
    unlocked = alerts.order_by().select_for_update(skip_locked=True, no_key=True)
    paged_at = due_at if worst else F("paged_at")  # unchanged if there was nothing to page for
    Alert.objects.filter(pk__in=unlocked.values("pk")).update(page_due_at=None, paged_at=paged_at)
    return queued_count


def _queue_alert_notifications(detection: IncidentDetection) -> int:
    return _queue_page(
        detection.incident,
        severity=detection.severity,
        title=detection.incident.title,
        description=detection.description,
        reason=f"alarm:{detection.pk}:{detection.severity}",  # deduplication key: one page per detection and severity
    )


def _queue_page(incident: Incident, *, severity: str, title: str, description: str, reason: str) -> int:
    """Notify the incident's chats and, for an urgent severity, its pagers. Return the number queued."""
    headline = f"{severity} {incident.service.name}: {title}"
    text = f"{headline}\n{description}\n{settings.BASE_URL}{incident.get_absolute_url()}"
    roles = [CHAT_ROLE, PAGING_ROLE] if severity in URGENT_SEVERITIES else [CHAT_ROLE]
    connections = [find_connection(role, incident, incident.organisation_id) for role in roles]
    for role in roles:
        connections.extend(list_additional_connections(role, incident))
    unique_connections = [connection for connection in dict.fromkeys(connections) if connection]

    queued_count = 0
    for connection in unique_connections:
        queued_count += enqueue(
            connection, text, reason=reason, incident=incident, subject=headline[:MAX_SUBJECT_LENGTH]
        )
    return queued_count
