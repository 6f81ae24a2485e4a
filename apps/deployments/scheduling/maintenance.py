"""Finds the announced maintenance that suppresses an environment's alerts."""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db.models import F, QuerySet

from apps.core.array_lookups import EqualsAny
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Environment

MAINTENANCE = "status_component__maintenance_links__maintenance"  # reverse relations from the communications app


def find_maintenance(environment_ids: Collection[UUID], now: datetime) -> dict[UUID, str]:
    """Return the title of the maintenance in progress, for those of the environments that have one."""
    return dict(_fetch_titles(list(environment_ids), now)) if environment_ids else {}


@compiled_query
def _fetch_titles(environment_ids: list[UUID], now: datetime) -> QuerySet[Any, tuple[UUID, str]]:
    # MAINTENANCE is the lookup path to the scheduled maintenance. If several overlap, the last one to end wins.
    environments = Environment.objects.filter(EqualsAny("pk", environment_ids)).annotate(
        title=F(f"{MAINTENANCE}__title"),
        starts_at=F(f"{MAINTENANCE}__starts_at"),
        ends_at=F(f"{MAINTENANCE}__ends_at"),
        cancelled_at=F(f"{MAINTENANCE}__cancelled_at"),
    )
    in_progress = environments.filter(cancelled_at=None, starts_at__lte=now, ends_at__gt=now)
    return in_progress.order_by("ends_at").values_list("pk", "title")
