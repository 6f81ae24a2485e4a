"""Follows the redirects of probes, as far as they stay on the same site.

Each hop is a probe of its own, so the egress policy or the runner's configured URL applies to it. Another site is never
requested. Cookies that a chain sets are returned only within that chain.
"""

from __future__ import annotations

import string
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import cached_property
from http import HTTPStatus
from urllib.parse import quote, urldefrag, urljoin, urlsplit

from apps.deployments.services import NO_HEADERS, SecretHeaders
from apps.health.path_types import UNAVAILABLE_STATUSES
from apps.health.probes import http
from apps.health.probes.cookies import ChainCookies
from apps.health.probes.responses import SIGN_IN_PROXY_PATHS, Responder, classify
from apps.providers.runners import ProbeRoute, is_loopback
from rollback_portal.runner.targets.probes import ProbeRequest
from rollback_portal.sdk.http_client import LocalFailure
from rollback_portal.sdk.network import egress_policy
from rollback_portal.sdk.outcomes import sanitise_text

MAX_REDIRECTS = 10
MAX_CHAIN_SECONDS = 15.0  # no further hop starts after this
REDIRECT_STATUSES = frozenset({301, 302, 303, 307, 308})
URL_PUNCTUATION = string.punctuation.replace("\\", "")


class StopReason(Enum):
    """Why a chain ended at a redirect."""

    OUT_OF_REACH = auto()  # another site, or an address that neither the portal nor the runner may request
    NEEDS_COOKIE = auto()  # a loop that a cookie might have ended
    LOOP = auto()
    INVALID_LOCATION = auto()


STOP_DESCRIPTIONS = {
    StopReason.OUT_OF_REACH: "to {location}, which checks do not follow",
    StopReason.NEEDS_COOKIE: "in a redirect loop that may need a cookie, which the check could not send",
    StopReason.LOOP: "in a chain of redirects that does not end",
    StopReason.INVALID_LOCATION: "without a location that visitors can open",
}


@dataclass
class RedirectChain:
    """A probe and the requests that its redirects led to. `location` is the last redirect's absolute target."""

    hops: list[http.ProbeResult]
    location: str = field(default="", repr=False)
    stop_reason: StopReason | None = None
    requests: list[ProbeRequest] = field(default_factory=list, repr=False)
    cookies: ChainCookies = field(default_factory=ChainCookies, repr=False)

    @property
    def next_request(self) -> ProbeRequest:
        return ProbeRequest(self.location, self.requests[0].as_browser, self.cookies.get_header(self.location))

    @property
    def first(self) -> http.ProbeResult:
        return self.hops[0]

    @property
    def final(self) -> http.ProbeResult:
        return self.hops[-1]

    @property
    def seconds(self) -> float:
        return sum(hop.response.seconds for hop in self.hops if hop.response)

    @property
    def status(self) -> int | None:
        return self.final.response.status if self.final.response else None

    @cached_property
    def responder(self) -> Responder | None:
        """Who produced the final response, or None if there was none. Read it only once the chain has ended."""
        if self.final.response is None:
            return None
        if self.stop_reason is StopReason.OUT_OF_REACH:
            return Responder.OTHER_SITE
        if self._needed_withheld_headers():
            return Responder.SIGN_IN
        if self.final.stream.error_status is HTTPStatus.INTERNAL_SERVER_ERROR:  # only the page's start may be cached
            return Responder.APPLICATION
        responder = classify(self.final.response)
        if responder in (Responder.APPLICATION, Responder.CACHE) and self._ends_at_sign_in():
            return Responder.SIGN_IN
        return responder

    def _needed_withheld_headers(self) -> bool:
        """Return True if the response says nothing, because a runner had to request it without its secret headers."""
        withheld = [hop.headers for hop in self.hops if hop.headers.withheld]
        if not withheld or self.status in UNAVAILABLE_STATUSES:
            return False
        return self.final.failed or self.stop_reason is not None or any(headers.is_for_path for headers in withheld)

    def _ends_at_sign_in(self) -> bool:
        if self.stop_reason is StopReason.NEEDS_COOKIE:
            return True
        # A browser would drop a cookie that the site clears. A secret one is sent again, even if it has expired.
        if self.stop_reason is StopReason.LOOP and self.cookies.were_set and "Cookie" in self.final.headers.values:
            return True
        if len(self.hops) == 1 and not self.final.headers.values:
            return False
        # A working sign-in page may return these, and so does a working application once a credential has expired.
        if self.final.effective_status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
            return True
        return not self.final.failed and urlsplit(self.final.url).path.startswith(SIGN_IN_PROXY_PATHS)

    @property
    def subject(self) -> str:
        """What was fetched, as the start of a sentence: "/health", or "/ redirected to /login, which"."""
        path = self.first.mask(urlsplit(self.first.url).path) or "/"
        return path if len(self.hops) == 1 else f"{path} redirected to {self.format_url(self.final.url)}, which"

    @property
    def summary(self) -> str:
        """A short description, such as "/ redirected to /login, which returned 500"."""
        if self.stop_reason:
            ending = STOP_DESCRIPTIONS[self.stop_reason].format(location=self.format_url(self.location))
            return f"{self.subject} returned {self.status} {ending}"
        if len(self.hops) == 1:
            return self.first.summary
        if self.final.response is None:
            outcome = "did not respond" if self.final.is_measured else "could not be requested"
            return f"{self.subject} {outcome}. {self.final.error}"
        return f"{self.subject} returned {self.final.status_text}"

    def format_url(self, url: str) -> str:
        """Return a redirect's target without the chain's own origin, and without the query, which may hold a token."""
        parts = urlsplit(url)
        is_same_origin = parts[:2] == urlsplit(self.first.url)[:2]
        origin = "" if is_same_origin else f"{parts.scheme}://{parts.netloc}"
        return sanitise_text(self.first.mask(origin + (parts.path or "/")))


