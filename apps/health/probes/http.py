"""Probes: single requests to public URLs. Redirects are left to `redirects`.

URLs are user input, so SSRF protection applies: only HTTPS on the default port unless the
operator has allowed the URL, and at most 2 MB read within 5 seconds. The runner that hosts an environment requests its
private URL; see `ProbeRoute`.

An environment's secret headers are added only here, for their own origin, and are masked in the response.
"""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import repeat
from urllib.parse import urlsplit

from apps.deployments.services import NO_HEADERS, SecretHeaders
from apps.health.fingerprints import MAX_BODY_BYTES
from apps.health.probes.responses import is_origin_certificate_error
from apps.health.probes.streaming import StreamOutcome, read_stream
from apps.providers.runners import PUBLIC_PORTS, ProbeRoute
from rollback_portal.runner.network.edge_failures import EdgeFailure
from rollback_portal.runner.targets.probes import MAX_RESPONSE_BYTES, ProbeOutcome, ProbeRequest, get_read_limit
from rollback_portal.runner.targets.probes import METHODS as RUNNER_METHODS
from rollback_portal.sdk import http_client
from rollback_portal.sdk.contract import ProviderError
from rollback_portal.sdk.http_client import LocalFailure
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.redaction import redact

TIMEOUT_SECONDS = 5.0
MAX_CONCURRENT_REQUESTS = 64  # across all environments
# Only the callers' threads limit concurrency: waiting for a hanging site's connections would look like an outage.
ROUTE = http_client.Route(pool=http_client.Pool("probes", max_connections=2000))
REQUEST_LIMITS = http_client.Limits(
    TIMEOUT_SECONDS, MAX_RESPONSE_BYTES, truncate=True, public_ports=PUBLIC_PORTS, times_server=True
)


@dataclass(frozen=True)
class ProbeResult:
    """The outcome of one request: a response, or an error message."""

    url: str
    response: http_client.Response | None
    error: str = ""
    local_failure: LocalFailure | None = None
    via_runner: bool = False
    is_unanswered: bool = False  # lost packets can explain the error
    was_sent: bool = True
    is_truncated: bool = False  # the body exceeds the read limit
    via_outdated_runner: bool = False  # which sends no cookies, and reads only the start of a page
    untrimmed_stream: StreamOutcome | None = None
    edge_failure: EdgeFailure | None = None

    def trim(self) -> ProbeResult:
        """Return a copy with only the start of the body, which is enough for its fingerprint and version."""
        if self.response is None or len(self.response.body) <= MAX_BODY_BYTES:
            return self
        response = replace(self.response, body=self.response.body[:MAX_BODY_BYTES])
        return replace(self, response=response, is_truncated=True, untrimmed_stream=self.stream)

    @cached_property
    def stream(self) -> StreamOutcome:
        if self.untrimmed_stream:
            return self.untrimmed_stream
        return read_stream(self.response) if self.response else StreamOutcome()

    @property
    def effective_status(self) -> int | None:
        """The status, or that of an error which the page streamed after it."""
        return (self.stream.error_status or self.response.status) if self.response else None

    @property
    def status_text(self) -> str:
        """The status, with any error that followed it."""
        status = str(self.response.status) if self.response else "nothing"
        error = self.stream.error_status
        return f"{status} with a streamed error ({error.phrase})" if error else status

    @property
    def is_measured(self) -> bool:
        """Whether the result says anything about the application."""
        return self.local_failure is None and self.edge_failure is None

    @property
    def failed(self) -> bool:
        """Whether a visitor would have seen an error: no response, a status of 400 or above, or a streamed one."""
        return self.effective_status is None or self.effective_status >= 400

    @property
    def summary(self) -> str:
        """A short description, such as "/share returned 500"."""
        if not self.response:
            return self.error
        url_without_scheme = self.url.split("://", 1)[-1]
        _host, _, path = url_without_scheme.partition("/")
        return f"/{path} returned {self.status_text}"


def send_probes(
    requests: Sequence[ProbeRequest], route: ProbeRoute | None, method: str = "GET", headers: SecretHeaders = NO_HEADERS
) -> list[ProbeResult]:
    """Send the requests concurrently, from the portal or the environment's runner. Never raises.

    A runner does not send `headers`.
    """
    urls = [request.url for request in requests]
    if route and method in RUNNER_METHODS and route.handles(urls):
        outcomes = route.send(requests, method)
        max_bytes = get_read_limit(len(urls), has_options=route.supports_options)
        return [
            _parse_outcome(url, method, outcome, route, max_bytes) for url, outcome in zip(urls, outcomes, strict=True)
        ]
    if len(urls) == 1:  # stay in this thread, whose requests a run's log captures
        return [_probe_directly(requests[0], method, headers)]
    with ThreadPoolExecutor(min(MAX_CONCURRENT_REQUESTS, len(urls) or 1), thread_name_prefix="probe") as executor:
        return list(executor.map(_probe_directly, requests, repeat(method), repeat(headers)))


