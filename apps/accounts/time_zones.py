"""Time zone names, read from disk once per process."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING
from zoneinfo import ZoneInfo, available_timezones

from apps.accounts.models import Organisation

if TYPE_CHECKING:
    from apps.accounts.models import Organisation


@cache
def get_zone_names() -> frozenset[str]:
    """Return the names of all time zones available on this host."""
    return frozenset(available_timezones())


def get_organisation_time_zone(organisation: Organisation) -> ZoneInfo:
    """Return the organisation's time zone, or UTC if it is not available on this host."""
    return ZoneInfo(organisation.time_zone if organisation.time_zone in get_zone_names() else "UTC")


SELECTABLE_ZONES = sorted(
    zone for zone in available_timezones() if "/" in zone and not zone.startswith(("Etc/", "posix"))
)
