"""The sample application: a shop that exposes Prometheus metrics. Run it as `application.py PORT SEED BEHAVIOUR_JSON`.

It uses only the standard library, so that dozens of processes start quickly.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import math
import random
import sys
import time
from collections import Counter
from dataclasses import dataclass, field
from http import HTTPStatus
from pathlib import Path

HOME, PRODUCTS, CART, ACCOUNT, SEARCH = "/", "/products", "/cart", "/account", "/search"
ACCOUNT_SUMMARY, LOCALISED_HOME, MAINTENANCE = "/account/summary", "/en/", "/maintenance"
SIGN_IN, ABOUT, JOBS = "/login", "/about", "/jobs"  # linked, but opened by no visitor
ANY_PATH = "*"
TITLES = {
    HOME: "Home",
    LOCALISED_HOME: "Home",
    PRODUCTS: "Products",
    CART: "Cart",
    ACCOUNT: "Account",
    ACCOUNT_SUMMARY: "Account",
    SEARCH: "Search",
    MAINTENANCE: "Back soon",
    SIGN_IN: "Sign in",
    ABOUT: "About us",
    JOBS: "Jobs",
}
OFFERS = ("Half-price seeds", "New tools have arrived", "Free delivery this week", "Last chance for bulbs")
NAVIGATION_SCRIPT, STALLED_ORDERS_NOTICE = '<script src="/navigation.js"></script>', "<p>Your order is queued.</p>"
BROWSER_USER_AGENT = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 Chrome/130.0.0.0 Safari/537.36"
BUCKET_SECONDS = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, math.inf)  # the Go client's defaults
HANG_SECONDS, MAX_HEARTBEAT_AGE_SECONDS, COLD_CACHE_SLOWDOWN = 3600, 10, 8


@dataclass(frozen=True)
class Behaviour:
    """How one release behaves. The mappings are keyed by path, or by `ANY_PATH`."""

    startup_seconds: float = 0  # the port is closed until then
    cold_cache_seconds: float = 0
    latency_factors: dict[str, float] = field(default_factory=dict)
    spike_rate: float = 0
    hang_rates: dict[str, float] = field(default_factory=dict)
    error_rates: dict[str, float] = field(default_factory=dict)
    error_status: int = 500
    errors_after_seconds: float = 0
    redirects: dict[str, str] = field(default_factory=dict)
    challenged_path: str | None = None
    has_navigation: bool = True
    links: tuple[str, ...] = ()  # on the home page
    removed_paths: tuple[str, ...] = ()
    is_in_maintenance: bool = False  # every path serves that page, without a redirect
    is_redesigned: bool = False
    has_varying_content: bool = False
    home_max_age_seconds: int | None = None  # by default, the proxy decides
    worker_heartbeat_path: str | None = None


@dataclass(frozen=True)
class Response:
    status: int
    body: str = ""
    headers: dict[str, str] = field(default_factory=lambda: {"Cache-Control": "private, no-store"})

    def encode(self) -> bytes:
        headers = {"Content-Type": "text/html", "Content-Length": len(self.body), **self.headers}
        lines = [f"HTTP/1.1 {self.status} {HTTPStatus(self.status).phrase}"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        return "\r\n".join([*lines, "", self.body]).encode()


class Metrics:
    """A request counter and a duration histogram. As in client libraries, a series appears with its first request."""

    def __init__(self) -> None:
        self.values: Counter[str] = Counter()

    def observe(self, handler: str, status: int, seconds: float) -> None:
        self.values[f'http_requests_total{{handler="{handler}",code="{status}"}}'] += 1
        self.values[f'http_request_duration_seconds_count{{handler="{handler}"}}'] += 1
        self.values[f'http_request_duration_seconds_sum{{handler="{handler}"}}'] += seconds
        for bound in BUCKET_SECONDS:
            label = "+Inf" if math.isinf(bound) else bound
            self.values[f'http_request_duration_seconds_bucket{{handler="{handler}",le="{label}"}}'] += seconds <= bound

    def render(self) -> str:
        return "".join(f"{series} {value}\n" for series, value in self.values.items())


class Shop:
    """Serves one release. Its metrics count every request that it answers, including the portal's, except scrapes."""

    def __init__(self, behaviour: Behaviour, seed: str) -> None:
        self.behaviour, self.random = behaviour, random.Random(seed)
        self.metrics, self.started_at = Metrics(), time.monotonic()

    async def serve(self, port: int) -> None:
        await asyncio.sleep(self.behaviour.startup_seconds)
        server = await asyncio.start_server(self._handle_connection, "127.0.0.1", port)
        await server.serve_forever()

    async def _handle_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.IncompleteReadError):
            while True:
                head = (await reader.readuntil(b"\r\n\r\n")).decode()
                path = head.split()[1].partition("?")[0]
                response = await self._respond(path, is_browser=BROWSER_USER_AGENT in head)
                writer.write(response.encode())

    async def _respond(self, path: str, *, is_browser: bool) -> Response:
        if path == "/metrics":
            return Response(200, self.metrics.render(), {"Content-Type": "text/plain; version=0.0.4"})
        if path == self.behaviour.challenged_path and not is_browser:
            # This stands in for a firewall in front of the application, so it is not counted.
            headers = {"cf-mitigated": "challenge", "Server": "cloudflare", "Cache-Control": "private, no-store"}
            return Response(403, "<title>Just a moment...</title>", headers)
        received_at = time.monotonic()
        response = self._render(path)
        is_page = response.status not in (HTTPStatus.FOUND, HTTPStatus.NOT_FOUND)
        await asyncio.sleep(self._choose_delay(path) if is_page else 0.005)
        self.metrics.observe(path if path in TITLES else "unmatched", response.status, time.monotonic() - received_at)
        return response

    def _render(self, path: str) -> Response:
        if path == "/navigation.js":  # empty, so that the response also suits HEAD
            return Response(200, headers={"Content-Type": "text/javascript", "Cache-Control": "no-store"})
        has_errors = time.monotonic() - self.started_at >= self.behaviour.errors_after_seconds
        if has_errors and self.random.random() < get_for_path(self.behaviour.error_rates, path, 0):
            return Response(self.behaviour.error_status, "<title>Error</title>")
        redirects = {ACCOUNT: ACCOUNT_SUMMARY, **self.behaviour.redirects}
        if path != MAINTENANCE and (location := redirects.get(ANY_PATH) or redirects.get(path)):
            return Response(302, headers={"Location": location, "Cache-Control": "no-store"})
        if path not in TITLES or path in self.behaviour.removed_paths:
            return Response(404, "<title>Not found</title>")
        body = self._render_page(MAINTENANCE if self.behaviour.is_in_maintenance else path)
        if path in (HOME, LOCALISED_HOME):
            body += "".join(f'<a href="{link}">{link}</a>' for link in self.behaviour.links)
            max_age = self.behaviour.home_max_age_seconds
            headers = {"Cache-Control": f"public, max-age={max_age}"} if max_age else {}
            return Response(200, body + (NAVIGATION_SCRIPT if self.behaviour.has_navigation else ""), headers)
        if path == ACCOUNT_SUMMARY and self._is_worker_stalled():
            body += STALLED_ORDERS_NOTICE
        return Response(200, body)

    def _render_page(self, path: str) -> str:
        title, item_count = TITLES[path], 0 if path == MAINTENANCE else 100
        if self.behaviour.is_redesigned:
            title, item_count = "Everything for your garden", 900
        if self.behaviour.has_varying_content:
            item_count = self.random.randint(10, 400)
            title = f"{self.random.choice(OFFERS)} ({item_count})"
        return f"<title>{title}</title><h1>{TITLES[path]}</h1>" + "<p>Another item in stock</p>" * item_count

    def _choose_delay(self, path: str) -> float:
        if self.random.random() < get_for_path(self.behaviour.hang_rates, path, 0):
            return HANG_SECONDS
        seconds = self.random.uniform(0.02, 0.08) * get_for_path(self.behaviour.latency_factors, path, 1)
        if self.behaviour.cold_cache_seconds:
            miss_rate = max(0, 1 - (time.monotonic() - self.started_at) / self.behaviour.cold_cache_seconds)
            seconds *= 1 + (COLD_CACHE_SLOWDOWN - 1) * miss_rate
        if self.random.random() < self.behaviour.spike_rate:
            seconds += self.random.uniform(0.3, 1.5)
        return seconds

    def _is_worker_stalled(self) -> bool:
        if not (heartbeat_path := self.behaviour.worker_heartbeat_path):
            return False
        heartbeat = Path(heartbeat_path)
        return not heartbeat.exists() or time.time() - heartbeat.stat().st_mtime > MAX_HEARTBEAT_AGE_SECONDS


def get_for_path(values: dict[str, float], path: str, default: float) -> float:
    return values.get(path, values.get(ANY_PATH, default))


if __name__ == "__main__":
    port, seed, behaviour_json = sys.argv[1:]
    asyncio.run(Shop(Behaviour(**json.loads(behaviour_json)), seed).serve(int(port)))
