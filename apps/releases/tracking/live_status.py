"""Read-only status of an environment's live release: which release, from which source, and how fresh."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta

from django.utils import timezone
from django.utils.dateparse import parse_datetime

from apps.core.clock import is_recent
from apps.deployments.models import (
    SOURCE_HOST,
    SOURCE_PUBLIC_URL,
    SOURCE_REGISTRATION,
    SOURCE_RUN,
    Deployment,
    Environment,
)
from apps.releases.identity.resolving import is_reported_version

MAX_CURRENT_AGE = timedelta(seconds=30)  # an older observation is shown as stale
MAX_URL_REPORT_AGE = timedelta(minutes=1)  # an older report from the public URL no longer contradicts the live release
PROPAGATION_DELAY = timedelta(minutes=1)  # after a change, some servers may still serve the old release


@dataclass(frozen=True)
class LiveStatus:
    """The release that serves an environment, as last reported by `source` at `seen_at`.

    `is_current` means it was observed within the last 30 seconds, or that a rate-limited provider's next report is not
    yet overdue, and that no switch has put it in doubt since. `percent` is its traffic share during a partial rollout.
    `warnings` describe conflicting evidence, or why the live release is unknown. `problem` is a fault that the hosting
    provider last reported in it, such as a stopped container.
    """

    release: Deployment | None
    since: datetime | None
    source: str
    seen_at: datetime | None
    is_current: bool
    is_stale: bool  # a source that is polled has stopped confirming it
    percent: float | None
    warnings: tuple[str, ...]
    problem: str
    may_be_replaced: bool  # the host is switching, or runs another release whose switch has not completed

    @property
    def is_in_doubt(self) -> bool:
        """Whether there is a reason not to state that the release is live."""
        return self.is_stale or self.may_be_replaced or bool(self.warnings)


def _was_recently_seen_live(environment: Environment, now: datetime) -> bool:
    """Return True if the live release was observed recently enough to be trusted."""
    max_age = MAX_CURRENT_AGE
    if environment.live_source == SOURCE_HOST:  # allow for the time between polls
        max_age += environment.host_state.poll_delay
    if not environment.live_seen_at:
        return False
    if environment.live_source == SOURCE_REGISTRATION:  # CI registering a release does not prove that it is live
        return False
    return is_recent(environment.live_seen_at, now, max_age)


def _may_be_replaced(environment: Environment) -> bool:
    host, live = environment.host_state, environment.live
    if live is None or host.predates(environment.live_since):
        return False
    is_other_rolling_out = environment.desired_id not in (None, live.pk)
    return bool(host.is_switching) or (is_other_rolling_out and host.live_reference not in ("", live.reference))


def get_live_status(environment: Environment, now: datetime | None = None) -> LiveStatus:
    """Return which release is live, and how and when that was seen. No query if `environment.live` is loaded."""
    now = now or timezone.now()
    host = environment.host_state
    live = environment.live
    host_name = host.host_name or "Hosting provider"
    source_labels = {
        SOURCE_HOST: host_name,
        SOURCE_PUBLIC_URL: "the public URL",
        SOURCE_RUN: "the last rollback",
        SOURCE_REGISTRATION: "the deployment registration",
    }
    traffic_percent = host.percent_by_reference.get(live.reference) if live else None

    was_seen_recently = _was_recently_seen_live(environment, now)
    may_be_replaced = _may_be_replaced(environment)
    # Only the hosting provider and the public URL are polled. Without either, no fresh report is expected.
    expects_regular_reports = host.reported_at is not None or environment.live_source == SOURCE_PUBLIC_URL
    return LiveStatus(
        release=live,
        since=environment.live_since,
        source=source_labels.get(environment.live_source, "") if live else "",
        seen_at=environment.live_seen_at,
        is_current=was_seen_recently and not may_be_replaced,
        is_stale=expects_regular_reports and not was_seen_recently,
        percent=traffic_percent if traffic_percent != 100 else None,  # set only for a partial rollout
        warnings=tuple(_list_warnings(environment, host_name, now)),
        problem=environment.live_problem,
        may_be_replaced=may_be_replaced,
    )


def _list_warnings(environment: Environment, host_name: str, now: datetime) -> list[str]:
    """Return warnings if the hosting provider's report is missing or unclear, or the public URL contradicts it."""
    host = environment.host_state
    warnings = []
    if host.query_error:
        warnings.append(f"Could not query {host_name}: {host.query_error}")
    elif host.reported_at and not host.live_reference:
        if len(set(host.reference_by_url.values())) > 1:
            warnings.append(f"{host_name} reports different releases on different domains.")
        elif len(host.percent_by_reference) > 1:
            warnings.append(f"{host_name} splits traffic between {len(host.percent_by_reference)} releases.")
        else:
            warnings.append(f"{host_name} did not report a live release.")
    if url_warning := _describe_url_mismatch(environment, now):
        warnings.append(url_warning)
    return warnings


def _describe_url_mismatch(environment: Environment, now: datetime) -> str:
    """Return a warning if the public URL recently served a version other than the live release, or ""."""
    url_report = environment.url_report
    reported_at = parse_datetime(url_report["at"]) if url_report.get("version") else None
    if reported_at is None or not is_recent(reported_at, now, MAX_URL_REPORT_AGE):
        return ""
    if environment.live_since and is_recent(environment.live_since, now, PROPAGATION_DELAY):
        return ""  # the release has only just gone live, so the URL may still be catching up
    live = environment.live
    if live and not is_reported_version(live, url_report["version"]):
        return f"The public URL is serving {url_report['version']} instead of {live.version}."
    return ""
