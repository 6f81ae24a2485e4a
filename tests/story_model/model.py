"""What really happens in a story. Times are seconds since its set-up began."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum, auto
from itertools import groupby
from typing import Literal

Migration = Literal["none", "additive", "destructive", "unreported"]
BREAKING_MIGRATIONS = ("destructive", "unreported")
FLAP_SECONDS = 45  # how long a flapping database stays down, and then up
STABLE_SECONDS = 45  # how long the portal may take to show a change
MIN_EVIDENCE_SECONDS = 105  # how long the portal must watch a release to know whether it works
MIN_RECOVERY_SECONDS = 105  # errors that return sooner may count as the same failure


class TargetFitness(Enum):
    """What the portal can know about a release as a rollback target."""

    GOOD = auto()
    BAD = auto()
    UNCLEAR = auto()


@dataclass(frozen=True)
class Release:
    number: int
    deployed_at: int
    error_percent: int = 0
    is_slow: bool = False
    start_seconds: int = 0
    migration: Migration = "none"
    reused_build: int | None = None  # the earlier build, if this release only adds a flag

    @property
    def build(self) -> int:
        """The number of the release that introduced its code."""
        return self.number if self.reused_build is None else self.reused_build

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
    is_observed: bool  # the portal was running normally

    @property
    def is_failing(self) -> bool:
        """Whether visitors suffered for another reason than a deployment."""
        return self.release.is_slow or bool(self.error_percent and not self.is_starting)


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
    smoke_test_suspects: set[Release] = field(default_factory=set)  # those that have ever failed one
    changed_at: int = 0  # when the database or the result of a smoke test last changed

    paths: list[str] = field(default_factory=lambda: ["/", "/api"])
    edited_at: int = 0
    updated_plan_count: int = 0
    playbook: str = ""  # the monitor's, if there is one
    is_pre_approved: bool = False
    freeze_ids: dict[str, str] = field(default_factory=dict)  # by what they stop
    fixed_switch: Switch | None = None  # the latest one whose fix someone named
    outage_decisions: dict[str, str] = field(default_factory=dict)  # by outage ID

    # The failing release that the portal promised to roll back. An operation that changes the premise clears it.
    promised_rollback: Release | None = None
    disrupted_at: int = 0  # when the portal was last stopped, or its events held back
    worker_ran_at: int = 0
    upgraded_at: int = 0
    was_monitoring: bool = False  # whether an incident was in that state at the latest deployment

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
    def is_stable(self) -> bool:
        return min(self.settled_seconds, self.now - self.changed_at) >= STABLE_SECONDS

    @property
    def stopped_seconds(self) -> int:
        return self.now - self.worker_ran_at

    @property
    def is_restored(self) -> bool:
        """Whether the portal, rather than a deployment, made the release live."""
        return bool(self.switches) and self.switches[-1].at == self.live_since and self.switches[-1].target == self.live

    @property
    def is_planned_downtime(self) -> bool:
        """Whether a working release is starting in place of another."""
        earlier_states = self.list_states(self.live_since - MIN_RECOVERY_SECONDS, self.live_since)
        return self.is_starting and self.is_healthy and not any(state.is_failing for state in earlier_states)

    @property
    def has_harmful_switch(self) -> bool:
        return any(self.get_error_percent(switch.target, switch.at) for switch in self.switches)

    @property
    def failure_started_at(self) -> int:
        """When the latest failure was first visible. There must have been one."""
        return self.list_failure_states(self.now)[0].at

    @property
    def failure_ended_at(self) -> int:
        return self.list_failure_states(self.now)[-1].at

    @property
    def failing_seconds(self) -> int:
        """How long the site has failed without a break."""
        return self.now - max(state.at for state in self.history if not state.is_failing)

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
            is_observed=self.disrupted_at < self.now,
        )
        self.history.append(state)

    def list_states(self, since: int, until: int | None = None) -> list[SiteState]:
        return [state for state in self.history if since <= state.at <= (until or self.now)]

    def had_unreported_outage(self, release: Release) -> bool:
        """Return whether the release served errors that the portal cannot tell from its own."""
        outages = (state.database_outage for state in self.history if state.release == release)
        return any(outage and not outage.is_reported for outage in outages)

    def had_outage(self, since: int) -> bool:
        return any(state.database_outage for state in self.list_states(since))

    def list_failure_states(self, at: int) -> list[SiteState]:
        """Return the failing states of the latest failure up to that time, oldest first."""
        states: list[SiteState] = []
        for state in self.list_states(0, at):
            if state.is_failing:
                is_same_failure = states and state.at - states[-1].at <= MIN_RECOVERY_SECONDS
                states = [*states, state] if is_same_failure else [state]
        return states

    def list_failure_releases(self, at: int) -> list[Release]:
        """Return the faulty releases that were live during the latest failure up to that time."""
        states = self.list_failure_states(at)
        return list(dict.fromkeys(state.release for state in states if self.is_faulty(state.release, state.at)))

    def has_worked(self, release: Release, since: int = 0) -> bool:
        """Return whether the portal watched the release work for long enough, from when it went live."""
        for states in self._list_live_periods(release):
            first_states = [state for state in states if state.at < states[0].at + MIN_EVIDENCE_SECONDS]
            is_clean = all(
                state.is_observed and not state.is_failing and not state.database_outage for state in first_states
            )
            is_long_enough = len(first_states) < len(states)
            if states[0].at >= since and is_clean and is_long_enough and not release.start_seconds:
                return True
        return False

    def has_failed(self, release: Release) -> bool:
        """Return whether the release was rolled back for its errors, or the portal watched them for long enough."""
        if any(switch.previous == release and self.is_faulty(release, switch.at) for switch in self.switches):
            return True
        for states in self._list_live_periods(release):
            times = [state.at for state in states if state.error_percent and not state.is_starting]
            is_clear = all(state.is_observed and not state.database_outage for state in states)
            if is_clear and times and times[-1] - times[0] >= MIN_EVIDENCE_SECONDS:
                return True
        return False

    def get_target_fitness(self, release: Release) -> TargetFitness:
        """A migration that breaks the release counts only once the release has been seen to fail."""
        states = [state for state in self.history if state.release == release]
        is_rolled_back = any(
            switch.target.number < release.number <= switch.previous.number and switch.at >= states[-1].at
            for switch in self.switches
        )
        if is_rolled_back or self.has_failed(release) or release in self.failed_smoke_tests:
            return TargetFitness.BAD
        is_doubted = (
            release in self.smoke_test_suspects
            or any(state.is_failing or state.database_outage for state in states)
            or any(switch.target.number < release.number <= switch.previous.number for switch in self.switches)
        )
        return TargetFitness.GOOD if self.has_worked(release) and not is_doubted else TargetFitness.UNCLEAR

    def _list_live_periods(self, release: Release) -> list[list[SiteState]]:
        return [list(states) for live, states in groupby(self.history, lambda state: state.release) if live == release]
