"""An environment's monitoring settings: the stored part of its definition of healthy. See `apps.health`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

DEFAULT_INTERVAL_SECONDS = 10
MIN_INTERVAL_SECONDS = 2
MAX_INTERVAL_SECONDS = 3600
DEFAULT_ERROR_THRESHOLD_PERCENT = 1.0
MONITORING_SOURCE = "monitoring"  # in the `sources` of an audit event, if these settings changed


@dataclass(frozen=True)
class Monitoring:
    """What is requested, how often, and how many failures are acceptable.

    - `paths`: if empty, the version endpoint is requested, or else the home page.
    - `warm_up_seconds`: how long a new release may take to start before it is judged.
    - `is_static`: the site consists of static files, so a response from a cache shows the release too.
    - `is_continuous`: if False, synthetic checks run only around releases and incidents.
    """

    paths: tuple[str, ...] = ()
    interval_seconds: float = DEFAULT_INTERVAL_SECONDS
    error_threshold_percent: float = DEFAULT_ERROR_THRESHOLD_PERCENT
    warm_up_seconds: int = 0
    is_static: bool = False
    is_continuous: bool = True
    requests_per_path: int = 1  # in each round

    @classmethod
    def from_stored(cls, probe: Mapping[str, object], error_threshold_percent: float) -> Monitoring:
        """Read `Environment.probe`. Earlier versions did not validate it, so an invalid value gives the default."""
        paths = probe.get("paths")
        interval_seconds = _get_number(probe, "every_seconds", DEFAULT_INTERVAL_SECONDS)
        return cls(
            paths=tuple(path for path in paths if isinstance(path, str)) if isinstance(paths, list) else (),
            interval_seconds=min(max(interval_seconds, MIN_INTERVAL_SECONDS), MAX_INTERVAL_SECONDS),
            error_threshold_percent=error_threshold_percent,
            warm_up_seconds=int(_get_number(probe, "warm_up_seconds", 0)),
            is_static=probe.get("static") is True,
            is_continuous=probe.get("continuous") is not False,
            requests_per_path=max(int(_get_number(probe, "times", 1)), 1),
        )


def _get_number(probe: Mapping[str, object], key: str, default: float) -> float:
    value = probe.get(key)
    return value if isinstance(value, int | float) else default
