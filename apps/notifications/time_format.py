"""Formats times for messages in the organisation's time zone, with the date because they are read later."""

from __future__ import annotations

from datetime import datetime

from django.utils import timezone

from apps.accounts.models import Organisation, get_organisation_time_zone
from apps.core.local_times import format_zoned_time


def format_local_time(organisation: Organisation, timestamp: datetime) -> str:
    """Format a timestamp as, for example, `19 Aug 2026, 09:00 AEST`."""
    return format_zoned_time(timezone.localtime(timestamp, get_organisation_time_zone(organisation)))
