"""Measures how soon a job's process starts after its step, and the memory of an idle runner (Linux)."""

from __future__ import annotations

import os
import random
import re
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from statistics import median

import httpx
from django.urls import reverse

from apps.playbooks.models import Revision
from apps.providers.connections import lifecycle as connections
from apps.providers.runners import lifecycle as runners
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from rollback_portal.instance import children
from rollback_portal.instance.environment import ListenAddress
from tests.benchmarks.helpers import READY_TIMEOUT_SECONDS, format_latencies, start_workers
from tests.benchmarks.stack import BenchmarkStack
from tests.benchmarks.world import Team
from tests.faults.runner.site import BAD_RELEASE, GOOD_RELEASE, Site
from tests.faults.servers import free_port
from tests.runners.processes import RunnerProcess
from tests.support.waiting import wait_until

STEP = f"  - {{name: Roll back, use: hosting.rollback, with: {{deployment: {GOOD_RELEASE}}}}}"
WARMUP_RUNS, MEMORY_SAMPLES = 2, 10
OTHER_TARGETS = """
[compose.shop]
directory = "{directory}"

[command.shop]
directory = "{directory}"
commands.status = {{ argv = ["/bin/true"], reads = true }}

[http.portal]
hosts = ["127.0.0.1:{port}"]
"""


@dataclass(frozen=True)
class Measurements:
    """Latencies in seconds, and the runner's resident set size in MB before and after the jobs."""

    latencies: list[float]
    rss_before_jobs: list[float]
    rss_after_jobs: list[float]


def measure(stack: BenchmarkStack, rollbacks: int, idle_seconds: float) -> Measurements:
    """Run the downloaded single file against a web process and a worker. Half of the idle time precedes the jobs."""
    team, site = Team.make(), Site(stack.data_dir.root / "site")
    port = start_portal(stack)
    runner, token = runners.create_runner(team.organisation, by=SYSTEM, name="web-1", environments=["production"])
    configuration = site.build_configuration() + OTHER_TARGETS.format(directory=site.directory, port=port)
    process = build_runner(site.directory, configuration, port, token)
    try:
        process.start()
        rss_before_jobs = _sample_rss(process, idle_seconds / 2)
        team.connection = connections.add_connection(
            team.organisation, by=SYSTEM, name="Shop", provider="script", settings={"target": "shop"}, runner=runner.pk
        )
        revision = team.publish("script", STEP)
        latencies = [_measure_latency(team, revision, site) for _ in range(WARMUP_RUNS + rollbacks)]
        return Measurements(latencies[WARMUP_RUNS:], rss_before_jobs, _sample_rss(process, idle_seconds / 2))
    finally:
        process.kill()


def start_portal(stack: BenchmarkStack) -> int:
    """Start a web process and a worker, and return the port."""
    port = free_port()
    stack.start(children.build_web(ListenAddress("127.0.0.1", port, "up"), stack.env))
    start_workers(stack, 1)
    return port


def build_runner(directory: Path, configuration: str, port: int, token: str) -> RunnerProcess:
    """Download the single file from the portal, and return its process, which is not started yet."""
    portal_url, archive_path = f"http://127.0.0.1:{port}", directory / "runner.pyz"
    wait_until(lambda: download(portal_url + reverse("runner_zipapp"), archive_path), READY_TIMEOUT_SECONDS, 0.5)
    return RunnerProcess(
        directory,
        configuration,
        {"PORTAL_URL": portal_url, "RUNNER_ENROLMENT_TOKEN": token},
        program=(os.path.realpath(sys.executable), str(archive_path)),  # outside the virtual environment
    )


def download(url: str, path: Path) -> bool:
    try:
        path.write_bytes(httpx.get(url, trust_env=False).raise_for_status().content)
    except httpx.TransportError:  # the web process is still starting
        return False
    return True


def _measure_latency(team: Team, revision: Revision, site: Site) -> float:
    """Run one rollback, and return the seconds from its step's start to the script's first log line."""
    site.deploy([BAD_RELEASE, GOOD_RELEASE])
    rollback = team.propose(revision, (GOOD_RELEASE, BAD_RELEASE))
    time.sleep(random.random())  # at any moment between two polls
    team.approve(rollback)
    wait_until(Rollback.objects.filter(pk=rollback.pk, state="succeeded").exists, 60, 0.25)
    return site.read_executions()[-1].started_at - rollback.steps.get().started_at.timestamp()


def _sample_rss(runner: RunnerProcess, seconds: float) -> list[float]:
    samples = []
    for _ in range(MEMORY_SAMPLES):
        time.sleep(seconds / MEMORY_SAMPLES)  # the measurement window
        status = Path(f"/proc/{runner.process.pid}/status").read_text()
        samples.append(int(re.search(r"VmRSS:\s+(\d+) kB", status)[1]) * 1024 / 1e6)
    return samples


def format_table(measurements: Measurements) -> str:
    rss_samples = {"before any job": measurements.rss_before_jobs, "after the jobs": measurements.rss_after_jobs}
    return "\n".join(
        [
            "| step start → script start, milliseconds | median | p95 | max | rollbacks |",
            "|---|---|---|---|---|",
            f"| script | {format_latencies(measurements.latencies)} | {len(measurements.latencies)} |",
            "",
            "| idle runner's RSS, MB | median | max |",
            "|---|---|---|",
            *(f"| {label} | {median(rss):.1f} | {max(rss):.1f} |" for label, rss in rss_samples.items()),
        ]
    )
