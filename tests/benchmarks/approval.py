"""Measures the latency from the commit of the last approval to the first call that the simulated provider receives."""

from __future__ import annotations

import os
import random
import signal
import time
from typing import Any

from django.db import transaction

from apps.rollbacks.models import Rollback
from rollback_portal.instance.databases import valkey
from rollback_portal.simulators import Simulators, run
from tests.benchmarks.helpers import format_latencies, start_workers, wait_until
from tests.benchmarks.stack import BenchmarkStack
from tests.benchmarks.world import Team
from tests.providers.factories import ConnectionFactory

FLAG = "new-share-links"
STEP = f"  - {{name: Turn the flag off, use: flags.flags_off, with: {{flags: [{FLAG}]}}}}"
WARMUP_RUNS = 2


def measure(stack: BenchmarkStack, rollbacks: int, workers: int = 2) -> dict[str, list[float]]:
    """Return each rollback's latency in seconds, first with the broker up and then with the broker killed."""
    with run() as simulators:
        start_workers(stack, workers)
        team = Team.make()
        flags = ConnectionFactory(organisation=team.organisation, simulators=simulators, provider="launchdarkly")
        revision = team.publish("turn-off", STEP)
        latencies = {}
        for broker in ("up", "down"):
            if broker == "down":
                _kill_broker(stack)
            times = [_measure_once(team, revision, flags, simulators) for _ in range(WARMUP_RUNS + rollbacks)]
            latencies[broker] = times[WARMUP_RUNS:]
    return latencies


def _kill_broker(stack: BenchmarkStack) -> None:
    sockets = stack.sockets
    os.kill(stack.pid("valkey"), signal.SIGKILL)
    wait_until(lambda: not valkey.is_ready(sockets), 10)


def _measure_once(team: Team, revision: Any, flags: Any, simulators: Simulators) -> float:
    """Run one rollback and return the seconds from its approval's commit to the provider's first request."""
    simulators.reset()
    rollback = team.propose(revision, connections={"flags": flags})
    time.sleep(random.random())  # at any moment between two polls
    commit_times: list[float] = []
    with transaction.atomic():
        transaction.on_commit(lambda: commit_times.append(time.time()))  # registered first, so it runs first
        team.approve(rollback)
    wait_until(lambda: Rollback.objects.filter(pk=rollback.pk, state__in=["succeeded", "needs_operator"]).exists(), 60)
    first_call_at = min(entry["received_at"] for entry in simulators.journal("launchdarkly"))
    return float(first_call_at) - commit_times[0]


def format_table(latencies: dict[str, list[float]]) -> str:
    lines = ["| approve → first call, milliseconds | median | p95 | max | rollbacks |", "|---|---|---|---|---|"]
    lines += [f"| broker {broker} | {format_latencies(times)} | {len(times)} |" for broker, times in latencies.items()]
    return "\n".join(lines)
