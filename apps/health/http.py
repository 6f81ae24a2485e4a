"""Probes: single requests to public URLs. Sends no credentials, and leaves redirects to `redirects`.

URLs are user input, so SSRF protection applies: only HTTPS on the default port unless the
operator has allowed the URL, and at most 64 KB read within 5 seconds. The runner that hosts an environment requests its
private URL; see `ProbeRoute`.
"""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from itertools import repeat
from urllib.parse import urlsplit

from apps.providers.runners.probe_route import PUBLIC_PORTS, ProbeRoute
from rollback_portal.runner.probes import METHODS as RUNNER_METHODS
from rollback_portal.runner.probes import ProbeOutcome
from rollback_portal.sdk import http_client
from rollback_portal.sdk.contract import ProviderError
from rollback_portal.sdk.outcomes import sanitise_text

TIMEOUT_SECONDS = 5.0
MAX_RESPONSE_BYTES = 64 * 1024
MAX_CONCURRENT_REQUESTS = 64  # across all environments
REQUEST_LIMITS = http_client.Limits(TIMEOUT_SECONDS, MAX_RESPONSE_BYTES, truncate=True, public_ports=PUBLIC_PORTS)


@dataclass(frozen=True)
class ProbeResult:
    """The outcome of one unauthenticated request: a response, or an error message."""

    url: str
    response: http_client.Response | None
    error: str = ""
    dns_resolved: bool = True  # False: DNS failed here, so the service's state is unknown
    is_unknown: bool = False  # the egress policy blocked the request, or the runner could not make it
    via_runner: bool = False

    @property
    def is_measured(self) -> bool:
        """Whether the result says anything about the service."""
        return self.dns_resolved and not self.is_unknown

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
    urls: Sequence[str], route: ProbeRoute | None, method: str = "GET", cookies: Sequence[str] = ()
) -> list[ProbeResult]:
    """Request the URLs concurrently as a visitor would, from the portal or the environment's runner. Never raises.

    `cookies` has a Cookie header for each URL. A runner does not send them.
    """
    if route and method in RUNNER_METHODS and route.handles(urls):
        outcomes = route.send(urls, method)
        return [_parse_outcome(url, method, outcome) for url, outcome in zip(urls, outcomes, strict=True)]
    cookies = cookies or [""] * len(urls)
    if len(urls) == 1:  # stay in this thread, whose requests a run's log captures
        return [_probe_directly(urls[0], method, cookies[0])]
    with ThreadPoolExecutor(min(MAX_CONCURRENT_REQUESTS, len(urls) or 1), thread_name_prefix="probe") as executor:
        return list(executor.map(_probe_directly, urls, repeat(method), cookies))


def probe_url(url: str, route: ProbeRoute | None, method: str = "GET") -> ProbeResult:
    """Request one URL. Never raises."""
    return probe_urls([url], route, method)[0]


def _parse_outcome(url: str, method: str, outcome: ProbeOutcome) -> ProbeResult:
    if outcome.response is None:
        return ProbeResult(url, None, sanitise_text(outcome.error), is_unknown=outcome.is_unknown, via_runner=True)
    try:
        response = http_client.decode_routed_response(_build_request(url, method), outcome.response, REQUEST_LIMITS)
    except ProviderError as error:
        return ProbeResult(url, None, str(error), via_runner=True)
    return ProbeResult(url, response, via_runner=True)


def _probe_directly(url: str, method: str, cookie: str) -> ProbeResult:
    try:
        return ProbeResult(url, fetch(url, method, cookie))
    except http_client.NameResolutionError as error:
        return ProbeResult(url, None, str(error), dns_resolved=False)
    except http_client.AddressBlockedError as error:
        return ProbeResult(url, None, str(error), is_unknown=True)
    except ProviderError as error:
        return ProbeResult(url, None, str(error))


def fetch(url: str, method: str = "GET", cookie: str = "") -> http_client.Response:
    """Send one request without credentials. Raises ProviderError with a user-facing message."""
    return http_client.send(_build_request(url, method, cookie), REQUEST_LIMITS)


def _build_request(url: str, method: str, cookie: str = "") -> http_client.Request:
    display_name = urlsplit(url).netloc or url[:100]
    headers = {"Accept": "*/*", "Cache-Control": "no-cache"}
    if cookie:
        headers["Cookie"] = cookie
    return http_client.Request(display_name, method, url, headers)
