"""Per-minute request metrics for a simulated site, derived from the release that hosting serves.

While a broken release is live, about one request in eight fails and latency is high. Both recover after a rollback, one
alias at a time. History is derived from the same state, so a window that starts before the rollback still contains its
errors. The site's control actions (`rise`, `fall`, `silence`, `speak`) override the model.
"""

import math
import zlib
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from rollback_portal.simulators.server.world import State, World

from . import traffic
from .organisations import Organisation, find_organisation, get_organisation
from .timestamps import format_iso_seconds
from .vercel_records import Alias

MINUTE, HOUR = 60, 3600
BASE_REQUESTS_PER_MINUTE = 240
MAX_EXTRA_REQUESTS_PER_MINUTE = 40  # varies by the hour
HEALTHY_ERROR_PERCENT = 0.4
BROKEN_ERROR_PERCENT = 12.0  # when a broken release serves every alias
HEALTHY_P95_MS, BROKEN_P95_MS = 180.0, 470.0
ALERT_ERROR_RATE = 0.05  # fraction of requests
REQUESTS_PER_USER = 12


@dataclass(frozen=True)
class MinuteStats:
    """Metrics for the minute that begins at `start` (epoch seconds)."""

    start: int
    requests: int
    failures: int
    p95_ms: float

    @property
    def unique_users(self) -> int:
        """The number of distinct users."""
        return math.ceil(self.requests / REQUESTS_PER_USER)

    @property
    def failed_sessions(self) -> int:
        """The number of users who gave up. A user retries after a single failure."""
        return min(self.failures // 4, self.unique_users)


def iter_minutes(
    world: World, slug: str, since: float, until: float, *, include_partial: bool = False
) -> Iterator[MinuteStats]:
    """Yield stats for each complete minute that starts in [`since`, `until`), except during a simulated data gap.

    Times are in epoch seconds. `include_partial` adds the elapsed part of the current minute.
    """
    now = world.now()
    first_minute = math.ceil(since / MINUTE) * MINUTE
    last_second = int(min(until, now))
    for start in range(first_minute, last_second + 1, MINUTE):
        if start >= until:
            return
        elapsed_fraction = min(1.0, (now - start) / MINUTE)
        if elapsed_fraction < 1.0 and not include_partial:
            continue
        if not is_silenced(world, slug, start):
            yield compute_minute(world, slug, start, elapsed_fraction)


def is_silenced(world: World, slug: str, timestamp: float) -> bool:
    """Return True if the site reports no metrics at `timestamp`."""
    return _find_active_override(world, "silences", slug, timestamp) is not None


def compute_minute(world: World, slug: str, start: int, elapsed_fraction: float = 1.0) -> MinuteStats:
    """Return the site's metrics for the minute at `start`, of which `elapsed_fraction` has passed.

    They lie between the healthy and the broken values, by the share of domains that serve a broken release. A spike
    that was forced through the control API overrides them.
    """
    broken_fraction = get_broken_fraction(world, get_site_owner(world, slug), start)
    forced_spike = _find_active_override(world, "rises", slug, start)
    error_percent = HEALTHY_ERROR_PERCENT + (BROKEN_ERROR_PERCENT - HEALTHY_ERROR_PERCENT) * broken_fraction
    p95 = HEALTHY_P95_MS + (BROKEN_P95_MS - HEALTHY_P95_MS) * broken_fraction
    if forced_spike:
        error_percent = forced_spike["percent"]
        p95 = forced_spike["p95_ms"] or p95

    extra_requests = _deterministic_noise(slug, start, "requests") * MAX_EXTRA_REQUESTS_PER_MINUTE
    requests = int((BASE_REQUESTS_PER_MINUTE + extra_requests) * elapsed_fraction)
    failures = round(requests * error_percent / 100)
    p95_jitter = 0.97 + 0.06 * _deterministic_noise(slug, start, "p95")  # ±3%
    return MinuteStats(start, requests, failures, round(p95 * p95_jitter, 1))


def build_error_rate_alert(world: World, slug: str) -> dict[str, Any]:
    """Return the site's alert in Alertmanager's format. It fires while the latest error rate is too high."""
    current_minute = world.now() // MINUTE * MINUTE
    hour_ago = current_minute - HOUR
    failing_minutes = [
        minute.start
        for minute in iter_minutes(world, slug, hour_ago, current_minute)
        if minute.failures > minute.requests * ALERT_ERROR_RATE
    ]

    # Without a failure in the last hour, report an alert that was resolved an hour ago.
    firing = False
    started_at = hour_ago
    ended_at = hour_ago
    if failing_minutes:
        started_at = _find_streak_start(failing_minutes)
        ended_at = failing_minutes[-1] + MINUTE
        firing = ended_at >= current_minute  # the last complete minute was failing

    labels = {"alertname": "HighErrorRate", "service": get_site_owner(world, slug).project_name, "severity": "critical"}
    slug_hash = zlib.crc32(slug.encode())
    service_hash = zlib.crc32(labels["service"].encode())
    return {
        "status": "firing" if firing else "resolved",
        "labels": labels,
        "annotations": {"summary": "Error rate above 5%"},
        "startsAt": format_iso_seconds(started_at),
        "endsAt": "0001-01-01T00:00:00Z" if firing else format_iso_seconds(ended_at),  # Go's zero time: not ended
        "generatorURL": "http://prometheus.example:9090/graph",
        "fingerprint": f"{slug_hash:08x}{service_hash:08x}",
    }


def _find_streak_start(failing_minutes: list[int]) -> int:
    """Return the start of the last run of consecutive failing minutes."""
    streak_start = failing_minutes[-1]
    while streak_start - MINUTE in failing_minutes:
        streak_start -= MINUTE
    return streak_start


def get_broken_fraction(world: World, organisation: Organisation, timestamp: float) -> float:
    """Return the fraction (0 to 1) of the organisation's domains (aliases) with a broken release at `timestamp`."""
    state = world.state("vercel")
    project = state["projects"][organisation.project]
    # Simulated state advances only when it is read, so catch up first.
    traffic.finish_builds(state, world.now_ms())
    traffic.apply_due_moves(project, world.now_ms())
    aliases = list(project["aliases"].values())
    if not aliases:
        return 0.0
    broken_aliases = [alias for alias in aliases if _serves_broken_release(state, alias, timestamp * 1000)]
    return len(broken_aliases) / len(aliases)


def _serves_broken_release(state: State, alias: Alias, at_ms: float) -> bool:
    """Return True if the domain (alias) served a broken release at `at_ms`.

    After a domain is reassigned, visitors get its previous deployment ("before") until the CDN's delay has passed.
    """
    edge_delay_ms = state["simulation"]["edge_delay_seconds"] * 1000
    has_propagated = at_ms >= alias["moved_at"] + edge_delay_ms
    deployment_id = alias["deployment"] if has_propagated else alias["before"]
    deployment = state["deployments"].get(deployment_id)
    if not deployment or not deployment["broken"]:
        return False
    # A domain stores no older history, so `at_ms` may be from before this deployment went live.
    promoted_ms: int = deployment["promoted_at"] or 0
    return at_ms >= promoted_ms


def get_site_owner(world: World, slug: str) -> Organisation:
    """Return the organisation that a site belongs to. Raises LookupError."""
    return find_organisation(world.state("site"), slug) or get_organisation(slug)


def _find_active_override(world: World, kind: str, slug: str, timestamp: float) -> dict[str, Any] | None:
    """Return the latest forced error spike ("rises") or data gap ("silences") active at `timestamp`, or None."""
    overrides: list[dict[str, Any]] = world.state("site").get(kind, {}).get(slug, [])
    for override in reversed(overrides):
        ends_at = override["until"] or math.inf
        if override["from"] <= timestamp < ends_at:
            return override
    return None


def _deterministic_noise(slug: str, start: int, metric: str) -> float:
    """Return a deterministic pseudo-random number in [0, 1) that changes every hour."""
    return zlib.crc32(f"{slug}:{start // HOUR}:{metric}".encode()) % 1000 / 1000


def start_override(world: World, kind: str, params: dict[str, Any], **fields: object) -> dict[str, object]:
    """Override an organisation's site metrics from `since_minutes` ago (default: now) until further notice.

    `kind` is "rises" for a forced error spike, or "silences" for missing data. `fields` are stored with the override.
    """
    slug = get_site_owner(world, str(params["organisation"])).slug
    since = world.now() - MINUTE * float(params.get("since_minutes", 0))
    minute_start = since - since % MINUTE
    override = {"from": minute_start, "until": None, **fields}
    overrides_by_slug = world.state("site").setdefault(kind, {})
    overrides_by_slug.setdefault(slug, []).append(override)
    return override


def end_overrides(world: World, kind: str, params: dict[str, object]) -> dict[str, object]:
    """End an organisation's forced error spikes ("rises") or data gaps ("silences") at the start of this minute."""
    overrides_by_slug = world.state("site").get(kind, {})
    overrides = overrides_by_slug.get(params["organisation"], [])
    active_overrides = [override for override in overrides if override["until"] is None]
    for override in active_overrides:
        override["until"] = world.now() - world.now() % MINUTE
    return {"ended": len(active_overrides)}


def start_error_spike(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Control action {organisation, percent, p95_ms?, since_minutes?}: force this error rate."""
    return start_override(
        world, "rises", params, percent=float(params["percent"]), p95_ms=float(params.get("p95_ms", 0))
    )


def end_error_spike(world: World, params: dict[str, object]) -> dict[str, object]:
    """Control action {organisation}: end all forced error rates."""
    return end_overrides(world, "rises", params)


def stop_reporting(world: World, params: dict[str, object]) -> dict[str, object]:
    """Control action {organisation, since_minutes?}: report no metrics, as if monitoring were broken."""
    return start_override(world, "silences", params)


def resume_reporting(world: World, params: dict[str, object]) -> dict[str, object]:
    """Control action {organisation}: resume reporting metrics."""
    return end_overrides(world, "silences", params)


CONTROL_ACTIONS = {
    "rise": start_error_spike,
    "fall": end_error_spike,
    "silence": stop_reporting,
    "speak": resume_reporting,
}
