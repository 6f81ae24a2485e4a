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
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import Environment
from apps.deployments.scheduling import find_maintenance
from apps.deployments.services import lock_if_active
from apps.detection import events
from apps.detection.alarms.correlation import CORRELATION_WINDOW, MAX_EVIDENCE_AGE, MAX_SILENCE
from apps.detection.alarms.detections import PAGE_REQUESTED, lock_environment, request_batch_pages, request_page
from apps.detection.alerts import alert_incidents, alert_storage
from apps.detection.alerts.alert_conditions import record_alerts
from apps.detection.alerts.alert_incidents import Activation, record_alert_event
from apps.detection.alerts.alert_rules import RuleMatch, list_rules, match_alert
from apps.detection.models import Alert, AlertOutcome, AlertRule
from apps.incidents.models import Incident
from apps.providers import registry
from apps.providers.models import Connection
from rollback_portal.sdk.alerts import Alert as Notification

# Alertmanager resolves an alert when Prometheus is unreachable, and later resumes it with its original start time.
# A replica's outdated copy looks the same. Each replica waits 15 seconds longer than the last, so this covers six.
MAX_DELIVERY_DELAY = timedelta(seconds=90)
# That replica sends the resolution after its `group_interval`, which is five minutes by default.
RESUMPTION_DELAY = timedelta(minutes=5, seconds=20)
STATE_LABELS = ("severity", "transition", "alarm_state")  # sources notify when one changes during a firing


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

    Idempotent. Pass `is_duplicate` if the same delivery was received before. It is still processed, because some
    sources resend it while the alert fires, but it is never reported on the timeline as a late delivery.
    """
    newest: dict[str, Notification] = {}
    for notification in notifications:
        previous = newest.get(notification.key)
        if previous is None or not _is_older(notification.at, previous.at):
            newest[notification.key] = notification
    if not newest:
        return []
    with transaction.atomic():
        series = {notification.series for notification in newest.values() if notification.series}
        stored_alerts = alert_storage.lock_and_load(connection, keys=newest, series=series)
        batch = _Batch(connection, stored_alerts, is_duplicate=is_duplicate)
        for notification in newest.values():
            batch.add(notification)
        return [row for row in batch.save() if row.key in newest]


def get_suppressed_alerts() -> QuerySet[Alert]:
    """Return the firing alerts that maintenance has suppressed."""
    return Alert.objects.firing().filter(outcome=AlertOutcome.MAINTENANCE, connection__removed_at=None)


@periodic_task("release suppressed alerts", interval_seconds=10, due=[get_suppressed_alerts])
def release_suppressed() -> int:
    """Reprocess the firing alerts whose suppressing maintenance has ended or was cancelled. Return how many."""
    suppressed = get_suppressed_alerts().order_by()
    environment_ids = set(suppressed.values_list("environment", flat=True).distinct())
    ongoing_maintenance = find_maintenance(environment_ids, database_now())
    environment_ids -= ongoing_maintenance.keys()
    due_alerts = suppressed.filter(environment__in=environment_ids)
    connections = Connection.objects.filter(pk__in=due_alerts.values("connection"))
    released_counts = process_each(connections, partial(_release_alerts, due=due_alerts))
    return sum(released_counts)


@transaction.atomic
def _release_alerts(connection: Connection, due: QuerySet[Alert]) -> int:
    """Match the connection's alerts in `due` against the rules again, and return how many there were."""
    keys = due.filter(connection=connection).values_list("key", flat=True)
    stored_alerts = alert_storage.lock_and_load(connection, keys=keys)
    batch = _Batch(connection, stored_alerts)
    batch.firing = list(stored_alerts.values())
    saved_alerts = batch.save()
    return len(saved_alerts)