def follow_urls(
    urls: Sequence[str],
    route: ProbeRoute | None,
    method: str = "GET",
    headers: SecretHeaders = NO_HEADERS,
    *,
    api_urls: Collection[str] = (),
    follow_redirects: bool = True,
) -> list[RedirectChain]:
    """Request the URLs concurrently and follow their redirects. `method` must be GET or HEAD. Never raises.

    They are requested as a browser would, except for `api_urls`, which might then answer with HTML.
    """
    requests = [ProbeRequest(url, as_browser=url not in api_urls) for url in urls]
    results = http.send_probes(requests, route, method, headers)
    chains = [RedirectChain([result], requests=[request]) for request, result in zip(requests, results, strict=True)]
    pending = chains if follow_redirects else []
    while pending := [chain for chain in pending if _prepare_next_hop(chain, route, headers)]:
        # A batch goes either to the runner or from the portal as a whole.
        on_runner = [chain for chain in pending if route and route.declares(chain.location)]
        elsewhere = [chain for chain in pending if not (route and route.declares(chain.location))]
        _request_next_hops(on_runner, route, method, headers)
        _request_next_hops(elsewhere, None, method, headers)
    return chains


def follow_url(
    url: str,
    route: ProbeRoute | None,
    method: str = "GET",
    headers: SecretHeaders = NO_HEADERS,
    *,
    as_browser: bool = True,
) -> RedirectChain:
    """Request one URL and follow its redirects. Never raises."""
    return follow_urls([url], route, method, headers, api_urls=() if as_browser else [url])[0]


def _prepare_next_hop(chain: RedirectChain, route: ProbeRoute | None, headers: SecretHeaders) -> bool:
    """Set the chain's location and cookies from its last response. Return True if that location is to be requested."""
    response = chain.final.response
    if chain.stop_reason or response is None:
        return False
    if response.status in REDIRECT_STATUSES:
        encoding = "latin-1" if chain.final.via_runner else "utf-8"  # as the header was decoded
        chain.location = _resolve_location(chain.final, response.headers.get("location", ""), encoding)
    elif chain.final.stream.location:
        chain.location = _resolve_location(chain.final, chain.final.stream.location, "utf-8")
    else:
        return False
    chain.cookies.store(chain.final.url, response.headers.get("set-cookie", ""))
    chain.stop_reason = _find_stop_reason(chain, route)
    if chain.stop_reason is None and _would_disclose_secret(chain, headers):
        chain.stop_reason = StopReason.OUT_OF_REACH
    return chain.stop_reason is None


