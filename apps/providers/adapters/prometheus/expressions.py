"""Builds the checks' PromQL expressions from the connection's metric and label names.

Since Prometheus 3, names may contain characters other than letters, digits and “_”, as OpenTelemetry names do. Such
names must be quoted, and a quoted metric name goes inside the braces.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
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


def format_window(parameters: Mapping[str, Any]) -> str:
    """Return the window as a PromQL duration."""
    return f"{round(float(parameters['window_minutes']) * 60)}s"


def build_request_count(access: ConnectionConfig, parameters: Mapping[str, object], status_pattern: str) -> str:
    """Build a query counting requests whose status label matches the quoted regex `status_pattern`."""
    label = _get_configured_name(access, "status_label", DEFAULT_STATUS_LABEL)
    metric = _get_configured_name(access, "requests_metric", DEFAULT_REQUESTS_METRIC)
    label_name = label if UNQUOTED_NAME_RE.fullmatch(label) else _quote_name(label)
    configured_matchers = _get_label_matchers(access, parameters)  # empty, or ends with a comma
    matchers = f"{configured_matchers}{label_name}=~{status_pattern}"
    return f"sum(increase({_build_selector(metric, matchers)}[{format_window(parameters)}]))"


def build_duration_quantile(access: ConnectionConfig, parameters: Mapping[str, object], quantile: float) -> str:
    """Build a query for a quantile of request durations, in the metric's own unit.

    Classic histograms need `sum by (le)`. It also works for native histograms, which have no `le` label.
    """
    selector = _build_selector(
        _get_configured_name(access, "duration_metric", DEFAULT_DURATION_METRIC),
        _get_label_matchers(access, parameters),
    )
    return f"histogram_quantile({quantile:g}, sum by (le) (rate({selector}[{format_window(parameters)}])))"


def build_observation_count(access: ConnectionConfig, parameters: Mapping[str, object]) -> str:
    """Build a query counting duration observations. Native histograms have no `_count` series."""
    metric = _get_configured_name(access, "duration_metric", DEFAULT_DURATION_METRIC)
    matchers = _get_label_matchers(access, parameters)
    if metric.endswith("_bucket"):
        count_metric = f"{metric.removesuffix('_bucket')}_count"
        return f"sum(increase({_build_selector(count_metric, matchers)}[{format_window(parameters)}]))"
    return f"histogram_count(sum(increase({_build_selector(metric, matchers)}[{format_window(parameters)}])))"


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
