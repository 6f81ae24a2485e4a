"""Finds and requests an environment's learned pages. Call it outside a transaction.

Requests are sent one at a time, so that a burst does not trip a limit that answers 503. No redirect is followed: its
target is judged like any other link.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import datetime
from http import HTTPStatus
from urllib.parse import urljoin, urlsplit
from urllib.robotparser import RobotFileParser

from apps.deployments.models import Environment
from apps.deployments.services import NO_HEADERS, get_origin, load_headers
from apps.health.definition import HOME_PATH, build_url, list_paths
from apps.health.documents import parse_document, resolve_url
from apps.health.learned_pages import MAX_PAGES, LearnedPage, PageCheck, PageHealth, PageKind
from apps.health.links import ROBOT_NAME, Link, get_safe_path, parse_links, sort_by_variety
from apps.health.markup import is_html
from apps.health.probes.http import ProbeResult
from apps.health.probes.probing import PASSWORD_FIELD_RE, PathResult
from apps.health.probes.redirects import REDIRECT_STATUSES, RedirectChain, follow_urls, is_same_site
from apps.health.probes.responses import Responder
from apps.providers.runners import ProbeRoute, is_loopback

MAX_NEW_REQUESTS = 2 * MAX_PAGES  # for pages that have not been learned
MAX_HOME_REDIRECTS = 3
MAX_CHECK_SECONDS = 15.0  # no further page is requested after this
MAX_ROBOTS_BYTES = 500 * 1024  # as in RFC 9309
BYPASS_HEADER_PARTS = ("bypass", "cf-access-client-")  # any other secret header may sign a request in


class PageChecker:
    """One check of an environment's pages, which counts its requests."""

    def __init__(self, environment: Environment, route: ProbeRoute | None) -> None:
        self.environment = environment
        self.route = route
        self.request_count = 0
        self.is_complete = True  # False if the home page or robots.txt failed, so that pages may have been missed
        self._deadline = time.monotonic() + MAX_CHECK_SECONDS
        self._home: ProbeResult | None = None
        self._base_url = environment.public_url  # on the origin at which the home page arrives
        headers = load_headers(environment)
        values = {
            key: value
            for key, value in headers.values.items()
            if not key.startswith("/") and any(part in key.lower() for part in BYPASS_HEADER_PARTS)
        }
        self._headers = replace(headers, values=values) if values else NO_HEADERS

    def build_check(self, pages: Sequence[LearnedPage], now: datetime) -> PageCheck:
        public_url = self.environment.public_url
        return PageCheck(at=now, public_url=public_url, pages=tuple(pages), request_count=self.request_count)

    def discover(
        self, known: Sequence[LearnedPage], removed_paths: Collection[str], home: ProbeResult | None = None
    ) -> list[LearnedPage]:
        """Request the known pages and a few new ones. `home` is the home page, if it has just been loaded."""
        self._home = self._load_home(home)
        if self._home:
            self._base_url = self._get_base_url(self._home.url)
            known = [page.model_copy(update={"base_url": self._base_url}) for page in known]
        queue, skipped = self._list_candidates()
        skipped |= {*removed_paths, *list_paths(self.environment)}
        robots = self._load_robots() if queue or known else None

        def may_request(page: LearnedPage) -> bool:
            return page.path not in skipped and (robots is None or robots.can_fetch(ROBOT_NAME, self._get_url(page)))

        results = {page.path: self.request(page) for page in known if may_request(page)}
        linked: dict[str, LearnedPage] = {}
        max_count = self.request_count + MAX_NEW_REQUESTS
        while robots and queue and self.request_count < max_count:
            page = queue.popleft()
            if page.path in linked or not may_request(page):
                continue
            if page.path in results:
                linked[page.path] = results[page.path]
            else:
                linked[page.path], location = self._request(page)
                if path := get_safe_path(location, self._base_url):
                    kind = PageKind.SIGN_IN if Link(location).is_sign_in else page.kind
                    queue.appendleft(LearnedPage(path=path, base_url=self._base_url, kind=kind))
            if sum(page.state is PageHealth.WORKING for page in linked.values()) == MAX_PAGES:
                break
        return list((linked | results).values())

    def request(self, page: LearnedPage) -> LearnedPage:
        """Return the page with its present state."""
        return self._request(page)[0]

    def _request(self, page: LearnedPage) -> tuple[LearnedPage, str]:
        """Also return where the page redirects to, or ""."""
        is_known = page.is_known
        page = LearnedPage(**page.model_dump(include={"path", "base_url", "kind", "is_home", "is_duplicate"}))
        if time.monotonic() >= self._deadline:
            return page, ""
        chain = self._get(self._get_url(page), is_api=page.kind is PageKind.HEALTH)
        state = _judge(chain)
        if state is PageHealth.ERROR and is_known:  # repeating any other would only add errors to the site's metrics
            chain = self._get(self._get_url(page), is_api=page.kind is PageKind.HEALTH)
            state = PageHealth.FLAKY if _judge(chain) is PageHealth.WORKING else _judge(chain)
        if chain.responder is Responder.RATE_LIMIT:
            self._deadline = 0
        is_cached = chain.responder is Responder.CACHE and not self.environment.monitoring.is_static
        page = page.model_copy(update={"state": state, "status": chain.final.effective_status, "is_cached": is_cached})
        if state is PageHealth.WORKING and self._home:
            page = self._compare_with_home(page, chain.final, self._home)
        return page, _get_location(chain.final)

    def _get(self, url: str, *, is_api: bool = False) -> RedirectChain:
        self.request_count += 1
        api_urls = [url] if is_api else []
        return follow_urls([url], self.route, "GET", self._headers, api_urls=api_urls, follow_redirects=False)[0]

    def _get_url(self, page: LearnedPage) -> str:
        return build_url(self.environment, {"path": page.path}, page.base_url)

    def _get_base_url(self, home_url: str) -> str:
        """Return the public URL, on the home page's origin if that differs only by "www." or a change to HTTPS."""
        public_url = self.environment.public_url
        if not get_origin(home_url) or not is_same_site(public_url, home_url):
            return public_url
        home = urlsplit(home_url)
        if home.username is not None or is_loopback(home.hostname or ""):  # it may mean the runner's machine
            return public_url
        return urlsplit(public_url)._replace(scheme=home.scheme, netloc=home.netloc).geturl()

    def _load_home(self, loaded: ProbeResult | None) -> ProbeResult | None:
        """Return the page at which a visitor who is not signed in arrives, or None if there is none on this site."""
        if loaded and not self.environment.monitoring.header_names:
            return loaded
        path, base_url = HOME_PATH, self.environment.public_url
        for _ in range(1 + MAX_HOME_REDIRECTS):
            chain = self._get(build_url(self.environment, {"path": path}, base_url))
            state = _judge(chain)
            if state is PageHealth.WORKING:
                return chain.final
            self.is_complete = state is PageHealth.ABSENT
            location = _get_location(chain.final)
            base_url = self._get_base_url(location)
            if not (path := get_safe_path(location, base_url)):
                break
        return None

    def _list_candidates(self) -> tuple[deque[LearnedPage], set[str]]:
        """Return the pages to try, the most useful first, and the paths that the home page says not to request."""
        base_url, home = self._base_url, self._home
        response = home.masked_response if home else None
        links = parse_links(response, home.url) if home and response and is_html(response) else []
        paths = [(link, path) for link in links if (path := get_safe_path(link.url, base_url))]
        kinds = {}
        if home and response and (path := get_safe_path(home.url, base_url)):
            is_sign_in = path != HOME_PATH and (Link(home.url).is_sign_in or PASSWORD_FIELD_RE.search(response.body))
            if is_sign_in or HOME_PATH not in list_paths(self.environment):
                kinds[path] = PageKind.SIGN_IN if is_sign_in else PageKind.LINK
        if sign_in_paths := [path for link, path in paths if link.is_sign_in and not link.is_excluded]:
            kinds.setdefault(sign_in_paths[0], PageKind.SIGN_IN)
        declared = self.environment.host_state.health_path
        if declared and (path := get_safe_path(build_url(self.environment, {"path": declared}, base_url), base_url)):
            kinds.setdefault(path, PageKind.HEALTH)
        for path in sort_by_variety(list(dict.fromkeys(path for link, path in paths if not link.is_excluded))):
            kinds.setdefault(path, PageKind.LINK)
        pages = [LearnedPage(path=path, base_url=base_url, kind=kind) for path, kind in kinds.items()]
        return deque(pages), {path for link, path in paths if link.is_excluded}

    def _load_robots(self) -> RobotFileParser | None:
        """Return the site's rules, or None if it may have some that could not be read."""
        url = urljoin(self._base_url, "/robots.txt")
        chain = self._get(url, is_api=True)
        location = _get_location(chain.final)
        if location.endswith("robots.txt") and get_origin(location) == get_origin(url):
            chain = self._get(location, is_api=True)
        state, response = _judge(chain), chain.final.response
        if response is None or state in (PageHealth.ERROR, PageHealth.UNKNOWN):
            self.is_complete = False
            return None
        if _get_location(chain.final).endswith("robots.txt"):
            return None
        robots = RobotFileParser()
        body = response.body[:MAX_ROBOTS_BYTES] if state is PageHealth.WORKING else b""
        try:
            robots.parse(body.decode("utf-8-sig", errors="replace").splitlines())
        except ValueError:  # a delay with more digits than int() accepts
            return None
        return robots

    def _compare_with_home(self, page: LearnedPage, result: ProbeResult, home: ProbeResult) -> LearnedPage:
        """Mark a page that shows nothing that the monitored path does not."""
        response = result.response
        assert response is not None
        assert home.response is not None
        is_shell = is_html(response) and not result.is_truncated and parse_document(response, result.url).is_shell
        is_same_url = page.path == get_safe_path(home.url, self._base_url)
        is_duplicate = is_shell or (not is_same_url and response.body == home.response.body)
        is_home = is_same_url and HOME_PATH in list_paths(self.environment)
        return page.model_copy(update={"is_home": is_home, "is_duplicate": is_duplicate})


def _get_location(result: ProbeResult) -> str:
    response = result.masked_response
    if response and response.status in REDIRECT_STATUSES:
        return resolve_url(result.url, response.headers.get("location", ""))
    return resolve_url(result.url, result.stream.location or "")


def _judge(chain: RedirectChain) -> PageHealth:
    response, status = chain.final.response, chain.final.effective_status
    if response is None or status is None or chain.responder in (Responder.CHALLENGE, Responder.RATE_LIMIT):
        return PageHealth.UNKNOWN
    if status == HTTPStatus.SERVICE_UNAVAILABLE and "retry-after" in response.headers:  # a rate limit too
        return PageHealth.UNKNOWN
    if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        return PageHealth.ERROR
    if status >= HTTPStatus.MULTIPLE_CHOICES or chain.final.stream.location or chain.responder is Responder.SIGN_IN:
        return PageHealth.ABSENT
    return PageHealth.UNKNOWN if PathResult("", chain).reports_origin_failure else PageHealth.WORKING