class _Batch:
    """Collects the changes of one delivery and saves them together. Each alert key may be added once."""

    def __init__(self, connection: Connection, rows: dict[str, Alert], *, is_duplicate: bool = False) -> None:
        """Start a batch for one delivery of notifications. `rows` has the connection's stored alerts by key."""
        self.is_duplicate = is_duplicate  # the same delivery was received before
        self.connection = connection
        self.rows = rows
        self.now = database_now()
        self.rules = list_rules(connection)
        self.firing: list[Alert] = []  # to be matched against the rules
        self.restarted_keys: set[str] = set()  # alerts that began again without a resolution in between
        self.resumed_keys: set[str] = set()  # firing alerts with a new event after hours of silence
        self.previous_firings: dict[str, Alert] = {}  # by key, for alerts whose new firing is a separate outage
        self.ongoing_incident_ids: set[UUID | None] = set()  # those with an alert that this delivery repeats
        self.activations: list[Activation] = []  # alerts that will declare, join or escalate an incident

        # Each list below becomes one timeline entry: alerts suppressed by maintenance, resolved, or delivered too late.
        # `ended` is keyed by (incident, environment ID), and `late` by (incident, environment ID, reason).
        self.suppressed: dict[Environment, list[Alert]] = defaultdict(list)
        self.ended: dict[tuple[Incident, UUID | None], list[Alert]] = defaultdict(list)
        self.late: dict[tuple[Incident, UUID | None, str], list[Alert]] = defaultdict(list)

    def add(self, notification: Notification) -> None:
        """Update the alert's state from the notification, unless that is stale."""
        row = self.rows.get(notification.key)
        if notification.series:
            self._end_earlier_firings(notification)
        if not notification.fires:
            self._resolve(row, notification)
        elif self._is_superseded(notification):
            if row is None:
                self._store_early_resolution(notification)
            else:
                self._mark_late(row, "the alert had already fired again")
        elif row is None:
            self.firing.append(self._create(notification))
        elif _is_separate_outage(row, notification):
            self._start_separate_firing(row, notification)
        elif row.ended_at is None:  # still firing
            self.ongoing_incident_ids.add(row.incident_id)
            self._update(row, notification)
        elif self._predates_resolution(row, notification):
            self._mark_late(row, "the alert had already resolved")
            if notification.repeats and row.resumes_at is None:  # it may really have resumed
                row.resumes_at = self.now + RESUMPTION_DELAY
        else:  # firing again after its resolution, which starts a new alert
            self.firing.append(self._create(notification))

    def save(self) -> list[Alert]:
        """Declare, join or escalate incidents, write the alerts and record the timeline entries."""
        matches = self._match_rules()
        environment_ids = {match.rule.environment_id for _, match in matches if match.rule}
        maintenance_titles = find_maintenance(environment_ids, self.now)
        for row, match in matches:
            self._apply_match(row, match, maintenance_titles)

        raised = alert_incidents.activate(self.connection, self.activations, self.now)
        alert_storage.save([*self.previous_firings.values(), *self.rows.values()], self.now)
        record_alerts(self.connection, self.now)
        for detection, cause in raised:
            request_page(detection, cause.rule.environment, headline=cause.alert.title, alert=cause.alert)
        if self.activations or self.resumed_keys:
            request_batch_pages(Alert.objects.filter(connection=self.connection))
            PAGE_REQUESTED.notify()
        alert_incidents.end_previous_outages(self.activations)
        self._record_timeline_entries(maintenance_titles)
        return list(self.rows.values())

    def _record_timeline_entries(self, maintenance_titles: Mapping[UUID, str]) -> None:
        """Record one entry for each group of suppressed, late or resolved alerts."""
        for environment, rows in self.suppressed.items():
            title = maintenance_titles[environment.pk]
            record_alert_event(events.ALERT_SUPPRESSED, self.connection, rows, subject=environment, maintenance=title)
        for (incident, _environment_id, reason), rows in self.late.items():
            record_alert_event(events.ALERT_LATE, self.connection, rows, incident=incident, because=reason)
        for (incident, _environment_id), rows in self.ended.items():
            record_alert_event(events.ALERT_RESOLVED, self.connection, rows, incident=incident)

    def _apply_match(self, row: Alert, match: RuleMatch, maintenance_titles: Mapping[UUID, str]) -> None:
        """Set the alert's outcome, and queue the alert to be applied to an incident or reported as suppressed."""
        rule = match.rule if match.outcome == AlertOutcome.INCIDENT else None
        is_in_open_incident = self._is_tracked(row, rule)
        if rule is None:  # no rule calls for an incident
            if not is_in_open_incident:  # otherwise it stays with its incident
                _set_match(row, match)
            return

        is_under_maintenance = rule.environment_id in maintenance_titles
        if is_under_maintenance and not is_in_open_incident:
            if row.outcome != AlertOutcome.MAINTENANCE:  # report the suppression only once
                self.suppressed[rule.environment].append(row)
            _set_match(row, replace(match, outcome=AlertOutcome.MAINTENANCE))
            row.suppressed_by = maintenance_titles[rule.environment_id]
            return

        if not is_in_open_incident or _is_escalation(row.rule, rule):
            activation = Activation(  # a request to declare, join or escalate an incident
                row,
                rule,
                is_escalation=is_in_open_incident,
                is_restart=row.key in self.restarted_keys,
                previous_incident_id=self._get_previous_incident_id(row),
            )
            self.activations.append(activation)
        elif row.key in self.resumed_keys:  # firing after hours of silence may be a new outage, so page again
            row.page_due_at = self.now
        _set_match(row, match)

    def _get_previous_incident_id(self, row: Alert) -> UUID | None:
        """Return the incident of the alert's earlier outage, unless this delivery shows that it is still going on."""
        previous = self.previous_firings.get(row.key)
        if previous is None or previous.incident_id in self.ongoing_incident_ids:
            return None
        return previous.incident_id

    def _start_separate_firing(self, row: Alert, notification: Notification) -> None:
        """Store a new firing of an alert whose stored firing, `row`, belongs to an earlier outage."""
        if row.ended_at is None:
            self._end_without_resolution(row, notification)
        self.previous_firings[row.key] = row
        self.firing.append(self._create(notification))

    def _end_without_resolution(self, row: Alert, new_firing: Notification) -> None:
        """End an alert whose resolution was lost: when it was last known to fire, but not after the new firing."""
        row.ended_at = min(row.last_received_at, new_firing.began_at or new_firing.at or self.now)
        row.changed_at = self.now

    def _end_earlier_firings(self, notification: Notification) -> None:
        """End the alerts of the notification's series that have another key and were last reported before it."""
        for row in self.rows.values():
            is_other_firing = row.series == notification.series and row.key != notification.key
            if is_other_firing and row.ended_at is None and _is_older(row.reported_at, notification.at):
                self._end_without_resolution(row, notification)

    def _is_superseded(self, notification: Notification) -> bool:
        """Return whether a later firing of the notification's series is already stored."""
        if not notification.series or notification.at is None:
            return False
        series = Alert.objects.filter(connection=self.connection, series=notification.series)
        return series.filter(reported_at__gt=notification.at).exclude(key=notification.key).exists()

    def _match_rules(self) -> list[tuple[Alert, RuleMatch]]:
        """Pair each firing alert with its rule match, and lock the matched environments."""
        matches = [(row, match_alert(self.rules, self.connection.pk, row.labels)) for row in self.firing]
        environments = {match.rule.environment_id: match.rule.environment for _, match in matches if match.rule}
        archived_ids = set()
        for environment_id, environment in sorted(environments.items()):  # a fixed order prevents deadlocks
            lock_environment(environment)  # blocks concurrent incident detection
            is_active = lock_if_active(environment)  # a separate lock, which blocks archiving
            if not is_active:
                archived_ids.add(environment_id)

        for index, (row, match) in enumerate(matches):
            if match.rule and match.rule.environment_id in archived_ids:
                matches[index] = (row, replace(match, outcome=AlertOutcome.ARCHIVED))
        return matches

    def _is_tracked(self, row: Alert, rule: AlertRule | None) -> bool:
        """Return whether this firing of the alert belongs to an open incident. `rule` is the rule that now matches."""
        has_open_incident = row.incident is not None and row.incident.resolved_at is None
        if not has_open_incident or row.outcome != AlertOutcome.INCIDENT:
            return False
        if rule is None or row.rule is None:  # without both a new and a previous rule, it stays with its incident
            return True
        has_changed_environment = row.rule.environment_id != rule.environment_id
        has_restarted = row.key in self.restarted_keys
        return not has_changed_environment and not has_restarted

    def _create(self, notification: Notification) -> Alert:
        """Add an unsaved alert for the notification to the batch, and return it."""
        fired_at = notification.at if notification.fires else None
        row = Alert(
            organisation_id=self.connection.organisation_id,
            connection=self.connection,
            key=notification.key,
            series=notification.series,
            title=notification.title,
            labels=dict(notification.labels),
            url=notification.url,
            began_at=notification.began_at or fired_at,
            reported_at=notification.at,
            observed_at=notification.began_at or fired_at,
            last_received_at=self.now,
        )
        self.rows[notification.key] = row
        return row

    def _update(self, row: Alert, notification: Notification) -> None:
        """Update a firing alert from a further notification, and queue it in `self.firing` for rule matching."""
        row.last_received_at = self.now
        latest_known_time = row.reported_at or row.began_at
        has_send_time = not notification.repeats  # some sources resend one notification, dated at the alert's start
        sent_at = notification.at if has_send_time else None
        has_same_time = sent_at is not None and sent_at == latest_known_time
        is_redelivery = self.is_duplicate and has_same_time
        is_out_of_order = _is_older(sent_at, latest_known_time)
        if is_redelivery or is_out_of_order:
            if row.incident is None:  # match it again anyway, in case a rule has been added since
                self.firing.append(row)
            return

        labels_changed = row.labels != notification.labels
        if labels_changed:
            row.labels = dict(notification.labels)
            row.changed_at = self.now
        row.title = notification.title
        row.url = notification.url or row.url
        self._advance_timestamps(row, notification, latest_known_time)

        # Changed labels may match another rule, so they are matched even if the notification is late.
        if not labels_changed and _was_resolved_since(row.incident, sent_at):
            self._mark_late(row, "the alert was sent before the incident was resolved")
        else:
            self.firing.append(row)

    def _advance_timestamps(self, row: Alert, notification: Notification, latest_known_time: datetime | None) -> None:
        """Store the notification's time on the alert if it is newer, and note any sign that this is a new firing."""
        if notification.at is None:
            return
        if latest_known_time and notification.at <= latest_known_time:
            return
        row.reported_at = notification.at
        row.observed_at = notification.began_at or notification.at  # the firing's start, as this notification gives it

        is_dated_at_alert_start = notification.repeats  # rather than at the time of sending
        if is_dated_at_alert_start:
            if row.began_at:  # the start has moved, so the alert must have resolved unnoticed and fired again
                row.began_at = notification.at
                self.restarted_keys.add(row.key)
            return
        was_silent_for_hours = _is_older(latest_known_time, notification.at - MAX_EVIDENCE_AGE)
        has_same_start = notification.began_at == row.began_at
        if was_silent_for_hours and not has_same_start:
            self.resumed_keys.add(row.key)

    def _resolve(self, row: Alert | None, notification: Notification) -> None:
        """End the alert. Its incident stays open until someone resolves it."""
        if row is None:
            self._store_early_resolution(notification)
            return

        row.last_received_at = self.now
        resolved_at = notification.at  # None if the source sends no timestamps
        if not _is_older(resolved_at, row.began_at):  # replicas can give one resolution slightly different times
            row.resumes_at = None
        previous_notification_at = row.reported_at or row.ended_at or row.began_at
        is_out_of_order = _is_older(resolved_at, previous_notification_at)
        if is_out_of_order:
            return

        was_firing = row.ended_at is None
        if was_firing and row.incident:
            self.ended[row.incident, row.environment_id].append(row)  # to be reported on the incident's timeline
        has_later_end = _is_older(row.ended_at, resolved_at)  # a second resolution moves the end forward
        if was_firing or has_later_end:
            row.ended_at = resolved_at or self.now
            row.changed_at = self.now
        row.reported_at = resolved_at or row.reported_at

    def _store_early_resolution(self, notification: Notification) -> None:
        """Store a resolution that arrived before its firing notification, so that the latter is recognised as stale."""
        row = self._create(notification)
        row.ended_at = notification.at or self.now
        row.changed_at = self.now
        match = match_alert(self.rules, self.connection.pk, row.labels)
        _set_match(row, RuleMatch(AlertOutcome.ALREADY_RESOLVED, match.rule))

    def _predates_resolution(self, row: Alert, notification: Notification) -> bool:
        """Return whether a firing notification may have been sent before the alert resolved, and delivered late."""
        fired_at = notification.at
        resolved_at = row.reported_at or row.ended_at  # the alert has ended, so its newest report is the resolution
        if fired_at is None or resolved_at is None:
            return False
        is_dated_at_alert_start = notification.repeats  # rather than at the time of sending
        if not is_dated_at_alert_start:
            return fired_at <= resolved_at

        # An alert that fires again can keep its original start time, so an old timestamp alone proves nothing.
        resolution_received_at = row.changed_at or row.last_received_at
        could_be_delayed_delivery = self.now - resolution_received_at < MAX_DELIVERY_DELAY
        if not could_be_delayed_delivery:
            return False
        has_same_start = fired_at == row.began_at
        return fired_at < resolved_at or has_same_start

    def _mark_late(self, row: Alert, reason: str) -> None:
        row.last_received_at = self.now
        if row.incident and not self.is_duplicate:
            self.late[row.incident, row.environment_id, reason].append(row)