def probe_url(
    url: str,
    route: ProbeRoute | None,
    method: str = "GET",
    headers: SecretHeaders = NO_HEADERS,
    *,
    as_browser: bool = False,
) -> ProbeResult:
    """Request one URL. Never raises."""
    return send_probes([ProbeRequest(url, as_browser)], route, method, headers)[0]


def _parse_outcome(url: str, method: str, outcome: ProbeOutcome, route: ProbeRoute, max_bytes: int) -> ProbeResult:
    if outcome.response is None:
        local_failure = LocalFailure.RUNNER if outcome.is_unknown else None
        return ProbeResult(
            url, None, sanitise_text(outcome.error), local_failure, via_runner=True, edge_failure=outcome.edge_failure
        )
    request = _build_request(ProbeRequest(url), method)
    try:
        response = http_client.decode_routed_response(request, outcome.response, REQUEST_LIMITS)
    except ProviderError as error:
        return ProbeResult(url, None, str(error), via_runner=True)
    if is_origin_certificate_error(response):
        return _build_edge_result(url, EdgeFailure.ORIGIN_CERTIFICATE, via_runner=True)
    is_truncated = len(outcome.response.body) > max_bytes or len(response.body) >= MAX_RESPONSE_BYTES
    return ProbeResult(
        url, response, via_runner=True, is_truncated=is_truncated, via_outdated_runner=not route.supports_options
    )


def _probe_directly(request: ProbeRequest, method: str, headers: SecretHeaders) -> ProbeResult:
    url = request.url
    if not headers.applies_to(url):
        headers = NO_HEADERS
    if headers.problem:  # without them, the site's refusal could count against the release
        return ProbeResult(url, None, headers.problem, LocalFailure.CONFIGURATION)
    try:
        response = fetch(url, method, request.cookie, headers, request.as_browser)
    except http_client.TransportError as error:
        if error.edge_failure and not error.local_failure:  # a local failure's own message is more specific
            return _build_edge_result(url, error.edge_failure)
        prefix = "The request failed on the portal's side. " if error.local_failure is LocalFailure.NETWORK else ""
        return ProbeResult(
            url,
            None,
            f"{prefix}{error}",
            error.local_failure,
            is_unanswered=error.is_unanswered and not error.local_failure,
            was_sent=not isinstance(error, http_client.NotSentError),
            edge_failure=error.edge_failure,
        )
    if is_origin_certificate_error(response):
        return _build_edge_result(url, EdgeFailure.ORIGIN_CERTIFICATE)
    is_truncated = len(response.body) >= MAX_RESPONSE_BYTES  # before masking changes the length
    if headers.values:
        response = _redact_response(response, headers.secrets)
    return ProbeResult(url, response, is_truncated=is_truncated)


def _build_edge_result(url: str, failure: EdgeFailure, *, via_runner: bool = False) -> ProbeResult:
    return ProbeResult(
        url, None, f"{failure.describe(urlsplit(url).netloc)}.", via_runner=via_runner, edge_failure=failure
    )


def fetch(
    url: str, method: str = "GET", cookie: str = "", headers: SecretHeaders = NO_HEADERS, as_browser: bool = False
) -> http_client.Response:
    """Send one request, and return the response unmasked. Raises TransportError with a user-facing message."""
    return http_client.send(_build_request(ProbeRequest(url, as_browser, cookie), method, headers), REQUEST_LIMITS)


def _build_request(probe: ProbeRequest, method: str, secret_headers: SecretHeaders = NO_HEADERS) -> http_client.Request:
    display_name = urlsplit(probe.url).netloc or probe.url[:100]
    overrides = {name.title(): value for name, value in secret_headers.values.items()}
    if probe.cookie and "Cookie" in overrides:
        overrides["Cookie"] += f"; {probe.cookie}"
    headers = probe.headers | overrides
    return http_client.Request(display_name, method, probe.url, headers, secrets=secret_headers.secrets, route=ROUTE)


def _redact_response(response: http_client.Response, secrets: Sequence[str]) -> http_client.Response:
    """Mask secrets that the site repeats, so that no message, check or redirect can pass them on."""
    body = redact(response.body.decode(errors="surrogateescape"), secrets).encode(errors="surrogateescape")
    headers = {name: redact(value, secrets) for name, value in response.headers.items()}
    return replace(response, body=body, headers=headers)
