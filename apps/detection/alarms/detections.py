"""Raises the alarm for a signal: declares an incident, or joins an open one about the same problem."""

from __future__ import annotations

from datetime import datetime, timedelta

from django.db import transaction
from django.db.models import F, Max, Q, QuerySet, TextField
from django.db.models.fields.json import KT
from django.db.models.functions import Coalesce, Now
from django.utils.text import Truncator

from apps.core.clock import database_now
from apps.core.locks import advisory_lock
from apps.core.wakeups import Channel, Topic
from apps.deployments.models import Environment
from apps.detection import events
from apps.detection.alarms.correlation import Candidate, Signal, select_incident
from apps.detection.models import Alert, IncidentDetection, PageRequest, UserReport
from apps.incidents import lifecycle
from apps.incidents.impact import mark_affected_again
from apps.incidents.models import Incident, IncidentQuerySet, StartSource
from apps.timeline.audit_log import SYSTEM, record_event

USER_REPORT_LOOKBACK = timedelta(hours=1)  # user reports this recent are linked to the incident
ALERT_NAME = Coalesce(KT("labels__alertname"), "title", output_field=TextField())
MAX_BACKDATING = timedelta(days=1)  # an earlier start time is replaced with the current time
MAX_DESCRIPTION_LENGTH = 500
PAGE_REQUESTED = Topic(Channel.QUEUES, "page requests")


def lock_environment(environment: Environment) -> None:
    """Take a transaction-level advisory lock that serializes signals for an environment."""
    advisory_lock(f"alarm:{environment.pk}")


def lock_matching_incident(environment: Environment, signal: Signal) -> Incident | None:
    """Return the open incident that the signal joins, if any, locked so that it is not resolved in the meantime."""
    incidents = Incident.objects.active().affecting(environment)
    list(incidents.select_for_update(no_key=True).order_by("pk").values("pk"))  # waits for a merge in progress
    # A second query, because that merge may have added the environment to another incident.
    return match_incident(incidents, environment, signal)


def match_incident(incidents: IncidentQuerySet, environment: Environment, signal: Signal) -> Incident | None:
    """Lock the open `incidents`, and return the one that is plausibly the same problem as the signal."""
    # Merges also lock in primary key order, which prevents deadlocks.
    locked_incidents = incidents.select_related("detection").select_for_update(no_key=True, of=["self"]).order_by("pk")
    # Skip incidents whose title an AI assistant wrote and no person has confirmed. The signal could start an
    # automatic rollback, which can publish that title.
    confirmed_incidents = [incident for incident in locked_incidents if not incident.needs_confirmation]
    candidates = [_load_candidate(incident, environment, signal) for incident in confirmed_incidents]
    return select_incident(signal, candidates, database_now())


def _load_candidate(incident: Incident, environment: Environment, signal: Signal) -> Candidate:
    """Load the alert and detection times that show whether a new signal belongs to this incident.

    An alert with the same name but another key, such as one for another instance, counts as both "same" and "other".
    """
    has_same_key = Q(key__in=signal.alert_keys)
    is_same = has_same_key | Q(alert_name__in=signal.alert_names)
    is_firing = Q(ended_at=None)
    alerts = Alert.objects.filter(incident=incident, environment=environment)
    alerts = alerts.annotate(alert_name=ALERT_NAME)
    alert_times = alerts.aggregate(
        same_alert_firing_at=Max("last_received_at", filter=is_same & is_firing),
        same_alert_ended_at=Max("ended_at", filter=is_same),
        other_alert_firing_at=Max("last_received_at", filter=is_firing & ~has_same_key),
        other_alert_joined_at=Max("received_at", filter=is_firing & ~has_same_key),
    )
    detection = getattr(incident, "detection", None)
    return Candidate(
        incident,
        detected_severity=detection.severity if detection else None,
        last_triggered_at=detection.last_triggered_at if detection else None,
        **alert_times,
    )


@transaction.atomic
def record_detection(
    environment: Environment,
    *,
    title: str,
    description: str,
    severity: str,
    began_at: datetime | None = None,
    externally_visible: bool = False,
    page_delay: timedelta = timedelta(),
) -> Incident:
    """Add a breached threshold or a failed release verification to the matching open incident, or declare one.

    Its page is sent after `page_delay`, or as soon as `release_pages` is called.
    """
    lock_environment(environment)
    signal = Signal(severity, started_at=began_at, release_id=environment.live_id)
    incident = lock_matching_incident(environment, signal)
    if incident is None:
        incident = declare_incident(
            environment,
            title=title,
            description=description,
            severity=severity,
            began_at=began_at,
            externally_visible=externally_visible,
        )
    else:
        mark_affected_again(incident, environment, by=SYSTEM)
        incident.refresh_from_db()  # this may be a new failure
    incident = escalate(incident, description=description, severity=severity, externally_visible=externally_visible)
    if detection := upsert_detection(incident, description, severity):
        request_page(detection, environment, headline=title, delay=page_delay)
    # A repeat of this signal soon after `last_triggered_at` joins the same incident.
    IncidentDetection.objects.filter(incident=incident).update(last_triggered_at=Now())
    return incident


