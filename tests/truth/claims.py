"""Extracts what pages and the API report about production and compares it with the provider's state."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from html import unescape
from typing import Any

from tests.truth.world import ProductionState

HEALTHY_RE = re.compile(r">\s*Healthy\s*<")
LIVE_VERSION_RE = re.compile(r"data-live>([^<]+)<")


@dataclass(frozen=True)
class Claim:
    """A value that `source` reports for `subject`. `is_correct` is None if the portal reports it as unknown."""

    source: str
    subject: str
    reported: Any
    is_correct: bool | None


def collect_claims(
    get_json: Callable[[str], Any],
    get_page: Callable[[str], str],
    get_state: Callable[[], ProductionState],
    service: str,
) -> Iterator[Claim]:
    """Yield every claim about a service's production, checked against the provider's current state."""
    services = get_json("/api/v1/services?limit=100")["items"]
    service_json = next(entry for entry in services if entry["slug"] == service)
    environment = next(entry for entry in service_json["environments"] if entry["name"] == "production")
    yield from _extract_api_claims(environment, get_state())
    deployments = get_json(f"/api/v1/deployments?service={service}&environment=production&limit=100")["items"]
    versions = {deployment["reference"]: deployment["version"] for deployment in deployments}
    state = get_state()
    for deployment in deployments:
        if deployment["live"]:
            yield Claim(
                "GET /deployments", "live", deployment["reference"], deployment["reference"] in state.live_shares
            )
    for path in ("/", "/services/", f"/services/{service}/"):
        text = get_page(path)
        yield from _extract_page_claims(path, text, versions, get_state())


def _extract_api_claims(environment: Mapping[str, Any], state: ProductionState) -> Iterator[Claim]:
    live, source = environment["live"], "GET /services"
    if live is None or not live["is_current"]:
        yield Claim(source, "live", "unknown", None)
        return
    yield Claim(source, "live", live["reference"], live["reference"] in state.live_shares)
    yield Claim(source, "share", live["percent"], (live["reference"], live["percent"]) in state.live_shares.items())
    yield Claim(source, "pinned", bool(environment["pinned"]), bool(environment["pinned"]) == state.pinned)


def _extract_page_claims(path: str, html: str, versions: Mapping[str, str], state: ProductionState) -> Iterator[Claim]:
    """The first release that a page marks as live is production's."""
    if match := LIVE_VERSION_RE.search(html):
        version = unescape(match[1]).strip()
        yield Claim(path, "live", version, version in map(versions.get, state.live_shares))
        pinned = "data-pinned" in html
        yield Claim(path, "pinned", pinned, pinned == state.pinned)
    if HEALTHY_RE.search(html):
        yield Claim(path, "health", "healthy", not state.broken)
