"""Takes samples from the public URL and from connections. Call the samplers outside a transaction."""

from __future__ import annotations

import time
from dataclasses import dataclass
from datetime import datetime, timedelta
from http import HTTPStatus
from statistics import median

from apps.deployments.models import Deployment, Environment, EnvironmentConnection
from apps.health import http, served_version
from apps.health.models import SampleProblem, VerificationSample
from apps.health.redirects import RedirectChain, follow_url, follow_urls
from apps.health.window import Window
from apps.providers import registry
from apps.providers.connections import credentials
from apps.providers.connections.credentials import DecryptionError, EncryptionKeysError
from apps.providers.runners.probe_route import ProbeRoute
from rollback_portal.sdk.contract import ActionCall, CheckResult, ConnectionConfig, Provider

MAX_SAMPLE_SECONDS = 2.0  # no further round starts after this, so a slow service gets fewer requests
MAX_DETAIL_LENGTH = 300
REDIRECT_ADVICE = (
    "The redirect does not lead to a public page on the same site. "
    "Use the final address as the public URL, or set a version endpoint that needs no sign-in."
)

METRIC_ROLES = ("metrics", "errors")
ERROR_RATE_CHECK, LATENCY_CHECK, ERROR_EVENTS_CHECK = "error_rate", "latency_p95", "error_events"
UNIT_BY_CHECK = {ERROR_RATE_CHECK: "%", LATENCY_CHECK: "ms", ERROR_EVENTS_CHECK: "events"}
MAX_CLOCK_SKEW = timedelta(seconds=5)


def sample_public_url(
    environment: Environment, deployment: Deployment, window: Window, now: datetime, route: ProbeRoute | None
) -> VerificationSample:
    """Probe the public URL in rounds and combine the results into one sample.

    Each round requests the same URLs as the regular synthetic check, so that their latencies are comparable.
    """
    urls = http.list_probe_urls(environment)
    deadline = time.monotonic() + MAX_SAMPLE_SECONDS
    sample = VerificationSample(measured_at=now)
    latencies = []
    while sample.requests < window.requests_per_sample and time.monotonic() < deadline:
        chains = follow_urls(urls, route)
        counted_chains = [chain for chain in chains if chain.counted_result]
        unusable_round = _find_unusable_round(environment, deployment, chains, now, route)
        if unusable_round is None and not counted_chains:  # every probe was redirected to no usable page
            detail = f"{chains[0].first.summary}. {REDIRECT_ADVICE}"
            unusable_round = _build_unusable_sample(SampleProblem.NO_DATA, detail, now)
        if unusable_round:
            # If another version is being served, the earlier rounds may have measured that one too.
            if sample.requests == 0 or unusable_round.problem == SampleProblem.OTHER_VERSION:
                return unusable_round
            break  # report the earlier rounds

        _add_round(sample, counted_chains)
        # A round's latency is that of its slowest URL, before any redirect.
        durations_ms = [1000 * chain.first.response.seconds for chain in chains if chain.first.response]
        if durations_ms:
            latencies.append(max(durations_ms))
    sample.latency_ms = median(latencies) if latencies else None
    return sample


def _add_round(sample: VerificationSample, chains: list[RedirectChain]) -> None:
    """Add the request and failure counts of one round of probes to the sample."""
    failures = [chain for chain in chains if chain.failed]
    statuses = [chain.final.response.status for chain in failures if chain.final.response]
    sample.requests += len(chains)
    sample.failures += len(failures)
    client_errors = [status for status in statuses if status < HTTPStatus.INTERNAL_SERVER_ERROR]
    sample.client_errors += len(client_errors)
    if failures:
        sample.detail = failures[0].summary[:MAX_DETAIL_LENGTH]


def _find_unusable_round(
    environment: Environment,
    deployment: Deployment,
    chains: list[RedirectChain],
    now: datetime,
    route: ProbeRoute | None,
) -> VerificationSample | None:
    """Return a sample that describes the problem if these probes did not measure the deployment, otherwise None."""
    for result in (chain.first for chain in chains):
        if not result.is_measured:
            return _build_unusable_sample(SampleProblem.SOURCE_ERROR, result.error, now)
        # Our own probes can trigger a rate limit, so it says nothing about the release.
        if result.response and result.response.status == HTTPStatus.TOO_MANY_REQUESTS:
            return _build_unusable_sample(SampleProblem.NO_DATA, f"{result.summary}.", now)
    version = _read_served_version(environment, chains, route)
    if version and not served_version.matches_deployment(version, deployment):
        return _build_unusable_sample(SampleProblem.OTHER_VERSION, f"It served {version}, not {deployment}.", now)
    return None


