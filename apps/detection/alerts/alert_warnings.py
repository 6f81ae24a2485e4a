"""Keeps an environment with a firing alert from being shown as healthy."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db.models import Count, Min, QuerySet

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Environment
from apps.detection.models import Alert, AlertOutcome
from apps.health.status import HealthWarning
from apps.health.warning_kinds import WarningKind

MAX_SILENCE = timedelta(days=1)  # after its incident is resolved; the message that it ended can be lost


def iter_warnings(environments: Collection[Environment], now: datetime) -> Iterator[tuple[UUID, HealthWarning]]:
    """Yield a warning for each environment with firing alerts. A removed connection can no longer resolve its own."""
    for pk, title, count in _count_firing_alerts([environment.pk for environment in environments], now - MAX_SILENCE):
        text = f"Alert “{title}” is firing" if count == 1 else f"Alert “{title}” and {count - 1:,} more are firing"
        yield pk, HealthWarning(WarningKind.ALERT_FIRING, text)


@compiled_query
def _count_firing_alerts(environment_ids: list[UUID], cutoff: datetime) -> QuerySet[Alert, Any]:
    alerts = Alert.objects.firing().filter(match_ids("environment", environment_ids), connection__removed_at=None)
    alerts = alerts.exclude(incident__resolved_at__isnull=False, last_received_at__lt=cutoff)
    alerts = alerts.exclude(outcome=AlertOutcome.MONITORING_FAILURE).order_by()
    return alerts.values_list("environment").annotate(Min("title"), Count("pk"))
