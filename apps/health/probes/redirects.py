"""Follows the redirects of probes, as far as they stay on the same site.

Each hop is a probe of its own, so the egress policy or the runner's configured URL applies to it. Another site is never
requested. Cookies that a chain sets are returned only within that chain, and a runner cannot send them.
"""

from __future__ import annotations

import re
import string
from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import cached_property
from http import HTTPStatus
from urllib.parse import quote, urldefrag, urljoin, urlsplit

from apps.deployments.services import NO_HEADERS, SecretHeaders
from apps.health.probes import http
from apps.health.probes.responses import SIGN_IN_PROXY_PATHS, Responder, classify
from apps.providers.runners import ProbeRoute, is_loopback
from rollback_portal.sdk.http_client import LocalFailure
from rollback_portal.sdk.network import egress_policy
from rollback_portal.sdk.outcomes import sanitise_text

MAX_REDIRECTS = 10
MAX_CHAIN_SECONDS = 15.0  # no further hop starts after this
REDIRECT_STATUSES = frozenset({301, 302, 303, 307, 308})
URL_PUNCTUATION = string.punctuation.replace("\\", "")
# Several Set-Cookie headers arrive joined by commas. The comma in an Expires date is not followed by "name=".
SET_COOKIE_RE = re.compile(r"(?:^|, )([\w!#$%&'*+.^`|~-]+)=([!-+\--:<-~]*)", re.ASCII)


class StopReason(Enum):
    """Why a chain ended at a redirect."""

    OUT_OF_REACH = auto()  # another site, or an address that neither the portal nor the runner may request
    NEEDS_COOKIE = auto()  # a loop that a cookie might have ended
    LOOP = auto()
    INVALID_LOCATION = auto()


STOP_DESCRIPTIONS = {
    StopReason.OUT_OF_REACH: "to {location}, which checks do not follow",
    StopReason.NEEDS_COOKIE: "in a redirect loop that may need a cookie, which a runner cannot send",
    StopReason.LOOP: "in a chain of redirects that does not end",
    StopReason.INVALID_LOCATION: "without a location that visitors can open",
}


@dataclass
class RedirectChain:
    """A probe and the requests that its redirects led to. `location` is the last redirect's absolute target."""

    hops: list[http.ProbeResult]
    location: str = ""
    stop_reason: StopReason | None = None
    cookies: dict[str, str] = field(default_factory=dict, repr=False)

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
        responder = classify(self.final.response)
        if responder in (Responder.APPLICATION, Responder.CACHE) and self._ends_at_sign_in():
            return Responder.SIGN_IN
        return responder

    def _ends_at_sign_in(self) -> bool:
        if self.stop_reason is StopReason.NEEDS_COOKIE:
            return True
        if len(self.hops) == 1:
            return False
        if self.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):  # as a working sign-in page may return
            return True
        return not self.final.failed and urlsplit(self.final.url).path.startswith(SIGN_IN_PROXY_PATHS)

    @property
    def subject(self) -> str:
        """What was fetched, as the start of a sentence: "/health", or "/ redirected to /login, which"."""
        path = urlsplit(self.first.url).path or "/"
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
        return f"{self.subject} returned {self.final.response.status}"

    def format_url(self, url: str) -> str:
        """Return a redirect's target without the chain's own origin, and without the query, which may hold a token."""
        parts = urlsplit(url)
        is_same_origin = parts[:2] == urlsplit(self.first.url)[:2]
        origin = "" if is_same_origin else f"{parts.scheme}://{parts.netloc}"
        return sanitise_text(origin + (parts.path or "/"))