def declare_incident(
    environment: Environment,
    *,
    title: str,
    description: str,
    severity: str,
    began_at: datetime | None,
    externally_visible: bool,
) -> Incident:
    """Declare an incident for a signal, and link the recent user reports. The caller holds the environment's lock."""
    now = database_now()
    started_at = began_at if began_at and now - MAX_BACKDATING < began_at < now else None
    incident = lifecycle.declare(
        environment.organisation,
        by=SYSTEM,
        title=title,
        severity=severity,
        service=environment.service,
        environment=environment,
        summary=description,
        externally_visible=externally_visible,
        detected=True,
        started_at=started_at,
        start_source=StartSource.MEASURED,
    )
    earlier_reports = UserReport.objects.filter(
        environment=environment, incident=None, reported_at__gt=now - USER_REPORT_LOOKBACK
    )
    earlier_reports.update(incident=incident)
    return incident


def escalate(incident: Incident, *, description: str, severity: str, externally_visible: bool) -> Incident:
    """Raise the incident's severity and customer visibility to the signal's. Neither is ever lowered."""
    if severity < incident.severity:  # P0 is most severe
        incident = lifecycle.change_severity(incident, by=SYSTEM, severity=severity, reason=description)
    if externally_visible and not incident.externally_visible:
        incident = lifecycle.correct(incident, by=SYSTEM, externally_visible=True)
    return incident


def upsert_detection(incident: Incident, description: str, severity: str) -> IncidentDetection | None:
    """Record what detected the incident, replacing an existing record only if `severity` is more severe.

    Return the record if it was created or replaced. The caller then requests its page.
    """
    # Unlike the column's limit, Truncator does not count combining characters.
    summary = Truncator(description).chars(MAX_DESCRIPTION_LENGTH)[:MAX_DESCRIPTION_LENGTH]
    detection, created = IncidentDetection.objects.get_or_create(
        organisation_id=incident.organisation_id,
        incident=incident,
        defaults={"description": summary, "severity": severity},
    )
    if not created:
        if severity >= detection.severity:  # not more severe, since P0 sorts first
            return None
        if _was_raised_by_duplicate(incident, severity):  # an incident merged into this one already pages for it
            return None
        incident.page_requests.filter(deduplication_key=detection.page_key).delete()  # superseded before it was sent
        detection.severity = severity
        detection.description = summary
        detection.raised_at = database_now()
        if detection.confirmed is False:  # the dismissal was about the earlier signal
            detection.confirmed = detection.reviewed_by = detection.reviewed_at = None
        detection.save()
    # `told` is the event's legacy key for the description.
    record_event(events.ALARM_RAISED, detection, by=SYSTEM, incident=incident, told=description)
    return detection


def request_page(
    detection: IncidentDetection,
    environment: Environment,
    *,
    headline: str,
    alert: Alert | None = None,
    delay: timedelta = timedelta(),
) -> None:
    """Store the request to announce a detection, unless it is already waiting."""
    request = PageRequest(
        organisation_id=detection.organisation_id,
        incident_id=detection.incident_id,
        environment=environment,
        alert=alert,
        deduplication_key=detection.page_key,
        severity=detection.severity,
        title=alert.title if alert else detection.description,
        headline=headline,
        created_at=detection.raised_at,
        due_at=Now() + delay,
    )
    PageRequest.objects.bulk_create([request], ignore_conflicts=True)
    PAGE_REQUESTED.notify()


def release_pages(environment: Environment) -> None:
    """End the delay that `record_detection` gave the environment's pages."""
    if PageRequest.objects.filter(environment=environment, is_batch=False, due_at__gt=Now()).update(due_at=Now()):
        PAGE_REQUESTED.notify()


def request_batch_pages(alerts: QuerySet[Alert]) -> None:
    """Store one request for each incident and `page_due_at` among the alerts, unless it is already waiting.

    It does not notify `PAGE_REQUESTED`, because the paging task also calls it and would keep waking itself.
    """
    waiting = alerts.filter(page_due_at__isnull=False, incident__isnull=False).select_related("incident", "rule")
    batch_fields = ("incident_id", "page_due_at")
    requests = [
        PageRequest(
            organisation_id=alert.organisation_id,
            incident=alert.incident,
            environment_id=alert.environment_id or alert.incident.environment_id,
            alert=alert,
            deduplication_key=f"alarm:{alert.incident_id}:{alert.page_due_at.timestamp():.6f}",
            severity=(alert.rule or alert.incident).severity,
            title=alert.title,
            headline=alert.title,
            is_batch=True,
            due_at=alert.page_due_at,
        )
        for alert in waiting.order_by(*batch_fields, "rule__severity").distinct(*batch_fields)
        if alert.incident and alert.page_due_at
    ]
    PageRequest.objects.bulk_create(requests, ignore_conflicts=True)


def _was_raised_by_duplicate(incident: Incident, severity: str) -> bool:
    """Return whether an open incident that was merged into this one already pages for at least this severity."""
    duplicates = incident.duplicates.filter(resolved_at=F("closed_at"))  # merging an open one sets both timestamps
    return duplicates.filter(detection__severity__lte=severity).exists()
