"""With preboot, the replaced web dynos keep all requests for some minutes, although the API no longer lists them.

Heroku does not report the handover, so it is timed. It takes the app's boot timeout, by default 1 minute, plus 2
minutes. Sources: "Preboot" and changelog item 1121 in the Dev Center.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Enum, auto

from rollback_portal.adapters.heroku.client import Json, fetch_range, get_app_path
from rollback_portal.sdk.api_client import AccessDeniedError, require_timestamp
from rollback_portal.sdk.contract import ConnectionConfig

USUAL_HANDOVER_TIME = timedelta(minutes=3)
MAX_HANDOVER_TIME = timedelta(minutes=5, seconds=30)  # for a boot timeout of 3 minutes, with a margin
MAX_RELEASE_PHASE_TIME = timedelta(hours=1)
FEATURE_RANGE = "id ..; max=1000"


class Preboot(Enum):
    """Whether an app uses preboot."""

    ON = auto()
    OFF = auto()
    UNKNOWN = auto()  # the token cannot read the app's features


@dataclass(frozen=True)
class Handover:
    """Requests may not reach the current release yet. `serving_id` is the release that gets them, or "" if unknown."""

    serving_id: str = ""


def fetch_preboot(access: ConnectionConfig) -> Preboot:
    """Read the app's preboot feature. Raises ProviderError, unless access is denied."""
    try:
        features = fetch_range(access, f"{get_app_path(access)}/features", "The app's features", FEATURE_RANGE).items
    except AccessDeniedError:
        return Preboot.UNKNOWN
    is_enabled = any(feature["name"] == "preboot" and feature["enabled"] for feature in features)
    return Preboot.ON if is_enabled else Preboot.OFF


def find_handover(
    access: ConnectionConfig, releases: Sequence[Json], dynos: Sequence[Json], now: datetime
) -> Handover | None:
    """Return a `Handover` if an older release may still get the traffic, or None. `releases` is newest first.

    With Heroku's preboot feature, the old dynos keep serving for some minutes after the new ones have started.
    """
    current = next((release for release in releases if release["current"]), None)
    web_dynos = [dyno for dyno in dynos if dyno["type"] == "web"]
    if current is None or not web_dynos:
        return None
    if now - _get_boot_time(current, web_dynos) >= MAX_HANDOVER_TIME:
        return None
    preboot = fetch_preboot(access)
    if preboot is Preboot.OFF:
        return None

    older_releases = releases[releases.index(current) + 1 :]
    previous = next((release for release in older_releases if release["status"] == "succeeded"), None)
    if previous is None or preboot is Preboot.UNKNOWN:
        return Handover()  # it is unknown which release is serving
    released_at = _get_release_time(current)
    previous_had_taken_over = released_at - _get_release_time(previous) >= MAX_HANDOVER_TIME
    is_too_early_to_switch = now - released_at < USUAL_HANDOVER_TIME
    is_previous_serving = previous_had_taken_over and is_too_early_to_switch
    return Handover(serving_id=previous["id"]) if is_previous_serving else Handover()


def _get_release_time(release: Json) -> datetime:
    return require_timestamp(release["updated_at"], "Heroku")


def _get_boot_time(release: Json, web_dynos: Sequence[Json]) -> datetime:
    """Return when the release's web dynos started, which is after its release phase."""
    released_at = _get_release_time(release)
    booted_at = min(require_timestamp(dyno["created_at"], "Heroku") for dyno in web_dynos)
    is_later_restart = booted_at - released_at > MAX_RELEASE_PHASE_TIME
    return released_at if is_later_restart else max(released_at, booted_at)
