"""Takes the samples of an observation from the public URL, the connections and the host."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import asdict
from datetime import datetime, timedelta

from apps.deployments.models import PUBLIC_URL_SOURCE, Deployment, Environment
from apps.deployments.services import load_headers
from apps.health.definition import HOME_PATH, get_version_path, list_paths, list_requested_paths, list_round_paths
from apps.health.metrics import MetricSource, sample_metrics
from apps.health.models import HOST_SOURCE, MAX_DETAIL_LENGTH, SampleProblem, VerificationSample
from apps.health.probes import (
    Page,
    PathResult,
    PathTotals,
    ProbeResult,
    Responder,
    check_assets,
    compute_asset_digest,
    find_version_among,
    probe_paths,
    read_pages,
    total_by_path,
)
from apps.health.round_queries import list_measured_rounds
from apps.health.samples import to_samples
from apps.health.window import MINUTE, Window
from apps.providers.runners import ProbeRoute
from apps.releases.identity.resolving import is_reported_version
from apps.releases.verification.asset_assessment import AssetSample, is_check_due, list_asset_samples
from apps.releases.verification.page_assessment import list_page_checks
from apps.releases.verification.page_sampling import PageSampler

MAX_SAMPLE_SECONDS = 2.0  # no further round starts after this, so a slow service gets fewer requests
PRIOR_MINUTES = (2, 15)  # the traffic just before a window, and whether it was sustained
MAX_HOST_REPORT_AGE = timedelta(seconds=90)  # extended for a host that is polled less often
MISSED_HOST_POLLS = 3


def sample_public_url(
    environment: Environment,
    deployment: Deployment,
    window: Window,
    now: datetime,
    route: ProbeRoute | None,
    asset_samples: Sequence[AssetSample] | None = None,
    page_sampler: PageSampler | None = None,
) -> list[VerificationSample]:
    """Probe the public URL in rounds, and return a sample for each path. Call it outside a transaction.

    A round requests the same paths as a synthetic check, so that their latencies are comparable.
    `asset_samples` are the window's asset checks so far. With None, as during a rollout, no asset is requested.
    Without a `page_sampler`, no learned page is.
    """
    paths = list_round_paths(environment)
    target_count = window.get_requests_per_path(len(list_paths(environment)))
    target_count -= min(page_sampler.owed_count, target_count // 2) if page_sampler else 0
    home: ProbeResult | None = None
    deadline = time.monotonic() + MAX_SAMPLE_SECONDS
    results: list[PathResult] = []
    pages: dict[str, Page] = {}
    for _ in range(0, target_count, paths.count(paths[0])):
        round_results = probe_paths(environment, route, paths, keep_bodies=True)
        pages |= {page.path: page for page in read_pages(row for row in round_results if row.path not in pages)}
        if home is None and HOME_PATH in pages:
            home = pages[HOME_PATH].chain.final  # before its body is trimmed
        for result in round_results:
            result.trim()
        version = _read_served_version(environment, route, round_results)
        if version and not is_reported_version(deployment, version):
            # The earlier rounds may have measured that version too.
            detail = f"It served {version}, not {deployment}."[:MAX_DETAIL_LENGTH]
            totals = [
                PathTotals(path.path, problem=SampleProblem.OTHER_VERSION, detail=detail)
                for path in total_by_path(round_results + results)
            ]
            return _build_url_samples(totals, now)
        results += round_results
        paths = [result.path for result in round_results if result.is_counted]
        is_rate_limited = any(result.chain.responder is Responder.RATE_LIMIT for result in round_results)
        if not paths or is_rate_limited or time.monotonic() >= deadline:
            break
    samples = _build_url_samples(total_by_path(results), now)
    loaded = list(pages.values())
    if loaded and asset_samples is not None and is_check_due(asset_samples, compute_asset_digest(loaded), window, now):
        samples[0].assets = check_assets(loaded, route, load_headers(environment)).model_dump(mode="json")
    # While the monitored path fails or is rate-limited, the other pages would add nothing.
    is_up = not any(result.failed or result.chain.responder in (None, Responder.RATE_LIMIT) for result in results)
    if page_sampler and is_up and (check := page_sampler.sample(environment, route, home, window, now)):
        samples[0].pages = check.model_dump(mode="json")
    return samples


def _read_served_version(environment: Environment, route: ProbeRoute | None, results: list[PathResult]) -> str:
    """Return the version that the version endpoint reports, probing it only if `results` do not include it."""
    path = get_version_path(environment)
    if path and all(result.path != path for result in results):
        results = probe_paths(environment, route, [path])
    return find_version_among(results, environment)


def _build_url_samples(totals: Sequence[PathTotals], now: datetime) -> list[VerificationSample]:
    return [VerificationSample(measured_at=now, **asdict(path)) for path in totals]


def sample_connection(source: MetricSource, window: Window, now: datetime) -> list[VerificationSample]:
    """Read the connection's latest interval of the window. Call it outside a transaction."""
    return [sample_metrics(source, window.reading_minutes, now, not_before=window.first_sample_at)]


