"""What readiness adds to the worker's CPU time in the monitoring benchmark.

Its jobs are hours apart, so a round would contain too few to measure. Instead, monitoring is paused, the same worker
runs a batch of each job, and their CPU time is scaled to the real schedule.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import asdict, dataclass, replace
from datetime import timedelta
from statistics import median

from django.db import connection
from django.db.models.functions import Now

from apps.checks.models import Probe
from apps.core.clock import database_now
from apps.databases import baselines, reading
from apps.databases.models import SchemaSource
from apps.deployments.models import Deployment, Environment, EnvironmentConnection, ImageState, RegistryImage
from apps.health.models import ReleaseObservation
from apps.providers.models import Connection
from apps.readiness import checking, rechecks
from apps.readiness.models import EnvironmentReadiness
from apps.releases.targets import image_checks, image_lookup
from apps.releases.targets import probe as target_probe
from apps.releases.tracking.host import fetch_host_report
from apps.timeline.consumers import consume_events
from rollback_portal.sdk.capabilities.images import ContainerImage
from rollback_portal.simulators import Simulators
from tests.accounts.factories import PersonFactory
from tests.adapters.support import databases
from tests.benchmarks import monitoring
from tests.benchmarks.footprint import measure_cpu, read_tree_cpu_seconds
from tests.benchmarks.helpers import start_workers
from tests.benchmarks.stack import BenchmarkStack
from tests.deployments.factories import DeploymentFactory
from tests.images.docker_registry import Registry, run_registry
from tests.providers.factories import ConnectionFactory
from tests.support.waiting import wait_until

MAX_SHARE = 0.2
BATCH_SIZE = 20
BATCH_TIMEOUT_SECONDS = 120
IDLE_ROUNDS = 3  # with rounds of 20 seconds, this covers the tasks that run once a minute
SETTLE_SECONDS = 5
HOUR, DAY = timedelta(hours=1), timedelta(days=1)
APPROVER_ROLES = ("admin", "incident-commander", "technical-lead", "founder", "client-success-lead")

DEPLOYMENTS_PER_ENVIRONMENT = 10  # the default revision history of a Kubernetes Deployment
LOOKUPS_PER_CHECK = 2  # the live release and the target
CHECKS_PER_RELEASE = 4  # registered, live, verified, and one to confirm a change
READS_PER_RELEASE = 2 + len(baselines.FOLLOW_UP_DELAYS)  # registered, live, and the follow-ups
PROBE_INTERVAL_WITHOUT_READINESS = timedelta(minutes=5)


@dataclass(frozen=True)
class Jobs:
    """A number for each kind of job: its CPU seconds, or how often it runs per hour."""

    checks: float
    image_lookups: float
    schema_reads: float
    target_probes: float


@dataclass(frozen=True)
class ReadinessCost:
    """The worker's CPU seconds. The lists have an entry for each round."""

    environment_count: int
    monitoring_per_hour: list[float]
    idle_per_hour: float
    per_job: list[Jobs]

    def list_shares(self, per_hour: Jobs) -> list[float]:
        """Return readiness as a fraction of monitoring alone. All idle time is counted as readiness."""
        probes_seconds = median(cost.target_probes for cost in self.per_job) * per_hour.target_probes
        baseline_seconds = median(self.monitoring_per_hour) - self.idle_per_hour - probes_seconds
        return [(self.idle_per_hour + _sum_seconds(cost, per_hour)) / baseline_seconds for cost in self.per_job]


def _sum_seconds(cost: Jobs, per_hour: Jobs) -> float:
    return sum(seconds * getattr(per_hour, name) for name, seconds in asdict(cost).items())


