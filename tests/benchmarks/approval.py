"""Measures the latency from the commit of the last approval to the first call that the simulated provider receives."""

from __future__ import annotations

import os
import random
import signal
import time
from dataclasses import dataclass
from typing import Any

from django.db import transaction

from apps.rollbacks.models import Rollback
from apps.timeline.consumers import get_unread_logs
from rollback_portal.instance.databases import valkey
from rollback_portal.simulators import Simulators, run
from tests.benchmarks.cost import QueryProfiler
from tests.benchmarks.helpers import format_latencies, start_workers
from tests.benchmarks.stack import BenchmarkStack
from tests.benchmarks.world import Team
from tests.providers.factories import ConnectionFactory
from tests.support.waiting import wait_until

FLAG = "new-share-links"
STEP = f"  - {{name: Turn the flag off, use: flags.flags_off, with: {{flags: [{FLAG}]}}}}"
WARMUP_RUNS = 2
MAX_RUNS_WITHOUT_BROKER = 20  # each waits for a poll
MAX_STATEMENTS = 50
MAX_COMMITS = 3


@dataclass
class Measurements:
    """Each rollback's latency in seconds by the broker's state, and the SQL of one last approval."""

    latencies: dict[str, list[float]]
    cost: QueryProfiler


def profile_approval(team: Team, rollback: Rollback) -> QueryProfiler:
    """Cast the last vote, and count its statements and commits, including those of eager event handlers."""
    cost = QueryProfiler()
    with cost.counting():
        team.approve(rollback)
    return cost


def measure(stack: BenchmarkStack, rollbacks: int, workers: int = 2) -> Measurements:
    """Approve rollbacks first with the broker up, and then with the broker killed."""
    with run() as simulators:
        start_workers(stack, workers)
        team = Team.make()
        flags = ConnectionFactory(organisation=team.organisation, simulators=simulators, provider="launchdarkly")
        revision = team.publish("turn-off", STEP)

        def measure_latencies(count: int, max_pause_seconds: float) -> list[float]:
            runs = range(WARMUP_RUNS + count)
            return [_measure_once(team, revision, flags, simulators, max_pause_seconds) for _ in runs][WARMUP_RUNS:]

        latencies = {"up": measure_latencies(rollbacks, max_pause_seconds=0.2)}
        rollback = team.propose(revision, connections={"flags": flags})
        cost = profile_approval(team, rollback)
        _wait_until_stopped(rollback)
        _kill_broker(stack)
        latencies["down"] = measure_latencies(min(rollbacks, MAX_RUNS_WITHOUT_BROKER), max_pause_seconds=1)
    return Measurements(latencies, cost)


def _wait_until_stopped(rollback: Rollback) -> None:
    wait_until(Rollback.objects.filter(pk=rollback.pk, state__in=["succeeded", "needs_operator"]).exists, 60)


def _kill_broker(stack: BenchmarkStack) -> None:
    sockets = stack.sockets
    os.kill(stack.pid("valkey"), signal.SIGKILL)
    wait_until(lambda: not valkey.is_ready(sockets), 10)


def _measure_once(team: Team, revision: Any, flags: Any, simulators: Simulators, max_pause_seconds: float) -> float:
    """Run one rollback and return the seconds from its approval's commit to the provider's first request."""
    simulators.reset()
    rollback = team.propose(revision, connections={"flags": flags})
    wait_until(lambda: not get_unread_logs().exists(), 60, 0.05)  # an approver votes after the announcement
    time.sleep(random.uniform(0, max_pause_seconds))  # out of step with the polls
    commit_times: list[float] = []
    with transaction.atomic():
        transaction.on_commit(lambda: commit_times.append(time.time()))  # registered first, so it runs first
        team.approve(rollback)
    _wait_until_stopped(rollback)
    first_call_at = min(entry["received_at"] for entry in simulators.journal("launchdarkly"))
    return float(first_call_at) - commit_times[0]


def format_table(measurements: Measurements) -> str:
    latencies, cost = measurements.latencies, measurements.cost
    lines = ["| approve → first call, milliseconds | median | p95 | max | rollbacks |", "|---|---|---|---|---|"]
    lines += [f"| broker {broker} | {format_latencies(times)} | {len(times)} |" for broker, times in latencies.items()]
    lines.append(
        f"\nLast approval: {cost.statements.total()} statements, {cost.commits.total()} commits "
        f"(target: at most {MAX_STATEMENTS} and {MAX_COMMITS})"
    )
    return "\n".join(lines)
