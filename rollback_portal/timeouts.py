"""The setting that lengthens the portal's own time limits on a slow machine. Read by the launcher and by Django."""

import os

MAX_TIMEOUT_SCALE = 20


def get_timeout_scale() -> int:
    """Return the factor for start-up and database time limits. Raises ValueError if the setting is invalid."""
    #: PORTAL_TIMEOUT_SCALE [operations]: Multiplies the time limits for starting the portal and for its database
    #: connections, locks and queries. Raise it, up to 20, on a machine that is too slow for them. It also takes that
    #: much longer to notice a hung database or transaction. Steps and provider calls keep their timeouts. Default: `1`.
    value = os.environ.get("PORTAL_TIMEOUT_SCALE", "").strip() or "1"
    if not value.isdecimal() or not 1 <= int(value) <= MAX_TIMEOUT_SCALE:
        raise ValueError(
            f"Invalid PORTAL_TIMEOUT_SCALE value {value}: expected a whole number from 1 to {MAX_TIMEOUT_SCALE}."
        )
    return int(value)
