"""Measures how long after a freeze the last provider request arrives while many rollbacks are running."""

from __future__ import annotations

import time

from django.db import transaction

from apps.deployments.freezes.lifecycle import start_freeze
from tests.benchmarks.helpers import start_workers
from tests.benchmarks.recording_server import recording_server
from tests.benchmarks.stack import BenchmarkStack
from tests.benchmarks.world import Team
from tests.providers.factories import ConnectionFactory
from tests.support.waiting import wait_until

STEP = "  - {{name: Step {n}, use: hosting.request, with: {{method: POST, path: /{n}}}}}"
WATCHED_SECONDS = 5.0


def measure(stack: BenchmarkStack, rollbacks: int, steps: int = 40, times: int = 5) -> tuple[list[float], int]:
    """Freeze an organisation while its rollbacks run, repeated `times` times.

    Return the seconds from each commit to the last request (negative if all arrived before the commit), and the total
    number of requests.
    """
    start_workers(stack, 2)
    delays, request_count = [], 0
    for _ in range(times):
        with recording_server(seconds=0.05) as server:
            team = Team.make()
            hook = ConnectionFactory(organisation=team.organisation, provider="http", base_url=server.address)
            revision = team.publish("many-requests", "\n".join(STEP.format(n=n) for n in range(1, steps + 1)))
            for _ in range(rollbacks):
                team.approve(team.propose(revision, connections={"hosting": hook}))
            wait_until(lambda: len(server.arrivals) >= rollbacks, 120)
            committed_at = _freeze(team)
            time.sleep(WATCHED_SECONDS)  # an absence cannot be polled for
            assert len(server.arrivals) < rollbacks * steps, (
                "everything was sent before the freeze: nothing was measured"
            )
            delays.append(max(server.arrivals) - committed_at)
            request_count += len(server.arrivals)
    return delays, request_count


def _freeze(team: Team) -> float:
    """Freeze the organisation; returns the time of the commit."""
    commit_times: list[float] = []
    with transaction.atomic():
        transaction.on_commit(lambda: commit_times.append(time.time()))  # registered first, so it runs first
        start_freeze(team.organisation, by=team.rae, stops="rollbacks", scope="organisation", reason="Benchmark")
    return commit_times[0]


def format_table(measurements: tuple[list[float], int]) -> str:
    delays, request_count = measurements
    return (
        "| kill switch: last request after the commit, milliseconds | freezes | total requests |\n|---|---|---|\n"
        f"| {max(delays) * 1000:.0f} at most ({', '.join(f'{delay * 1000:.0f}' for delay in delays)}) | {len(delays)} "
        f"| {request_count} |"
    )
