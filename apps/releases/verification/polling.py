"""The periodic tasks that observe releases. Connections have their own task, so a slow one delays no URL sample.

Claim (transaction) → sample (threads, no transaction) → store (transaction, only if the claim still holds). Both tasks
are safe to run concurrently. With no pending deployment, their due conditions read two empty partial indexes.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from operator import attrgetter

from django.db import connections, transaction
from django.db.models import Exists, OuterRef, QuerySet
from django.db.models.functions import Now

from apps.core.clock import database_now, frozen_at
from apps.core.leases import claim_many
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import load_rows, process_each, run_phases
from apps.deployments.models import PUBLIC_URL_SOURCE, Deployment, Environment, VerificationState
from apps.deployments.services import find_probe_route, lock_environment
from apps.health import metrics
from apps.health.cpu_load import measure_shared_load
from apps.health.learned_pages import learns_pages
from apps.health.models import ReleaseObservation, SampleProblem, VerificationSample
from apps.health.probes import has_local_packet_loss
from apps.health.symptoms import Symptom, SymptomKind
from apps.health.window import Window
from apps.providers.runners import ProbeRoute
from apps.releases import dependencies
from apps.releases.tracking import host_polling
from apps.releases.tracking.live_release import request_verification
from apps.releases.verification import observations, sampling
from apps.releases.verification.asset_assessment import AssetSample, list_asset_samples
from apps.releases.verification.interference import find_blocker
from apps.releases.verification.page_sampling import PageSampler

POLL_SECONDS = 5
BATCH_SIZE = 100
MAX_THREADS = 32
CHECK_LEASE = timedelta(seconds=45)  # if a worker dies, another continues after this
MAX_FINAL_CHECK_DELAY = timedelta(seconds=30)
METRICS_LEASE = timedelta(minutes=3)

Samples = Sequence[VerificationSample]
Sampler = Callable[[], Samples]


@dataclass(frozen=True)
class PendingSamples:
    """A claimed observation and the samples that are being taken for it."""

    observation: ReleaseObservation
    future: Future[Samples]


def get_queued_deployments() -> QuerySet[Deployment]:
    """Return the pending deployments that are not being observed yet."""
    open_observations = ReleaseObservation.objects.filter(live_period__deployment=OuterRef("pk"), finished_at=None)
    return Deployment.objects.filter(~Exists(open_observations), verification_state=VerificationState.PENDING)


def get_due_checks(now: datetime | None = None) -> QuerySet[ReleaseObservation]:
    """Return the observations that are due for a sample of the public URL, or for their verdict."""
    return ReleaseObservation.objects.filter(finished_at=None, next_check_at__lte=now or Now())


def get_due_readings(now: datetime | None = None) -> QuerySet[ReleaseObservation]:
    """Return the observations that are due for a reading of their connections."""
    return ReleaseObservation.objects.filter(finished_at=None, next_metrics_at__lte=now or Now())


@periodic_task(
    "verify releases",
    interval_seconds=POLL_SECONDS,
    due=[get_queued_deployments, get_due_checks],
    max_skip_seconds=None,
)
def check_due_releases() -> int:
    """Advance the observations that are due, start those that are queued, and return their number."""
    return sum(run_phases(_advance_due, _start_queued))


@periodic_task("read release metrics", interval_seconds=POLL_SECONDS, due=[get_due_readings], max_skip_seconds=None)
def read_due_metrics() -> int:
    """Fetch and store monitoring metrics for the releases that are due. Return how many releases were updated."""
    now = database_now()
    claimed = _claim(get_due_readings(now), "next_metrics_at", METRICS_LEASE, now)
    with ThreadPoolExecutor(MAX_THREADS, thread_name_prefix="verification") as executor:
        # Start every request before waiting for any. `process_each` skips the items that fail.
        in_flight = process_each(claimed, partial(_submit_reading, executor=executor, now=now), lease=METRICS_LEASE)
        wait_and_store = partial(_store_reading, now=now)
        stored = process_each(in_flight, wait_and_store, key=attrgetter("observation.pk"), lease=METRICS_LEASE)
    return len(stored)


def _start_queued() -> int:
    queued = get_queued_deployments().select_related("environment").order_by("-went_live_at")
    return sum(process_each(queued, _start_observation, limit=BATCH_SIZE))


def _start_observation(deployment: Deployment) -> bool:
    return observations.start(deployment, database_now())


def _advance_due() -> int:
    """Check the public URLs of the releases that are due, and update their verdicts. Return how many were checked."""
    now = database_now()
    claimed = _claim(get_due_checks(now), "next_check_at", CHECK_LEASE, now)
    with ThreadPoolExecutor(MAX_THREADS, thread_name_prefix="verification") as executor:
        # Start every request before waiting for any. `process_each` skips the items that fail.
        in_flight = process_each(claimed, partial(_submit_check, executor=executor, now=now), lease=CHECK_LEASE)
        wait_and_store = partial(_store_check, now=now)
        stored = process_each(in_flight, wait_and_store, key=attrgetter("observation.pk"), lease=CHECK_LEASE)
    return len(stored)


def _claim(
    due: QuerySet[ReleaseObservation], field: str, duration: timedelta, now: datetime
) -> list[ReleaseObservation]:
    """Lease and return the most overdue rows. Each holds its lease's expiry in `field`, which fences its result."""
    with frozen_at(now):
        claimed_ids = [
            lease.row.pk for lease in claim_many(due.order_by(field).only("pk"), field, duration, limit=BATCH_SIZE)
        ]
    if not claimed_ids:
        return []
    # Load the rows after the claim, so that an unreadable one cannot fail the batch.
    still_claimed = ReleaseObservation.objects.filter(pk__in=claimed_ids, **{field: now + duration})
    return load_rows(still_claimed.select_related("live_period__environment", "live_period__deployment"))


