"""An organisation's simulated time series: request counters by status, and a duration histogram."""

import math
import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial

from apps.providers.simulation.organisations import get_organisation
from apps.providers.simulation.site_metrics import MinuteStats, iter_minutes
from apps.providers.simulation.world import World

SECONDS_PER_DAY = 86_400
BUCKETS = (0.05, 0.1, 0.2, 0.3, 0.5, 0.75, 1.0, 2.5, math.inf)  # seconds
P95_QUANTILE = 0.95


@dataclass(frozen=True)
class QueryContext:
    """The organisation and the instant (epoch seconds) that a query is evaluated for."""

    world: World
    slug: str
    timestamp: float

    def shifted_back(self, seconds: float) -> "QueryContext":
        """Return the same context `seconds` earlier."""
        return QueryContext(self.world, self.slug, self.timestamp - seconds)

    def get_window_minutes(self, window_seconds: float) -> list[MinuteStats]:
        """Return the complete minutes in the window that ends at this instant."""
        until = self.timestamp // 60 * 60
        return list(iter_minutes(self.world, self.slug, until - window_seconds, until))

    def get_minutes_since_midnight(self) -> list[MinuteStats]:
        """Return every complete minute since midnight, when the counters reset."""
        minute_start = self.timestamp // 60 * 60
        return self.get_window_minutes(minute_start % SECONDS_PER_DAY)


@dataclass(frozen=True)
class Series:
    """A series' labels, including its name, and either a per-minute counter `increment` or a `gauge_value`."""

    labels: dict[str, str]
    increment: Callable[[MinuteStats], float]
    gauge_value: float | None = None


def iter_series(context: QueryContext) -> Iterator[Series]:
    """Yield the organisation's simulated series: `up`, request counters by status, and a duration histogram.

    A counter is defined by a function that returns its increment for one minute of simulated traffic.
    """
    service = get_organisation(context.slug).project_name
    common_labels = {"job": service, "service": service, "instance": f"{service}:8080"}
    yield Series({"__name__": "up", **common_labels}, increment=lambda minute: 0.0, gauge_value=1.0)

    status_label = context.world.settings("prometheus")["status_label"]
    for code, increment in (("200", _count_successes), ("500", _count_failures)):
        yield Series({"__name__": "http_requests_total", **common_labels, status_label: code}, increment)

    name = "http_request_duration_seconds"
    yield Series({"__name__": f"{name}_count", **common_labels}, _count_requests)
    for le in BUCKETS:
        le_label = "+Inf" if le == math.inf else str(le)  # Prometheus 3 writes bounds as "1.0", not "1"
        yield Series({"__name__": f"{name}_bucket", **common_labels, "le": le_label}, partial(_count_within_bucket, le))


def select_series(context: QueryContext, name: str, matchers: Iterable[tuple[str, str, str]]) -> list[Series]:
    """Return the series named `name` (any, if empty) that satisfy every (label, operator, value) matcher."""
    predicates: dict[str, Callable[[str, str], bool]] = {
        "=": lambda value, expected: value == expected,
        "!=": lambda value, expected: value != expected,
        "=~": lambda value, expected: bool(re.fullmatch(expected, value)),
        "!~": lambda value, expected: not re.fullmatch(expected, value),
    }

    def is_selected(labels: dict[str, str]) -> bool:
        if name and labels["__name__"] != name:
            return False
        return all(predicates[operator](labels.get(label, ""), expected) for label, operator, expected in matchers)

    return [series for series in iter_series(context) if is_selected(series.labels)]


def _count_successes(minute: MinuteStats) -> float:
    return minute.requests - minute.failures


def _count_failures(minute: MinuteStats) -> float:
    return minute.failures


def _count_requests(minute: MinuteStats) -> float:
    return minute.requests


def _count_within_bucket(le: float, minute: MinuteStats) -> float:
    """Return how many of the minute's requests took at most `le` seconds.

    Durations are uniform up to the p95, and the rest are uniform between the p95 and twice the p95.
    """
    p95 = minute.p95_ms / 1000
    if le <= p95:
        fraction = P95_QUANTILE * le / p95
    else:
        tail_fraction = (1 - P95_QUANTILE) * (le - p95) / p95
        fraction = min(1.0, P95_QUANTILE + tail_fraction)
    return minute.requests * fraction
