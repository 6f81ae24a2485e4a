"""Runs a playbook's URL checks. Only a short excerpt of a response is displayed."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from apps.deployments.models import Environment
from apps.deployments.services import find_probe_route, load_headers
from apps.health.definition import build_url, is_version_api, list_paths, list_round_paths
from apps.health.path_types import UNAVAILABLE_STATUSES
from apps.health.probes import (
    Doubt,
    Page,
    PathResult,
    PathTotals,
    ProbeResult,
    RedirectChain,
    Responder,
    StopReason,
    contains_text,
    follow_url,
    probe_paths,
    probe_url,
    read_pages,
    total_by_path,
)
from apps.providers.runners import ProbeRoute
from rollback_portal.sdk import http_client

MAX_EXCERPT_LENGTH = 200  # displayed characters of a response
MIN_SAMPLE_SIZE = 20  # requests needed for an error rate
ALLOWED_METHODS = frozenset({"GET", "HEAD", "POST"})
BLOCKING_RESPONDERS = frozenset({Responder.CHALLENGE, Responder.RATE_LIMIT, Responder.SIGN_IN})

Reading = tuple[str, str]


@dataclass(frozen=True)
class CheckResult:
    """The result of an HTTP check.

    `readings` are (mark, text) lines for display, where mark is done, failed or unknown. `unreadable` means that no
    complete response arrived. With `is_unknown`, the cause is not the service but, for example, DNS or the runner.
    """

    ok: bool
    message: str
    readings: tuple[Reading, ...] = ()
    status: int | None = None
    milliseconds: int | None = None
    unreadable: bool = False
    failing_percent: float | None = None  # error rate, if a round was run
    is_unknown: bool = False
    path_totals: tuple[PathTotals, ...] = ()  # if a round was run
    pages: tuple[Page, ...] = ()  # likewise

    @property
    def passed(self) -> bool | None:
        """Whether the check passed, or None if it could not run."""
        return None if self.is_unknown else self.ok

    @property
    def is_unavailable(self) -> bool:
        """Whether it failed because the application did not respond, as opposed to returning an error."""
        if self.passed is not False:
            return False
        if statuses := {totals.status for totals in self.path_totals if totals.failures}:
            return statuses <= {None, *UNAVAILABLE_STATUSES}
        return self.unreadable or self.status in UNAVAILABLE_STATUSES


def run_check(environment: Environment, check: Mapping[str, Any]) -> CheckResult:
    """Run a playbook's HTTP check once. Never raises; the result is `unreadable` if no response could be obtained.

    A check has one or both of these parts. With both, the second runs only if the first passes.

    1. A request to `url`, or to `path` under the environment's public URL, with an optional `method`. The response must
       match `status` (any 2xx by default), `contains`, `header` and `json`. Redirects are followed, unless
       `status` is a 3xx or the method is POST.
    2. `failing_percent`: the maximum error rate for a fresh batch of probe requests.
    """
    url = build_url(environment, check)
    if not url:
        message = f"Cannot run the check because {environment} has no public URL. Add one in the environment settings."
        return CheckResult(ok=False, message=message, unreadable=True, is_unknown=True)

    route = find_probe_route(environment)
    threshold = check.get("failing_percent")
    if threshold is not None and not _has_target(check):
        return _check_error_rate(environment, float(threshold), route)

    response_check = _check_response(environment, url, check, route)
    if threshold is None or not response_check.ok:
        return response_check
    rate_check = _check_error_rate(environment, float(threshold), route)
    message = f"{response_check.message} {rate_check.message}"
    readings = response_check.readings + rate_check.readings  # one pass or fail line per condition
    return replace(
        response_check,
        ok=rate_check.ok,
        message=message,
        readings=readings,
        failing_percent=rate_check.failing_percent,
        unreadable=rate_check.unreadable,
        is_unknown=rate_check.is_unknown,
        path_totals=rate_check.path_totals,
        pages=rate_check.pages,
    )


def uses_private_access(environment: Environment, check: Mapping[str, Any]) -> bool:
    """Return whether the check may use secret headers or a runner for more than the monitored paths' error rate.

    The check's own host does not matter, because it can redirect to the environment's.
    """
    if check.get("failing_percent") is not None and not _has_target(check):
        return False
    return bool(environment.monitoring.header_names or find_probe_route(environment))


def _has_target(check: Mapping[str, Any]) -> bool:
    return bool(check.get("path") or check.get("url"))


def _check_response(
    environment: Environment, url: str, check: Mapping[str, Any], route: ProbeRoute | None
) -> CheckResult:
    """Request the URL and test the final response. The result is `unreadable` if there is no response to test."""
    method = str(check.get("method") or "GET").upper()
    if method not in ALLOWED_METHODS:
        return CheckResult(ok=False, message=f"Unsupported HTTP method for a check: {method}.", unreadable=True)
    # An API may answer a browser with HTML or a sign-in redirect, so a check of its response asks for no content type.
    is_api_check = method == "POST" or int(check.get("status") or 200) >= 300 or _has_content_condition(check)
    is_api_check |= is_version_api(environment) and url == build_url(environment, environment.version_endpoint)
    chain = _request(environment, url, check, route, method, as_browser=not is_api_check)
    result = _judge_chain(environment, url, check, chain)
    may_need_browser = is_api_check and method != "POST" and check.get("json") is None
    is_answered = not chain.stop_reason and (chain.final.effective_status or 500) < 500
    # Monitoring requests its pages as a browser, so those get that request whatever the first one's result.
    if may_need_browser and result.passed is False and (is_answered or _is_monitored(environment, url)):
        browser_chain = _request(environment, url, check, route, method, as_browser=True)
        browser_result = _judge_chain(environment, url, check, browser_chain)
        return browser_result if browser_result.ok else result
    return result


def _is_monitored(environment: Environment, url: str) -> bool:
    return any(url == build_url(environment, {"path": path}) for path in list_paths(environment))


def _request(
    environment: Environment,
    url: str,
    check: Mapping[str, Any],
    route: ProbeRoute | None,
    method: str,
    *,
    as_browser: bool,
) -> RedirectChain:
    headers = load_headers(environment)
    if method == "POST" or 300 <= int(check.get("status") or 200) < 400:
        return RedirectChain([probe_url(url, route, method, headers, as_browser=as_browser)])
    return follow_url(url, route, method, headers, as_browser=as_browser)


def _judge_chain(environment: Environment, url: str, check: Mapping[str, Any], chain: RedirectChain) -> CheckResult:
    expected_status = int(check.get("status") or 200)
    response = chain.final.response
    if response is None:
        return _build_unreadable_result(replace(chain.final, error=chain.summary))

    is_public_url = url.rstrip("/") == environment.public_url.rstrip("/")
    result = PathResult(url, chain, environment.monitoring.is_static)
    is_expected_refusal = response.status == expected_status and not response.ok
    if chain.responder in BLOCKING_RESPONDERS and not is_expected_refusal:
        return _build_unknown_result(f"{result.summary}. {result.advice}", response.status)
    page = replace(result, required_text=str(check.get("contains") or ""))
    if page.reports_origin_failure or (page.sign_in_doubt and not is_expected_refusal):
        return _build_unknown_result(page.explanation, response.status)
    if chain.stop_reason:
        # The default playbook's check asks only whether the public URL is up.
        is_availability_check = is_public_url and expected_status == 200 and not _has_content_condition(check)
        return _judge_unfinished_chain(chain, is_availability_check)

    readings = _evaluate_conditions(chain.final, response, check)
    # A home page leads to wherever visitors start. Any other URL must respond itself: a sign-in or maintenance page in
    # its place says nothing about it, and may even contain the expected text.
    if not (is_public_url or _is_site_root(url) or _is_same_page(url, chain.final.url)):
        readings.append(("failed", "is not the requested page"))
    failures = [text for state, text in readings if state == "failed"]
    if not failures and (unknown := next((text for state, text in readings if state == "unknown"), "")):
        return _build_unknown_result(f"{chain.subject} {unknown}.", response.status)
    _state, status_text = readings[0]
    milliseconds = round(chain.seconds * 1000)
    message = f"{chain.subject} {'; '.join(failures) or status_text} ({milliseconds} ms)."
    if len(chain.hops) > 1:
        readings.insert(0, ("done", f"redirected to {chain.format_url(chain.final.url)}"))
    first_state, first_text = readings[0]
    readings[0] = (first_state, f"{chain.format_url(url)} {first_text}")  # the other lines continue this one
    if chain.responder is Responder.CACHE and not result.is_counted:
        # Visitors get this response too, and refusing it would fail every rollback of a site behind a CDN.
        note = "The response came from a cache, so it may not be from this release."
        message = f"{message} {note}"
        readings.append(("unknown", note))
    return CheckResult(not failures, message, tuple(readings), response.status, milliseconds)


def _judge_unfinished_chain(chain: RedirectChain, is_availability_check: bool) -> CheckResult:
    """Judge a chain that ends at a redirect, so that there is no page to test."""
    is_out_of_reach = chain.stop_reason is StopReason.OUT_OF_REACH
    ok = is_out_of_reach and is_availability_check  # otherwise every rollback behind single sign-on would fail
    text = f"{chain.summary}. No page was checked." if is_out_of_reach else f"{chain.summary}."
    return CheckResult(ok, text, (("unknown" if ok else "failed", text),), chain.status, round(chain.seconds * 1000))


def _has_content_condition(check: Mapping[str, Any]) -> bool:
    return bool(check.get("contains") or check.get("header")) or check.get("json") is not None


def _is_site_root(url: str) -> bool:
    parts = urlsplit(url)
    return parts.path in ("", "/") and not parts.query


def _is_same_page(url: str, final_url: str) -> bool:
    """Return True if redirects changed only the origin or a trailing slash, or added query parameters."""
    requested, final = urlsplit(url), urlsplit(final_url)
    keeps_query = set(parse_qsl(requested.query)) <= set(parse_qsl(final.query))
    return requested.path.rstrip("/") == final.path.rstrip("/") and keeps_query


def _build_unreadable_result(result: ProbeResult) -> CheckResult:
    reading = ("unknown", result.error)
    return CheckResult(
        ok=False, message=result.error, readings=(reading,), unreadable=True, is_unknown=not result.is_measured
    )


def _build_unknown_result(message: str, status: int | None) -> CheckResult:
    return CheckResult(False, message, (("unknown", message),), status, unreadable=True, is_unknown=True)


def _check_error_rate(environment: Environment, threshold: float, route: ProbeRoute | None) -> CheckResult:
    """Check each path's error rate with fresh requests, because stored results may predate the change."""
    results = probe_paths(environment, route, list_round_paths(environment, MIN_SAMPLE_SIZE), keep_bodies=True)
    return replace(_judge_error_rate(results, threshold), pages=tuple(read_pages(results)))


