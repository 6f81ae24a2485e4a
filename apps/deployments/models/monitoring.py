"""An environment's monitoring settings: the stored part of its definition of healthy. See `apps.health`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import timedelta

DEFAULT_INTERVAL_SECONDS = 10
MIN_INTERVAL_SECONDS = 2
MAX_INTERVAL_SECONDS = 3600
IDLE_INTERVAL = timedelta(hours=6)  # between the routine reads of an environment whose checks are not continuous
DEFAULT_ERROR_THRESHOLD_PERCENT = 1.0
MAX_WARM_UP_SECONDS = 3600
MAX_PATHS = 10
MAX_PATH_LENGTH = 300
MAX_REQUIRED_TEXT_LENGTH = 200
UNCONFIRMED_PATHS_KEY = "unconfirmed_paths"  # in `probe_settings`, only while there are any
SECONDS_PER_DAY = 24 * 60 * 60
PREVIOUS_THRESHOLD_KEY = "previous_error_threshold_percent"  # in the details of an audit event that changed it
MONITORING_SOURCE = "monitoring"  # in the `sources` of an audit event, if these settings changed


@dataclass(frozen=True)
class Monitoring:
    """What is requested, how often, and how many failures are acceptable.

    - `paths`: if empty, the version endpoint is requested, or else the home page.
    - `required_text`: what a path's response must contain.
    - `unconfirmed_paths`: those on which the required text has not been found yet. It may have a typo, so its absence
      is not a failure.
    - `warm_up_seconds`: how long a new release may take to start before it is judged.
    - `is_static`: the site consists of static files, so a response from a cache shows the release too.
    - `is_continuous`: if False, synthetic checks run only around releases and incidents.
    - `header_names`: the secret headers, each after its path if it has one. `MonitoringHeaders` has their values.
    """

    paths: tuple[str, ...] = ()
    interval_seconds: float = DEFAULT_INTERVAL_SECONDS
    error_threshold_percent: float = DEFAULT_ERROR_THRESHOLD_PERCENT
    warm_up_seconds: int = 0
    is_static: bool = False
    is_continuous: bool = True
    requests_per_path: int = 1  # in each round
    header_names: tuple[str, ...] = ()
    required_text: Mapping[str, str] = field(default_factory=dict)
    unconfirmed_paths: tuple[str, ...] = ()

    @classmethod
    def from_stored(cls, probe: Mapping[str, object], error_threshold_percent: float) -> Monitoring:
        """Read `Environment.probe_settings`. An invalid value, which earlier versions accepted, gives the default."""
        interval_seconds = _get_number(probe, "every_seconds", DEFAULT_INTERVAL_SECONDS)
        required_text = probe.get("required_text")
        return cls(
            paths=_get_strings(probe, "paths"),
            interval_seconds=min(max(interval_seconds, MIN_INTERVAL_SECONDS), MAX_INTERVAL_SECONDS),
            error_threshold_percent=error_threshold_percent,
            warm_up_seconds=int(_get_number(probe, "warm_up_seconds", 0)),
            is_static=probe.get("static") is True,
            is_continuous=probe.get("continuous") is not False,
            requests_per_path=max(int(_get_number(probe, "times", 1)), 1),
            header_names=_get_strings(probe, "header_names"),
            required_text=required_text if isinstance(required_text, dict) else {},
            unconfirmed_paths=_get_strings(probe, UNCONFIRMED_PATHS_KEY),
        )

    @property
    def rounds_per_day(self) -> int:
        """How many rounds continuous checks send in a day."""
        return round(SECONDS_PER_DAY / self.interval_seconds)

    def to_stored(self) -> dict[str, object]:
        """Return the value of `Environment.probe_settings`. The error threshold has its own column."""
        return {
            "paths": list(self.paths),
            "every_seconds": self.interval_seconds,
            "warm_up_seconds": self.warm_up_seconds,
            "static": self.is_static,
            "continuous": self.is_continuous,
            "times": self.requests_per_path,
            "header_names": list(self.header_names),
            "required_text": dict(self.required_text),
            **({UNCONFIRMED_PATHS_KEY: list(self.unconfirmed_paths)} if self.unconfirmed_paths else {}),
        }


@dataclass(frozen=True)
class MonitoredPath:
    """A path as entered, with its required text, or "" for none."""

    path: str
    contains: str


@dataclass(frozen=True)
class MonitoringChange:
    """New monitoring settings, as entered. None keeps a setting. `headers` replaces all the secret headers.

    `required_text` replaces the text of all paths, and a `MonitoredPath` then sets its own.
    """

    paths: Sequence[str | MonitoredPath] | None = None
    interval_seconds: float | None = None
    error_threshold_percent: float | None = None
    warm_up_seconds: int | None = None
    is_static: bool | None = None
    is_continuous: bool | None = None
    requests_per_path: int | None = None
    headers: Mapping[str, str] | None = field(default=None, repr=False)
    required_text: Mapping[str, str] | None = None
    notifies_outages: bool | None = None


def _get_strings(probe: Mapping[str, object], key: str) -> tuple[str, ...]:
    values = probe.get(key)
    return tuple(value for value in values if isinstance(value, str)) if isinstance(values, list) else ()


def _get_number(probe: Mapping[str, object], key: str, default: float) -> float:
    value = probe.get(key)
    return value if isinstance(value, int | float) else default
