"""Applies alerts to incidents: declares, reopens, joins or escalates one, and schedules the page."""

from __future__ import annotations

import logging
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, Model, OuterRef, Q

from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError
from apps.deployments.models import Environment
from apps.detection import events
from apps.detection.alarms import detections
from apps.detection.alarms.correlation import CORRELATION_WINDOW, Signal, exceeds_severity_gap
from apps.detection.alerts import alert_storage
from apps.detection.alerts.alert_conditions import record_alerts
from apps.detection.models import Alert, AlertOutcome, AlertRule, IncidentDetection
from apps.incidents import lifecycle
from apps.incidents.impact import ImpactChange, get_environment_ids, is_published, mark_affected_again, set_impacts
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM, DetailValue, record_event
from apps.timeline.event_kinds import EventKind

logger = logging.getLogger(__name__)

REOPEN_WINDOW = timedelta(days=1)  # a repeat after this declares a new incident
MAX_INGESTION_TIME = timedelta(minutes=1)  # from receiving an alert to changing its incident
# Replaces an alert's title in the incident's own records, whose readers may not see the alert's environment.
ADDITIONAL_ENVIRONMENT_DESCRIPTION = "An alert fired in another affected environment."
PAGE_INTERVAL = timedelta(minutes=15)
MAX_PAGES_PER_INTERVAL = 5  # per incident


@dataclass(frozen=True)
class Activation:
    """An alert that takes effect under `rule`.

    An escalation is already part of an open incident. A restart has fired again without a resolution in between.
    `previous_incident_id` is the incident of an earlier firing that counts as a separate outage.
    """

    alert: Alert
    rule: AlertRule
    is_escalation: bool = False
    is_restart: bool = False
    previous_incident_id: UUID | None = None


def activate(
    connection: Connection, activations: Sequence[Activation], now: datetime
) -> list[tuple[IncidentDetection, Activation]]:
    """Attach firing alerts to incidents, with one timeline entry and on-call page per environment.

    Return the detections that they raised. The caller saves the alerts, and then requests the pages.
    """
    raised = []
    groups: dict[tuple[Environment, Incident | None], list[Activation]] = defaultdict(list)
    for activation in activations:
        # An alert that has become more severe (an escalation) stays with the incident that already tracks it.
        tracking_incident = activation.alert.incident if activation.is_escalation else None
        groups[activation.rule.environment, tracking_incident].append(activation)
    for (environment, tracking_incident), group in groups.items():
        # The first alert describes the group: the most severe, then one that customers can see, then the oldest.
        group.sort(
            key=lambda activation: (
                activation.rule.severity,
                not activation.rule.externally_visible,
                activation.alert.began_at or now,
            )
        )
        if detection := _activate_group(connection, environment, tracking_incident, group, now):
            raised.append((detection, group[0]))
    return raised


@transaction.atomic
def attach_alert(alert_id: UUID, incident: Incident) -> None:
    """Attach a firing alert of an affected environment to the incident that a user declared from it. No one is paged.

    An alert whose rule would escalate the incident is skipped, because attaching it would prevent that escalation.
    """
    alerts = Alert.objects.filter(pk=alert_id)
    unlocked_alert = alerts.first()
    if unlocked_alert is None:
        return
    connection = unlocked_alert.connection
    alert_storage.lock_alerts(connection)
    untracked = alerts.firing().filter(Q(incident=None) | Q(incident__resolved_at__isnull=False))
    alert = untracked.filter(environment__in=get_environment_ids(incident)).first()
    if alert is None:
        return
    if alert.rule and _would_escalate(alert.rule, incident):
        return
    alert.incident = incident
    alert.outcome = AlertOutcome.INCIDENT
    alert.save(update_fields=["incident", "outcome"])
    record_alerts(connection, database_now())
    record_alert_event(events.ALERT_FIRED, connection, [alert], incident=incident, url=alert.url)