def _judge_error_rate(results: list[PathResult], threshold: float) -> CheckResult:
    totals = total_by_path(results)
    measured = [path for path in totals if path.requests]
    stale = next((result for result in results if result.doubt is Doubt.STALE_COPY), None)
    if stale and all(100.0 * path.failures / path.requests <= threshold for path in measured):
        return _build_unknown_result(stale.explanation, stale.chain.status)
    if not measured:
        # As for a single response, a cache or another site does not fail a rollback.
        if all(result.chain.responder in (Responder.CACHE, Responder.OTHER_SITE) for result in results):
            text = f"The error rate was not measured. {totals[0].detail}"
            return CheckResult(True, text, readings=(("unknown", text),))
        return _build_unknown_result(totals[0].detail, results[0].chain.status)

    request_count = sum(path.requests for path in measured)
    failure_count = sum(path.failures for path in measured)
    error_rate = 100.0 * failure_count / request_count
    text = f"{failure_count} of {request_count} requests failed: {error_rate:.3g}% (threshold {threshold:g}%)."
    worst = max(measured, key=lambda path: path.failures / path.requests)
    if worst.failures:
        share = f" ({worst.failures} of {worst.requests} on this path)" if len(measured) > 1 else ""
        text += f" {worst.detail.rstrip('.')}{share}."
    ok = 100.0 * worst.failures / worst.requests <= threshold
    unsent = [result.chain.final for result in results if not result.chain.final.is_measured]
    if ok and unsent:  # the other requests can fail the check, but are too few to pass it
        return _build_unreadable_result(unsent[0])
    notes = [path.detail for path in totals if path.problem and not path.failures]
    readings = (("done" if ok else "failed", text), *(("unknown", note) for note in notes))
    return CheckResult(ok, text, readings, failing_percent=error_rate, path_totals=tuple(totals))


