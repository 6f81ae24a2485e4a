"""Bulk reads and writes of alerts, and their retention."""

from __future__ import annotations

import json
from collections.abc import Iterable
from datetime import datetime

from django.db import connection as database
from django.db.models import Count, Exists, OuterRef, Q, QuerySet, TextField
from django.db.models.functions import Cast

from apps.core.locks import advisory_lock
from apps.detection.models import Alert, AlertRule
from apps.incidents.models import Incident
from apps.providers.models import Connection
from apps.timeline.audit_log import get_subject_kind
from apps.timeline.models import Event

BATCH_SIZE = 2000
MAX_ALERTS_WITHOUT_INCIDENT = 50_000  # per connection
# bulk_update() builds a CASE branch for each row, which is too slow for thousands. The paging task writes the last two
# columns concurrently, so they are passed only when a page was just scheduled.
UPDATE_SQL = """
UPDATE detection_alert AS alert
SET title = new.title, labels = new.labels, url = new.url, rule_id = new.rule_id, environment_id = new.environment_id,
    incident_id = new.incident_id, outcome = new.outcome, mismatch = new.mismatch, suppressed_by = new.suppressed_by,
    last_received_at = new.last_received_at, changed_at = new.changed_at, began_at = new.began_at,
    ended_at = new.ended_at, reported_at = new.reported_at, observed_at = new.observed_at, resumes_at = new.resumes_at,
    page_due_at = COALESCE(new.page_due_at, alert.page_due_at), paged_at = COALESCE(new.paged_at, alert.paged_at)
FROM jsonb_populate_recordset(NULL::detection_alert, %s::jsonb) AS new
WHERE alert.id = new.id
"""
PAGING_FIELDS = ("page_due_at", "paged_at")
COLUMNS = {field.attname for field in Alert._meta.concrete_fields}


def lock_alerts(connection: Connection) -> None:
    """Block other changes to the connection's alerts until the transaction ends."""
    advisory_lock(f"alerts:{connection.pk}")


def lock_and_load(connection: Connection, *, keys: Iterable[str], series: Iterable[str] = ()) -> dict[str, Alert]:
    """Return the newest alert for each key, and the firing alerts of `series`. Takes the connection's advisory lock."""
    lock_alerts(connection)
    is_requested = Q(key__in=list(keys)) | Q(series__in=list(series), ended_at=None)
    rows = Alert.objects.filter(is_requested, connection=connection).defer(*PAGING_FIELDS)
    # An alert that is still firing has no `ended_at`. Postgres sorts NULL first in descending order, so that row wins.
    newest = rows.order_by("key", "-ended_at", "-received_at").distinct("key")
    alerts = {row.key: row for row in newest}
    incidents = Incident.objects.in_bulk({row.incident_id for row in alerts.values() if row.incident_id})
    rules = AlertRule.objects.in_bulk({row.rule_id for row in alerts.values() if row.rule_id})
    for row in alerts.values():
        row.stored_values = _get_values(row)  # lets `save` detect what changed
        row.rule = rules.get(row.rule_id)
        incident = incidents.get(row.incident_id)
        if incident:
            # An alert that was stored during a merge can still point to the merged incident.
            row.incident = incident.merged_into or incident
    return alerts


def save(rows: Iterable[Alert], received_at: datetime) -> None:
    """Insert the new alerts and update the others. Most are plain repeats, which change only `last_received_at`."""
    new_rows = []
    repeated_ids = []
    updates = []
    for row in rows:
        if row.stored_values is None:  # not loaded from the database
            new_rows.append(row)
            continue
        values = _get_values(row)
        values_if_repeated = {**row.stored_values, "last_received_at": received_at}
        if values == values_if_repeated:
            repeated_ids.append(row.pk)
        else:
            updates.append(values)
    Alert.objects.filter(pk__in=repeated_ids).update(last_received_at=received_at)
    if updates:
        with database.cursor() as cursor:
            cursor.execute(UPDATE_SQL, [json.dumps(updates, default=str)])
    Alert.objects.bulk_create(new_rows, batch_size=BATCH_SIZE)


def _get_values(row: Alert) -> dict[str, object]:
    """Return the loaded or assigned columns."""
    return {name: value for name, value in vars(row).items() if name in COLUMNS}


def get_expired_without_incident(before: datetime) -> QuerySet[Alert]:
    """Return the alerts without an incident that were last received before the cutoff or exceed the limit."""
    alerts = Alert.objects.filter(incident=None).order_by()
    is_expired = Q(last_received_at__lt=before)
    counts = alerts.values_list("connection").annotate(count=Count("pk"))
    for connection_id, _ in counts.filter(count__gt=MAX_ALERTS_WITHOUT_INCIDENT):
        newest_first = alerts.filter(connection=connection_id).order_by("-last_received_at")
        excess_ids = newest_first.values("pk")[MAX_ALERTS_WITHOUT_INCIDENT:]
        is_expired |= Q(pk__in=excess_ids)
    return alerts.filter(is_expired)


def get_expired_with_incident(before: datetime) -> QuerySet[Alert]:
    """Return the alerts that were last received, and whose incident was resolved, before the cutoff.

    An alert that an audit event refers to is kept, because the alert's environment decides who may see that event.
    """
    audit_events = Event.objects.filter(
        organisation=OuterRef("organisation"),
        subject_kind=get_subject_kind(Alert),
        subject_id=Cast(OuterRef("pk"), TextField()),
    )
    return Alert.objects.filter(~Exists(audit_events), last_received_at__lt=before, incident__resolved_at__lt=before)
