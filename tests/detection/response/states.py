"""Builds the states that the pure functions take."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from uuid import uuid4

from apps.detection.response.state import Authority, Breach, EnvironmentState, Impact, Monitor, Problem
from apps.health.periods import Period, PeriodKind
from apps.rollbacks.diagnosis import ProblemKind, Run
from apps.rollbacks.outcomes import RunResult

NOW = datetime(2026, 3, 1, 12, tzinfo=UTC)
RELEASE_ID = uuid4()


def at(minutes):
    return NOW + timedelta(minutes=minutes)


FAILURE = Problem(ProblemKind.FAILED_VERIFICATION, "failed", at(-1), "v2 failed", release_id=RELEASE_ID)
OUTAGE = Problem(ProblemKind.OUTAGE, "outage", at(-1.5), "Unhealthy", impact=Impact.PARTIAL)
TRIGGER = Problem(ProblemKind.MET_TRIGGER, "trigger", at(-1), "Errors", release_id=RELEASE_ID)
AUTHORITY = Authority(since=at(-600), until=at(600))
MONITOR = Monitor(uuid4(), AUTHORITY)
TRIGGERED = replace(MONITOR, breach=Breach(TRIGGER, "errors", may_start=True))


def build_state(*problems, **fields):
    defaults = {
        "now": NOW,
        "period": Period(PeriodKind.SERVING, at(-10), NOW, RELEASE_ID),
        "live_version": "v2",
        "live_since": at(-10),
        "is_healthy": not problems,
        "has_failing_checks": any(problem.impact for problem in problems),
    }
    return EnvironmentState(problems=problems, **(defaults | fields))


def build_run(phase, result=RunResult.NONE, **fields):
    return Run(uuid4(), "RB-1", phase, result=result, **({"proposed_at": at(-5)} | fields))
