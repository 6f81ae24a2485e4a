"""The search sources for the main actions and for pages. An action only opens its form."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import Actor, Principal, may
from apps.core.base_path import with_base_path, without_base_path
from apps.core.exceptions import PermissionResult
from apps.deployments.permissions import may_freeze_somewhere, may_manage_services
from apps.incidents.permissions import can_see_internal, may_declare
from apps.playbooks.permissions import may_edit
from apps.portal.navigation.menu import MENU_PAGES, find_section, list_allowed_pages
from apps.web.search.query import SearchQuery
from apps.web.search.registry import ResultKind, SearchResult, search_source


class Action(NamedTuple):
    """A link to a form. `keywords` are other words that find it."""

    title: str
    url: str
    permission_check: Callable[[Actor], PermissionResult]
    keywords: str


MAIN_ACTIONS = (  # offered before anything is typed
    Action("Declare incident", "/incidents/new/", may_declare, "new create report outage"),
    Action("Start freeze", "/freezes/new/", may_freeze_somewhere, "new create stop kill switch"),
)
ACTIONS = (
    *MAIN_ACTIONS,
    Action("New playbook", "/playbooks/new/", may_edit, "add create runbook"),
    Action("Invite user", "/people/new/", lambda viewer: may(viewer, ADMINISTER), "add new create people"),
    Action("Add service", "/services/new/", may_manage_services, "new create"),
    Action("Add connection", "/connections/new/", lambda viewer: may(viewer, ADMINISTER), "new create integration"),
)


@search_source(ResultKind.ACTION, has_suggestions=True)
def search_actions(viewer: Principal, query: SearchQuery, limit: int) -> list[SearchResult]:
    """Find the actions that the viewer may perform."""
    candidates = ACTIONS if query.terms else MAIN_ACTIONS
    results = []
    for action in candidates:
        if query.matches_text(f"{action.title} {action.keywords}") and action.permission_check(viewer):
            results.append(SearchResult(action.title, with_base_path(action.url)))
    return results[:limit]


@search_source(ResultKind.PAGE, has_suggestions=True)
def search_pages(viewer: Principal, query: SearchQuery, limit: int) -> list[SearchResult]:
    """Find the viewer's menu pages and personal pages. Matches in the title come first."""
    title_matches = []
    other_matches = []
    for page in _list_pages(viewer):
        path = without_base_path(page.url)
        keywords = MENU_PAGES[path].keywords if path in MENU_PAGES else ""
        if not query.matches_text(f"{page.title} {page.detail} {path} {keywords}"):
            continue
        if query.matches_text(page.title):
            title_matches.append(page)
        else:
            other_matches.append(page)
    matches = title_matches + other_matches
    return matches[:limit]


def _list_pages(viewer: Principal) -> list[SearchResult]:
    """Return the menu pages that the viewer may open, followed by their personal pages."""
    pages = []
    for page in list_allowed_pages(viewer):
        section = find_section(page.url)
        detail = "" if section == page.heading else section
        pages.append(SearchResult(page.heading, with_base_path(page.url), detail=detail))
    if not can_see_internal(viewer):
        pages.append(SearchResult("Status", with_base_path("/")))
    pages.append(
        SearchResult("Profile", with_base_path("/profile/"), detail="Password, two-factor authentication and tokens")
    )
    pages.append(SearchResult("Notification settings", with_base_path("/profile/notifications/"), detail="Profile"))
    return pages
