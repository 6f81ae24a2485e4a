"""Applies alerts to incidents: declares, reopens, joins or escalates one, and schedules the page."""

from __future__ import annotations

import logging
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.db.models import Model, Q

from apps.core.exceptions import ApplicationError
from apps.deployments.models import Environment
from apps.detection import detections, events
from apps.detection.models import Alert, AlertRule
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.incidents.scope_changes import mark_affected_again
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM, DetailValue, record_event
from apps.timeline.event_kinds import EventKind

logger = logging.getLogger(__name__)

REOPEN_WINDOW = timedelta(days=1)  # a repeat after this declares a new incident
PAGE_INTERVAL = timedelta(minutes=15)
MAX_PAGES_PER_INTERVAL = 5  # per incident


@dataclass(frozen=True)
class Activation:
    """An alert that takes effect under `rule`.

    An escalation is already part of an open incident. A restart has fired again without a resolution in between.
    """

    alert: Alert
    rule: AlertRule
    is_escalation: bool = False
    is_restart: bool = False


def activate(connection: Connection, activations: Sequence[Activation], now: datetime) -> None:
    """Apply the alerts, with one timeline entry and one page per environment. The caller saves the alerts."""
    groups: dict[tuple[Environment, Incident | None], list[Activation]] = defaultdict(list)
    for activation in activations:
        tracking_incident = activation.alert.incident if activation.is_escalation else None
        groups[activation.rule.environment, tracking_incident].append(activation)
    for (environment, tracking_incident), group in groups.items():
        # The most severe, then the oldest, describes the group.
        group.sort(key=lambda item: (item.rule.severity, not item.rule.externally_visible, item.alert.began_at or now))
        _activate_group(connection, environment, tracking_incident, group, now)


def record_alert_event(
    kind: EventKind,
    connection: Connection,
    alerts: Sequence[Alert],
    *,
    subject: Model | None = None,
    incident: Incident | None = None,
    **details: DetailValue,
) -> None:
    """Record one event for the alerts, titled after the first."""
    details |= {"source": connection.name, "title": format_title(alerts[0].title, len(alerts)), "count": len(alerts)}
    record_event(kind, subject or alerts[0], details, by=SYSTEM, incident=incident)


def format_title(title: str, count: int) -> str:
    """Return the title of a group of `count` alerts, given that of its first."""
    return f"{title} (and {count - 1:,} more)" if count > 1 else title


def _activate_group(
    connection: Connection,
    environment: Environment,
    tracking_incident: Incident | None,
    group: Sequence[Activation],
    now: datetime,
) -> None:
    """Attach the alerts to an open, reopened or new incident, and schedule their page. `group` has the worst first."""
    alerts = [item.alert for item in group]
    worst = group[0]
    description = f"{connection.name}: {worst.alert.title}"
    severity = worst.rule.severity
    externally_visible = any(item.rule.externally_visible for item in group)
    incident = _lock_if_open(tracking_incident) or detections.lock_open_incident(environment)
    was_open = incident is not None
    incident = incident or _reopen(environment, group, description, now)
    if incident is None:
        incident = detections.declare_incident(
            environment,
            title=worst.alert.title,
            description=description,
            severity=severity,
            began_at=_get_start_time(worst),
            externally_visible=externally_visible,
        )
    else:
        mark_affected_again(incident, environment, by=SYSTEM)
    is_urgent = not was_open or severity < incident.severity
    incident = detections.escalate(
        incident, description=description, severity=severity, externally_visible=externally_visible
    )
    has_paged = detections.upsert_detection(incident, description, severity)
    page_time = now if has_paged or is_urgent else _get_page_time(incident, group, now)
    for alert in alerts:
        alert.incident = incident
        if has_paged:
            alert.paged_at = page_time
        else:
            alert.page_due_at = page_time
    kind = events.ALERT_CHANGED if tracking_incident else events.ALERT_FIRED
    record_alert_event(kind, connection, alerts, incident=incident, url=worst.alert.url)


def _lock_if_open(incident: Incident | None) -> Incident | None:
    return incident and Incident.objects.active().select_for_update(no_key=True).filter(pk=incident.pk).first()


def _reopen(environment: Environment, group: Sequence[Activation], description: str, now: datetime) -> Incident | None:
    """Reopen the incident that was recently resolved while one of the alerts kept firing, if there is one."""
    incident_ids = {item.alert.incident_id for item in group if item.alert.incident_id and not item.is_restart}
    candidates = Incident.objects.affecting(environment).filter(
        pk__in=incident_ids, closed_at=None, resolved_at__gt=now - REOPEN_WINDOW
    )
    if (incident := candidates.order_by("-resolved_at").first()) is None:
        return None
    try:
        return lifecycle.reopen(incident, by=SYSTEM, reason=f"The alert is still firing. {description}")
    except ApplicationError as error:  # such as another of its environments being archived
        logger.info("Declaring a new incident because %s cannot be reopened: %s", incident.reference, error)
        return None


def _get_start_time(activation: Activation) -> datetime | None:
    """Return None, meaning now, if the time since the alert began belongs to maintenance or to an earlier incident."""
    alert = activation.alert
    is_accounted_for = alert.suppressed_by or (alert.incident_id and not activation.is_restart)
    return None if is_accounted_for else alert.began_at


def _get_page_time(incident: Incident, group: Sequence[Activation], now: datetime) -> datetime:
    """Return when to page for alerts that join an open incident.

    A different alert pages at once. More instances of a recently paged alert, a flapping alert and anything over the
    rate limit share one page at the end of the interval. Pages for less severe alerts do not count.
    """
    severity, environment_id = group[0].rule.severity, group[0].rule.environment_id
    recent = Alert.objects.filter(
        Q(paged_at__gt=now - PAGE_INTERVAL) | Q(page_due_at__isnull=False),
        incident=incident,
        rule__severity__lte=severity,
    )
    fields = ("paged_at", "page_due_at", "labels__alertname", "title", "key", "environment")
    page_times, deferred_times, paged_names = set(), set(), set()
    for paged_at, due_at, alert_name, title, key, paged_environment_id in recent.order_by().values_list(*fields):
        if due_at and due_at > now:
            deferred_times.add(due_at)
        if page_time := due_at if due_at and due_at <= now else paged_at:
            page_times.add(page_time)
            if paged_environment_id == environment_id:
                paged_names |= {str(alert_name or title), key}
    has_new_alert = any(
        paged_names.isdisjoint((item.alert.name, item.alert.key)) for item in group if item.rule.severity == severity
    )
    if has_new_alert and len(page_times) < MAX_PAGES_PER_INTERVAL:
        return now
    return min(deferred_times) if deferred_times else max(page_times) + PAGE_INTERVAL
