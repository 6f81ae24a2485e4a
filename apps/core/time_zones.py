"""Time zone names, read from disk once per process."""

from datetime import datetime
from functools import cache
from zoneinfo import ZoneInfo, available_timezones


@cache
def get_zone_names() -> frozenset[str]:
    """Return the names of all time zones available on this host."""
    return frozenset(available_timezones())


def find_zone(name: str) -> ZoneInfo | None:
    """Return the zone with this IANA name, if any. "localtime" is excluded because it differs between machines."""
    return ZoneInfo(name) if name in get_zone_names() and name != "localtime" else None


def format_zone_name(local_time: datetime) -> str:
    """Return the abbreviation of the time's zone, such as `AEST`, or `UTC+04` if it has none."""
    name = f"{local_time:%Z}"
    return f"UTC{name}" if name[:1] in "+-" else name


def list_selectable_zones() -> list[str]:
    """Return the regional zones that a form offers. Lower-case paths, such as `build/etc/localtime`, are not zones."""
    return sorted(
        zone for zone in get_zone_names() if "/" in zone and zone[0].isupper() and not zone.startswith("Etc/")
    )
