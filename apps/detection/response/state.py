"""What is known about an environment at one moment: the input of `decide`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from enum import IntEnum
from typing import NamedTuple
from uuid import UUID

from apps.health.confirmation import Confirmation
from apps.health.periods import Period
from apps.health.window import Interval
from apps.rollbacks.diagnosis import Cause, ProblemKind, Run, RunPhase
from apps.rollbacks.outcomes import RunResult


class Impact(IntEnum):
    """How much of the site is down."""

    NONE = 0
    PARTIAL = 1
    TOTAL = 2


@dataclass(frozen=True)
class Problem:
    """One thing that is wrong. `key` is the same for as long as it lasts.

    Incidents, pages and audit events store `title`, so it must stay true after the problem has ended.
    """

    kind: ProblemKind
    key: str
    since: datetime
    title: str
    figures: str = ""
    cause: Cause = Cause.UNKNOWN
    release_id: UUID | None = None  # the deployment under suspicion
    doubt: str = ""  # why that deployment may not be the cause
    impact: Impact = Impact.NONE
    is_known: bool = False  # a page, an incident or a rollback has already brought it to someone's attention
    is_expected: bool = False  # because of maintenance
    incident_id: UUID | None = None
    internal_note: str = ""
    is_smoke_test: bool = False  # only a pipeline's report shows it, so no monitor responds
    dependencies: frozenset[str] = frozenset()  # those that fail during an outage
    is_new_outage: bool = False  # its cause differs from that of the open failure, so it is no relapse

    @property
    def causes(self) -> frozenset[str]:
        """Identifies the cause, for comparing outages. A dependency that is not named could be any of them."""
        return self.dependencies or frozenset({Cause.UNKNOWN if self.cause is Cause.DEPENDENCY else self.cause})

    @property
    def details(self) -> str:
        return f"{self.figures} {self.internal_note}".strip()


@dataclass(frozen=True)
class Authority:
    """A monitor's granted pre-approval."""

    since: datetime
    until: datetime
    suspension: str = ""
    accepts_unknown_migrations: bool = False
    verification_exclusion: str = ""  # why it does not extend to failed verifications
    next_start_at: datetime | None = None
    unproven_change: Interval | None = None  # a problem that begins then may come from a change to what is measured


@dataclass(frozen=True)
class Breach:
    """A met trigger. `may_start` is False if it is set to propose only."""

    problem: Problem
    trigger_key: str
    may_start: bool


@dataclass(frozen=True)
class Monitor:
    """A `Watch`. Without an `authority`, `no_authority_reason` says why, if a pre-approval was ever requested."""

    id: UUID
    authority: Authority | None = None
    no_authority_reason: str = ""
    breach: Breach | None = None
    has_proposed: bool = False  # a rollback of the release that is now in place


class CaseKey(NamedTuple):
    monitor_id: UUID
    problem_key: str


@dataclass(frozen=True)
class Evidence:
    """What only outside calls reveal. The defaults raise no objection, so more evidence can only hold a start back."""

    confirmation: Confirmation = Confirmation.CONFIRMED
    is_incomplete: bool = False
    obstacle: str = ""  # why no rollback can be proposed
    doubt: str = ""  # why a person must decide
    unknown_migrations: str = ""  # why they are unknown
    incident_id: UUID | None = None


@dataclass(frozen=True)
class EnvironmentState:
    now: datetime
    period: Period
    is_production: bool = True
    live_version: str = ""
    live_since: datetime | None = None
    is_configuration_change: bool = False
    is_being_replaced: bool = False
    is_being_verified: bool = False
    has_failed_verification: bool = False  # even if that is too old, or was dismissed, to be a problem
    verified_at: datetime | None = None
    have_smoke_tests_recovered: bool = False  # only they failed a release during the open failure, and they now pass
    is_healthy: bool = False
    is_unhealthy: bool = False
    has_failing_checks: bool = False  # however briefly
    notifies_outages: bool = True
    failing_dependency: str = ""
    is_frozen: bool = False
    has_rolled_back_for_open_incident: bool = False  # and no release has been deployed since
    has_started_automatically: bool = False  # for the release that is now in place
    incident_resolved_at: datetime | None = None
    problems: tuple[Problem, ...] = ()  # without the monitors' breaches
    monitors: tuple[Monitor, ...] = ()
    runs: tuple[Run, ...] = ()  # newest first
    evidence: Mapping[CaseKey, Evidence] = field(default_factory=dict)

    def find_problem(self, kind: ProblemKind) -> Problem | None:
        return next((problem for problem in self.problems if problem.kind is kind), None)

    def find_run(self, *phases: RunPhase) -> Run | None:
        return next((run for run in self.runs if run.phase in phases), None)

    def find_result(self, *results: RunResult) -> Run | None:
        return next((run for run in self.runs if run.result in results), None)