def _would_disclose_secret(chain: RedirectChain, headers: SecretHeaders) -> bool:
    """Return True if the next request would carry a header's value to another origin, in its URL or a cookie."""
    if headers.applies_to(chain.location) or not any(hop.headers.values for hop in chain.hops):
        return False
    target = urlsplit(chain.location)
    return any(chain.final.mask(text) != text for text in (target.path, target.query, chain.next_request.cookie))


def _request_next_hops(
    chains: Sequence[RedirectChain], route: ProbeRoute | None, method: str, headers: SecretHeaders
) -> None:
    if not chains:
        return
    requests = [chain.next_request for chain in chains]
    results = http.send_probes(requests, route, method, headers)
    for chain, request, result in zip(chains, requests, results, strict=True):
        if result.local_failure is LocalFailure.POLICY:
            chain.stop_reason = StopReason.OUT_OF_REACH
        else:
            chain.requests.append(request)
            chain.hops[-1:] = [chain.final.trim(), result]


def _find_stop_reason(chain: RedirectChain, route: ProbeRoute | None) -> StopReason | None:
    if not chain.location:
        return StopReason.INVALID_LOCATION
    if _is_loopback(chain.location) and not _is_loopback(chain.first.url):  # no visitor can follow it
        return StopReason.INVALID_LOCATION
    if not is_same_site(chain.final.url, chain.location):
        return StopReason.OUT_OF_REACH
    leaves_runner = chain.final.via_runner and route is not None and not route.declares(chain.location)
    if leaves_runner and _is_loopback(chain.location):  # the portal would request its own machine
        return StopReason.OUT_OF_REACH

    # The server's own state can change the response, so the same request may be sent twice.
    is_repeated = chain.requests.count(chain.next_request) > 1
    if is_repeated or len(chain.hops) > MAX_REDIRECTS or chain.seconds > MAX_CHAIN_SECONDS:
        return StopReason.NEEDS_COOKIE if _may_lack_cookie(chain) else StopReason.LOOP
    return None


def _may_lack_cookie(chain: RedirectChain) -> bool:
    """Return True if a visitor's browser may have returned a cookie that the probe did not."""
    if chain.cookies.has_unsendable:
        return True
    # A cookie for the public domain, or for HTTPS only, does not apply to a runner's private URL.
    was_sent = any(request.cookie for request in chain.requests)
    return chain.cookies.were_set and chain.final.via_runner and not was_sent


def _resolve_location(hop: http.ProbeResult, location: str, encoding: str) -> str:
    """Return the absolute URL that a redirect names, or "" if it is not a valid HTTP URL."""
    if not location:
        return ""
    try:
        location = egress_policy.encode_domain(quote(location, safe=URL_PUNCTUATION, encoding=encoding))
        target = urldefrag(urljoin(hop.url, location)).url
        endpoint = egress_policy.parse_host_and_port(target)
    except ValueError, egress_policy.AddressNotAllowedError:
        return ""
    # An application behind a TLS proxy often names itself with http://, which the proxy then redirects to HTTPS.
    source, parts = urlsplit(hop.url), urlsplit(target)
    if source.scheme == "https" and parts.scheme == "http" and endpoint.host == source.hostname:
        is_own_port = parts.port in (None, source.port)
        return parts._replace(scheme="https", netloc=source.netloc).geturl() if is_own_port else target
    return target


def is_same_site(url: str, target: str) -> bool:
    """Return True if the target differs from the URL's origin at most by "www." and by a change to HTTPS."""
    source, destination = urlsplit(url), urlsplit(target)
    if (source.hostname or "").removeprefix("www.") != (destination.hostname or "").removeprefix("www."):
        return False
    if source.scheme != destination.scheme:
        return destination.scheme == "https"
    default_port = egress_policy.DEFAULT_PORTS[source.scheme]
    return (source.port or default_port) == (destination.port or default_port)


def _is_loopback(url: str) -> bool:
    return is_loopback(urlsplit(url).hostname or "")
