"""Raises the alarm for a signal: declares an incident, or reuses the environment's open one."""

from __future__ import annotations

from datetime import datetime, timedelta

from django.db import transaction

from apps.core.clock import database_now
from apps.core.locks import advisory_lock
from apps.deployments.models import Environment
from apps.detection import events
from apps.detection.models import IncidentDetection, UserReport
from apps.incidents import corrections, lifecycle
from apps.incidents.models import Incident
from apps.incidents.scope_changes import mark_affected_again
from apps.timeline.audit_log import SYSTEM, record_event

USER_REPORT_LOOKBACK = timedelta(hours=1)  # user reports this recent are linked to the incident
MAX_BACKDATING = timedelta(days=1)  # an earlier start time is replaced with the current time
MAX_DESCRIPTION_LENGTH = 500


def lock_environment(environment: Environment) -> None:
    """Take a transaction-level advisory lock that serializes signals for an environment."""
    advisory_lock(f"alarm:{environment.pk}")


def lock_open_incident(environment: Environment) -> Incident | None:
    """Return the environment's latest open incident, locked so that it is not resolved while a signal joins it."""
    incidents = Incident.objects.active().affecting(environment).order_by("-declared_at")
    return incidents.select_for_update(no_key=True).first()


@transaction.atomic
def record_detection(
    environment: Environment,
    *,
    title: str,
    description: str,
    severity: str,
    began_at: datetime | None = None,
    externally_visible: bool = False,
) -> Incident:
    """Escalate and return the environment's latest open incident, or declare a new one."""
    lock_environment(environment)
    incident = lock_open_incident(environment)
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
    incident = escalate(incident, description=description, severity=severity, externally_visible=externally_visible)
    upsert_detection(incident, description, severity)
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
    started_at = now
    if began_at and now - MAX_BACKDATING < began_at < now:
        started_at = began_at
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
        incident = corrections.correct(incident, by=SYSTEM, externally_visible=True)
    return incident


def upsert_detection(incident: Incident, description: str, severity: str) -> bool:
    """Record what detected the incident, replacing an existing record only if `severity` is more severe.

    Return True if the record was created or replaced, either of which pages on-call.
    """
    detection, created = IncidentDetection.objects.get_or_create(
        organisation_id=incident.organisation_id,
        incident=incident,
        defaults={"description": description[:MAX_DESCRIPTION_LENGTH], "severity": severity},
    )
    if not created:
        if severity >= detection.severity:  # not more severe, since P0 sorts first
            return False
        detection.severity = severity
        detection.description = description[:MAX_DESCRIPTION_LENGTH]
        detection.raised_at = database_now()  # only recently raised alarms page on-call
        detection.save(update_fields=["severity", "description", "raised_at"])
    # `told` is the event's legacy key for the description.
    record_event(events.ALARM_RAISED, detection, by=SYSTEM, incident=incident, told=description)
    return True