def _would_escalate(rule: AlertRule, incident: Incident) -> bool:
    is_more_severe = rule.severity < incident.severity  # P0 is most severe
    becomes_visible = rule.externally_visible and not incident.externally_visible
    return is_more_severe or becomes_visible


def end_previous_outages(activations: Sequence[Activation]) -> None:
    """Mark earlier incidents as recovered if their alerts ended and have now fired again as a separate outage.

    Only automatically declared incidents are changed, and they stay open. Call this after saving the alerts.
    """
    alerts_by_environment: dict[Environment, list[Alert]] = defaultdict(list)
    for activation in activations:
        if not activation.is_escalation:  # an alert that only became more severe is not a new outage
            alerts_by_environment[activation.rule.environment].append(activation.alert)
    for environment, alerts in alerts_by_environment.items():
        is_same_alert = Q(key__in={alert.key for alert in alerts}) | Q(alert_name__in={alert.name for alert in alerts})
        ended_alerts = Alert.objects.filter(incident=OuterRef("pk"), environment=environment, ended_at__isnull=False)
        previous_firings = ended_alerts.alias(alert_name=detections.ALERT_NAME).filter(is_same_alert)
        incidents = Incident.objects.active().affecting(environment).filter(Exists(previous_firings), detected=True)
        # If one of the portal's own metric thresholds (a trigger) also reported an incident, it may still be exceeded.
        raised_only_by_alerts = incidents.filter(detection__last_triggered_at=None)
        for incident in raised_only_by_alerts:
            _end_outage(incident, environment, alerts)


def _end_outage(incident: Incident, environment: Environment, new_alerts: Sequence[Alert]) -> None:
    """Record that the environment recovered between the incident's earlier alerts and `new_alerts`, if it did."""
    new_ids = [alert.pk for alert in new_alerts]
    earlier_alerts = incident.alerts.filter(environment=environment).exclude(pk__in=new_ids)
    last_alert = earlier_alerts.order_by("-ended_at").first()  # Postgres sorts a firing alert, which has no end, first
    if last_alert is None or last_alert.ended_at is None:
        return
    now = database_now()
    # The end time is by the alert source's clock, so keep it between the incident's start and now.
    recovered_at = min(max(last_alert.ended_at, incident.started_at), now)
    restarted_at = min(alert.began_at or now for alert in new_alerts)
    new_incident = new_alerts[0].incident
    assert new_incident is not None
    is_same_incident = new_incident == incident
    if is_same_incident and restarted_at - recovered_at <= CORRELATION_WINDOW:
        return  # the gap is too short to count as a recovery
    if _has_evidence_of_impact(incident, recovered_at):
        return
    if _understates(new_incident, incident):
        return  # the new incident is less severe or unpublished, so the status page would look too healthy
    set_impacts(incident, [ImpactChange(environment, recovered=True, recovered_at=recovered_at)], by=SYSTEM)
    if is_same_incident:  # start a second outage period, which leaves the gap in the incident's history
        mark_affected_again(incident, environment, by=SYSTEM)


def _has_evidence_of_impact(incident: Incident, since: datetime) -> bool:
    """Return whether responders treated the incident as ongoing after its alerts ended at `since`."""
    if incident.state == IncidentState.ROLLING_BACK:
        return True
    # Processing an alert can also change the impact, so count only changes made after the last one was processed.
    ingestion_deadline = since + MAX_INGESTION_TIME
    if incident.impact_changed_at and incident.impact_changed_at > ingestion_deadline:
        return True
    if incident.updates.filter(created_at__gt=since).exists():
        return True
    manually_declared_duplicates = incident.duplicates.filter(detected=False)
    return manually_declared_duplicates.exists()


def _understates(successor: Incident, incident: Incident) -> bool:
    """Return whether the status page would look healthier with `successor` in place of `incident`."""
    if successor.severity > incident.severity:  # P0 is most severe
        return True
    return is_published(incident) and not is_published(successor)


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
    first_alert = alerts[0]
    title = format_title(first_alert.title, len(alerts))
    details |= {"source": connection.name, "title": title, "count": len(alerts)}
    record_event(kind, subject or first_alert, details, by=SYSTEM, incident=incident)


