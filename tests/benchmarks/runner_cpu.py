"""Measures the CPU time of a runner with two quiet Compose projects, on a private Docker Engine (Linux, root)."""

from __future__ import annotations

import time
from pathlib import Path
from typing import NamedTuple

from apps.deployments.models import Environment
from apps.providers.connections import lifecycle as connections
from apps.providers.runners import lifecycle as runners
from apps.readiness.models import EnvironmentReadiness
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import OrganisationFactory
from tests.benchmarks.footprint import read_tree_cpu_seconds
from tests.benchmarks.helpers import READY_TIMEOUT_SECONDS
from tests.benchmarks.runner import build_runner, start_portal
from tests.benchmarks.stack import BenchmarkStack
from tests.compose.engine import PrivateEngine, run_private_engine
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.runners.docker.host import HEALTH_CHECK, TeamProject, build_service
from tests.support.waiting import wait_until

PROJECT_NAMES = ("shop", "blog")
WARMUP_SECONDS = 10
TARGET = '[compose.{name}]\ndirectory = "{directory}"\nset = {{DOCKER_HOST = "{docker_host}"}}\n'


class Measurements(NamedTuple):
    """CPU usage as a share of one core, and the number of reports that the portal stored meanwhile."""

    runner_share: float
    engine_share: float
    report_count: int
    seconds: float


def measure(stack: BenchmarkStack, seconds: float) -> Measurements:
    """Let a worker poll both projects at its usual rate."""
    directory, organisation = stack.data_dir.root / "server", OrganisationFactory()
    with run_private_engine(with_outbound_access=False) as engine:
        configuration = "".join(_deploy(engine, directory / name) for name in PROJECT_NAMES)
        runner, token = runners.create_runner(organisation, by=SYSTEM, name="web-1", environments=["production"])
        process = build_runner(directory, configuration, start_portal(stack), token)
        try:
            process.start()
            for name in PROJECT_NAMES:
                connection = connections.add_connection(
                    organisation, by=SYSTEM, name=name, provider="compose", settings={"target": name}, runner=runner.pk
                )
                service = ServiceFactory(organisation=organisation)
                EnvironmentFactory(service=service, connections={"hosting": connection})
            wait_until(lambda: not Environment.objects.filter(live=None).exists(), READY_TIMEOUT_SECONDS, 0.5)
            # The first readiness check tests a rollback without the cache. A routine one follows only hours later.
            checked = EnvironmentReadiness.objects.exclude(checked_at=None)
            wait_until(lambda: checked.count() == len(PROJECT_NAMES), 3 * READY_TIMEOUT_SECONDS, 0.5)
            time.sleep(WARMUP_SECONDS)
            return _sample(process.process.pid, engine.pid, seconds)
        finally:
            process.kill()


def _deploy(engine: PrivateEngine, directory: Path) -> str:
    """Start a web server, a worker and a database, and return their table for the runner's configuration."""
    directory.mkdir(parents=True)
    project, name = TeamProject(engine, directory), directory.name
    project.import_image(f"{name}:1.0", "1.0")
    project.import_image(f"{name}-postgres:16", "16", port=5432)
    (directory / ".env").write_text("TAG=1.0\n")
    (directory / "app.env").write_text("LOG_LEVEL=info\n")
    health_check = {**HEALTH_CHECK, "interval": "10s"}
    app = build_service(f"{name}:${{TAG}}", env_file="app.env", healthcheck=health_check)
    project.write_services(web=app, worker=app, db=build_service(f"{name}-postgres:16", healthcheck=health_check))
    project.docker("compose", "up", "--detach")
    return TARGET.format(name=name, directory=directory, docker_host=engine.docker_host)


def _sample(runner_pid: int, engine_pid: int, seconds: float) -> Measurements:
    latest_reports = Environment.objects.values_list("pk", "live_seen_at")
    earlier_reports, reports = set(latest_reports.all()), set()
    cpu_before = {pid: read_tree_cpu_seconds(pid) for pid in (runner_pid, engine_pid)}
    started_at = time.monotonic()
    while (elapsed := time.monotonic() - started_at) < seconds:
        time.sleep(1)  # the measurement window
        reports.update(latest_reports.all())
    shares = [(read_tree_cpu_seconds(pid) - before) / elapsed for pid, before in cpu_before.items()]
    return Measurements(*shares, len(reports - earlier_reports), elapsed)


def format_table(result: Measurements) -> str:
    return (
        "| runner and its commands, share of a core | target | Engine, with health checks | reports | seconds |\n"
        "|---|---|---|---|---|\n"
        f"| {result.runner_share:.2%} | 1% | {result.engine_share:.2%} | {result.report_count} | {result.seconds:.0f} |"
    )
