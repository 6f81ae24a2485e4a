"""The menu, the section tabs, the headings and the breadcrumbs agree on every page."""

from __future__ import annotations

import re
from collections.abc import Iterator
from html import unescape
from urllib.parse import urlsplit

import pytest

from apps.portal.navigation.menu import MENU_PAGES, find_section
from tests.security.actors import Actor
from tests.security.path_parameters import build_path
from tests.security.routes import PAGES
from tests.security.table import find_access_rule
from tests.security.world import build_tenant

BREADCRUMBS_RE = re.compile(r'<nav class="breadcrumb".*?</nav>', re.DOTALL)
LINK_RE = re.compile(r'<a href="([^"]*)"[^>]*>(.*?)</a>', re.DOTALL)
HEADING_RE = re.compile(r"<h1[^>]*>(.*?)</h1>", re.DOTALL)


def get_text(html: str) -> str:
    return " ".join(unescape(re.sub(r"<[^>]*>", "", html)).split())


def find_mismatches(path: str, html: str) -> Iterator[str]:
    breadcrumbs = BREADCRUMBS_RE.search(html)
    if page := MENU_PAGES.get(path):
        headings = [get_text(heading) for heading in HEADING_RE.findall(html)]
        if path != "/" and headings != [page.heading]:  # `full_text` masks the path, which for "/" breaks the tags
            yield f"the menu says “{page.heading}”, the heading {headings}"
        crumb_urls = [url for url, _ in LINK_RE.findall(breadcrumbs[0])] if breadcrumbs else []
        if crumb_urls != ([page.parent] if page.parent else []):
            yield f"its parent in the menu is “{page.parent}”, but the breadcrumbs link to {crumb_urls}"
    elif breadcrumbs:
        url, label = LINK_RE.findall(breadcrumbs[0])[0]
        root_path, label = urlsplit(url).path, get_text(label)
        if find_section(root_path) != find_section(path):
            yield f"the menu marks “{find_section(path)}”, but the breadcrumbs start at {root_path}"
        if root_path in MENU_PAGES and MENU_PAGES[root_path].parent:
            yield f"the breadcrumbs omit the parent of {root_path}"
        if root_path in MENU_PAGES and label != MENU_PAGES[root_path].heading:
            yield f"the breadcrumb “{label}” opens “{MENU_PAGES[root_path].heading}”"


def test_navigation_agrees_on_every_page(db: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    tenant, html_by_path = build_tenant("harbour"), {}
    actor = Actor("everything", tenant.sessions["everything"], resources=tenant.get_object_ids("everything"))
    for route in PAGES:
        rule = find_access_rule(route.method, route.name)
        if route.method == "GET" and rule and not rule.public_reason and "stream" not in route.name:
            response = actor.request(route, rule, actor.resources, as_htmx=True)  # skips rendering error pages
            if response.status == 200:
                html_by_path[build_path(route, actor.resources)] = response.full_text
    assert MENU_PAGES.keys() - html_by_path.keys() == set()
    assert sum(bool(BREADCRUMBS_RE.search(html)) for html in html_by_path.values()) > 30
    mismatches = [
        f"{path}: {problem}" for path, html in html_by_path.items() for problem in find_mismatches(path, html)
    ]
    assert not mismatches, "\n".join(mismatches)
