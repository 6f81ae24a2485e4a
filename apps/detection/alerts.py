"""Stores every received alert and applies it to incidents.

Deliveries can be repeated, concurrent and out of order, so each notification is compared with the alert's stored state.
A delivery can hold thousands of alerts: they are read and written in bulk, and share their timeline entries.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet

from apps.core.clock import database_now
from apps.core.task_isolation import process_each
from apps.deployments.archive_guard import lock_if_active
from apps.deployments.models import Environment
from apps.detection import alert_incidents, alert_storage, events
from apps.detection.alert_incidents import Activation, record_alert_event
from apps.detection.alert_rules import RuleMatch, list_rules, match_alert
from apps.detection.detections import lock_environment
from apps.detection.maintenance import find_maintenance
from apps.detection.models import Alert, AlertOutcome, AlertRule
from apps.incidents.models import Incident
from apps.providers import registry
from apps.providers.models import Connection
from rollback_portal.sdk.alerts import Alert as Notification

# Alertmanager resolves an alert when Prometheus is unreachable, and later resumes it with its original start time.
# A firing that arrives this long after the resolution is therefore not a delayed delivery.
MAX_DELIVERY_DELAY = timedelta(seconds=30)


def handle_webhook(sender: object, *, connection: Connection, payload: Mapping[str, Any], **_: object) -> None:
    """Ingest the alerts of a verified delivery, in the transaction that records it."""
    ingest_alerts(connection, _parse_alerts(connection, payload))


def handle_duplicate(connection: Connection, payload: Mapping[str, Any]) -> None:
    """Ingest the alerts of a delivery that was received before. Rules and incidents may have changed since."""
    ingest_alerts(connection, _parse_alerts(connection, payload), is_duplicate=True)


def ingest_alerts(
    connection: Connection, notifications: Iterable[Notification], *, is_duplicate: bool = False
) -> list[Alert]:
    """Store the alerts, apply the organisation's rules, and return one row per key.

    Idempotent. A duplicate delivery shows that a repeating alert still fires, but is never recorded as late.
    """
    newest: dict[str, Notification] = {}
    for notification in notifications:
        other = newest.get(notification.key)
        if not (other and other.at and notification.at and notification.at < other.at):
            newest[notification.key] = notification
    if not newest:
        return []
    with transaction.atomic():
        batch = _Batch(connection, alert_storage.lock_and_load(connection, keys=newest), is_duplicate=is_duplicate)
        for notification in newest.values():
            batch.add(notification)
        return batch.save()


def get_suppressed_alerts() -> QuerySet[Alert]:
    """Return the firing alerts that maintenance has suppressed."""
    return Alert.objects.firing().filter(outcome=AlertOutcome.MAINTENANCE, connection__removed_at=None)


def release_suppressed() -> int:
    """Apply the alerts that still fire after their maintenance ended or was cancelled. Return how many."""
    suppressed = get_suppressed_alerts().order_by()
    environment_ids = set(suppressed.values_list("environment", flat=True).distinct())
    environment_ids -= find_maintenance(environment_ids, database_now()).keys()
    due = suppressed.filter(environment__in=environment_ids)
    connections = Connection.objects.filter(pk__in=due.values("connection"))
    return sum(process_each(connections, partial(_release_alerts, due=due)))


@transaction.atomic
def _release_alerts(connection: Connection, due: QuerySet[Alert]) -> int:
    keys = due.filter(connection=connection).values_list("key", flat=True)
    batch = _Batch(connection, alert_storage.lock_and_load(connection, keys=keys))
    batch.firing = list(batch.rows.values())
    return len(batch.save())


class _Batch:
    """Collects the changes of one delivery and saves them together. Each alert key may be added once."""

    def __init__(self, connection: Connection, rows: dict[str, Alert], *, is_duplicate: bool = False) -> None:
        self.is_duplicate = is_duplicate
        self.connection = connection
        self.rows = rows
        self.now = database_now()
        self.rules = list_rules(connection)
        self.firing: list[Alert] = []  # to be matched against the rules
        self.restarted_keys: set[str] = set()
        self.ended: dict[tuple[Incident, UUID | None], list[Alert]] = defaultdict(list)
        self.late: dict[tuple[Incident, UUID | None, str], list[Alert]] = defaultdict(list)

    def add(self, notification: Notification) -> None:
        """Update the alert's state from the notification, unless that is stale."""
        row = self.rows.get(notification.key)
        if not notification.fires:
            self._resolve(row, notification)
        elif row is None:
            self.firing.append(self._create(notification))
        elif row.ended_at is None:
            self._update(row, notification)
        elif self._predates_resolution(row, notification):
            self._mark_late(row, "the alert had already resolved")
        else:
            self.firing.append(self._create(notification))

    def save(self) -> list[Alert]:
        """Declare, join or escalate incidents, write the alerts and record the timeline entries."""
        matches = self._match_rules()
        maintenance = find_maintenance({match.rule.environment_id for _, match in matches if match.rule}, self.now)
        activations: list[Activation] = []
        suppressed: dict[Environment, list[Alert]] = defaultdict(list)
        for row, match in matches:
            rule = match.rule if match.outcome == AlertOutcome.INCIDENT else None
            is_tracked = self._is_tracked(row, rule)
            if rule is None:
                if not is_tracked:
                    _set_match(row, match)
            elif is_tracked or rule.environment_id not in maintenance:
                if not is_tracked or _is_escalation(row.rule, rule):
                    is_restart = row.key in self.restarted_keys
                    activations.append(Activation(row, rule, is_escalation=is_tracked, is_restart=is_restart))
                _set_match(row, match)
            else:
                if row.outcome != AlertOutcome.MAINTENANCE:
                    suppressed[rule.environment].append(row)
                _set_match(row, replace(match, outcome=AlertOutcome.MAINTENANCE))
                row.suppressed_by = maintenance[rule.environment_id]
        alert_incidents.activate(self.connection, activations, self.now)
        alert_storage.save(self.rows.values(), self.now)
        for environment, rows in suppressed.items():
            title = maintenance[environment.pk]
            record_alert_event(events.ALERT_SUPPRESSED, self.connection, rows, subject=environment, maintenance=title)
        for (incident, _, reason), rows in self.late.items():
            record_alert_event(events.ALERT_LATE, self.connection, rows, incident=incident, because=reason)
        for (incident, _), rows in self.ended.items():
            record_alert_event(events.ALERT_RESOLVED, self.connection, rows, incident=incident)
        return list(self.rows.values())

    def _match_rules(self) -> list[tuple[Alert, RuleMatch]]:
        """Match the firing alerts, and lock their environments against other signals and archiving."""
        matches = [(row, match_alert(self.rules, self.connection.pk, row.labels)) for row in self.firing]
        environments = {match.rule.environment_id: match.rule.environment for _, match in matches if match.rule}
        archived_ids = set()
        for environment_id, environment in sorted(environments.items()):  # a fixed order prevents deadlocks
            lock_environment(environment)
            if not lock_if_active(environment):
                archived_ids.add(environment_id)
        return [
            (row, replace(match, outcome=AlertOutcome.ARCHIVED))
            if match.rule and match.rule.environment_id in archived_ids
            else (row, match)
            for row, match in matches
        ]

    def _is_tracked(self, row: Alert, rule: AlertRule | None) -> bool:
        """Return whether an open incident already covers this firing of the alert."""
        if row.incident is None or row.incident.resolved_at or row.outcome != AlertOutcome.INCIDENT:
            return False
        if rule is None or row.rule is None:
            return True
        return row.rule.environment_id == rule.environment_id and row.key not in self.restarted_keys

    def _create(self, notification: Notification) -> Alert:
        self.rows[notification.key] = row = Alert(
            organisation_id=self.connection.organisation_id,
            connection=self.connection,
            key=notification.key,
            title=notification.title,
            labels=dict(notification.labels),
            url=notification.url,
            began_at=notification.began_at or (notification.at if notification.fires else None),
            reported_at=notification.at,
            last_received_at=self.now,
        )
        return row

    def _update(self, row: Alert, notification: Notification) -> None:
        """Apply a repeat of a firing alert, or a change to it."""
        row.last_received_at = self.now
        latest_known_time = row.reported_at or row.began_at
        # A source that repeats an alert sends its start time each time, which does not order its notifications.
        sent_at = None if notification.repeats else notification.at
        is_redelivery = self.is_duplicate and sent_at == latest_known_time
        if sent_at and latest_known_time and (is_redelivery or sent_at < latest_known_time):
            if row.incident is None:  # it reports nothing new, but the alert may have gained a rule since
                self.firing.append(row)
            return
        has_changed = row.labels != notification.labels
        if has_changed:
            row.labels, row.changed_at = dict(notification.labels), self.now
        row.title, row.url = notification.title, notification.url or row.url
        if notification.at and (latest_known_time is None or latest_known_time < notification.at):
            row.reported_at = notification.at
            if notification.repeats and row.began_at:  # a later start time: its resolution was never delivered
                row.began_at = notification.at
                self.restarted_keys.add(row.key)
        if sent_at and not has_changed and _was_resolved_since(row.incident, sent_at):
            self._mark_late(row, "the alert was sent before the incident was resolved")
        else:
            self.firing.append(row)

    def _resolve(self, row: Alert | None, notification: Notification) -> None:
        """End the alert. Its incident stays open until someone resolves it."""
        reported_at = notification.at
        if row is None:  # the resolution arrived first, and will mark its firing as stale
            row = self._create(notification)
            row.ended_at, row.changed_at = reported_at or self.now, self.now
            match = match_alert(self.rules, self.connection.pk, row.labels)
            _set_match(row, RuleMatch(AlertOutcome.ALREADY_RESOLVED, match.rule))
            return
        row.last_received_at = self.now
        last_reported_at = row.reported_at or row.ended_at or row.began_at
        if reported_at and last_reported_at and reported_at < last_reported_at:
            return
        if row.ended_at is None and row.incident:
            self.ended[row.incident, row.environment_id].append(row)
        if row.ended_at is None or (reported_at and row.ended_at < reported_at):
            row.ended_at, row.changed_at = reported_at or self.now, self.now
        row.reported_at = reported_at or row.reported_at

    def _predates_resolution(self, row: Alert, notification: Notification) -> bool:
        """Return whether a firing is a delayed delivery for the resolved alert. Without a timestamp, it is not."""
        fired_at, resolved_at = notification.at, row.reported_at or row.ended_at
        if fired_at is None or resolved_at is None:
            return False
        if not notification.repeats:
            return fired_at <= resolved_at
        is_recent = self.now - (row.changed_at or row.last_received_at) < MAX_DELIVERY_DELAY
        return is_recent and (fired_at < resolved_at or fired_at == row.began_at)

    def _mark_late(self, row: Alert, reason: str) -> None:
        row.last_received_at = self.now
        if row.incident and not self.is_duplicate:
            self.late[row.incident, row.environment_id, reason].append(row)


def _parse_alerts(connection: Connection, payload: Mapping[str, Any]) -> Iterable[Notification]:
    hook = registry.get_provider(connection.provider).hook
    return hook.alerts(payload) if hook else ()


def _was_resolved_since(incident: Incident | None, time: datetime) -> bool:
    if incident is None or incident.resolved_at is None:
        return False
    return time <= (incident.marked_resolved_at or incident.resolved_at)


def _set_match(row: Alert, match: RuleMatch) -> None:
    row.outcome, row.mismatch = match.outcome, match.mismatch
    if match.rule or row.incident_id is None:  # an alert that had an incident keeps its scope
        row.rule, row.environment_id = match.rule, match.rule.environment_id if match.rule else None


def _is_escalation(previous: AlertRule | None, rule: AlertRule) -> bool:
    """Compare with the alert's previous rule, not with the incident, so that a repeat never undoes a user's change."""
    if previous is None:
        return True
    return rule.severity < previous.severity or (rule.externally_visible and not previous.externally_visible)
