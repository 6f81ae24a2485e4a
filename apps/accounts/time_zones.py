"""An organisation's time zone."""

from __future__ import annotations

from zoneinfo import ZoneInfo

from apps.accounts.models import Organisation
from apps.core.time_zones import get_zone_names


def get_organisation_time_zone(organisation: Organisation) -> ZoneInfo:
    """Return the organisation's time zone, or UTC if it is not available on this host."""
    return ZoneInfo(organisation.time_zone if organisation.time_zone in get_zone_names() else "UTC")
