"""Payment failure rate, computed from Stripe's charges. Source: stripe/openapi, `GET /v1/charges`."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Any

from rollback_portal.adapters.stripe.client import fetch_list_page
from rollback_portal.sdk.check_support import evaluate_measurement
from rollback_portal.sdk.contract import Check, CheckResult, ConnectionConfig
from rollback_portal.sdk.outcomes import dig

PAGE_SIZE, MAX_PAGES = 100, 5
FINAL_STATUSES = ("succeeded", "failed")


def measure_failure_rate(check: Check, access: ConnectionConfig, params: Mapping[str, Any]) -> CheckResult:
    """Return the percentage of payments that failed in the window. Raises ProviderError.

    If there are too many charges to fetch, only the most recent part of the window is measured.
    """
    now = time.time()
    window_seconds = float(params["window_minutes"]) * 60
    query: dict[str, str | int | None] = {"created[gte]": int(now - window_seconds), "limit": PAGE_SIZE}
    charges: list[object] = []
    has_more = True
    for _ in range(MAX_PAGES):
        rows, has_more = fetch_list_page(access, "/v1/charges", query, "Payments", "Charges: Read")
        charges += rows
        if not has_more or not rows:
            break
        query["starting_after"] = dig(rows[-1], "id")

    covered_seconds = window_seconds
    if charges and has_more:  # the list, newest first, was cut short
        oldest_created = dig(charges[-1], "created")
        if isinstance(oldest_created, int):
            covered_seconds = now - oldest_created

    final_statuses = [dig(charge, "status") for charge in charges if dig(charge, "status") in FINAL_STATUSES]
    failure_percent = 100 * final_statuses.count("failed") / len(final_statuses) if final_statuses else None
    return evaluate_measurement(
        check, params, failure_percent, samples=len(final_statuses), window_seconds=covered_seconds
    )