def follow_urls(
    urls: Sequence[str], route: ProbeRoute | None, method: str = "GET", headers: SecretHeaders = NO_HEADERS
) -> list[RedirectChain]:
    """Request the URLs concurrently and follow their redirects. `method` must be GET or HEAD. Never raises."""
    chains = [RedirectChain([probe]) for probe in http.probe_urls(urls, route, method, headers=headers)]
    pending = chains
    while pending := [chain for chain in pending if _prepare_next_hop(chain, route)]:
        # A batch goes either to the runner or from the portal as a whole.
        on_runner = [chain for chain in pending if route and route.declares(chain.location)]
        elsewhere = [chain for chain in pending if not (route and route.declares(chain.location))]
        _request_next_hops(on_runner, route, method, headers)
        _request_next_hops(elsewhere, None, method, headers)
    return chains


def follow_url(
    url: str, route: ProbeRoute | None, method: str = "GET", headers: SecretHeaders = NO_HEADERS
) -> RedirectChain:
    """Request one URL and follow its redirects. Never raises."""
    return follow_urls([url], route, method, headers)[0]


def _prepare_next_hop(chain: RedirectChain, route: ProbeRoute | None) -> bool:
    """Set the chain's location and cookies from its last response. Return True if that location is to be requested."""
    response = chain.final.response
    if chain.stop_reason or response is None or response.status not in REDIRECT_STATUSES:
        return False
    chain.location = _resolve_location(chain.final, response.headers.get("location", ""))
    chain.cookies.update(SET_COOKIE_RE.findall(response.headers.get("set-cookie", "")))
    chain.stop_reason = _find_stop_reason(chain, route)
    return chain.stop_reason is None


def _request_next_hops(
    chains: Sequence[RedirectChain], route: ProbeRoute | None, method: str, headers: SecretHeaders
) -> None:
    if not chains:
        return
    cookies = ["; ".join(f"{name}={value}" for name, value in chain.cookies.items()) for chain in chains]
    results = http.probe_urls([chain.location for chain in chains], route, method, cookies, headers)
    for chain, result in zip(chains, results, strict=True):
        if result.local_failure is LocalFailure.POLICY:
            chain.stop_reason = StopReason.OUT_OF_REACH
        else:
            chain.hops.append(result)


def _find_stop_reason(chain: RedirectChain, route: ProbeRoute | None) -> StopReason | None:
    if not chain.location:
        return StopReason.INVALID_LOCATION
    if _is_loopback(chain.location) and not _is_loopback(chain.first.url):  # no visitor can follow it
        return StopReason.INVALID_LOCATION
    if not _is_same_site(chain.final.url, chain.location):
        return StopReason.OUT_OF_REACH
    leaves_runner = chain.final.via_runner and route is not None and not route.declares(chain.location)
    if leaves_runner and _is_loopback(chain.location):  # the portal would request its own machine
        return StopReason.OUT_OF_REACH

    # A cookie can change the response, so a URL may be requested twice.
    is_repeated = [hop.url for hop in chain.hops].count(chain.location) > 1
    if is_repeated or len(chain.hops) > MAX_REDIRECTS or chain.seconds > MAX_CHAIN_SECONDS:
        return StopReason.NEEDS_COOKIE if chain.cookies and chain.final.via_runner else StopReason.LOOP
    return None


def _resolve_location(hop: http.ProbeResult, location: str) -> str:
    """Return the absolute URL that a Location header names, or "" if it is not a valid HTTP URL."""
    if not location:
        return ""
    encoding = "latin-1" if hop.via_runner else "utf-8"  # as the header was decoded
    try:
        target = urldefrag(urljoin(hop.url, quote(location, safe=URL_PUNCTUATION, encoding=encoding))).url
        endpoint = egress_policy.parse_host_and_port(target)
    except (ValueError, egress_policy.AddressNotAllowedError):
        return ""
    # An application behind a TLS proxy often names itself with http://, which the proxy then redirects to HTTPS.
    source, parts = urlsplit(hop.url), urlsplit(target)
    if source.scheme == "https" and parts.scheme == "http" and endpoint.host == source.hostname:
        is_own_port = parts.port in (None, source.port)
        return parts._replace(scheme="https", netloc=source.netloc).geturl() if is_own_port else target
    return target


def _is_same_site(url: str, target: str) -> bool:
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
