"""Tells who answered a probe: the application, or something in front of it. No I/O.

Only markers that a product sets itself are used. A proxy that sets none, as nginx does by default, is invisible.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from enum import Enum, StrEnum, auto
from http import HTTPStatus

from rollback_portal.sdk.http_client import Response


class Responder(StrEnum):
    """Who produced a response."""

    APPLICATION = "application"
    CACHE = "cache"
    CHALLENGE = "challenge"  # or a firewall's block page
    RATE_LIMIT = "rate_limit"
    SIGN_IN = "sign_in"
    OTHER_SITE = "other_site"  # a redirect that is not followed, typically to an identity provider


class CacheState(Enum):
    """Why a cache served an expired copy."""

    UPDATING = auto()  # another request is fetching a new one
    STALE = auto()  # the origin server failed, or this request started a background update
    ORIGIN_FAILED = auto()


CHALLENGE_HEADERS = frozenset({"cf-mitigated", "x-vercel-mitigated", "x-amzn-waf-action", "x-sucuri-block"})
BOT_MANAGER_HEADERS = frozenset({"x-datadome", "x-dd-b", "x-kpsdk-ct"})  # also sent with pages that they let through
# These name themselves in `Server` only if they generated the response.
FIREWALL_SERVERS = ("cloudfront", "awselb", "akamaighost", "microsoft-azure-application-gateway", "ddos-guard")
BLOCK_PAGE_MARKERS = (b'id="cf-error-details"', b"/_Incapsula_Resource", b"px-captcha")
# Anubis, Fastly and Imperva also send challenges with status 200. Such a page is small.
CHALLENGE_PAGE_RE = re.compile(rb'id="anubis_challenge"|(?:src|href)="/_fs-ch-|/_Incapsula_Resource\?[CS]WUDNSAI')
MAX_CHALLENGE_PAGE_BYTES = 16 * 1024

SIGN_IN_HEADERS = frozenset({"x-goog-iap-generated-response", "x-pomerium-intercepted-response"})
SIGN_IN_PAGE_MARKERS = (b'action="/oauth2/start"', b"_vercel_password")
SIGN_IN_PROXY_PATHS = ("/oauth2/sign_in", "/outpost.goauthentik.io/", "/.auth/", "/.pomerium/", "/cdn-cgi/access/")

CACHE_STATUS_HEADERS = frozenset(
    {
        "akamai-cache-status",
        "cdn-cache",  # Bunny
        "cf-cache-status",
        "x-cache",  # CloudFront, Fastly, Akamai, Azure Front Door, Squid, Apache
        "x-cache-status",
        "x-fastcgi-cache",
        "x-litespeed-cache",
        "x-nginx-cache",
        "x-proxy-cache",
        "x-sucuri-cache",
        "x-vercel-cache",
    }
)
# Not "RefreshHit" or "REVALIDATED": for those, the application confirmed the stored response.
CACHE_HIT_RE = re.compile(r"(?<![a-z])(?<!refresh_)(hit|stale|updating|prerender)(?![a-z])", re.IGNORECASE)
STANDARD_CACHE_HIT_RE = re.compile(r";\s*hit\s*(?:[;,]|$)")  # RFC 9211
# By default, Fastly has no such marker: it reports every stale copy as HIT.
ORIGIN_FAILURE_MARKERS = {
    "akamai-cache-status": re.compile(r"\bHitStale\b", re.IGNORECASE),
    "cache-status": re.compile(r";\s*fwd-status=5\d\d\s*(?:[;,]|$)"),  # RFC 9211
    "cf-cache-status": re.compile(r"\bSTALE\b", re.IGNORECASE),  # a background update is UPDATING
    "warning": re.compile(r"(?:^|,)\s*111 "),  # "Revalidation Failed" in RFC 7234
    "x-cache": re.compile(r"\bTCP_REFRESH_FAIL", re.IGNORECASE),  # Akamai, Squid
}
# Vercel, like Next.js, says STALE whenever it regenerates a page in the background.
STALE_STATUS_HEADERS = CACHE_STATUS_HEADERS - {"x-vercel-cache"}
# The Pages Router of Next.js sends no header with a page that has no data.
EXPORTED_PAGE_RE = re.compile(rb'<script id="__NEXT_DATA__"[^<]*"autoExport":true')


def classify(response: Response) -> Responder:
    """Return who produced the response. A server error counts as the application's, even if a proxy sent it."""
    if not CHALLENGE_HEADERS.isdisjoint(response.headers):
        return Responder.CHALLENGE
    if response.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        return Responder.APPLICATION
    if _is_challenge(response):
        return Responder.CHALLENGE
    if response.status == HTTPStatus.TOO_MANY_REQUESTS:  # probes can cause it themselves
        return Responder.RATE_LIMIT
    if _is_sign_in(response):
        return Responder.SIGN_IN
    return Responder.CACHE if _is_cached(response) or is_prerendered(response) else Responder.APPLICATION


