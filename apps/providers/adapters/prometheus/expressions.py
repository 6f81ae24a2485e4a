"""Write the expressions of the checks, from the names that an installation's metrics have.

Since version 3 a name may have other characters than letters, digits and “_”, as those of OpenTelemetry do. It then
stands in quotes, that of a metric inside of the braces.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from rollback_portal.sdk.contract import Access, ProviderError
from rollback_portal.sdk.outcomes import quoted

PLAIN = re.compile(r"[a-zA-Z_:][a-zA-Z0-9_:]*")
NAME = re.compile(r"[\w:./-]+")
MATCHERS = re.compile(r'\s*(?:(?:[a-zA-Z_]\w*|"[\w:./-]+")\s*(?:=~|!~|!=|=)\s*"(?:[^"\\]|\\.)*"\s*(?:,\s*|$))*')
WINDOW = "$window"
REQUESTS, STATUS, DURATION = "http_requests_total", "code", "http_request_duration_seconds_bucket"


def window(given: Mapping[str, Any]) -> str:
    """Return the window as Prometheus writes it."""
    return f"{round(float(given['window_minutes']) * 60)}s"


def requests(access: Access, given: Mapping[str, Any], status: str) -> str:
    """Return how many requests had a status that fits the pattern; without the status label there are none."""
    label, metric = _name(access, "status_label", STATUS), _name(access, "requests_metric", REQUESTS)
    matchers = f"{_selected(access, given)}{label if PLAIN.fullmatch(label) else _quoted(label)}=~{status}"
    return f"sum(increase({_series(metric, matchers)}[{window(given)}]))"


def quantile(access: Access, given: Mapping[str, Any], share: float) -> str:
    """Return the quantile of the durations, in seconds or milliseconds as the metric counts them.

    A native histogram is one series without `le`, which the sum then leaves as it is.
    """
    series = _series(_name(access, "duration_metric", DURATION), _selected(access, given))
    return f"histogram_quantile({share:g}, sum by (le) (rate({series}[{window(given)}])))"


def observed(access: Access, given: Mapping[str, Any]) -> str:
    """Return how many durations were observed; a native histogram has no series that counts them."""
    metric, matchers = _name(access, "duration_metric", DURATION), _selected(access, given)
    if metric.endswith("_bucket"):
        counter = f"{metric.removesuffix('_bucket')}_count"
        return f"sum(increase({_series(counter, matchers)}[{window(given)}]))"
    return f"histogram_count(sum(increase({_series(metric, matchers)}[{window(given)}])))"


def to_milliseconds(access: Access) -> float:
    """Return what a duration must be multiplied with; the metric's name says in what it counts."""
    metric = _name(access, "duration_metric", DURATION)
    return 1.0 if "milliseconds" in metric or "_ms" in metric else 1000.0


def _selected(access: Access, given: Mapping[str, Any]) -> str:
    """Return the matchers of the check or the connection, with a comma behind, or an empty text."""
    matchers = (given.get("selector") or access.settings.get("selector") or "").strip().rstrip(",")
    if not MATCHERS.fullmatch(matchers):
        text = f"“{quoted(matchers)}” cannot select series. Write labels with their values"
        raise ProviderError(f'{text}, such as service="shop",env="production".')
    return f"{matchers}," if matchers else ""


def _series(metric: str, matchers: str) -> str:
    """Return the selector of a metric's series."""
    matchers = matchers.rstrip(",")
    if PLAIN.fullmatch(metric):
        return f"{metric}{{{matchers}}}"
    return f"{{{_quoted(metric)}{',' if matchers else ''}{matchers}}}"


def _quoted(name: str) -> str:
    return f'"{name}"'


def _name(access: Access, setting: str, default: str) -> str:
    name = access.settings.get(setting) or default
    if not NAME.fullmatch(name):
        raise ProviderError(f"“{quoted(name)}” cannot be a name in Prometheus: use letters, digits, “_” and “.”.")
    return name
