"""The days after the upgrade to 0.8.0, in which `doctor` asks for one-off reviews and new retention rules wait."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta

from django.db import connection

from apps.core.clock import database_now

DURATION = timedelta(days=14)
MARKER_MIGRATION = ("notifications", "0003_channel_failures")  # first released in 0.8.0


@dataclass(frozen=True)
class UpgradePeriod:
    started_at: datetime
    ends_at: datetime


def get_upgrade_period() -> UpgradePeriod | None:
    """Return the period unless it has ended. A new installation has one too, but no data from before it."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT applied FROM django_migrations WHERE app = %s AND name = %s", MARKER_MIGRATION)
        (applied_at,) = cursor.fetchone()
    period = UpgradePeriod(applied_at, applied_at + DURATION)
    return period if database_now() < period.ends_at else None
