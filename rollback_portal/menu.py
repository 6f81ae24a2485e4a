"""The main navigation: seven sections and their pages."""

from __future__ import annotations

from typing import Any, NamedTuple

from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import get_permissions, may_in_any_scope


class MenuItem(NamedTuple):
    """A menu entry and the permission required to open it."""

    title: str
    url: str
    permission: str = SEE_INTERNAL


SECTIONS: dict[str, tuple[MenuItem, ...]] = {
    "Overview": (MenuItem("Overview", "/"),),
    "Incidents": (
        MenuItem("All incidents", "/incidents/"),
        MenuItem("On call", "/people/on-call/"),
        MenuItem("Alert rules", "/automatic-rollbacks/#alert-rules"),
        MenuItem("Post-mortems", "/postmortems/"),
        MenuItem("Metrics", "/incident-metrics/"),
    ),
    "Approvals": (
        MenuItem("Requests", "/approvals/"),
        MenuItem("Break-glass", "/approvals/break-glass/"),
        MenuItem("Approval rules", "/rules/"),
    ),
    "Rollbacks": (
        MenuItem("All rollbacks", "/rollbacks/"),
        MenuItem("Rollback log", "/rollbacks/log/"),
        MenuItem("Automatic rollbacks", "/automatic-rollbacks/"),
        MenuItem("Freezes", "/freezes/"),
    ),
    "Services": (MenuItem("Services", "/services/"),),
    "Playbooks": (
        MenuItem("All playbooks", "/playbooks/"),
        MenuItem("Decision matrix", "/matrix/"),
        MenuItem("Drills", "/drills/"),
    ),
    "Settings": (
        MenuItem("Users and roles", "/people/"),
        MenuItem("Getting started", "/start/", ADMINISTER),
        MenuItem("Connections", "/connections/"),
        MenuItem("Status page", "/status-page/", ADMINISTER),
        MenuItem("Notifications", "/notification-rules/", ADMINISTER),
        MenuItem("Severities and clients", "/incidents/settings/"),
        MenuItem("API tokens", "/people/tokens/", ADMINISTER),
        MenuItem("Audit log", "/audit/"),
    ),
}


def build_menu(person: Person, path: str) -> list[dict[str, Any]]:
    """Return the sections a person may open; status-only users get one. `key` is the shortcut after "g"."""
    if not may_in_any_scope(person, SEE_INTERNAL):
        return [{"title": "Status", "url": "/", "current": path == "/"}]
    current_section = _find_section(path)
    menu: list[dict[str, Any]] = []
    for title, pages in SECTIONS.items():
        used_keys = {section["key"] for section in menu}
        key = next(letter for letter in title.lower() if letter not in used_keys)
        menu.append({"title": title, "url": pages[0].url, "current": title == current_section, "key": key})
    return menu


def build_section_tabs(person: Person, path: str) -> list[dict[str, Any]]:
    """Return the tabs of the section if `path` is one of its pages. Detail pages have no tabs."""
    pages = SECTIONS.get(_find_section(path), ())
    if len(pages) < 2 or path not in {page.url for page in pages} or not may_in_any_scope(person, SEE_INTERNAL):
        return []
    permissions = get_permissions(person)
    return [
        {"title": page.title, "url": page.url, "current": page.url == path}
        for page in pages
        if page.permission == SEE_INTERNAL or page.permission in permissions
    ]


def _find_section(path: str) -> str:
    """Return the title of the section whose page URL is the longest prefix of `path`."""
    matches = [
        (len(page.url), title)
        for title, pages in SECTIONS.items()
        for page in pages
        if path == page.url or (page.url != "/" and path.startswith(page.url))
    ]
    return max(matches, default=(0, ""))[1]
