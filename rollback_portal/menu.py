"""The main menu: seven rooms, each with the pages that lie in it."""

from __future__ import annotations

from typing import Any, NamedTuple

from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may_somewhere, rights_of


class Page(NamedTuple):
    """One entry. `right` is what it takes to open it, where seeing the inside is not enough."""

    title: str
    url: str
    right: str = SEE_INTERNAL


ROOMS: dict[str, tuple[Page, ...]] = {
    "Overview": (Page("Overview", "/"),),
    "Incidents": (
        Page("All incidents", "/incidents/"),
        Page("On call", "/people/on-call/"),
        Page("Alert rules", "/signals/#alert-rules"),
        Page("Post-mortems", "/postmortems/"),
        Page("Metrics", "/figures/"),
    ),
    "Approvals": (
        Page("Requests", "/approvals/"),
        Page("Break-glass", "/approvals/break-glass/"),
        Page("Approval rules", "/rules/"),
    ),
    "Rollbacks": (
        Page("All rollbacks", "/rollbacks/"),
        Page("Rollback log", "/rollbacks/log/"),
        Page("Automatic rollbacks", "/signals/"),
        Page("Freezes", "/freezes/"),
    ),
    "Services": (Page("Services", "/services/"),),
    "Playbooks": (
        Page("All playbooks", "/playbooks/"),
        Page("Decision matrix", "/matrix/"),
        Page("Drills", "/drills/"),
    ),
    "Settings": (
        Page("People and roles", "/people/"),
        Page("First steps", "/start/", ADMINISTER),
        Page("Connections", "/connections/"),
        Page("Status page", "/status-page/", ADMINISTER),
        Page("Notifications", "/routes/", ADMINISTER),
        Page("Severities and clients", "/incidents/terms/"),
        Page("API tokens", "/people/tokens/", ADMINISTER),
        Page("Audit log", "/audit/"),
    ),
}


def menu_of(person: Person, path: str) -> list[dict[str, Any]]:
    """Return the rooms that a person may enter; who only follows the status has one. `key` opens it after "g"."""
    if not may_somewhere(person, SEE_INTERNAL):
        return [{"title": "Status", "url": "/", "current": path == "/"}]
    here = _room_of(path)
    menu: list[dict[str, Any]] = []
    for title, pages in ROOMS.items():
        taken = {room["key"] for room in menu}
        key = next(letter for letter in title.lower() if letter not in taken)
        menu.append({"title": title, "url": pages[0].url, "current": title == here, "key": key})
    return menu


def pages_beside(person: Person, path: str) -> list[dict[str, Any]]:
    """Return the pages of the room where `path` is one of them; a page about a single thing has none beside it."""
    pages = ROOMS.get(_room_of(path), ())
    if len(pages) < 2 or path not in {page.url for page in pages} or not may_somewhere(person, SEE_INTERNAL):
        return []
    rights = rights_of(person)
    return [
        {"title": page.title, "url": page.url, "current": page.url == path}
        for page in pages
        if page.right == SEE_INTERNAL or page.right in rights
    ]


def _room_of(path: str) -> str:
    """Return the room whose page begins the path, the longest beginning first."""
    fitting = [
        (len(page.url), title)
        for title, pages in ROOMS.items()
        for page in pages
        if path == page.url or (page.url != "/" and path.startswith(page.url))
    ]
    return max(fitting, default=(0, ""))[1]
