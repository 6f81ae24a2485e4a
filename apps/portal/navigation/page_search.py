"""The search sources for the main actions and for pages. An action only opens its form."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import NamedTuple

from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import Actor, Principal, may
from apps.core.base_path import with_base_path
from apps.core.exceptions import PermissionResult
from apps.deployments.permissions import may_freeze_somewhere, may_manage_services
from apps.incidents.permissions import may_declare
from apps.playbooks.permissions import may_edit
from apps.portal.navigation.menu import MENU_PAGES, MenuItem, find_section, list_allowed_pages, list_personal_pages
from apps.web.search.query import SearchQuery, split_terms
from apps.web.search.registry import ResultKind, SearchResult, search_source

SUFFIX_RE = re.compile(r"(?<=\w{3})(?:ments?|ing|e[ds]?|(?<!s)s)$")
STOP_WORDS = frozenset(
    split_terms(
        "an and are as at be by can do does for from get has have how if in is it let me more my need of on or "
        "our see set so that the their them to up us want we what when where which who with you your"
    )
)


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
    """Find the viewer's pages, including unused ones, by name or keyword, or else by a description of the need."""
    pages = [*list_allowed_pages(viewer), *list_personal_pages(viewer)]
    matches = [
        page
        for page in pages
        if query.matches_text(f"{page.heading} {find_section(page.url)} {page.url} {page.keywords}")
    ]
    matches.sort(key=lambda page: not query.matches_text(page.heading))
    if not matches and not query.has_version and not query.split_reference():
        matches = _rank_by_need(pages, query)
    results = []
    for page in matches[:limit]:
        section = find_section(page.url) if page in MENU_PAGES.values() else ""
        location = MENU_PAGES[page.parent].heading if page.parent else section
        detail = "" if location == page.heading else location
        excerpt = page.description if query.terms else ""
        results.append(SearchResult(page.heading, with_base_path(page.url), detail=detail, excerpt=excerpt))
    return results


def _rank_by_need(pages: list[MenuItem], query: SearchQuery) -> list[MenuItem]:
    """Return the pages that share the most words with the query. Titles and keywords count double."""
    stems = _extract_stems(query.text)
    scores = {}
    for page in pages:
        keyword_matches = stems & _extract_stems(f"{page.heading} {page.keywords}")
        all_matches = keyword_matches | (stems & _extract_stems(page.description))
        if keyword_matches or len(all_matches) > 1 or (stems and all_matches == stems):
            scores[page] = len(keyword_matches) + len(all_matches)
    ranked = sorted(scores, key=lambda page: -scores[page])
    return [page for page in ranked if scores[page] > scores[ranked[0]] / 2]


def _extract_stems(text: str) -> set[str]:
    return {SUFFIX_RE.sub("", term) for term in split_terms(text) if len(term) > 1 and term not in STOP_WORDS}
