"""Reads a trigger's metric from a provider, the external probe or user reports."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timedelta
from math import ceil
from uuid import UUID

from django.db.models import QuerySet
from django.utils import timezone

from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Environment, EnvironmentConnection
from apps.detection.models import UserReport
from apps.detection.monitors.trigger import MetricReading
from apps.detection.monitors.trigger_baseline import (
    MetricHistory,
    compute_threshold,
    find_established_baseline,
    find_verification_baseline,
    update_history,
)
from apps.health.metrics import get_period_start, measure
from apps.health.periods import MAX_START_UP_DURATION, PeriodKind, get_current_period
from apps.health.samples import RoundTotals, get_current_errors, get_current_totals, list_failure_times
from apps.playbooks.definition import CHECK_BY_SIGNAL, Trigger
from apps.providers import registry
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from rollback_portal.sdk.contract import ActionCall, CheckResult, ConnectionConfig, Provider

ERROR_RATE_SIGNAL, FAILED_CHECKS_SIGNAL = "error_rate_percent", "health_check_failures"
MIN_WINDOW_MINUTES = 1.0
DEFAULT_WINDOW_MINUTES = 5.0  # for triggers that specify no window
DEFAULT_REPORT_WINDOW_MINUTES = 60.0  # the same, for user reports
DEPLOYING_TEXT = "Not measured while a release is being deployed or warms up."


def read_metric(environment: Environment, trigger: Trigger, history: MetricHistory | None = None) -> MetricReading:
    """Take one reading of a trigger's metric. Source failures are returned in the reading, never raised.

    A threshold relative to a baseline needs the `history` returned with the previous reading. Built-in metrics support
    only an absolute threshold (`trigger.above`). Calls providers, so call it outside a transaction.
    """
    if source := _resolve_source(environment, trigger):
        return _read_from_provider(environment, trigger, source, history)
    if trigger.signal in BUILTIN_METRICS and trigger.above is not None:
        return BUILTIN_METRICS[trigger.signal](environment, trigger)
    return MetricReading(f"No connection provides the metric “{trigger.signal.replace('_', ' ')}”.")


def is_readable(environment: Environment, trigger: Trigger) -> bool:
    """Return True if the metric's source is connected in this environment, or the portal measures it."""
    if source := _resolve_source(environment, trigger):
        role, _, _ = source.partition(".")
        return _find_binding(environment, role) is not None
    has_absolute_threshold = trigger.above is not None  # built-in metrics do not support relative thresholds
    return trigger.signal in BUILTIN_METRICS and has_absolute_threshold


def reads_synthetic_checks(environment: Environment, trigger: Trigger) -> bool:
    return trigger.signal in (ERROR_RATE_SIGNAL, FAILED_CHECKS_SIGNAL) and not _resolve_source(environment, trigger)


def get_signal_window(trigger: Trigger) -> timedelta:
    """Return for how long past events can keep the trigger met."""
    counts_reports = BUILTIN_METRICS.get(trigger.signal) is _read_report_count
    default_minutes = DEFAULT_REPORT_WINDOW_MINUTES if counts_reports else DEFAULT_WINDOW_MINUTES
    return timedelta(minutes=trigger.within_minutes or default_minutes)


def _get_deployment_end(environment: Environment) -> datetime | None:
    """Return the time before which measurements are not the live release's. A stalled rollout is an outage."""
    period = get_current_period(environment, timezone.now())
    if period.kind is PeriodKind.NOT_OBSERVED:
        return None
    if period.kind is PeriodKind.MAINTENANCE:
        return period.end
    if period.kind is PeriodKind.SERVING and period.end - period.start < MAX_START_UP_DURATION:
        # A start-up becomes part of the deploying period only afterwards, with the first successful request.
        errors = get_current_errors([environment], count_requests=False).get(environment.pk)
        if errors and errors.is_starting:
            return period.end
    return period.end if period.kind is PeriodKind.DEPLOYING and not period.is_stalled else period.start


def _resolve_source(environment: Environment, trigger: Trigger) -> str:
    """Return the metric's source as `<connection role>.<check>`, or "" if no connection provides it."""
    if trigger.use:  # the playbook names the source explicitly
        return trigger.use
    check_name = CHECK_BY_SIGNAL.get(trigger.signal)
    if check_name is None:
        return ""
    for binding in environment.connections.select_related("connection").order_by("role"):
        provider = registry.get_provider(binding.connection.provider)
        if any(check.name == check_name for check in provider.checks):
            return f"{binding.role}.{check_name}"
    return ""