def _parse_alerts(connection: Connection, payload: Mapping[str, Any]) -> Iterable[Notification]:
    hook = registry.get_provider(connection.provider).hook
    return hook.alerts(payload) if hook else ()


def _is_separate_outage(row: Alert, notification: Notification) -> bool:
    """Return whether a firing notification belongs to a new outage, rather than to the stored alert `row`."""
    is_still_firing = row.ended_at is None
    is_dated_at_alert_start = notification.repeats  # rather than at the time of sending
    if is_still_firing and not is_dated_at_alert_start:
        return _implies_lost_resolution(row, notification)

    # It is a new outage if it comes well after the stored alert's end or, while that still fires, after its start.
    gap_start = row.began_at if is_still_firing else row.ended_at
    if notification.at is None or gap_start is None:
        return False
    return notification.at - gap_start > CORRELATION_WINDOW


def _implies_lost_resolution(row: Alert, notification: Notification) -> bool:
    """Return whether a notification comes so late that the alert must have resolved unnoticed and fired again."""
    has_changed_state = any(row.labels.get(name) != notification.labels.get(name) for name in STATE_LABELS)
    if has_changed_state:  # such as a new severity, which sources report during one firing
        return False
    if notification.began_at:
        # It is a new firing if it began hours after the start that the previous notification gave.
        previous_start = row.observed_at or row.reported_at
        return _is_older(previous_start, notification.began_at - MAX_EVIDENCE_AGE)
    # Without a start time it may be a daily reminder, so require a longer silence.
    last_notified_at = row.reported_at
    return notification.at is not None and _is_older(last_notified_at, notification.at - MAX_SILENCE)