def _submit_check(observation: ReleaseObservation, executor: Executor, now: datetime) -> PendingSamples:
    """Start sampling the release's public URL and host in a thread."""
    period = observation.live_period
    environment = period.environment
    window = _get_window_if_serving(observation)
    samplers: list[Sampler] = []
    if window and _is_sampling(observation, window, now):
        samplers.append(partial(sampling.sample_host, environment, window, now))
        if environment.public_url:
            route = find_probe_route(environment)
            checked = observation.samples.filter(assets__isnull=False).order_by("measured_at")
            assets = None if find_blocker(environment, now) else list_asset_samples(checked)
            pages = PageSampler.load(observation, window) if assets is not None and learns_pages(environment) else None
            samplers.append(
                partial(_sample_with_load, environment, period.deployment, window, now, route, assets, pages)
            )
    return PendingSamples(observation, executor.submit(_run_samplers, samplers))


def _sample_with_load(
    environment: Environment,
    deployment: Deployment,
    window: Window,
    now: datetime,
    route: ProbeRoute | None,
    asset_samples: Sequence[AssetSample] | None,
    page_sampler: PageSampler | None,
) -> Samples:
    cpu_load = measure_shared_load(environment, route)
    samples = sampling.sample_public_url(environment, deployment, window, now, route, asset_samples, page_sampler)
    for sample in samples:
        sample.cpu_load = cpu_load
    return samples


def _is_sampling(observation: ReleaseObservation, window: Window, now: datetime) -> bool:
    """Return True until the window's last check, or while it waits for metrics or a smoke test."""
    if now >= window.end and observation.live_period.smoke_tests.filter(finished_at=None, deadline__gte=now).exists():
        return not find_blocker(observation.live_period.environment, now)  # a complete window is never restarted
    overrun = observations.MAX_METRICS_DELAY if observation.next_metrics_at else MAX_FINAL_CHECK_DELAY
    return window.first_sample_at - observations.SCHEDULING_SLACK <= now < window.end + overrun


def _submit_reading(observation: ReleaseObservation, executor: Executor, now: datetime) -> PendingSamples:
    """Start reading the release's metrics in a thread. The first reading is of the traffic before the window."""
    window = _get_window_if_serving(observation)
    samplers: list[Sampler] = []
    if window and now < window.end + observations.MAX_METRICS_DELAY:
        sources = metrics.load_metric_sources(observation.live_period.environment)
        if not observation.samples.filter(problem=SampleProblem.PRIOR).exists():
            samplers += [partial(sampling.sample_prior_traffic, source, now) for source in sources]
        if now >= window.get_next_reading_at(window.start):
            samplers += [partial(sampling.sample_connection, source, window, now) for source in sources]
    return PendingSamples(observation, executor.submit(_run_samplers, samplers))


def _get_window_if_serving(observation: ReleaseObservation) -> Window | None:
    period = observation.live_period
    return None if period.ended_at or period.environment.archived_at else observation.window


def _run_samplers(samplers: Sequence[Sampler]) -> Samples:
    try:
        return [sample for sampler in samplers for sample in sampler()]
    finally:
        connections.close_all()  # this thread opens a database connection if a request is relayed by a runner


def _store_check(pending: PendingSamples, now: datetime) -> None:
    """Store a release's health samples and its verdict. Before storing a failure, rule out other causes."""
    observation = pending.observation
    samples = pending.future.result()
    verdict = observations.advance(observation, samples, now, defer_failure=True)  # stores any verdict but FAILED
    if verdict and verdict.state == VerificationState.FAILED:
        if _may_be_packet_loss(observation.live_period.environment, verdict.symptoms):
            _restart(observation)
        # The errors may come from a newer release, so ask the hosting provider what is live, and evaluate again.
        host_polling.poll_host_now(observation.live_period.environment)
        # They may also come from a database outage. If a worker is still reading it, decide when the lease expires.
        if dependencies.check_databases(observation.live_period.environment):
            observations.advance(observation, [], now)  # no new samples; a failure is now stored too


def _may_be_packet_loss(environment: Environment, symptoms: Sequence[Symptom]) -> bool:
    """Return True if paths are only slow, and retransmissions on the portal's side can explain that."""
    is_only_slow = {(row.source, row.kind) for row in symptoms} == {(PUBLIC_URL_SOURCE, SymptomKind.LATENCY)}
    return is_only_slow and has_local_packet_loss(environment, find_probe_route(environment))


@transaction.atomic
def _restart(observation: ReleaseObservation) -> None:
    """Make the next evaluation discard the samples and start a new window."""
    period = observation.live_period
    if lock_environment(period.environment).live_id == period.deployment_id:
        request_verification(period.deployment)


def _store_reading(pending: PendingSamples, now: datetime) -> None:
    observations.add_metric_samples(pending.observation, pending.future.result(), now)