def _read_from_provider(
    environment: Environment, trigger: Trigger, source: str, history: MetricHistory | None
) -> MetricReading:
    """Read the metric from `source` (`<connection role>.<check>`). On failure, the reading has only a message."""
    role, _, check_name = source.partition(".")
    binding = _find_binding(environment, role)
    if binding is None:
        return MetricReading(f"No {role} connection is configured for this environment.")
    provider = registry.get_provider(binding.connection.provider)
    try:
        check = provider.get_check(check_name)
        config = load_config(binding.connection)
    except KeyError:
        return MetricReading(f"{provider.name} does not provide this metric.")
    except (DecryptionError, EncryptionKeysError) as error:
        return MetricReading(str(error))
    if not check.is_metric:
        if _includes_deployment(environment, timezone.now()):
            return MetricReading(DEPLOYING_TEXT)
        return _read_boolean_check(provider, config, ActionCall(check_name, trigger.parameters))
    if trigger.above is None and trigger.above_baseline_percent is None:
        return MetricReading("This trigger has no threshold and cannot fire.")

    minutes = _get_window_minutes(trigger, check.resolution_seconds / 60)
    window = timedelta(minutes=minutes)
    result = measure(provider, config, ActionCall(check_name, trigger.parameters), minutes)
    if result.value is None:
        return MetricReading(result.message)
    if _includes_deployment(environment, get_period_start(result, minutes, timezone.now())):
        return MetricReading("The latest data includes the deployment or warm-up of the live release.")
    text = f"{check.title}: {result.value:.4g} {check.unit} over {minutes:g} min"
    if trigger.above is not None:
        reading = MetricReading(f"{text} (threshold: {trigger.above:.4g}).", result.value, trigger.above, window)
        return _distrust_if_incomplete(reading, result)

    # The threshold is relative, so compare the value with a baseline from earlier readings.
    history = update_history(history, environment, f"{binding.connection_id}.{check_name}", result, window)
    history = _add_fallback_baseline(history, environment, trigger, role, check_name)
    reading = MetricReading(text, result.value, window=window, history=history)
    reading = _add_relative_threshold(reading, environment, trigger, check.unit, result.samples)
    return _distrust_if_incomplete(reading, result)


def _includes_deployment(environment: Environment, since: datetime) -> bool:
    """Return True if the live release took time to start, or its switch caused errors, after `since`."""
    end = _get_deployment_end(environment)
    if end is None or since >= end:
        return False
    return end != environment.live_since or bool(list_failure_times(environment, since, end))


def _distrust_if_incomplete(reading: MetricReading, result: CheckResult) -> MetricReading:
    """Drop a value from incomplete data, unless it shows a breach regardless."""
    is_breach = reading.value is not None and reading.threshold is not None and reading.value > reading.threshold
    if is_breach or not result.incomplete_reason:
        return reading
    return MetricReading(result.incomplete_reason, history=reading.history)


def _add_fallback_baseline(
    history: MetricHistory, environment: Environment, trigger: Trigger, role: str, check_name: str
) -> MetricHistory:
    """Fill in the metric's normal value (baseline) if `history` has none.

    Prefer the samples from before the live release, which its verification stored. Otherwise use the readings taken
    under the live release.
    """
    # Release verification runs checks without parameters, so its baseline suits only a trigger that has none.
    if history.baseline is None and not trigger.parameters:
        history = replace(history, baseline=find_verification_baseline(environment, role, check_name))
    if history.baseline is None:
        history = replace(history, baseline=find_established_baseline(history, environment))
    return history


def _add_relative_threshold(
    reading: MetricReading, environment: Environment, trigger: Trigger, unit: str, sample_count: int | None
) -> MetricReading:
    """Complete the reading with a threshold above its baseline, or with the reason why there is none."""
    baseline = reading.history.baseline if reading.history else None
    if baseline is None:
        reason = "No baseline yet. This trigger can fire once a healthy release has been measured."
        return replace(reading, text=f"{reading.text}. {reason}")
    threshold = compute_threshold(
        baseline.value,
        trigger.above_baseline_percent or 0,
        unit=unit,
        sample_count=sample_count,
        error_threshold_percent=environment.error_threshold_percent,
    )
    if threshold is None:
        reason = f"The baseline from {baseline.version} is 0, so this trigger cannot fire. Use an absolute threshold."
        return replace(reading, text=f"{reading.text}. {reason}")
    text = f"{reading.text} (threshold: {threshold:.4g}; baseline: {baseline.value:.4g} under {baseline.version})."
    return replace(reading, text=text, threshold=threshold)


def _get_window_minutes(trigger: Trigger, resolution_minutes: float) -> float:
    """Return how many minutes one reading covers, given a source with one data point every `resolution_minutes`."""
    minutes: float
    if trigger.within_minutes:  # the playbook sets the window explicitly
        minutes = trigger.within_minutes
    elif trigger.for_minutes:  # the breach must persist over successive readings, so keep each one short
        short_window_minutes = max(MIN_WINDOW_MINUTES, 2 * resolution_minutes)
        minutes = min(trigger.for_minutes, short_window_minutes)
    else:
        minutes = DEFAULT_WINDOW_MINUTES
    one_sample_minutes = max(1, ceil(resolution_minutes))  # a shorter window could contain no data
    return max(one_sample_minutes, minutes)


