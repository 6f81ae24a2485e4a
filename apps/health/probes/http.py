"""Probes: single requests to public URLs. Redirects are left to `redirects`.

URLs are user input, so SSRF protection applies: only HTTPS on the default port unless the
operator has allowed the URL, and at most 64 KB read within 5 seconds. The runner that hosts an environment requests its
private URL; see `ProbeRoute`.

An environment's secret headers are added only here, for their own origin, and are masked in the response.
"""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from itertools import repeat
from urllib.parse import urlsplit

from apps.deployments.services import NO_HEADERS, SecretHeaders
from apps.providers.runners import PUBLIC_PORTS, ProbeRoute
from rollback_portal.runner.targets.probes import METHODS as RUNNER_METHODS
from rollback_portal.runner.targets.probes import ProbeOutcome
from rollback_portal.sdk import http_client
from rollback_portal.sdk.contract import ProviderError
from rollback_portal.sdk.http_client import LocalFailure
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.redaction import redact

TIMEOUT_SECONDS = 5.0
MAX_RESPONSE_BYTES = 64 * 1024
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

    @property
    def is_measured(self) -> bool:
        """Whether the result says anything about the service."""
        return self.local_failure is None

    @property
    def failed(self) -> bool:
        """Whether a visitor would have seen an error: no response, or a status of 400 or above."""
        return self.response is None or self.response.status >= 400

    @property
    def summary(self) -> str:
        """A short description, such as "/share returned 500"."""
        if not self.response:
            return self.error
        url_without_scheme = self.url.split("://", 1)[-1]
        _host, _, path = url_without_scheme.partition("/")
        return f"/{path} returned {self.response.status}"


def probe_urls(
    urls: Sequence[str],
    route: ProbeRoute | None,
    method: str = "GET",
    cookies: Sequence[str] = (),
    headers: SecretHeaders = NO_HEADERS,
) -> list[ProbeResult]:
    """Request the URLs concurrently as a visitor would, from the portal or the environment's runner. Never raises.

    `cookies` has a Cookie header for each URL. A runner sends neither those nor `headers`.
    """
    if route and method in RUNNER_METHODS and route.handles(urls):
        outcomes = route.send(urls, method)
        return [_parse_outcome(url, method, outcome) for url, outcome in zip(urls, outcomes, strict=True)]
    cookies = cookies or [""] * len(urls)
    if len(urls) == 1:  # stay in this thread, whose requests a run's log captures
        return [_probe_directly(urls[0], method, cookies[0], headers)]
    with ThreadPoolExecutor(min(MAX_CONCURRENT_REQUESTS, len(urls) or 1), thread_name_prefix="probe") as executor:
        return list(executor.map(_probe_directly, urls, repeat(method), cookies, repeat(headers)))


def probe_url(
    url: str, route: ProbeRoute | None, method: str = "GET", headers: SecretHeaders = NO_HEADERS
) -> ProbeResult:
    """Request one URL. Never raises."""
    return probe_urls([url], route, method, headers=headers)[0]


def _parse_outcome(url: str, method: str, outcome: ProbeOutcome) -> ProbeResult:
    if outcome.response is None:
        local_failure = LocalFailure.RUNNER if outcome.is_unknown else None
        return ProbeResult(url, None, sanitise_text(outcome.error), local_failure, via_runner=True)
    try:
        response = http_client.decode_routed_response(_build_request(url, method), outcome.response, REQUEST_LIMITS)
    except ProviderError as error:
        return ProbeResult(url, None, str(error), via_runner=True)
    return ProbeResult(url, response, via_runner=True)


def _probe_directly(url: str, method: str, cookie: str, headers: SecretHeaders) -> ProbeResult:
    if not headers.applies_to(url):
        headers = NO_HEADERS
    if headers.problem:  # without them, the site's refusal could count against the release
        return ProbeResult(url, None, headers.problem, LocalFailure.CONFIGURATION)
    try:
        return ProbeResult(url, fetch(url, method, cookie, headers))
    except http_client.TransportError as error:
        prefix = "The request failed on the portal's side. " if error.local_failure is LocalFailure.NETWORK else ""
        return ProbeResult(url, None, f"{prefix}{error}", error.local_failure)


def fetch(url: str, method: str = "GET", cookie: str = "", headers: SecretHeaders = NO_HEADERS) -> http_client.Response:
    """Send one request. Raises TransportError with a user-facing message."""
    request = _build_request(url, method, cookie, headers)
    response = http_client.send(request, REQUEST_LIMITS)
    return _redact_response(response, request.secrets) if request.secrets else response


def _build_request(
    url: str, method: str, cookie: str = "", secret_headers: SecretHeaders = NO_HEADERS
) -> http_client.Request:
    display_name = urlsplit(url).netloc or url[:100]
    headers = {"Accept": "*/*", "Cache-Control": "no-cache"}
    secrets: tuple[str, ...] = ()
    if secret_headers.values:
        headers |= {name.title(): value for name, value in secret_headers.values.items()}  # to replace a default
        secrets = secret_headers.secrets
    if cookie:
        headers["Cookie"] = f"{headers['Cookie']}; {cookie}" if "Cookie" in headers else cookie
    return http_client.Request(display_name, method, url, headers, secrets=secrets, route=ROUTE)


def _redact_response(response: http_client.Response, secrets: Sequence[str]) -> http_client.Response:
    """Mask secrets that the site repeats, so that no message, check or redirect can pass them on."""
    body = redact(response.body.decode(errors="surrogateescape"), secrets).encode(errors="surrogateescape")
    headers = {name: redact(value, secrets) for name, value in response.headers.items()}
    return replace(response, body=body, headers=headers)