def sample_prior_traffic(source: MetricSource, now: datetime) -> list[VerificationSample]:
    """Read what the connection measured before a window. Call it outside a transaction."""
    samples = [sample_metrics(source, minutes, now) for minutes in PRIOR_MINUTES]
    for sample in samples:
        sample.problem, sample.detail = SampleProblem.PRIOR, ""
    return samples


def add_probe_rates(environment: Environment, samples: Sequence[VerificationSample]) -> None:
    """Set how many of the requests in each reading the portal sent itself. At most two queries."""
    readings = [sample for sample in samples if sample.requests_per_minute and sample.span_seconds]
    if not readings:
        return
    since = min(reading.started_at for reading in readings)
    observed = VerificationSample.objects.filter(
        observation__live_period__environment=environment,
        source=PUBLIC_URL_SOURCE,
        is_baseline=False,
        measured_at__gte=since,
    )
    probes = [*observed, *to_samples(list_measured_rounds(environment, since))]
    # Each round also requests the version endpoint, which has no samples unless it is a monitored path.
    requests_per_probe = len(list_requested_paths(environment)) / len(list_round_paths(environment))
    for reading in readings:
        sent_count = requests_per_probe * sum(
            probe.requests * (2 if probe.was_redirected else 1)
            for probe in probes
            if reading.started_at <= probe.measured_at < reading.measured_at
        )
        sent_count += sum(
            check.request_count
            for at, check in list_asset_samples(observed)
            if reading.started_at <= at < reading.measured_at
        )
        sent_count += sum(
            check.request_count
            for check in list_page_checks(observed)
            if reading.started_at <= check.at < reading.measured_at
        )
        reading.probes_per_minute = sent_count / (timedelta(seconds=reading.span_seconds) / MINUTE)


def reports_processes(environment: Environment) -> bool:
    """Return True if the hosting provider reports whether the live release's processes restart."""
    return environment.host_state.reports_processes


def sample_host(environment: Environment, window: Window, now: datetime) -> list[VerificationSample]:
    """Return the hosting provider's stored report as a sample, if it has one from within the window. No I/O."""
    host = environment.host_state
    if not host.reports_processes or host.reported_at is None:
        return []
    reported_at = min(host.reported_at, now)
    max_age = max(MAX_HOST_REPORT_AGE, timedelta(seconds=MISSED_HOST_POLLS * host.min_poll_seconds))
    if now - reported_at > max_age:
        return [VerificationSample(source=HOST_SOURCE, measured_at=now, problem=SampleProblem.NO_DATA)]
    if reported_at < window.first_sample_at:
        return []
    processes = {name: asdict(process) for name, process in host.unstable_processes.items()}
    return [VerificationSample(source=HOST_SOURCE, measured_at=reported_at, processes=processes)]
