"""Builds the checks' PromQL expressions from the connection's metric and label names.

Since Prometheus 3, names may contain characters other than letters, digits and “_”, as OpenTelemetry names do. Such
names must be quoted, and a quoted metric name goes inside the braces.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import sanitise_text

UNQUOTED_NAME_RE = re.compile(r"[a-zA-Z_:][a-zA-Z0-9_:]*")
NAME_RE = re.compile(r"[\w:./-]+")
MATCHERS_RE = re.compile(r'\s*(?:(?:[a-zA-Z_]\w*|"[\w:./-]+")\s*(?:=~|!~|!=|=)\s*"(?:[^"\\]|\\.)*"\s*(?:,\s*|$))*')
WINDOW_PLACEHOLDER = "$window"
DEFAULT_REQUESTS_METRIC, DEFAULT_STATUS_LABEL, DEFAULT_DURATION_METRIC = (
    "http_requests_total",
    "code",
    "http_request_duration_seconds_bucket",
)
TARGET_LABELS = "job, instance"
START_TIME_METRIC = "process_start_time_seconds"  # most client libraries export it
HISTORY_RANGE = "1h"  # how far back to look for a series' earlier samples
MAX_STARTUP_SECONDS = 300  # an older process that appears as a target was already serving requests


@dataclass(frozen=True)
class Metric:
    """The selectors for a request counter or a duration histogram.

    `counter` selects the series that count requests. It differs from `selector` only for a classic histogram.
    """

    selector: str
    counter: str
    is_native_histogram: bool = False


def format_window(parameters: Mapping[str, Any]) -> str:
    """Return the window as a PromQL duration."""
    return f"{round(float(parameters['window_minutes']) * 60)}s"


def get_status_label(access: ConnectionConfig) -> str:
    """Return the name of the label that holds the status code."""
    return _get_configured_name(access, "status_label", DEFAULT_STATUS_LABEL)


def format_label(label: str) -> str:
    """Return a label name as PromQL, quoted if necessary."""
    return label if UNQUOTED_NAME_RE.fullmatch(label) else _quote_name(label)


def select_requests(access: ConnectionConfig, parameters: Mapping[str, object]) -> Metric:
    """Select the request counter's series that have a status label."""
    name = _get_configured_name(access, "requests_metric", DEFAULT_REQUESTS_METRIC)
    matchers = f'{_get_label_matchers(access, parameters)}{format_label(get_status_label(access))}=~".+"'
    selector = _build_selector(name, matchers)
    return Metric(selector, selector)


def select_durations(access: ConnectionConfig, parameters: Mapping[str, object]) -> Metric:
    """Select the duration histogram. A native histogram has no `_bucket` or `_count` series."""
    name = _get_configured_name(access, "duration_metric", DEFAULT_DURATION_METRIC)
    matchers = _get_label_matchers(access, parameters)
    selector = _build_selector(name, matchers)
    if not name.endswith("_bucket"):
        return Metric(selector, selector, is_native_histogram=True)
    return Metric(selector, _build_selector(f"{name.removesuffix('_bucket')}_count", matchers))


def build_scrape_times(metric: Metric) -> str:
    """Build a query for the time of each target's latest sample. A failed scrape removes the target from it."""
    return f"max by ({TARGET_LABELS}) (timestamp({metric.counter}))"


def build_idle_scrape_times(access: ConnectionConfig, parameters: Mapping[str, object], metric: Metric) -> str:
    """Build a query for the latest scrape of targets that are up and exported the metric recently, or replace one.

    A process exports no labelled series until its first request.
    """
    earlier = f"last_over_time({metric.counter}[{HISTORY_RANGE}])"
    selected_targets = _build_selector("up", _get_label_matchers(access, parameters))
    targets = f"(up == 1 and on ({TARGET_LABELS}) {earlier}) or ({selected_targets} == 1 and on (job) {earlier})"
    return f"timestamp(up) and ({targets})"


