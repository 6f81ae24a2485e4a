"""What really happens in a story. Times are seconds since its set-up began."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Literal

Migration = Literal["none", "additive", "destructive", "unreported"]
BREAKING_MIGRATIONS = ("destructive", "unreported")
FLAP_SECONDS = 45  # how long a flapping database stays down, and then up


@dataclass(frozen=True)
class Release:
    number: int
    deployed_at: int
    error_percent: int = 0
    is_slow: bool = False
    start_seconds: int = 0
    migration: Migration = "none"

    @property
    def version(self) -> str:
        return f"v1.{self.number}.0"


@dataclass(frozen=True)
class DatabaseOutage:
    started_at: int
    is_reported: bool  # by the host; otherwise the portal sees only the errors
    is_flapping: bool


@dataclass(frozen=True)
class SiteState:
    """What a visitor got at one time, and what the portal was allowed to do."""

    at: int
    release: Release
    error_percent: int
    is_starting: bool
    database_outage: DatabaseOutage | None
    may_start_automatically: bool


@dataclass(frozen=True)
class Switch:
    """A change of release that the portal made."""

    at: int
    previous: Release
    target: Release


@dataclass
class Model:
    team_size: int
    now: int = 0
    releases: list[Release] = field(default_factory=list)
    live: Release = field(init=False)
    live_since: int = 0
    database_outage: DatabaseOutage | None = None
    history: list[SiteState] = field(default_factory=list)
    switches: list[Switch] = field(default_factory=list)
    failures: list[int] = field(default_factory=list)  # when each faulty release or database outage began

    failed_smoke_tests: set[Release] = field(default_factory=set)  # until a later run passes

    paths: list[str] = field(default_factory=lambda: ["/", "/api"])
    edited_at: int = 0
    updated_plan_count: int = 0
    playbook: str = ""  # the monitor's, if there is one
    is_pre_approved: bool = False
    freeze_ids: dict[str, str] = field(default_factory=dict)  # by what they stop

    # The failing release that the portal promised to roll back. An operation that changes the premise clears it.
    promised_rollback: Release | None = None
    disrupted_at: int = 0  # when the portal was last stopped, or its events held back

    def put_live(self, release: Release) -> None:
        self.live, self.live_since = release, self.now
        self.promised_rollback = None

    def get_release(self, version: str) -> Release:
        return next(release for release in self.releases if release.version == version)

    def get_error_percent(self, release: Release, at: int) -> int:
        """Return the release's own error rate. No release works after a later one's breaking migration."""
        later_releases = [later for later in self.releases[release.number + 1 :] if later.deployed_at <= at]
        is_incompatible = any(later.migration in BREAKING_MIGRATIONS for later in later_releases)
        return 100 if is_incompatible else release.error_percent

    def is_faulty(self, release: Release, at: int) -> bool:
        return release.is_slow or self.get_error_percent(release, at) > 0

    @property
    def is_live_faulty(self) -> bool:
        return self.is_faulty(self.live, self.now)

    @property
    def is_healthy(self) -> bool:
        return not self.is_live_faulty and self.database_outage is None

    @property
    def is_starting(self) -> bool:
        return self.now < self.live_since + self.live.start_seconds

    @property
    def is_database_down(self) -> bool:
        outage = self.database_outage
        if outage is None:
            return False
        return not outage.is_flapping or (self.now - outage.started_at) // FLAP_SECONDS % 2 == 0

    @property
    def error_percent(self) -> int:
        return 100 if self.is_starting or self.is_database_down else self.get_error_percent(self.live, self.now)

    @property
    def settled_seconds(self) -> int:
        """How long the portal has run normally with the present release and settings."""
        return self.now - max(self.live_since + self.live.start_seconds, self.disrupted_at, self.edited_at)

    @property
    def healthy_seconds(self) -> int:
        """The time since the site last failed or was slow."""
        failing_times = (state.at for state in self.history if state.error_percent or state.release.is_slow)
        return self.now - max(failing_times, default=0)

    @property
    def may_start_automatically(self) -> bool:
        return self.is_pre_approved and "rollbacks" not in self.freeze_ids

    def record_state(self) -> None:
        state = SiteState(
            self.now,
            self.live,
            self.error_percent,
            self.is_starting,
            self.database_outage,
            self.may_start_automatically,
        )
        self.history.append(state)

    def list_states(self, since: int, until: int | None = None) -> list[SiteState]:
        return [state for state in self.history if since <= state.at <= (until or self.now)]

    def had_unreported_outage(self, release: Release) -> bool:
        """Return whether the release served errors that the portal cannot tell from its own."""
        outages = (state.database_outage for state in self.history if state.release == release)
        return any(outage and not outage.is_reported for outage in outages)
