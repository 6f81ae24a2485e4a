"""An organisation's simulated time series: request counters by status, and a duration histogram."""

import math
import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from functools import partial

from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.site_metrics import (
    HOUR,
    MINUTE,
    MinuteStats,
    compute_minute,
    get_site_owner,
    is_silenced,
)

COUNTER_VALUE_AT_ORIGIN = 10_000_000
BUCKETS = (0.05, 0.1, 0.2, 0.3, 0.5, 0.75, 1.0, 2.5, math.inf)  # seconds
P95_QUANTILE = 0.95


@dataclass(frozen=True)
class Series:
    """A series' labels, including its name, and a counter's per-minute `increment`. `up` has none."""

    labels: dict[str, str]
    increment: Callable[[MinuteStats], float] | None = None


@dataclass(frozen=True)
class QueryContext:
    """The organisation and the instant (epoch seconds) that a query is evaluated for."""

    world: World
    slug: str
    timestamp: float
    clock_offset: float = 0.0  # the simulated clock's lead over the client's
    minutes: dict[int, MinuteStats] = field(default_factory=dict)  # a cache for one query

    def list_scrape_times(self, offset_seconds: float, range_seconds: float) -> list[int]:
        """Return the times of the scrapes in a range, oldest first. As in Prometheus 3, it excludes its start."""
        interval = self.world.settings("prometheus")["scrape_seconds"]
        end = self.timestamp - offset_seconds
        first_scrape = (int((end - range_seconds) // interval) + 1) * interval
        return list(range(first_scrape, int(min(end, self.world.now())) + 1, interval))

    def has_sample(self, series: Series, scraped_at: int) -> bool:
        """Return False if the scrape failed, or if the restarted site had not yet created the series."""
        if series.increment is None:
            return True
        if is_silenced(self.world, self.slug, scraped_at):
            return False
        return not self._has_restarted(scraped_at) or self.get_value(series, scraped_at) > 0

    def get_value(self, series: Series, scraped_at: int) -> float:
        """Return the value that a scrape read."""
        if series.increment is None:
            return float(not is_silenced(self.world, self.slug, scraped_at))
        if self._has_restarted(scraped_at):
            return self._sum(series.increment, self.world.settings("prometheus")["restarted_at"], scraped_at)
        # Count from a recent instant, because adding up the site's whole history would be slow.
        origin = self.timestamp // HOUR * HOUR
        growth = self._sum(series.increment, origin, scraped_at) - self._sum(series.increment, scraped_at, origin)
        return COUNTER_VALUE_AT_ORIGIN + growth

    def _has_restarted(self, timestamp: float) -> bool:
        return bool(0 < self.world.settings("prometheus")["restarted_at"] <= timestamp)

    def _sum(self, increment: Callable[[MinuteStats], float], since: float, until: float) -> float:
        """Return a counter's growth in a period, or 0 if the period is empty. Each minute's traffic is even."""
        total = 0.0
        for start in range(int(since // MINUTE) * MINUTE, math.ceil(until), MINUTE):
            if start not in self.minutes:
                self.minutes[start] = compute_minute(self.world, self.slug, start)
            seconds = max(min(until, start + MINUTE) - max(since, start), 0)
            total += increment(self.minutes[start]) * seconds / MINUTE
        return total


def iter_series(context: QueryContext) -> Iterator[Series]:
    """Yield the organisation's simulated series: `up`, request counters by status, and a duration histogram.

    A counter is defined by a function that returns its increment for one minute of simulated traffic.
    """
    service = get_site_owner(context.world, context.slug).project_name
    common_labels = {"job": service, "service": service, "instance": f"{service}:8080"}
    yield Series({"__name__": "up", **common_labels})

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
