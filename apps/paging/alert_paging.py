"""Announces alerts and other signals in chat, and triggers a page for each urgent one.

Runs periodically in every worker, so a crashed process loses nothing. Each event has one deduplication key.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from operator import itemgetter
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, F, OuterRef, Q, QuerySet, TextField, Value
from django.db.models.functions import Concat, Now

from apps.accounts.scopes import get_scope
from apps.chat.threads import enqueue_in_thread
from apps.core.periodic_tasks import PAGING_MAX_SKIP_SECONDS, periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import Environment, EnvironmentConnection
from apps.detection.alert_incidents import format_title
from apps.detection.models import Alert, IncidentDetection
from apps.incidents.duplicates import build_incident_filter, select_survivor_field
from apps.incidents.models import URGENT_SEVERITIES, AffectedEnvironment, Incident
from apps.incidents.scope import get_environment_ids
from apps.notifications.models import Notification
from apps.notifications.scoped_channels import CHAT_ROLE, find_connection, list_additional_connections
from apps.paging import lifecycle, messages
from apps.paging.models import Page
from apps.paging.pagerduty_incidents import PAGING_ROLE
from apps.providers.models import Connection

URGENT_SWEEP_WINDOW = timedelta(days=1)  # an urgent detection still pages after a long outage of the workers
MAX_INGESTION_TIME = timedelta(minutes=1)  # from receiving an alert to storing the detection that it raises


def get_unannounced_detections() -> QuerySet[IncidentDetection]:
    """Return the detections (alerts or triggers that declared an incident) that still need a page or a chat message."""
    # "Survivor" means the detection's incident or, after a merge, the one that it was merged into.
    chat_environments = EnvironmentConnection.objects.filter(role=CHAT_ROLE).values("environment")
    affected_with_chat = AffectedEnvironment.objects.filter(
        incident=OuterRef("survivor_id"), environment__in=chat_environments
    )
    has_chat = Q(survivor_environment__in=chat_environments) | Exists(affected_with_chat)
    needs_chat_message = Q(raised_at__gt=Now() - timedelta(hours=1)) & has_chat
    needs_page = Q(severity__in=URGENT_SEVERITIES, raised_at__gt=Now() - URGENT_SWEEP_WINDOW)
    has_open_survivor = Q(incident__merged_into__isnull=False, incident__merged_into__resolved_at=None)
    is_incident_open = Q(incident__resolved_at=None) | has_open_survivor
    detections = IncidentDetection.objects.alias(
        survivor_id=select_survivor_field("pk"), survivor_environment=select_survivor_field("environment")
    )
    detections = detections.filter(needs_page | needs_chat_message, is_incident_open)

    # The key includes the severity, so a detection is announced again when that changes.
    dedupe_key = Concat(Value("alarm:"), OuterRef("pk"), Value(":"), OuterRef("severity"), output_field=TextField())
    pages = Page.objects.filter(organisation=OuterRef("organisation"), deduplication_key=dedupe_key)
    notifications = Notification.objects.filter(organisation=OuterRef("organisation"), reason=dedupe_key)
    return detections.filter(~Exists(pages), ~Exists(notifications))


@periodic_task(
    "page on-call responders",
    interval_seconds=3,
    due=[get_unannounced_detections],
    max_skip_seconds=PAGING_MAX_SKIP_SECONDS,
)
def page_on_call() -> int:
    """Announce the new detections, once per severity. Return the number of notifications."""
    return sum(process_each(get_unannounced_detections(), _announce_detection))


def get_alerts_to_page() -> QuerySet[Alert]:
    return Alert.objects.filter(page_due_at__lte=Now())


def has_unannounced_signal(incident: Incident) -> bool:
    """Return whether a worker is about to announce one of the incident's detections or alerts."""
    detections = get_unannounced_detections().filter(build_incident_filter(incident.pk))
    return detections.exists() or get_alerts_to_page().filter(incident=incident).exists()


@periodic_task(
    "page for new alerts", interval_seconds=2, due=[get_alerts_to_page], max_skip_seconds=PAGING_MAX_SKIP_SECONDS
)
def page_for_new_alerts() -> int:
    """Queue the due pages for alerts that joined or reopened an incident. Return the number of notifications."""
    due_pages = get_alerts_to_page().order_by("page_due_at").values_list("incident", "page_due_at").distinct()
    get_incident_id = itemgetter(0)
    return sum(process_each(due_pages, _page_for_alerts, key=get_incident_id))


