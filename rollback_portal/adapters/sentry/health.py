"""Crash-free session rate. Sentry aggregates sessions by the hour at the finest.

Source: GET …/sessions/ in the API.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from rollback_portal.adapters.sentry.client import get_json, get_project_id, organisation_path
from rollback_portal.sdk.check_support import evaluate_measurement, parse_finite
from rollback_portal.sdk.contract import Check, CheckResult, ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.timestamps import parse_timestamp

CRASH_FREE_RATE_FIELD, SESSION_COUNT_FIELD = "crash_free_rate(session)", "sum(session)"


def measure_crash_free_rate(check: Check, access: ConnectionConfig, parameters: Mapping[str, Any]) -> CheckResult:
    """Measure the percentage of crash-free sessions over the hours covering the window. Raises ProviderError.

    The current hour is partial, so one extra hour is requested.
    """
    window_hours = math.ceil(float(parameters["window_minutes"]) / 60)
    query = {
        "statsPeriod": f"{window_hours + 1}h",
        "interval": "1h",
        "includeSeries": 0,
        "project": get_project_id(access),
        "environment": parameters.get("environment") or access.settings.get("environment"),
        "query": f"release:{parameters['release']}" if parameters.get("release") else "",
    }
    path = f"{organisation_path(access)}/sessions/?field={CRASH_FREE_RATE_FIELD}&field={SESSION_COUNT_FIELD}"
    body = get_json(access, path, query, "Session statistics")
    groups = dig(body, "groups")
    if not isinstance(groups, list):
        raise ProviderError("Sentry returned invalid session statistics.")

    totals = dig(groups, 0, "totals")
    session_count = int(parse_finite(dig(totals, SESSION_COUNT_FIELD)) or 0)
    rate = parse_finite(dig(totals, CRASH_FREE_RATE_FIELD))
    percentage = None
    if rate is not None and session_count:
        percentage = 100 * rate

    start = parse_timestamp(str(dig(body, "start")))
    end = parse_timestamp(str(dig(body, "end")))
    window_seconds = (end - start).total_seconds() if start and end else None
    as_of = min(end, datetime.now(UTC)) if end else None
    return evaluate_measurement(
        check, parameters, percentage, samples=session_count, window_seconds=window_seconds, as_of=as_of
    )
