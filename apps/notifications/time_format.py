"""Formats times for messages in the organisation's time zone, with the date because they are read later."""

from __future__ import annotations

from datetime import datetime

from django.utils import timezone

from apps.accounts.models import Organisation, get_organisation_time_zone


def format_local_time(organisation: Organisation, timestamp: datetime) -> str:
    """Format a timestamp as, for example, `19 Aug 2026, 09:00 AEST`."""
    local_time = timezone.localtime(timestamp, get_organisation_time_zone(organisation))
    zone_name = f"{local_time:%Z}"
    if zone_name[:1] in "+-":  # a zone without an abbreviation is named by its offset, such as "+04"
        zone_name = f"UTC{zone_name}"
    return f"{local_time.day} {local_time:%b %Y, %H:%M} {zone_name}"