def _read_served_version(environment: Environment, chains: list[RedirectChain], route: ProbeRoute | None) -> str | None:
    """Return the version that the version endpoint reports, probing it only if `chains` do not include it."""
    version_endpoint = environment.serving
    if not version_endpoint:
        return None
    url = http.build_url(environment, version_endpoint)
    version_chain = next((chain for chain in chains if chain.first.url == url), None) or follow_url(url, route)
    return served_version.find_version(version_chain, version_endpoint).version


def _build_unusable_sample(problem: SampleProblem, detail: str, now: datetime) -> VerificationSample:
    return VerificationSample(measured_at=now, problem=problem, detail=detail[:MAX_DETAIL_LENGTH])


@dataclass(frozen=True)
class MetricSource:
    """A connection with an error or latency metric. If its credentials cannot be read, `error` says why."""

    role: str
    provider: Provider
    config: ConnectionConfig | None
    error: str = ""


def has_metric_source(environment: Environment) -> bool:
    """Return True if a connection of the environment has an error or latency metric."""
    return bool(_list_metric_bindings(environment))


def load_metric_sources(environment: Environment) -> list[MetricSource]:
    """Return the environment's metric sources with their credentials."""
    sources = []
    for binding in _list_metric_bindings(environment):
        provider = registry.get_provider(binding.connection.provider)
        try:
            sources.append(MetricSource(binding.role, provider, credentials.load_config(binding.connection)))
        except (DecryptionError, EncryptionKeysError) as error:
            sources.append(MetricSource(binding.role, provider, None, str(error)))
    return sources


def _list_metric_bindings(environment: Environment) -> list[EnvironmentConnection]:
    bindings = environment.connections.filter(role__in=METRIC_ROLES).select_related("connection")
    return [binding for binding in bindings if _list_check_names(registry.get_provider(binding.connection.provider))]


def _list_check_names(provider: Provider) -> list[str]:
    return [check.name for check in provider.checks if UNIT_BY_CHECK.get(check.name) == check.unit]


def sample_metrics(source: MetricSource, window: Window, now: datetime) -> VerificationSample:
    """Read a connection's metrics for the last `window.reading_minutes`."""
    if source.config is None:
        sample = _build_unusable_sample(SampleProblem.SOURCE_ERROR, source.error, now)
    else:
        # The checks require a threshold, but only their measured values are used.
        parameters = {"window_minutes": window.reading_minutes, "above": 0}
        results = {
            name: source.provider.run_check(source.config, ActionCall(name, parameters))
            for name in _list_check_names(source.provider)
        }
        sample = _build_metric_sample(results, window, now)
    sample.source = source.role
    sample.span_seconds = 60 * window.reading_minutes
    return sample


def _build_metric_sample(results: dict[str, CheckResult], window: Window, now: datetime) -> VerificationSample:
    """Combine a connection's check results into one sample, using only values measured within the window."""
    usable = {name: result for name, result in results.items() if _is_within_window(result, window, now)}
    error_rate = usable.get(ERROR_RATE_CHECK)
    latency = usable.get(LATENCY_CHECK)
    error_events = usable.get(ERROR_EVENTS_CHECK)

    query_failures = [result.message for result in results.values() if result.has_error]
    has_error_measurement = error_rate is not None or error_events is not None
    if query_failures and not has_error_measurement:
        return _build_unusable_sample(SampleProblem.SOURCE_ERROR, query_failures[0], now)
    if not usable:
        messages = [result.message for result in results.values() if result.value is None]
        detail = messages[0] if messages else "The latest data includes the time before the window."
        return _build_unusable_sample(SampleProblem.NO_DATA, detail, now)

    sample = VerificationSample(measured_at=now, latency_ms=latency.value if latency else None)
    if error_rate and error_rate.value is not None and error_rate.samples:
        # `value` is the percentage of failed requests, and `samples` is the number of requests.
        sample.requests = max(error_rate.samples, 0)
        failed_fraction = min(max(error_rate.value / 100, 0.0), 1.0)
        sample.failures = round(failed_fraction * sample.requests)
    if error_events and error_events.value is not None:
        measured_seconds = _get_span(error_events, window).total_seconds()
        sample.error_events_per_minute = 60 * error_events.value / measured_seconds
    return sample


def _is_within_window(result: CheckResult, window: Window, now: datetime) -> bool:
    """Return True if the result has a value that was measured entirely after the window started.

    Providers lag and widen short periods, so an early value can include the previous release.
    """
    if result.value is None:
        return False
    covered_from = (result.as_of or now) - _get_span(result, window)
    return covered_from >= window.start - MAX_CLOCK_SKEW


def _get_span(result: CheckResult, window: Window) -> timedelta:
    return timedelta(seconds=result.window_seconds or 60 * window.reading_minutes)