def json_contains(actual: object, expected: object) -> bool:
    """Return True if `actual` contains `expected`: objects match as recursive subsets, other values by equality."""
    if isinstance(expected, Mapping):
        if not isinstance(actual, Mapping):
            return False
        return all(key in actual and json_contains(actual[key], member) for key, member in expected.items())
    if isinstance(actual, bool) != isinstance(expected, bool):  # otherwise True would equal 1
        return False
    return bool(actual == expected)


def _evaluate_conditions(probe: ProbeResult, response: http_client.Response, check: Mapping[str, Any]) -> list[Reading]:
    """Return a result for each condition of the check, starting with the HTTP status."""
    readings = [_check_status(probe, check.get("status"))]
    if expected_text := str(check.get("contains") or ""):
        readings.append(_check_text(probe, expected_text))
    for name, expected in _parse_expected_headers(check.get("header")).items():
        readings.append(_check_header(probe, response, name, expected))
    if (expected_json := check.get("json")) is not None:
        readings.append(_check_json(response, expected_json))
    return readings


def _check_text(probe: ProbeResult, text: str) -> Reading:
    is_present = contains_text(probe, text)
    if is_present is None:
        return "unknown", f"is too large to read to its end, and “{text}” is not in the part that was read"
    return _build_reading(is_present, f"contains “{text}”", f"does not contain “{text}”")