def is_origin_certificate_error(response: Response) -> bool:
    """Return True for Cloudflare's error 526. Its 525 is no proof, since a crash can also break the handshake."""
    return response.status == 526 and response.headers.get("server", "").lower() == "cloudflare"


def is_prerendered(response: Response) -> bool:
    """Return True for a page from the application's own build cache, which it serves without running the page's code.

    Error pages are prerendered too, but choosing one is the application's answer.
    """
    if not response.ok or "x-nextjs-postponed" in response.headers or _is_cached(response):
        return False
    return bool(
        CACHE_HIT_RE.search(response.headers.get("x-nextjs-cache", "")) or EXPORTED_PAGE_RE.search(response.body)
    )


def read_cache_state(response: Response) -> CacheState | None:
    """Return why a cache served an expired copy, or None if none says that it did. A server error is no such copy."""
    if response.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        return None
    headers = response.headers
    if any(marker.search(headers.get(name, "")) for name, marker in ORIGIN_FAILURE_MARKERS.items()):
        return CacheState.ORIGIN_FAILED
    statuses = {word.lower() for name in STALE_STATUS_HEADERS for word in CACHE_HIT_RE.findall(headers.get(name, ""))}
    if "stale" in statuses:
        return CacheState.STALE
    return CacheState.UPDATING if "updating" in statuses else None


def _is_challenge(response: Response) -> bool:
    if len(response.body) <= MAX_CHALLENGE_PAGE_BYTES and CHALLENGE_PAGE_RE.search(response.body):
        return True
    if response.status not in (HTTPStatus.FORBIDDEN, HTTPStatus.TOO_MANY_REQUESTS):
        return False
    server = response.headers.get("server", "").lower()
    # Cloudflare adds a cache status to every response that it fetches from an origin server.
    is_cloudflare_block = server == "cloudflare" and "cf-cache-status" not in response.headers
    return (
        is_cloudflare_block
        or server.startswith(FIREWALL_SERVERS)
        or not BOT_MANAGER_HEADERS.isdisjoint(response.headers)
        or any(marker in response.body for marker in BLOCK_PAGE_MARKERS)
    )


def _is_sign_in(response: Response) -> bool:
    if not SIGN_IN_HEADERS.isdisjoint(response.headers):
        return True
    if response.status not in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
        return False
    return (
        response.headers.get("www-authenticate", "").lower().startswith(("basic", "digest", "negotiate"))
        or "_vercel_sso_nonce=" in response.headers.get("set-cookie", "")
        or any(marker in response.body for marker in SIGN_IN_PAGE_MARKERS)
    )


def _is_cached(response: Response) -> bool:
    """Return True if any cache on the way had the response, so that the application did not produce it."""
    headers = response.headers
    if read_cache_state(response):
        return True
    if any(CACHE_HIT_RE.search(headers[name]) for name in CACHE_STATUS_HEADERS.intersection(headers)):
        return True
    if STANDARD_CACHE_HIT_RE.search(headers.get("cache-status", "")):
        return True
    if len(headers.get("x-varnish", "").split()) == 2:  # the IDs of this request and of the one that stored it
        return True
    return _get_age_seconds(headers) > response.seconds  # some proxies count the response time as age


def _get_age_seconds(headers: Mapping[str, str]) -> float:
    age = headers.get("age", "").strip()
    return float(age) if age.isascii() and age.isdigit() else 0