def format_title(title: str, count: int) -> str:
    """Return the title of a group of `count` alerts, given that of its first."""
    return f"{title} (and {count - 1:,} more)" if count > 1 else title


def _activate_group(
    connection: Connection,
    environment: Environment,
    tracking_incident: Incident | None,
    group: Sequence[Activation],
    now: datetime,
) -> IncidentDetection | None:
    """Attach the alerts to an open, reopened or new incident, and schedule paging on-call about them.

    `group` has the most severe alert first. `tracking_incident` is the incident that already has the alerts, if any.
    Return the incident's detection if the alerts created or replaced it.
    """
    alerts = [activation.alert for activation in group]
    worst = group[0]
    description = f"{connection.name}: {worst.alert.title}"
    severity = worst.rule.severity
    externally_visible = any(activation.rule.externally_visible for activation in group)

    incident = _lock_if_open(tracking_incident)
    is_manually_declared = incident is not None and not incident.detected
    if incident and is_manually_declared and exceeds_severity_gap(severity, incident.severity):
        incident = None  # the alert is now far more severe than that incident, so find or declare another
    if incident is None:
        incident = detections.lock_matching_incident(environment, _build_signal(group))
    was_open = incident is not None
    if incident is None:
        incident = _reopen(environment, group, description, now)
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
        mark_affected_again(incident, environment, by=SYSTEM, is_alert=True)

    if environment.pk != incident.environment_id:
        description = ADDITIONAL_ENVIRONMENT_DESCRIPTION  # the incident's readers may not see this environment
    raises_severity = severity < incident.severity  # P0 is most severe
    skips_rate_limit = not was_open or raises_severity
    incident = detections.escalate(
        incident, description=description, severity=severity, externally_visible=externally_visible
    )

    detection = detections.upsert_detection(incident, description, severity)
    _attach_alerts(incident, group, now, has_paged=detection is not None, skips_rate_limit=skips_rate_limit)
    kind = events.ALERT_CHANGED if incident == tracking_incident else events.ALERT_FIRED
    record_alert_event(kind, connection, alerts, incident=incident, url=worst.alert.url)
    return detection


def _build_signal(group: Sequence[Activation]) -> Signal:
    """Return the criteria for finding the open incident that the alerts belong to.

    `group` has the most severe alert first. Less severe alerts are ignored, because they could match a minor incident.
    """
    worst = group[0]
    activations = [activation for activation in group if activation.rule.severity == worst.rule.severity]
    previous_incident_ids = [activation.previous_incident_id for activation in activations]
    return Signal(
        worst.rule.severity,
        started_at=_get_start_time(worst),
        alert_names=frozenset(activation.alert.name for activation in activations),
        alert_keys=frozenset(activation.alert.key for activation in activations),
        previous_incident_ids=frozenset(filter(None, previous_incident_ids)),
    )


def _attach_alerts(
    incident: Incident, group: Sequence[Activation], now: datetime, *, has_paged: bool, skips_rate_limit: bool
) -> None:
    """Set each alert's incident, and when on-call was paged (`has_paged`) or is due to be. The caller saves them."""
    page_time = now if has_paged or skips_rate_limit else _get_page_time(incident, group, now)
    for activation in group:
        alert = activation.alert
        alert.incident = incident
        if has_paged:
            alert.paged_at = page_time
        else:
            alert.page_due_at = page_time


def _lock_if_open(incident: Incident | None) -> Incident | None:
    if incident is None:
        return None
    return Incident.objects.active().select_for_update(no_key=True).filter(pk=incident.pk).first()


