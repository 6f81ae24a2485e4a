"""Time zone names, read from disk once per process."""

from functools import cache
from zoneinfo import available_timezones


@cache
def get_zone_names() -> frozenset[str]:
    """Return the names of all time zones available on this host."""
    return frozenset(available_timezones())


def list_selectable_zones() -> list[str]:
    """Return the regional zones that a form offers."""
    return sorted(zone for zone in get_zone_names() if "/" in zone and not zone.startswith(("Etc/", "posix")))