def _read_boolean_check(provider: Provider, config: ConnectionConfig, call: ActionCall) -> MetricReading:
    """Run a pass/fail check and report it as a metric: 1 (above the threshold of 0) if it failed, else 0.

    An inconclusive check has no value, because the fault may be the portal's own connectivity.
    """
    check_result = provider.run_check(config, call)
    if check_result.passed is None:
        return MetricReading(check_result.message)
    failure_count = 0.0 if check_result.passed else 1.0
    return MetricReading(check_result.message, value=failure_count, threshold=0)


def _find_binding(environment: Environment, role: str) -> EnvironmentConnection | None:
    return next(iter(_fetch_bindings(environment.pk, role)), None)


@compiled_query
def _fetch_bindings(environment_id: UUID, role: str) -> QuerySet[EnvironmentConnection]:
    return EnvironmentConnection.objects.filter(environment=environment_id, role=role).select_related("connection")


def _total_recent_rounds(environment: Environment, minutes: float) -> RoundTotals | None:
    """Return the totals of the live release's recent synthetic checks, or None if the state is now unknown."""
    since = timezone.now() - timedelta(minutes=minutes)
    return get_current_totals(environment, max(since, _get_deployment_end(environment) or since))


def _build_missing_reading(environment: Environment) -> MetricReading:
    if _includes_deployment(environment, timezone.now()):
        return MetricReading(DEPLOYING_TEXT)
    note = "" if environment.monitoring.is_continuous else " Checks are paused between releases and incidents."
    return MetricReading(f"No recent synthetic check results.{note}")


def _read_health_check_failures(environment: Environment, trigger: Trigger) -> MetricReading:
    minutes = trigger.within_minutes or DEFAULT_WINDOW_MINUTES
    totals = _total_recent_rounds(environment, minutes)
    if totals is None:
        return _build_missing_reading(environment)
    text = f"{totals.failed_rounds} of {totals.rounds} synthetic checks failed in the last {minutes:g} min"
    return _build_reading(trigger, totals.failed_rounds, text, minutes)


def _read_error_rate(environment: Environment, trigger: Trigger) -> MetricReading:
    """Return the percentage of recent synthetic check requests that failed."""
    # With `for_minutes`, the breach must persist over successive readings, so each one covers only a short window.
    default_minutes = MIN_WINDOW_MINUTES if trigger.for_minutes else DEFAULT_WINDOW_MINUTES
    minutes = trigger.within_minutes or default_minutes
    totals = _total_recent_rounds(environment, minutes)
    if totals is None:
        return _build_missing_reading(environment)
    text = f"{totals.percent:.3g}% of synthetic check requests failed in the last {minutes:g} min"
    return _build_reading(trigger, totals.percent, text, minutes)


def get_counted_reports(environment: Environment, trigger: Trigger, counted_at: datetime) -> QuerySet[UserReport]:
    """Return the user reports that a trigger counts at a given time. Empty for other kinds of trigger."""
    minutes = trigger.within_minutes or DEFAULT_REPORT_WINDOW_MINUTES
    reports = UserReport.objects.filter(
        environment=environment, reported_at__gte=counted_at - timedelta(minutes=minutes)
    )
    reports_by_signal = {"critical_reports": reports.filter(critical=True), "user_reports": reports}
    return reports_by_signal.get(trigger.signal, reports.none())


def _read_report_count(environment: Environment, trigger: Trigger) -> MetricReading:
    minutes = trigger.within_minutes or DEFAULT_REPORT_WINDOW_MINUTES
    report_count = get_counted_reports(environment, trigger, timezone.now()).count()
    label = "critical user reports" if trigger.signal == "critical_reports" else "user reports"
    return _build_reading(trigger, report_count, f"{report_count} {label} in the last {minutes:g} min", minutes)


def _build_reading(trigger: Trigger, value: float, text: str, minutes: float) -> MetricReading:
    assert trigger.above is not None
    return MetricReading(f"{text} (threshold: {trigger.above:g}).", value, trigger.above, timedelta(minutes=minutes))


# Metrics that the portal measures itself, by signal name.
BUILTIN_METRICS: dict[str, Callable[[Environment, Trigger], MetricReading]] = {
    FAILED_CHECKS_SIGNAL: _read_health_check_failures,
    ERROR_RATE_SIGNAL: _read_error_rate,
    "critical_reports": _read_report_count,
    "user_reports": _read_report_count,
}
