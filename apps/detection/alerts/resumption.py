"""Fires an alert again if it was reported just after its resolution, and no further resolution has followed."""

from __future__ import annotations

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from apps.core.periodic_tasks import PAGING_MAX_SKIP_SECONDS, periodic_task
from apps.core.task_isolation import process_each
from apps.detection.alerts import alert_storage
from apps.detection.alerts.ingestion import ingest_alerts
from apps.detection.models import Alert
from apps.providers.models import Connection
from rollback_portal.sdk.alerts import Alert as Notification


def get_due_alerts() -> QuerySet[Alert]:
    return Alert.objects.filter(resumes_at__lte=Now(), connection__removed_at=None)


@periodic_task("resume alerts", interval_seconds=10, due=[get_due_alerts], max_skip_seconds=PAGING_MAX_SKIP_SECONDS)
def resume_alerts() -> int:
    """Return how many alerts fired again."""
    connections = Connection.objects.filter(pk__in=get_due_alerts().values("connection"))
    return sum(process_each(connections, _resume))


@transaction.atomic
def _resume(connection: Connection) -> int:
    alert_storage.lock_alerts(connection)
    due_keys = dict(get_due_alerts().filter(connection=connection).values_list("pk", "key"))
    newest = alert_storage.lock_and_load(connection, keys=due_keys.values())
    Alert.objects.filter(pk__in=due_keys).update(resumes_at=None)
    # An alert that has a newer row has fired again already.
    notifications = [_repeat_firing(row) for row in newest.values() if row.pk in due_keys]
    return len(ingest_alerts(connection, notifications))


def _repeat_firing(row: Alert) -> Notification:
    return Notification(
        row.key,
        row.title,
        fires=True,
        labels=row.labels,
        url=row.url,
        began_at=row.began_at,
        at=row.began_at,
        repeats=True,
        series=row.series,
    )
