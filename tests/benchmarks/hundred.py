"""Concurrent rollbacks in separate environments: all succeed and no lease is lost."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from django.db import connections
from django.db.models import Max

from apps.rollbacks.models import Attempt, Rollback
from tests.benchmarks.helpers import start_workers
from tests.benchmarks.stack import BenchmarkStack
from tests.benchmarks.world import Team
from tests.support.waiting import wait_until

VOTERS = 4


@dataclass
class Result:
    """Outcome of the rollbacks. None of them waits, so every lease after the first was a takeover."""

    rollbacks: int
    steps: int
    states: dict[str, int]
    takeovers: int
    attempts: int
    seconds: float  # from the first approval until the last rollback finished


def measure(stack: BenchmarkStack, rollbacks: int, steps: int, action: str, workers: int = 2) -> Result:
    """Approve `rollbacks` rollbacks from four threads and wait until all have finished."""
    start_workers(stack, workers)
    team = Team.make()
    revision = team.playbook(steps, action)
    proposed = [team.propose(revision) for _ in range(rollbacks)]
    started_at = time.time()
    with ThreadPoolExecutor(VOTERS) as voters:
        list(voters.map(lambda rollback: _vote(team, rollback), proposed))
    wait_until_finished(team, 600)
    return summarise(team, steps, started_at)


def _vote(team: Team, rollback: Any) -> None:
    try:
        team.approve(rollback)
    finally:
        connections.close_all()


def wait_until_finished(team: Team, seconds: float) -> None:
    """Wait until none of the team's rollbacks is queued or running."""
    active_rollbacks = Rollback.objects.filter(organisation=team.organisation, state__in=["queued", "running"])
    wait_until(lambda: not active_rollbacks.exists(), seconds, interval=0.2)


def summarise(team: Team, steps: int, started_at: float) -> Result:
    """Aggregate the team's rollback states, takeovers and attempts."""
    rows = Rollback.objects.filter(organisation=team.organisation)
    states: dict[str, int] = {}
    for state in rows.values_list("state", flat=True):
        states[state] = states.get(state, 0) + 1
    last_finished_at = rows.aggregate(last=Max("finished_at"))["last"]
    return Result(
        rows.count(),
        steps,
        states,
        # `fence` counts lease acquisitions, so each one after the first is a takeover.
        sum(fence - 1 for fence in rows.values_list("fence", flat=True)),
        Attempt.objects.filter(organisation=team.organisation).count(),
        last_finished_at.timestamp() - started_at if last_finished_at else float("nan"),
    )


def format_table(summary: Result) -> str:
    states = ", ".join(f"{count} {state}" for state, count in summary.states.items())
    return (
        "| concurrent rollbacks | steps each | final states | leases lost | attempts | seconds "
        f"|\n|---|---|---|---|---|---|\n| {summary.rollbacks} | {summary.steps} | {states} | "
        f"{summary.takeovers} | {summary.attempts} | {summary.seconds:.1f} |"
    )
