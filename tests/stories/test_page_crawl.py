"""Every linked page is accessible, complies with the CSP and fits a phone's width."""

from __future__ import annotations

import re
from collections.abc import Iterator

from playwright.sync_api import Page

from tests.stories.actions import declare_and_propose
from tests.stories.cast import (
    AXE_STRUCTURE_RULES,
    PHONE,
    DemoUsers,
    fits_viewport_width,
    list_accessibility_issues,
    preload_axe,
)
from tests.stories.demo import Demo

# Filters show the same page with fewer rows; drafts are covered by playbooks/editor/test_in_browser.
# Feeds and downloads have a file extension.
EXCLUDED_PATHS_RE = re.compile(r"/(static|api|hooks|schema|accounts/logout|gallery|draft)/|/plan/$|\?|\.[a-z]+$")
MAX_PAGE_TYPES = 70
MIN_PAGES_BY_ROLE = {"admin": 25, "stakeholder": 2}  # distinct page types


def test_every_reachable_page_is_accessible_and_fits_a_phone(cast: DemoUsers, demo: Demo) -> None:
    with cast.open("incident-commander", "/incidents/new/") as page:
        declare_and_propose(page, "Notifications come twice")
    issues: list[str] = []
    for role, min_pages in MIN_PAGES_BY_ROLE.items():
        page = cast.open(role, "/profile/")
        preload_axe(page)
        page.set_viewport_size(PHONE["viewport"])
        visited_paths = []
        for path in crawl(page, demo.url):
            visited_paths.append(path)
            issues += [f"{role} {path} {finding}" for finding in list_page_issues(page)]
        assert len(visited_paths) >= min_pages, visited_paths
        page.close()
    page = cast.open_anonymous(viewport=PHONE["viewport"])
    preload_axe(page)
    for path in ("/accounts/login/", "/accounts/password/reset/", "/nowhere/"):
        page.goto(demo.url + path)
        issues += [f"{path} {finding}" for finding in list_page_issues(page)]
    cast.forget("404 .*/nowhere/")
    assert not issues, "\n".join(issues)


def list_page_issues(page: Page) -> list[str]:
    """Return the page's issues at phone size. The gallery covers components on desktop, light and dark."""
    return [
        *list_accessibility_issues(page, AXE_STRUCTURE_RULES),
        *([] if fits_viewport_width(page) else ["is wider than a phone"]),
    ]


def crawl(page: Page, url: str) -> Iterator[str]:
    """Follow links, visiting one page of each type; yield each path while its page is open."""
    pending_paths, seen_patterns = ["/"], set[str]()
    while pending_paths and len(seen_patterns) < MAX_PAGE_TYPES:
        path = pending_paths.pop(0)
        if (pattern := normalise_path(path)) in seen_patterns:
            continue
        seen_patterns.add(pattern)
        response = page.goto(url + path)
        assert response is not None
        assert response.status == 200, f"{path}: {response.status}"
        yield path
        links = page.eval_on_selector_all("a[href]", "links => links.map(link => link.href)")
        pending_paths += [link.removeprefix(url).partition("#")[0] for link in links if link.startswith(url + "/")]
        pending_paths = [link for link in pending_paths if link and not EXCLUDED_PATHS_RE.search(link)]


def normalise_path(path: str) -> str:
    """Replace the IDs, names, numbers and query values in a path with placeholders."""
    path = re.sub(r"^/(playbooks|connections/new|people/roles|drills/playbooks)/(?!new/)[^/]+/", r"/\1/NAME/", path)
    path = re.sub(r"[0-9a-f]{8}-[0-9a-f-]{27}", "ID", path)
    return re.sub(r"=[^&]*", "=", re.sub(r"/\d+/", "/N/", path))