def _check_header(probe: ProbeResult, response: http_client.Response, name: str, expected: str) -> Reading:
    """Compare a response header with `expected`. If that is empty, the header only has to be present."""
    actual = response.headers.get(name.lower())
    if expected:
        is_match = actual == expected
        expected_text = _quote(expected)
    else:
        is_match = actual is not None
        expected_text = "any value"
    actual = actual and probe.mask(actual)
    return _build_reading(is_match, f"{name}: {actual}", f"header {name} is {_quote(actual)}, expected {expected_text}")


def _check_status(probe: ProbeResult, expected: int | str | None) -> Reading:
    is_match = probe.effective_status in ([int(expected)] if expected else range(200, 300))
    text = f"returned {probe.status_text}"
    return _build_reading(is_match, text, f"{text}, expected {expected or '2xx'}")


def _check_json(response: http_client.Response, expected: object) -> Reading:
    try:
        payload = json.loads(response.body)
    except ValueError, RecursionError:
        return "failed", "did not return JSON"
    expected_text = json.dumps(expected, ensure_ascii=False)[:MAX_EXCERPT_LENGTH]
    return _build_reading(
        json_contains(payload, expected), f"matches {expected_text}", f"does not match {expected_text}"
    )


def _parse_expected_headers(spec: object) -> dict[str, str]:
    """Parse expected headers, given either as a "Name: value" string or as a mapping."""
    if isinstance(spec, str) and spec:
        name, _, value = spec.partition(":")
        return {name.strip(): value.strip()}
    if isinstance(spec, Mapping):
        return {str(name): str(value) for name, value in spec.items()}
    return {}


def _build_reading(passed: bool, pass_text: str, fail_text: str) -> Reading:
    return ("done", pass_text) if passed else ("failed", fail_text)


def _quote(text: str | None) -> str:
    return "missing" if text is None else f"“{text[:MAX_EXCERPT_LENGTH]}”"
