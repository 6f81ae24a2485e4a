"""Error rate and p95 latency from Sentry's spans, which only projects that send traces have.

The error rate is failed requests divided by requests that have a status. Sentry's own `failure_rate()` returns 500 in
some versions (github.com/getsentry/sentry/issues/103965), and spans without a status would make it look healthy.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from apps.providers.adapters.sentry.client import get_json, get_project_id, organisation_path
from apps.providers.adapters.sentry.error_counts import fetch_bucket_counts, sum_window
from rollback_portal.sdk.check_support import evaluate_measurement, parse_finite, unknown_result
from rollback_portal.sdk.contract import Check, CheckResult, ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig

TRANSACTION_FILTER = "is_transaction:true"
HAS_STATUS_FILTER = "has:span.status"
FAILED_FILTER = "!span.status:[ok,cancelled,unknown]"  # Sentry's own definition of a failed transaction
P95_DURATION_FIELD = "p95(span.duration)"


def measure_error_rate(check: Check, access: ConnectionConfig, parameters: Mapping[str, object]) -> CheckResult:
    """Measure the percentage of failed requests in the window. Raises ProviderError."""
    request_counts = fetch_bucket_counts(access, parameters, "spans", _build_search(parameters, HAS_STATUS_FILTER))
    failure_counts = fetch_bucket_counts(
        access, parameters, "spans", _build_search(parameters, HAS_STATUS_FILTER, FAILED_FILTER)
    )
    # Both series are keyed by each time bucket's start. They were fetched at different times, so use shared buckets.
    common_starts = request_counts.keys() & failure_counts.keys()
    total = sum_window(parameters, {start: request_counts[start] for start in common_starts})
    failures = sum_window(parameters, {start: failure_counts[start] for start in common_starts})
    if total and failures and total.events:
        percentage = 100 * failures.events / total.events
        return evaluate_measurement(
            check, parameters, percentage, samples=int(total.events), window_seconds=total.seconds, as_of=total.until
        )

    # No request has a status. Distinguish "no traffic" from "traces without a status".
    unfiltered_counts = fetch_bucket_counts(access, parameters, "spans", _build_search(parameters))
    unfiltered_total = sum_window(parameters, unfiltered_counts)
    if unfiltered_total and unfiltered_total.events:
        message = (
            f"{check.title}: cannot be calculated because none of the {unfiltered_total.events:.0f} requests "
            "has a status."
        )
        return unknown_result(f"{message} Check the application's Sentry tracing configuration.")
    return evaluate_measurement(check, parameters, value=None)  # reports "no data"


def measure_latency_p95(check: Check, access: ConnectionConfig, parameters: Mapping[str, Any]) -> CheckResult:
    """Measure the p95 request latency in milliseconds. Raises ProviderError."""
    window_minutes = max(1, round(float(parameters["window_minutes"])))
    query = {
        "dataset": "spans",
        "statsPeriod": f"{window_minutes}m",
        "project": get_project_id(access),
        "environment": parameters.get("environment") or access.settings.get("environment"),
        "query": _build_search(parameters),
    }
    path = f"{organisation_path(access)}/events/?field={P95_DURATION_FIELD}&field=count()"
    rows = dig(get_json(access, path, query, "Request latency"), "data")
    if not isinstance(rows, list):
        raise ProviderError("Sentry returned invalid latency data.")
    samples = int(parse_finite(dig(rows, 0, "count()")) or 0)
    p95 = parse_finite(dig(rows, 0, P95_DURATION_FIELD)) if samples else None
    return evaluate_measurement(check, parameters, p95, samples=samples)


def _build_search(parameters: Mapping[str, Any], *filters: str) -> str:
    return " ".join(part for part in (TRANSACTION_FILTER, *filters, parameters.get("query") or "") if part)
