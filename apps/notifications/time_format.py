"""Formats times for messages in the organisation's time zone, with the date unless it is today."""

from __future__ import annotations

from datetime import datetime

from django.utils import timezone

from apps.accounts.models import Organisation, get_organisation_time_zone


def format_local_time(organisation: Organisation, timestamp: datetime) -> str:
    """Format a timestamp as, for example, `14:30 AEST` or `19 Aug, 09:00 AEST`."""
    zone = get_organisation_time_zone(organisation)
    local_time = timezone.localtime(timestamp, zone)
    is_today = local_time.date() == timezone.localtime(timezone.now(), zone).date()
    zone_name = f"{local_time:%Z}"
    if zone_name[:1] in "+-":  # a zone without an abbreviation is named by its offset, such as "+04"
        zone_name = f"UTC{zone_name}"
    time_text = f"{local_time:%H:%M} {zone_name}"
    return time_text if is_today else f"{local_time.day} {local_time:%b}, {time_text}"
