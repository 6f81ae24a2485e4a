"""Reads requests, failures, latency and error events from an environment's connections."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta

from apps.deployments.models import Environment, EnvironmentConnection
from apps.health.models import MAX_DETAIL_LENGTH, SampleProblem, VerificationSample
from apps.providers import registry
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from rollback_portal.sdk.contract import ActionCall, CheckResult, ConnectionConfig, Provider

METRIC_ROLES = ("metrics", "errors")
ERROR_RATE_CHECK, LATENCY_CHECK, ERROR_EVENTS_CHECK = "error_rate", "latency_p95", "error_events"
UNIT_BY_CHECK = {ERROR_RATE_CHECK: "%", ERROR_EVENTS_CHECK: "events", LATENCY_CHECK: "ms"}  # most important first
MAX_CLOCK_SKEW = timedelta(seconds=5)
MAX_DELAY = timedelta(minutes=10)


@dataclass(frozen=True)
class MetricSource:
    """A connection with an error or latency metric. If its credentials cannot be read, `error` says why."""

    role: str
    provider: Provider
    config: ConnectionConfig | None
    threshold_percent: float
    error: str = ""


def has_metric_source(environment: Environment) -> bool:
    """Return True if a connection of the environment has an error or latency metric."""
    return bool(_list_metric_bindings(environment))


def load_metric_sources(environment: Environment) -> list[MetricSource]:
    """Return the environment's metric sources with their credentials."""
    threshold = environment.error_threshold_percent
    sources = []
    for binding in _list_metric_bindings(environment):
        provider = registry.get_provider(binding.connection.provider)
        try:
            sources.append(MetricSource(binding.role, provider, load_config(binding.connection), threshold))
        except (DecryptionError, EncryptionKeysError) as error:
            sources.append(MetricSource(binding.role, provider, None, threshold, str(error)))
    return sources


def measure(provider: Provider, config: ConnectionConfig, call: ActionCall, minutes: float) -> CheckResult:
    """Run a metric check over the last `minutes`, for its value alone. Call it outside a transaction."""
    parameters = {**call.parameters, "window_minutes": minutes, "above": 0}  # a check requires a threshold
    return provider.run_check(config, ActionCall(call.action, parameters))


def get_period_start(result: CheckResult, minutes: float, now: datetime) -> datetime:
    """Return the start of the period that a result covers. Sources lag, and widen a period that is too short."""
    return (result.as_of or now) - timedelta(seconds=result.window_seconds or 60 * minutes)


def sample_metrics(
    source: MetricSource, minutes: int, now: datetime, not_before: datetime | None = None
) -> VerificationSample:
    """Read all of a connection's metrics for the last `minutes`. Call it outside a transaction.

    A value that includes time before `not_before` is left out.
    """
    sample = VerificationSample(source=source.role, measured_at=now, span_seconds=60 * minutes)
    if source.config is None:
        return _mark(sample, SampleProblem.SOURCE_ERROR, source.error)
    results = {
        name: measure(source.provider, source.config, ActionCall(name, {}), minutes)
        for name in _list_check_names(source.provider)
    }
    answered = {name: result for name, result in results.items() if _has_data(result)}
    errors = [result.message for result in results.values() if result.has_error]
    if errors and answered.keys() <= {LATENCY_CHECK}:
        return _mark(sample, SampleProblem.SOURCE_ERROR, errors[0])
    if not answered:
        return _mark(sample, SampleProblem.NO_DATA, next(iter(results.values())).message)

    main_name, main_result = next(iter(answered.items()))
    sample.measured_at = min(main_result.as_of or now, now)
    sample.span_seconds = round(main_result.window_seconds or sample.span_seconds)
    sample.delay_seconds = round(_get_delay_seconds(source.provider, main_name, main_result, now))
    usable = {
        name: result
        for name, result in answered.items()
        if not_before is None or get_period_start(result, minutes, now) >= not_before - MAX_CLOCK_SKEW
    }
    if main_name not in usable:
        return _mark(sample, SampleProblem.TOO_EARLY)
    _add_values(sample, usable, minutes)
    if main_name == ERROR_RATE_CHECK and not sample.requests and (main_result.value or 0) > source.threshold_percent:
        return _mark(sample, SampleProblem.UNCOUNTED_ERRORS, main_result.message)
    reason = next((result.incomplete_reason for result in results.values() if result.incomplete_reason), "")
    return _mark(sample, SampleProblem.INCOMPLETE, reason) if reason else sample


def _list_metric_bindings(environment: Environment) -> list[EnvironmentConnection]:
    bindings = environment.connections.filter(role__in=METRIC_ROLES).select_related("connection")
    return [binding for binding in bindings if _list_check_names(registry.get_provider(binding.connection.provider))]


def _list_check_names(provider: Provider) -> list[str]:
    units = {check.name: check.unit for check in provider.checks}
    return [name for name, unit in UNIT_BY_CHECK.items() if units.get(name) == unit]


def _has_data(result: CheckResult) -> bool:
    """Return True for a value, for an idle service, and for data that the source is known to have lost."""
    return result.value is not None or result.requests is not None or bool(result.incomplete_reason)


def _get_delay_seconds(provider: Provider, check_name: str, result: CheckResult, now: datetime) -> float:
    seconds = result.delay_seconds
    if seconds is None and result.as_of:  # a plugin that does not state its delay
        seconds = (now - result.as_of).total_seconds() + provider.get_check(check_name).resolution_seconds
    return min(max(seconds or 0, 0), MAX_DELAY.total_seconds())


def _add_values(sample: VerificationSample, results: Mapping[str, CheckResult], minutes: int) -> None:
    if error_rate := results.get(ERROR_RATE_CHECK):
        # Only observed requests may enter a test of significance. `requests` can be an extrapolation.
        sample.requests = max(error_rate.samples or 0, 0)
        sample.failures = round(min(max((error_rate.value or 0) / 100, 0), 1) * sample.requests)
        request_count = error_rate.samples if error_rate.requests is None else error_rate.requests
        sample.requests_per_minute = _per_minute(request_count, error_rate, minutes)
    if error_events := results.get(ERROR_EVENTS_CHECK):
        sample.error_events_per_minute = _per_minute(error_events.value, error_events, minutes)
    if latency := results.get(LATENCY_CHECK):
        sample.latency_ms = latency.value


def _per_minute(count: float | None, result: CheckResult, minutes: int) -> float | None:
    return None if count is None else 60 * count / (result.window_seconds or 60 * minutes)


def _mark(sample: VerificationSample, problem: SampleProblem, detail: str = "") -> VerificationSample:
    sample.problem = problem
    sample.detail = detail[:MAX_DETAIL_LENGTH]
    return sample