class Batch:
    """The environments whose jobs are timed. Each `run_*` method makes one job due in each, and waits for them."""

    def __init__(self, stack: BenchmarkStack, registry: Registry, idle_per_hour: float) -> None:
        self.stack = stack
        self.registry = registry
        self.idle_per_hour = idle_per_hour
        self.environments = list(Environment.objects.order_by("name")[:BATCH_SIZE])

    def measure_round(self) -> Jobs:
        return Jobs(
            schema_reads=self._time(self.run_schema_reads),
            checks=self._time(self.run_checks),
            image_lookups=self._time(self.run_image_lookups) / LOOKUPS_PER_CHECK,
            target_probes=self._time(self.run_target_probes),
        )

    def add_databases_and_images(self, relay_port: int) -> None:
        """The portal's own database stands in for each application's."""
        for environment in self.environments:
            for number in range(LOOKUPS_PER_CHECK):
                self.registry.push(environment.name, f"v{number}")
            organisation = environment.organisation
            environment.live_periods.get_or_create(
                organisation=organisation, deployment=environment.live, defaults={"started_at": database_now() - DAY}
            )
            database = ConnectionFactory(
                organisation=organisation,
                provider="sql",
                base_url=f"postgresql://127.0.0.1:{relay_port}/{connection.settings_dict['NAME']}",
                settings={"user": databases.get_user(), "tls": "disable"},
                credentials={"password": databases.get_password()},
            )
            EnvironmentConnection.objects.create(
                organisation=organisation, environment=environment, role="data", connection=database
            )

    def run_schema_reads(self) -> None:
        completed = SchemaSource.objects.filter(read_at__gte=database_now())
        SchemaSource.objects.update(next_read_at=Now())
        self._wait_for(completed.count)

    def run_checks(self) -> None:
        """As in a routine check, the stored connection checks are too old to reuse."""
        rows = EnvironmentReadiness.objects.filter(environment__in=self.environments)
        completed = rows.filter(checked_at__gte=database_now())
        Connection.objects.exclude(checked_at=None).update(checked_at=Now() - DAY)
        rows.update(throttled_until=None, is_urgent=True, due_at=Now())
        self._wait_for(completed.count)
        rows.update(throttled_until=Now() + DAY)
        assert not rows.filter(results__contains=[{"cause": "internal_error"}]).exists(), "a check raised an error"

    def run_image_lookups(self) -> None:
        """Vercel lists no images, so they are stored directly, on two deployments of each environment."""
        completed = RegistryImage.objects.filter(checked_at__gte=database_now(), state=ImageState.PRESENT)
        RegistryImage.objects.update(expires_at=Now())
        for environment in self.environments:
            for number, deployment in enumerate(environment.deployments.all()[:LOOKUPS_PER_CHECK]):
                deployment.images = [asdict(ContainerImage(f"{self.registry.host}/{environment.name}:v{number}"))]
                deployment.save(update_fields=["images"])
        Deployment.objects.exclude(images=[]).update(next_image_check_at=Now())
        self._wait_for(lambda: completed.count() // LOOKUPS_PER_CHECK)
        Deployment.objects.exclude(images=[]).update(images=[], next_image_check_at=None)

    def run_target_probes(self) -> None:
        environments = Environment.objects.filter(pk__in=[environment.pk for environment in self.environments])
        completed = environments.filter(live__checked_at__gte=database_now())
        environments.update(next_targets_poll_at=Now())
        self._wait_for(completed.count)
        environments.update(next_targets_poll_at=Now() + DAY)

    def _wait_for(self, count_completed: Callable[[], int]) -> None:
        wait_until(lambda: count_completed() == len(self.environments), BATCH_TIMEOUT_SECONDS, interval=0.5)

    def _time(self, run_jobs: Callable[[], None]) -> float:
        """Return the CPU seconds per job, without what the idle worker uses meanwhile."""
        started_at = time.monotonic()
        cpu_before = read_tree_cpu_seconds(self.stack.pid("worker"))
        run_jobs()
        cpu_seconds = read_tree_cpu_seconds(self.stack.pid("worker")) - cpu_before
        idle_seconds = self.idle_per_hour * (time.monotonic() - started_at) / HOUR.total_seconds()
        return (cpu_seconds - idle_seconds) / len(self.environments)


def measure(stack: BenchmarkStack, environment_count: int, seconds: float, rounds: int) -> ReadinessCost:
    """Measure monitoring alone, the idle worker, and then each job."""
    simulators = Simulators()
    simulators.start()
    relay = databases.start_relay()
    upstream_url = simulators.get_url("vercel").removesuffix("/vercel")
    try:
        with monitoring.replay_server(upstream_url) as server, run_registry(stack.data_dir.run / "images") as registry:
            _create_environments(simulators, server.url, environment_count)
            start_workers(stack, 1)
            time.sleep(monitoring.WARM_UP_SECONDS)
            monitoring_per_hour = [_measure_hourly_cpu(stack, seconds) for _ in range(rounds)]
            stale = Environment.objects.filter(live_seen_at__lt=Now() - timedelta(seconds=30))
            assert not stale.exists(), "the worker fell behind"

            _pause_monitoring(server)
            idle_per_hour = _measure_hourly_cpu(stack, IDLE_ROUNDS * seconds)
            assert len(server.requests) < environment_count, "monitoring did not pause"

            batch = Batch(stack, registry, idle_per_hour)
            batch.add_databases_and_images(relay.port)
            batch.run_schema_reads()  # the first one also stores the snapshot
            batch.run_checks()
            per_job = [batch.measure_round() for _ in range(rounds)]
            rows = EnvironmentReadiness.objects.filter(environment__in=batch.environments)
            assert not rows.filter(state="not_ready").exists(), "no plan was built"
            return ReadinessCost(environment_count, monitoring_per_hour, idle_per_hour, per_job)
    finally:
        relay.close()
        simulators.stop()


def _create_environments(simulators: Simulators, server_url: str, count: int) -> None:
    """Give each a rollback target and approvers, so that a check builds a whole plan, and a result to keep current."""
    template = monitoring.create_template(simulators, server_url)
    for role in APPROVER_ROLES:
        PersonFactory(organisation=template.organisation, roles=[role])
    hosted = fetch_host_report(template).deployments.values()
    target = next(deployment for deployment in hosted if deployment.reference != template.live.reference)
    DeploymentFactory(environment=template, reference=target.reference, deployed_at=target.created_at, good=True)
    target_probe.probe_targets(template)
    consume_events()
    monitoring.copy_environment(Environment.objects.get(), count - 1)
    rechecks.schedule_new_environments()
    EnvironmentReadiness.objects.update(throttled_until=Now() + DAY, checked_at=Now(), inputs_checked_at=Now())


def _measure_hourly_cpu(stack: BenchmarkStack, seconds: float) -> float:
    return measure_cpu(stack.pid, seconds).worker * HOUR.total_seconds() / seconds


def _pause_monitoring(server: monitoring.ReplayServer) -> None:
    """Postpone all polls, probes and release samples, and wait until those in flight have finished."""
    Environment.objects.update(next_poll_at=Now() + DAY, next_targets_poll_at=Now() + DAY)
    Probe.objects.update(next_at=Now() + DAY)
    ReleaseObservation.objects.filter(finished_at=None).update(next_check_at=Now() + DAY)

    def is_quiet() -> bool:
        server.requests.clear()
        time.sleep(SETTLE_SECONDS)
        return not server.requests

    wait_until(is_quiet, BATCH_TIMEOUT_SECONDS)


def get_hourly_jobs(environment_count: int, *, daily_releases: int = 0, daily_changes: int = 0) -> Jobs:
    """Return the jobs per hour if every environment has images and a database, and these events each day."""
    releases = daily_releases * HOUR / DAY
    mean_check_interval = checking.ROUTINE_INTERVAL * (1 + checking.MIN_JITTER) / 2
    checks = HOUR / mean_check_interval + releases * CHECKS_PER_RELEASE + daily_changes * HOUR / DAY
    recent_count = image_checks.RECENT_DEPLOYMENT_COUNT
    lookups = recent_count * (HOUR / image_lookup.ROUTINE_INTERVAL)
    lookups += (DEPLOYMENTS_PER_ENVIRONMENT - recent_count) * (HOUR / image_checks.OLDER_PRESENT_INTERVAL)
    lookups += releases * (image_checks.REPLACED_PERIOD / image_checks.REPLACED_INTERVAL)
    lookups += checks * LOOKUPS_PER_CHECK
    reads = HOUR / reading.REFRESH_INTERVAL + releases * READS_PER_RELEASE
    probes = HOUR / target_probe.PROBE_INTERVAL - HOUR / PROBE_INTERVAL_WITHOUT_READINESS
    return Jobs(
        checks=checks * environment_count,
        image_lookups=lookups * environment_count,
        schema_reads=reads * environment_count,
        target_probes=probes * environment_count,
    )


def format_table(cost: ReadinessCost) -> str:
    """Format the cost of each job, and the share of readiness under each load, as medians with their range."""
    count = cost.environment_count
    monitoring_seconds = [seconds / 60 for seconds in cost.monitoring_per_hour]
    lines = [
        f"Monitoring: {_format_spread(monitoring_seconds, '.1f')} s a minute. Idle: {cost.idle_per_hour / 60:.2f} s.",
        "",
        "| Job | CPU time (ms) | Per hour if nothing changes |",
        "|---|---|---|",
    ]
    for name, per_hour in asdict(get_hourly_jobs(count)).items():
        milliseconds = [getattr(jobs, name) * 1000 for jobs in cost.per_job]
        label = name.replace("_", " ").capitalize()
        lines.append(f"| {label} | {_format_spread(milliseconds, '.0f')} | {per_hour:,.0f} |")
    loads = {
        "Nothing changes": get_hourly_jobs(count),
        "A daily release to every environment": get_hourly_jobs(count, daily_releases=1),
        "Also a daily change that affects all": get_hourly_jobs(count, daily_releases=1, daily_changes=1),
    }
    lines += ["", f"| Load | Added CPU time (target: {MAX_SHARE:.0%}) | With images and databases |", "|---|---|---|"]
    for load, jobs in loads.items():
        shares = cost.list_shares(replace(jobs, image_lookups=0, schema_reads=0))
        lines.append(f"| {load} | {_format_spread(shares, '.1%')} | {_format_spread(cost.list_shares(jobs), '.1%')} |")
    return "\n".join(lines)


def _format_spread(values: list[float], spec: str) -> str:
    return f"{median(values):{spec}} ({min(values):{spec}}–{max(values):{spec}})"
