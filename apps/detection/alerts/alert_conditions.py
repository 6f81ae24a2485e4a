"""Writes the conditions of the kind `alert`: one for each environment and connection with firing alerts."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict
from datetime import datetime, timedelta
from typing import Any

from django.db.models import Count, F, Max, Min, Q, QuerySet

from apps.deployments.models import Environment
from apps.detection.models import Alert, AlertOutcome
from apps.health.conditions import AlertFigures, Lapse, Sighting, record_conditions
from apps.health.models import Condition, ConditionKind
from apps.providers.models import Connection

MAX_SILENCE = timedelta(days=1)  # after its incident is resolved; the message that it ended can be lost


def record_alerts(connection: Connection, at: datetime) -> None:
    """Store the connection's firing alerts as conditions. The caller holds `alert_storage.lock_alerts`."""
    subject = str(connection.pk)
    alerts = _filter_firing(at).filter(connection=connection, environment__isnull=False)
    totals = (Min("title"), Count("pk"), Min("received_at"), Max("last_received_at"))
    rows: Iterable[Any] = alerts.values_list("environment").annotate(*totals)
    sightings = {
        environment_id: [Sighting(subject, since, asdict(AlertFigures(title, count)), seen_at)]
        for environment_id, title, count, since, seen_at in rows
    }
    stored = Condition.objects.filter(kind=ConditionKind.ALERT, subject=subject, until=None)
    for environment_id, (sighting,) in sightings.items():  # one that has lapsed is not continued
        stored.filter(environment=environment_id, last_seen_at__lt=sighting.since - MAX_SILENCE).update(
            until=F("last_seen_at")
        )
    for environment in Environment.objects.filter(Q(pk__in=list(sightings)) | Q(pk__in=stored.values("environment"))):
        record_conditions(environment, ConditionKind.ALERT, sightings.get(environment.pk, []), at, prefix=subject)


def iter_abandoned_alerts(conditions: Sequence[Condition], now: datetime) -> Iterator[Lapse]:
    """Yield the conditions whose alerts were deleted, lost their connection, or are silent after a resolution."""
    open_conditions = [condition for condition in conditions if condition.is_open]
    alerts = _filter_firing(now).filter(environment__in={condition.environment_id for condition in open_conditions})
    sources = alerts.values_list("environment", "connection")
    firing = {(environment_id, str(connection_id)) for environment_id, connection_id in sources.distinct()}
    for condition in open_conditions:
        if (condition.environment_id, condition.subject) not in firing:
            yield Lapse(condition, condition.last_seen_at)


def _filter_firing(now: datetime) -> QuerySet[Alert]:
    alerts = Alert.objects.firing().filter(connection__removed_at=None)
    alerts = alerts.exclude(incident__resolved_at__isnull=False, last_received_at__lt=now - MAX_SILENCE)
    return alerts.exclude(outcome=AlertOutcome.MONITORING_FAILURE).order_by()
