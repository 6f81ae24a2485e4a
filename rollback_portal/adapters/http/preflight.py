"""Connection check and endpoint check for the generic HTTP provider."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from rollback_portal.adapters.http import conditions
from rollback_portal.adapters.http.client import API
from rollback_portal.adapters.http.conditions import Reading
from rollback_portal.sdk import http_client
from rollback_portal.sdk.contract import ActionCall, CheckResult, ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.http_client import Limits, Response
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.redaction import extract_secrets, redact

CHECK_TIMEOUT_SECONDS = 5.0
MAX_CHECK_BYTES = 64 * 1024


def run_checks(access: ConnectionConfig) -> list[Finding]:
    """Check that the base URL responds. An error status is at most a warning, because the root may serve anything."""
    try:
        response = API.read(access, "/")
    except ProviderError as error:
        return [Finding.from_error(error, "address")]
    if response.status in (401, 403):
        message = f"The URL returned {response.status}. Check the headers."
        findings = [Finding("warning", message, "rights")]
    elif response.status >= 500:
        message = f"{response.name} is reachable but returned server error {response.status}."
        findings = [Finding("warning", message, "address")]
    else:
        findings = [Finding("ok", f"The URL is reachable (HTTP {response.status}).", "address")]

    base_url = access.base_url.lower()
    if base_url.startswith("http://") and access.credentials.get("headers"):
        message = "The URL uses http://, so secret headers are sent unencrypted. Use https:// if possible."
        findings.append(Finding("warning", message, "encryption"))
    return findings


def check_endpoint(access: ConnectionConfig, call: ActionCall) -> CheckResult:
    """Request an endpoint and check status, latency, body and headers. Raises ProviderError without a response.

    The request is never retried, because a retry would hide the failures that the check looks for.
    """
    params = call.parameters
    request = API.build_request(access, "GET", params["path"], headers={"Accept": "*/*", "Cache-Control": "no-cache"})
    response = http_client.send(request, Limits(CHECK_TIMEOUT_SECONDS, MAX_CHECK_BYTES, truncate=True))
    condition = {"status": _get_expected_status(params), "contains": params.get("contains"), "json": params.get("json")}
    readings = conditions.evaluate(response, condition)
    readings.append(_check_latency(response, params.get("within_ms")))
    for name, value in parse_expected_headers(params.get("header")).items():
        readings.append(_check_header(response, name, value))

    secrets = extract_secrets(access.credentials)
    redacted_readings = tuple((state, redact(text, secrets)) for state, text in readings)
    failures = [text for state, text in redacted_readings if state == "failed"]
    _, status_text = redacted_readings[0]  # the first reading describes the HTTP status
    summary = "; ".join(failures) if failures else status_text
    path, _, _query = str(params["path"]).partition("?")
    message = f"{redact(path, secrets)} {summary} in {response.seconds * 1000:.0f} ms."
    is_transient = bool(failures) and response.status >= 500
    return CheckResult(not failures, message, redacted_readings, is_transient=is_transient)


def parse_expected_headers(expected: object) -> dict[str, str]:
    """Parse “Name: value” or an object into a dict of headers. An empty value matches any value."""
    if isinstance(expected, str) and expected:
        name, _, value = expected.partition(":")
        return {name.strip(): value.strip()}
    return {str(name): str(value) for name, value in expected.items()} if isinstance(expected, Mapping) else {}


def _get_expected_status(params: Mapping[str, Any]) -> int | None:
    return None if params.get("status") is None else int(params["status"])


def _check_latency(response: Response, within_ms: float | None) -> Reading:
    duration_text = f"took {response.seconds * 1000:.0f} ms"
    if within_ms is None or response.seconds * 1000 <= within_ms:
        return "done", duration_text
    return "failed", f"{duration_text} (maximum {within_ms:g} ms)"


def _check_header(response: Response, name: str, expected: str) -> Reading:
    actual = response.headers.get(name.lower())
    expected_text = f"“{sanitise_text(expected)}”" if expected else "any value"
    if actual is None:
        return "failed", f"{name} is missing, expected {expected_text}"
    if expected and actual != expected:
        return "failed", f"{name} is “{sanitise_text(actual)}”, expected {expected_text}"
    return "done", f"{name}: {sanitise_text(actual)}"