@transaction.atomic
def _page_for_alerts(incident_and_due_time: tuple[UUID, datetime | None]) -> int:
    """Page responders once for an incident's alerts that share a due time. Return the number of messages queued."""
    incident_id, due_at = incident_and_due_time
    assert due_at is not None
    incident = lifecycle.lock_incident(incident_id)
    due_alerts = Alert.objects.filter(incident=incident_id, page_due_at=due_at)
    was_firing_when_due = Q(ended_at=None) | Q(changed_at__gt=due_at)
    firing_alerts = due_alerts.filter(was_firing_when_due, incident__resolved_at=None)
    most_severe = firing_alerts.select_related("rule", "connection").order_by("rule__severity", "pk").first()

    queued_count = 0
    if most_severe and most_severe.rule:  # an alert's severity comes from its rule
        cause = lifecycle.PageCause(
            deduplication_key=f"alarm:{incident_id}:{due_at.timestamp():.6f}",
            severity=most_severe.rule.severity,
            title=format_title(most_severe.title, firing_alerts.count()),
            environment=_get_environment(incident, most_severe),
            alert=most_severe,
        )
        queued_count = _announce(incident, cause)

    # Mark the alerts as handled, skipping rows that an incoming webhook has locked. Those are processed again on the
    # next run, where the deduplication key prevents a second page.
    unlocked = due_alerts.order_by().select_for_update(skip_locked=True, no_key=True)
    paged_at = due_at if most_severe else F("paged_at")  # unchanged if there was nothing to page for
    Alert.objects.filter(pk__in=unlocked.values("pk")).update(page_due_at=None, paged_at=paged_at)
    return queued_count


@transaction.atomic
def _announce_detection(detection: IncidentDetection) -> int:
    incident = lifecycle.lock_incident(detection.incident_id)
    alert = _find_raising_alert(incident, detection)
    cause = lifecycle.PageCause(
        deduplication_key=f"alarm:{detection.pk}:{detection.severity}",
        severity=detection.severity,
        title=alert.title if alert else detection.description,
        environment=_get_environment(incident, alert),
        alert=alert,
    )
    return _announce(incident, cause)


def _find_raising_alert(incident: Incident, detection: IncidentDetection) -> Alert | None:
    """Return the alert that raised this detection, or None if another kind of signal did.

    No foreign key links the two, so match them by time and severity.
    """
    just_before_detection = (detection.raised_at - MAX_INGESTION_TIME, detection.raised_at)
    alerts = incident.alerts.filter(paged_at__range=just_before_detection, rule__severity=detection.severity)
    # After a merge, an alert can match several detections, so skip those that already have a page.
    alerts = alerts.exclude(Exists(incident.pages.filter(alert=OuterRef("pk"), severity=detection.severity)))
    # Break ties in the same way as when alerts declare an incident: customer-visible first, then oldest.
    return alerts.order_by("-paged_at", "-rule__externally_visible", "began_at", "pk").first()


def _get_environment(incident: Incident, alert: Alert | None) -> Environment:
    """Return the alert's environment if the incident still affects it, otherwise the incident's primary one."""
    if alert and alert.environment and alert.environment_id in get_environment_ids(incident):
        return alert.environment
    return incident.environment


def _announce(incident: Incident, cause: lifecycle.PageCause) -> int:
    """Post in the locked incident's chats and, if the cause is urgent, page. Return the number of notifications."""
    key = cause.deduplication_key
    is_repeat = Page.objects.filter(organisation=incident.organisation_id, deduplication_key=key).exists()
    if is_repeat or incident.resolved_at:
        return 0

    page = lifecycle.build_page(incident, cause)  # supplies the text, and is saved only if urgent
    is_urgent = cause.severity in URGENT_SEVERITIES
    queued_count = 0
    if is_urgent:
        lifecycle.trigger(page, _list_connections(PAGING_ROLE, incident))
        queued_count = page.notifications.count()
    for chat in _list_connections(CHAT_ROLE, incident):
        queued_count += enqueue_in_thread(
            chat,
            messages.format_body_with_link(page),
            reason=key,
            scopes=[get_scope(page)],
            subject=messages.format_subject(page),
            incident=incident,
            page=page if is_urgent else None,
            alert=None if is_urgent else cause.alert,
        )
    return queued_count


def _list_connections(role: str, incident: Incident) -> list[Connection]:
    """Return the distinct connections with this role in all the environments that the incident affects."""
    primary = find_connection(role, incident, incident.organisation_id)
    connections = dict.fromkeys([primary, *list_additional_connections(role, incident)])
    return [connection for connection in connections if connection]