def build_increase(metric: Metric, selector: str, window_seconds: int, scrape_seconds: int) -> str:
    """Build a query for the growth of each series that `selector`, one of the metric's, matches.

    PromQL's `increase` needs two samples in its range and omits a series' first value, which may be a whole burst of
    errors. So subtract the value at the window's start, count a new series from zero, and use `increase` only for
    the rest: counters that were reset in the window, and those that resumed after failed scrapes.
    """
    range_seconds = window_seconds + scrape_seconds
    estimate = f"increase({selector}[{range_seconds}s]) * {window_seconds} / {range_seconds}"
    if metric.is_native_histogram:  # Prometheus 2 cannot always subtract them
        return estimate
    last = f"last_over_time({selector}[{window_seconds}s])"
    first = f"{selector} offset {window_seconds}s"
    without_resets = f"unless resets({selector}[{range_seconds}s]) > 0"
    # After a restart, a counter that has already passed its old value shows no reset.
    restarted_targets = f"{START_TIME_METRIC} - {START_TIME_METRIC} offset {window_seconds}s > 1"
    recreated = f"{selector} and on ({TARGET_LABELS}) ({restarted_targets}) {without_resets}"
    resumed_targets = _build_resumed_targets(metric.counter, window_seconds, range_seconds)
    created = f"{last} unless {first} unless on ({TARGET_LABELS}) ({resumed_targets})"
    return f"({recreated}) or ({last} - {first} {without_resets}) or ({created}) or {estimate}"


def _build_resumed_targets(counter: str, window_seconds: int, range_seconds: int) -> str:
    """Build a query for the targets that were running at the window's start, but were not being scraped.

    Their series look new, but hold totals from before the window.
    """
    offset = f"offset {window_seconds}s"
    growth = f"last_over_time({counter}[{window_seconds}s]) - last_over_time({counter}[{HISTORY_RANGE}] {offset})"
    uptime = f"time() - {START_TIME_METRIC}"
    not_restarted = f"sum by ({TARGET_LABELS}) ({growth}) >= 0 or {uptime} > {window_seconds + MAX_STARTUP_SECONDS}"
    scraped_or_new = f"up {offset} == 1 or {counter} {offset} or {uptime} < {range_seconds}"
    return f"({not_restarted}) unless on ({TARGET_LABELS}) ({scraped_or_new})"


def get_milliseconds_factor(access: ConnectionConfig) -> float:
    """Return the factor that converts durations to milliseconds, inferring the unit from the metric name."""
    metric = _get_configured_name(access, "duration_metric", DEFAULT_DURATION_METRIC)
    return 1.0 if "milliseconds" in metric or "_ms" in metric else 1000.0


def _get_label_matchers(access: ConnectionConfig, parameters: Mapping[str, Any]) -> str:
    """Return the check's or the connection's label matchers with a trailing comma, or ""."""
    matchers = (parameters.get("selector") or access.settings.get("selector") or "").strip().rstrip(",")
    if not MATCHERS_RE.fullmatch(matchers):
        message = f"Invalid selector “{sanitise_text(matchers)}”: expected label matchers"
        raise ProviderError(f'{message}, such as service="shop",env="production".')
    return f"{matchers}," if matchers else ""


def _build_selector(metric: str, matchers: str) -> str:
    """Build a PromQL selector: `name{matchers}`, or `{"name",matchers}` if the name must be quoted."""
    matchers = matchers.rstrip(",")
    if UNQUOTED_NAME_RE.fullmatch(metric):
        return metric + "{" + matchers + "}"
    terms = f"{_quote_name(metric)},{matchers}" if matchers else _quote_name(metric)
    return "{" + terms + "}"


def _quote_name(name: str) -> str:
    return f'"{name}"'


def _get_configured_name(access: ConnectionConfig, setting: str, default: str) -> str:
    name = access.settings.get(setting) or default
    if not NAME_RE.fullmatch(name):
        raise ProviderError(f"Invalid Prometheus name “{sanitise_text(name)}”: use only letters, digits, “_” and “.”.")
    return name
