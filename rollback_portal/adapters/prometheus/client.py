"""Prometheus query client: evaluates an expression to its series, or to one number.

Source: prometheus/prometheus docs/querying/api.md. Values are strings and may be "NaN" or "+Inf". An empty result is
not 0.
"""

from __future__ import annotations

import base64
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from rollback_portal.sdk.api_client import ApiClient, require_credential
from rollback_portal.sdk.check_support import parse_finite
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.redaction import extract_secrets, redact
from rollback_portal.sdk.timestamps import parse_timestamp


def build_auth_headers(access: ConnectionConfig) -> Mapping[str, str]:
    """Return the bearer or Basic authorisation header for a proxy in front of Prometheus, if configured."""
    if access.credentials.get("token"):
        return {"Authorization": f"Bearer {require_credential(access, 'token', 'Prometheus')}"}
    if access.credentials.get("password"):
        username = access.settings.get("username", "")
        password = require_credential(access, "password", "Prometheus")
        encoded = base64.b64encode(f"{username}:{password}".encode()).decode()
        return {"Authorization": f"Basic {encoded}"}
    return {}


API = ApiClient("Prometheus", "", build_auth_headers)  # self-hosted: no default URL


@dataclass(frozen=True)
class Reading:
    """A value at one instant. `value` is None if the result is empty or not a finite number."""

    value: float | None
    no_value_reason: str = ""
    as_of: datetime | None = None
    warnings: Sequence[str] = ()


@dataclass(frozen=True)
class Series:
    """A series' labels and its finite values, oldest first. `evaluated_at` is the time of its last point."""

    labels: Mapping[str, str]
    values: Sequence[float]
    evaluated_at: float


@dataclass(frozen=True)
class QueryResult:
    """The `data` of a successful response, and its redacted warnings."""

    result_type: object
    result: object
    warnings: Sequence[str]

    def parse_series(self) -> list[Series]:
        """Return the series of a vector or matrix. Raises ProviderError if any point is not a finite number."""
        if self.result_type not in ("vector", "matrix") or not isinstance(self.result, list):
            raise ProviderError("Prometheus returned an unexpected result type.")
        series = []
        for entry in self.result:
            points = dig(entry, "values") or [dig(entry, "value")]  # each is [timestamp, value]
            values = [value for point in points if (value := parse_finite(dig(point, 1))) is not None]
            evaluated_at = parse_finite(dig(points[-1], 0))
            if evaluated_at is None or len(values) < len(points):
                raise ProviderError("Prometheus returned a sample that is not a finite number.")
            series.append(Series(dig(entry, "metric") or {}, values, evaluated_at))
        return series


def query_value(access: ConnectionConfig, expression: str, subject: str, *, at: float | None = None) -> Reading:
    """Evaluate an expression to one number. Raises ProviderError."""
    response = run_query(access, expression, subject, at=at)
    return _parse_reading(response.result_type, response.result, subject, response.warnings)


def run_query(access: ConnectionConfig, expression: str, subject: str, *, at: float | None = None) -> QueryResult:
    """Evaluate an expression at `at` (epoch seconds), or at the server's current time. Raises ProviderError."""
    query = {"query": expression} if at is None else {"query": expression, "time": f"{at:.3f}"}
    response = API.read(access, "/api/v1/query", query)
    if not response.ok:
        raise API.build_read_error(access, response, subject)
    body = response.json()
    if dig(body, "status") != "success":
        error_text = API.extract_error_text(access, response) or "invalid response"
        raise ProviderError(f"{subject} could not be read. Prometheus error: “{error_text}”.")

    secrets = extract_secrets(access.credentials)
    raw_warnings = dig(body, "warnings") or []
    raw_infos = dig(body, "infos") or []
    warnings = [sanitise_text(redact(str(text), secrets)) for text in [*raw_warnings, *raw_infos]]
    return QueryResult(dig(body, "data", "resultType"), dig(body, "data", "result"), warnings)


def _parse_reading(result_type: object, result: object, subject: str, warnings: Sequence[str]) -> Reading:
    """Convert a scalar, or a vector of at most one series, to a reading. Raises ProviderError otherwise."""
    if result_type not in ("vector", "scalar") or not isinstance(result, list):
        message = (
            f"{subject} returned result type “{sanitise_text(result_type or 'none')}”. Use an expression that "
            "returns a single number."
        )
        raise ProviderError(message)
    if result_type == "vector" and len(result) > 1:
        message = (
            f"{subject} returned {len(result)} series. Aggregate them into one, for example with sum(…) or max(…)."
        )
        raise ProviderError(message)
    if not result:
        return Reading(None, "no matching series", warnings=warnings)

    sample = result if result_type == "scalar" else dig(result, 0, "value")  # [timestamp, value]
    timestamp = parse_finite(dig(sample, 0))
    if timestamp is None or not isinstance(sample, list):
        raise ProviderError(f"{subject} could not be read: Prometheus returned an invalid sample.")
    raw_value = dig(sample, 1)
    value = parse_finite(raw_value)
    reason = "" if value is not None else f"the result is {_describe_non_finite(raw_value)}"
    return Reading(value, reason, parse_timestamp(timestamp, allow_epoch=True), warnings)


def _describe_non_finite(value: object) -> str:
    return str(value) if value in ("NaN", "+Inf", "-Inf") else "not a number"
