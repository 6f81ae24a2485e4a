"""Shared support for adapter checks: error handling, threshold evaluation and a read-only provider base class."""

from __future__ import annotations

import functools
import logging
import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from rollback_portal.sdk.contract import ActionCall, AttemptContext, ConnectionConfig, Provider
from rollback_portal.sdk.declarations import Check
from rollback_portal.sdk.results import (
    CheckResult,
    ErrorCause,
    Finding,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ProviderError,
)

logger = logging.getLogger(__name__)

EXPIRY_WARNING_PERIOD = timedelta(days=14)
MIN_BUSY_REQUESTS_PER_PERIOD = 5  # at this average, fewer than 1% of periods are empty by chance
# The shortest window that release verification reads. A connection check that used a longer one could hide a problem.
CONNECTION_CHECK_PARAMETERS: Mapping[str, Any] = {"window_minutes": 1, "above": -1}


@dataclass(frozen=True)
class Coverage:
    """The period that a metric's data covers, and the quality of that data. `CheckResult` describes the fields."""

    window_seconds: float
    as_of: datetime
    resolution_seconds: float | None
    delay_seconds: float
    incomplete_reason: str = ""

    @classmethod
    def from_counts(
        cls, counts: Mapping[float, float], since: float, until: float, resolution_seconds: float, delay_seconds: float
    ) -> Coverage:
        """Return the coverage of request counts from a source that omits empty periods. Times are epoch seconds.

        `counts` is keyed by each period's start. If a busy service's counts stop early, so does the coverage: the rest
        may be late. For a quiet service, empty periods are normal.
        """
        if sum(counts.values()) >= MIN_BUSY_REQUESTS_PER_PERIOD * (until - since) / resolution_seconds:
            until = min(max(start for start, count in counts.items() if count) + resolution_seconds, until)
        return cls(until - since, datetime.fromtimestamp(until, UTC), resolution_seconds, delay_seconds)


class ReadOnlyProvider(Provider):
    """A provider that has only checks. `observe` and `apply` report that it has no actions."""

    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Return an unreadable observation, because there are no actions to observe."""
        return Observation(ObservedState.UNREADABLE, " ".join(self.validate_action(call)))

    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Reject the call without sending anything."""
        return Outcome(OutcomeKind.REJECTED, f"{' '.join(self.validate_action(call))} Nothing was sent.")