def _reopen(environment: Environment, group: Sequence[Activation], description: str, now: datetime) -> Incident | None:
    """Reopen the incident that was recently resolved while one of the alerts kept firing, if there is one."""
    still_firing = [activation.alert for activation in group if not activation.is_restart]
    incident_ids = {alert.incident_id for alert in still_firing if alert.incident_id}
    candidates = Incident.objects.affecting(environment).filter(
        pk__in=incident_ids, closed_at=None, resolved_at__gt=now - REOPEN_WINDOW
    )
    incident = candidates.order_by("-resolved_at").first()
    if incident is None:
        return None
    if environment.pk != incident.environment_id:
        description = ADDITIONAL_ENVIRONMENT_DESCRIPTION  # the incident's readers may not see this environment
    try:
        return lifecycle.reopen(incident, by=SYSTEM, reason=f"The alert is still firing. {description}")
    except ApplicationError as error:  # such as another of its environments being archived
        logger.info("Declaring a new incident because %s cannot be reopened: %s", incident.reference, error)
        return None


def _get_start_time(activation: Activation) -> datetime | None:
    """Return when the alert began, as the start time of a new incident, or None to start the incident now.

    The incident is not backdated into a maintenance window or an earlier incident.
    """
    alert = activation.alert
    fired_during_maintenance = bool(alert.suppressed_by)
    kept_firing_since_earlier_incident = alert.incident_id is not None and not activation.is_restart
    if fired_during_maintenance or kept_firing_since_earlier_incident:
        return None
    return alert.began_at


@dataclass
class _RecentPages:
    """An incident's pages in the current interval."""

    sent_times: set[datetime] = field(default_factory=set)
    deferred_times: set[datetime] = field(default_factory=set)
    alert_identifiers: set[str] = field(default_factory=set)  # names and keys of the alerts paged in one environment

    def includes(self, alert: Alert) -> bool:
        """Return whether an alert with the same name or key was paged."""
        return alert.name in self.alert_identifiers or alert.key in self.alert_identifiers


def _get_page_time(incident: Incident, group: Sequence[Activation], now: datetime) -> datetime:
    """Return when to page on-call for alerts that join an open incident. `group` has the most severe alert first."""
    worst_rule = group[0].rule
    pages = _load_recent_pages(incident, worst_rule, now)
    worst_alerts = [activation.alert for activation in group if activation.rule.severity == worst_rule.severity]
    has_new_alert = any(not pages.includes(alert) for alert in worst_alerts)
    is_rate_limited = len(pages.sent_times) >= MAX_PAGES_PER_INTERVAL
    if has_new_alert and not is_rate_limited:
        return now

    # On-call was paged recently, so join the next scheduled page, or else schedule one.
    if pages.deferred_times:
        return min(pages.deferred_times)
    return max(pages.sent_times) + PAGE_INTERVAL


def _load_recent_pages(incident: Incident, rule: AlertRule, now: datetime) -> _RecentPages:
    """Return when on-call was or will be paged for the incident's alerts that are at least as severe as `rule`."""
    recent_alerts = Alert.objects.filter(
        Q(paged_at__gt=now - PAGE_INTERVAL) | Q(page_due_at__isnull=False),
        incident=incident,
        rule__severity__lte=rule.severity,  # P0 is most severe
    )
    fields = ("paged_at", "page_due_at", "labels__alertname", "title", "key", "environment")
    pages = _RecentPages()
    for paged_at, due_at, alert_name, title, key, environment_id in recent_alerts.order_by().values_list(*fields):
        if due_at and due_at > now:
            pages.deferred_times.add(due_at)
        is_about_to_be_sent = due_at is not None and due_at <= now
        sent_at = due_at if is_about_to_be_sent else paged_at
        if not sent_at:
            continue
        pages.sent_times.add(sent_at)
        if environment_id == rule.environment_id:  # the same alert in another environment counts as a new one
            # A later alert is a repeat if it has either the same name or the same deduplication key.
            pages.alert_identifiers.add(str(alert_name or title))
            pages.alert_identifiers.add(key)
    return pages
