"""Time zone names, read from disk once per process."""

from functools import cache
from zoneinfo import ZoneInfo, available_timezones


@cache
def get_zone_names() -> frozenset[str]:
    """Return the names of all time zones available on this host."""
    return frozenset(available_timezones())


def find_zone(name: str) -> ZoneInfo | None:
    """Return the zone with this IANA name, if any. "localtime" is excluded because it differs between machines."""
    return ZoneInfo(name) if name in get_zone_names() and name != "localtime" else None


def list_selectable_zones() -> list[str]:
    """Return the regional zones that a form offers."""
    return sorted(zone for zone in get_zone_names() if "/" in zone and not zone.startswith(("Etc/", "posix")))
