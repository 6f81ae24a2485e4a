"""Raise the alarm: the incident that a signal is about is declared, or the one that is open there is found."""

from __future__ import annotations

from datetime import datetime, timedelta

from django.db import connection, transaction

from apps.deployments.models import Environment
from apps.detection import events
from apps.detection.models import Alarm, UserReport
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now

LATELY = timedelta(hours=1)  # what users reported before belongs to the incident as well
OLDEST = timedelta(days=1)  # a signal that says it began earlier than that counts from now


def hold(environment: Environment) -> None:
    """Let only one signal about an environment be taken at a time, until the transaction ends."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_advisory_xact_lock(hashtextextended(%s, 0))", [f"alarm:{environment.pk}"])


@transaction.atomic
def raise_alarm(
    environment: Environment, *, title: str, told: str, severity: str, began_at: datetime | None = None,
    externally_visible: bool = False,
) -> Incident:  # fmt: skip
    """Return the incident of a signal: the newest one open in the environment, else one that is declared now.

    An incident that counts as less than the signal says is raised to that, and so is the alarm.
    """
    hold(environment)
    now = database_now()
    incident = Incident.objects.active().filter(environment=environment).order_by("-declared_at").first()
    if incident is None:
        incident = lifecycle.declare(
            environment.organisation, by=SYSTEM, title=title, severity=severity, service=environment.service,
            environment=environment, summary=told, externally_visible=externally_visible, detected=True,
            started_at=began_at if began_at and now - OLDEST < began_at < now else now,
        )  # fmt: skip
        before = UserReport.objects.filter(environment=environment, incident=None, reported_at__gt=now - LATELY)
        before.update(incident=incident)
    elif severity < incident.severity:  # P0 is the worst
        incident = lifecycle.change_severity(incident, by=SYSTEM, severity=severity, reason=told)
    _keep(incident, told, severity)
    return incident


def _keep(incident: Incident, told: str, severity: str) -> None:
    """Write the alarm down once for each incident; who is on call is paged again only when it is worse than said."""
    alarm, new = Alarm.objects.get_or_create(
        organisation_id=incident.organisation_id, incident=incident, defaults={"told": told[:500], "severity": severity}
    )
    if new:
        record(events.RAISED, alarm, by=SYSTEM, incident=incident, told=told)
    elif severity < alarm.severity:
        alarm.severity, alarm.told, alarm.raised_at = severity, told[:500], database_now()  # only new ones are paged
        alarm.save(update_fields=["severity", "told", "raised_at"])
        record(events.RAISED, alarm, by=SYSTEM, incident=incident, told=told)
