"""The typed form of `Environment.host_report`, which `releases.tracking.live_sync` writes."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Self

from apps.core.clock import is_recent
from rollback_portal.runner.recovery_protocol import (
    RESTARTABLE_SERVICES_KEY,
    RESTORE_POINTS_KEY,
    DatabasePoint,
    RestartableService,
    RestorePointReport,
    RestoreProgress,
)
from rollback_portal.stored_json import parse_stored

POLL_INTERVAL = timedelta(seconds=10)  # unless the provider's `min_poll_seconds` is longer
MAX_HOST_REPORT_AGE = timedelta(minutes=2)  # a host report this recent overrides all other sources
UNFIT_KEY = "unfit"
HOST_EVENT_KEY = "status_event"
QUOTA_POLL_KEY = "quota_poll_seconds"  # the interval that the account's rate limit allows


@dataclass(frozen=True)
class HostProcess:
    """A process that has restarted or is crashing. `restarts` is a running total."""

    restarts: int
    is_crashing: bool


@dataclass(frozen=True)
class HostStatusEvent:
    """The latest audit event about the host's status. It `is_outdated` if the status has changed again since."""

    at: datetime
    is_outdated: bool


@dataclass(frozen=True)
class HostState:
    """What the hosting provider last reported. A failed query sets `query_error` and leaves the rest as it was."""

    reported_at: datetime | None  # None if it has never reported
    host_name: str
    query_error: str
    min_poll_seconds: float
    live_reference: str
    live_problem: str  # see `Environment.live_problem`, which allows for a change of release
    is_starting: bool  # this and the next are as in `LiveRelease`
    is_switching: bool | None
    stuck_reason: str
    reference_by_url: Mapping[str, str]
    percent_by_reference: Mapping[str, float]
    pinned_reference: str
    hold_reason: str
    is_gitops_suspended: bool
    is_promoted_manually: bool | None  # as reported while nothing was rolled back
    unfit_references: tuple[str, ...]  # deployments that never served, or never did so healthily
    immutable_ids: tuple[str, ...]  # of the listed deployments
    health_path: str  # the endpoint that the host itself checks
    reports_processes: bool
    unstable_processes: Mapping[str, HostProcess]
    recent_restarts: Mapping[str, datetime]  # processes that came back up too recently to count as stable
    store_problems: Mapping[str, str]  # of the failing data stores, by name
    status_event: HostStatusEvent | None
    restore_points: RestorePointReport | None  # None without the server administrator's consent
    restartable_services: tuple[RestartableService, ...] | None  # likewise

    @classmethod
    def from_stored(cls, stored: Mapping[str, Any]) -> Self:
        """Parse a report. Every key is optional, because hosts and earlier versions store different subsets."""
        event, services = stored.get(HOST_EVENT_KEY), stored.get(RESTARTABLE_SERVICES_KEY)
        return cls(
            reported_at=_parse_time(stored.get("at")),
            host_name=stored.get("host", ""),
            query_error=stored.get("problem", ""),
            min_poll_seconds=max(stored.get("min_poll_seconds", 0), stored.get(QUOTA_POLL_KEY, 0)),
            live_reference=stored.get("live", ""),
            live_problem=stored.get("live_problem", ""),
            is_starting=stored.get("is_starting", False),
            is_switching=stored.get("is_switching"),
            stuck_reason=stored.get("stuck_reason", ""),
            reference_by_url=stored.get("addresses") or {},
            percent_by_reference=stored.get("shares") or {},
            pinned_reference=stored.get("pinned", ""),
            hold_reason=stored.get("hold", ""),
            is_gitops_suspended=stored.get("gitops_suspended", False),
            is_promoted_manually=stored.get("by_hand"),
            unfit_references=tuple(stored.get(UNFIT_KEY, ())),
            immutable_ids=tuple(stored.get("identities", ())),
            health_path=stored.get("health_path", ""),
            reports_processes="processes" in stored,
            unstable_processes={
                name: HostProcess(process["restarts"], process["is_crashing"])
                for name, process in stored.get("processes", {}).items()
            },
            recent_restarts={name: datetime.fromisoformat(at) for name, at in stored.get("restarted_at", {}).items()},
            store_problems={row["name"]: row["problem"] for row in stored.get("dependencies", ()) if row["problem"]},
            status_event=HostStatusEvent(datetime.fromisoformat(event["at"]), event["is_outdated"]) if event else None,
            restore_points=_parse_points(stored[RESTORE_POINTS_KEY]) if RESTORE_POINTS_KEY in stored else None,
            restartable_services=None
            if services is None
            else tuple(parse_stored(RestartableService, row) for row in services),
        )

    @property
    def is_in_transition(self) -> bool:
        """Whether `live_problem` describes a normal start or switch, and not a fault."""
        return self.is_starting or bool(self.is_switching)

    @property
    def crashing_processes(self) -> list[str]:
        return sorted(name for name, process in self.unstable_processes.items() if process.is_crashing)

    @property
    def poll_delay(self) -> timedelta:
        """How much later than usual the next report is due, because of the provider's rate limit.

        It is zero if the last poll failed or found no live release, so that old data is not trusted for longer.
        """
        if self.query_error or not self.live_reference:
            return timedelta()
        return max(timedelta(seconds=self.min_poll_seconds) - POLL_INTERVAL, timedelta())

    def is_current(self, now: datetime) -> bool:
        return self.reported_at is not None and is_recent(self.reported_at, now, MAX_HOST_REPORT_AGE + self.poll_delay)

    def predates(self, changed_at: datetime | None) -> bool:
        """Return whether the report is known to be older than a change."""
        return self.reported_at is not None and changed_at is not None and self.reported_at < changed_at


def _parse_points(stored: Mapping[str, Any]) -> RestorePointReport:
    points = [parse_stored(DatabasePoint, point) for point in stored["points"]]
    last_restore, last_swap = (
        parse_stored(RestoreProgress, stored[key]) if stored.get(key) else None for key in ("last_restore", "last_swap")
    )
    return parse_stored(RestorePointReport, stored, points=points, last_restore=last_restore, last_swap=last_swap)


def _parse_time(text: str | None) -> datetime | None:
    return datetime.fromisoformat(text) if text else None