def always_returns_check_result(run_check: Callable[..., CheckResult]) -> Callable[..., CheckResult]:
    """Decorate `run_check` to validate the call and return an unknown result (`passed` is None) instead of raising."""

    @functools.wraps(run_check)
    def wrapper(provider: Provider, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        if problems := provider.validate_check(call):
            return unknown_result(" ".join(problems))
        try:
            return run_check(provider, access, call)
        except ProviderError as error:
            return replace(unknown_result(str(error), error.cause), has_error=True)
        except Exception as error:
            logger.exception("%s: internal error in check %s", provider.slug, call.action)
            message = f"Could not process the response from {provider.name} ({type(error).__name__})."
            return replace(unknown_result(message), has_error=True)

    return wrapper


def unknown_result(message: str, cause: ErrorCause | None = None) -> CheckResult:
    """Return the result of a check that could not be evaluated."""
    return CheckResult(None, message, (("unknown", message),), cause=cause)


def build_expiry_finding(credential: str, expires_at: datetime) -> Finding:
    """Return the connection check's finding about when a credential, such as "token", expires."""
    expires_at = expires_at.astimezone(UTC)
    remaining = expires_at - datetime.now(UTC)
    expiry_text = f"{expires_at:%Y-%m-%d %H:%M} UTC"
    if remaining > EXPIRY_WARNING_PERIOD:
        return Finding("ok", f"The {credential} is valid until {expiry_text}.", "expiry", expires_at=expires_at)
    days = max(round(remaining / timedelta(days=1)), 0)
    message = f"The {credential} expires in {days} days, on {expiry_text}. Renew the {credential}."
    return Finding("warning", message, "expiry", expires_at=expires_at)


def parse_finite(value: object) -> float | None:
    """Convert a number or numeric string to a float. Return None for NaN, infinity and other values."""
    if isinstance(value, bool) or not isinstance(value, int | float | str):
        return None
    try:
        number = float(value)
    except ValueError, OverflowError:
        return None
    return number if math.isfinite(number) else None


def evaluate_measurement(
    check: Check,
    parameters: Mapping[str, Any],
    value: float | None,
    *,
    samples: int | None = None,
    window_seconds: float | None = None,
    as_of: datetime | None = None,
) -> CheckResult:
    """Compare `value`, in the check's unit, with the `below` and `above` thresholds in `parameters`.

    `window_seconds` is the window actually covered, if it differs from the requested one. A missing value gives an
    unknown result: no data is never treated as healthy.
    """
    requested_seconds = float(parameters["window_minutes"]) * 60
    actual_seconds = window_seconds if window_seconds is not None else requested_seconds
    window_text = f"over {actual_seconds / 60:g} min"
    if value is None:
        return unknown_result(f"{check.title}: no data {window_text}.")

    expectation = _describe_thresholds(parameters, check.unit)
    passed = _is_within_thresholds(value, parameters.get("below"), parameters.get("above"))
    samples_text = "" if samples is None else f" ({samples} samples)"
    value_text = _format_quantity(f"{value:.4g}", check.unit)
    message = f"{check.title}: {value_text} {window_text}{samples_text}; expected {expectation}."
    status = "done" if passed else "failed"
    readings = ((status, message),)  # the result lines that are displayed for the check
    return CheckResult(
        passed, message, readings, value=value, window_seconds=actual_seconds, samples=samples, as_of=as_of
    )


def evaluate_with_coverage(
    check: Check,
    parameters: Mapping[str, Any],
    value: float | None,
    coverage: Coverage,
    *,
    requests: float | None = None,
    failures: float | None = None,
    samples: int | None = None,
) -> CheckResult:
    """Like `evaluate_measurement`, but also state what was measured, even if there is no value.

    `samples` defaults to `requests`, which suits a source that does not sample. Pass `requests=0` for an idle service.
    With incomplete data, a value that reaches the `below` threshold still fails, and any other result is unknown.
    """
    if samples is None and requests is not None:
        samples = round(requests)
    if value is None and requests == 0:
        result = unknown_result(f"{check.title}: no requests over {coverage.window_seconds / 60:g} min.")
    else:
        result = evaluate_measurement(check, parameters, value, samples=samples, window_seconds=coverage.window_seconds)
    if coverage.incomplete_reason:
        message = f"{result.message} {coverage.incomplete_reason}"
        if value is None or _is_within_thresholds(value, parameters.get("below"), above=None):
            result = unknown_result(message)
        else:
            result = CheckResult.from_message(False, message)
    return replace(result, value=value, requests=requests, failures=failures, samples=samples, **vars(coverage))


def build_measurement_finding(check: Check, result: CheckResult, advice: str) -> Finding:
    """Return the connection check's finding for a metric that was read with `CONNECTION_CHECK_PARAMETERS`.

    `advice` says what to do if the source has no data.
    """
    if result.value is None and result.requests is None:
        return Finding("warning", f"{result.message} {advice}".strip(), check.name)
    sentences = [f"{check.title} can be measured."]
    if result.requests is not None:
        sentences.append(f"Requests in the latest {result.window_seconds:g} seconds: {result.requests:,.0f}.")
    if result.resolution_seconds is not None:
        sentences.append(f"There is a data point every {result.resolution_seconds:g} seconds.")
    if result.delay_seconds is not None:
        sentences.append(f"New data takes up to {result.delay_seconds:g} seconds to appear.")
    if result.incomplete_reason:
        return Finding("warning", " ".join([*sentences, result.incomplete_reason]), check.name)
    return Finding("ok", " ".join(sentences), check.name)


def _describe_thresholds(parameters: Mapping[str, Any], unit: str) -> str:
    """Return a phrase such as "below 5% and above 1%"."""
    conditions = []
    for direction in ("below", "above"):
        threshold = parameters.get(direction)
        if threshold is not None:
            quantity = _format_quantity(f"{threshold:g}", unit)
            conditions.append(f"{direction} {quantity}")
    return " and ".join(conditions)


def _format_quantity(number: str, unit: str) -> str:
    """Join a number and its unit: `33%`, `300 ms`."""
    return f"{number}%" if unit == "%" else f"{number} {unit}".rstrip()


def _is_within_thresholds(value: float, below: float | None, above: float | None) -> bool:
    return (below is None or value < below) and (above is None or value > above)