def _is_older(time: datetime | None, other_time: datetime | None) -> bool:
    """Return whether both times are known and `time` is the earlier."""
    if time is None or other_time is None:
        return False
    return time < other_time


def _was_resolved_since(incident: Incident | None, time: datetime | None) -> bool:
    """Return whether someone resolved the incident at or after `time`."""
    if time is None:
        return False
    if incident is None or incident.resolved_at is None:
        return False
    # Prefer the time of that action to `resolved_at`, which is when the impact ended and can be backdated.
    return time <= (incident.marked_resolved_at or incident.resolved_at)


def _set_match(row: Alert, match: RuleMatch) -> None:
    """Copy the result of rule matching to the alert, without saving it."""
    row.outcome = match.outcome
    row.mismatch = match.mismatch
    if match.rule:
        row.rule = match.rule
        row.environment_id = match.rule.environment_id
    elif row.incident_id is None:  # an alert that had an incident keeps its rule and environment
        row.rule = None
        row.environment_id = None


def _is_escalation(previous: AlertRule | None, rule: AlertRule) -> bool:
    """Return whether `rule` makes an alert more severe than its previous rule did, or newly visible to customers.

    Comparing with the incident's severity instead would let a repeated alert undo a user's downgrade.
    """
    if previous is None:  # nothing to compare with
        return True
    is_more_severe = rule.severity < previous.severity  # P0 is most severe
    becomes_visible = rule.externally_visible and not previous.externally_visible
    return is_more_severe or becomes_visible
