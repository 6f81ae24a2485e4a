"""The main navigation: seven sections and their pages."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

from apps.accounts.actors import Principal
from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import get_permissions, may_in_any_scope
from apps.core.base_path import with_base_path, without_base_path


class MenuItem(NamedTuple):
    """A menu entry and the permission required to open it. `other_prefixes` are its subpages outside `url`."""

    title: str
    url: str
    permission: str = SEE_INTERNAL
    other_prefixes: tuple[str, ...] = ()

    @property
    def heading(self) -> str:
        """The page's name in its heading, in breadcrumbs and in search: “Incidents” for the tab “All incidents”."""
        name = self.title.removeprefix("All ")
        return name[0].upper() + name[1:]


SECTIONS: dict[str, tuple[MenuItem, ...]] = {
    "Overview": (MenuItem("Overview", "/"),),
    "Incidents": (
        MenuItem("All incidents", "/incidents/"),
        MenuItem("On call", "/people/on-call/"),
        MenuItem("Alerts", "/alerts/"),
        MenuItem("Alert rules", "/alert-rules/", other_prefixes=("/automatic-rollbacks/alert-rules/",)),
        MenuItem("Post-mortems", "/postmortems/"),
        MenuItem("Metrics", "/incident-metrics/"),
    ),
    "Approvals": (
        MenuItem("All approvals", "/approvals/"),
        MenuItem("Break-glass history", "/approvals/break-glass/"),
        MenuItem("Approval rules", "/rules/", other_prefixes=("/eligible-approvers/",)),
    ),
    "Rollbacks": (
        MenuItem("All rollbacks", "/rollbacks/"),
        MenuItem("Rollback log", "/rollbacks/log/"),
        MenuItem("Automatic rollbacks", "/automatic-rollbacks/"),
        MenuItem("Freezes", "/freezes/"),
    ),
    "Services": (MenuItem("Services", "/services/", other_prefixes=("/deployments/", "/archived-services/")),),
    "Playbooks": (
        MenuItem("All playbooks", "/playbooks/", other_prefixes=("/rollbacks/dry-runs/",)),
        MenuItem("Decision matrix", "/matrix/"),
        MenuItem("Drills", "/drills/"),
    ),
    "Settings": (
        MenuItem("Users and roles", "/people/"),
        MenuItem("Getting started", "/start/", ADMINISTER),
        MenuItem("Connections", "/connections/"),
        MenuItem("Runners", "/runners/"),
        MenuItem("Status page", "/status-page/", ADMINISTER, other_prefixes=("/subscribers/", "/maintenance/")),
        MenuItem("Notifications", "/notification-rules/", ADMINISTER),
        MenuItem("Severities and clients", "/incidents/settings/"),
        MenuItem("Service tokens", "/people/tokens/", ADMINISTER),
        MenuItem("Audit log", "/audit/"),
    ),
}


@dataclass(frozen=True)
class NavLink:
    """A section of the menu, or a tab of a section. `key` is the keyboard shortcut after "g"."""

    title: str
    url: str
    current: bool
    key: str = ""


def build_menu(person: Person, path: str) -> list[NavLink]:
    """Return the sections a person may open; status-only users get one."""
    path = without_base_path(path)
    if not may_in_any_scope(person, SEE_INTERNAL):
        return [NavLink("Status", with_base_path("/"), current=path == "/")]
    current_section = find_section(path)
    menu: list[NavLink] = []
    for title, pages in SECTIONS.items():
        # A section's keyboard shortcut is the first letter of its title that is still free.
        used_keys = {section.key for section in menu}
        key = next(letter for letter in title.lower() if letter not in used_keys)
        landing_url = with_base_path(pages[0].url)
        menu.append(NavLink(title, landing_url, current=title == current_section, key=key))
    return menu


def build_section_tabs(person: Person, path: str) -> list[NavLink]:
    """Return the tabs of the section if `path` is one of its pages. Detail pages have no tabs."""
    path = without_base_path(path)
    pages = SECTIONS.get(find_section(path), ())
    if len(pages) < 2 or path not in {page.url for page in pages}:
        return []
    return [
        NavLink(page.title, with_base_path(page.url), current=page.url == path)
        for page in pages
        if may_open(person, page)
    ]


def may_open(viewer: Principal, page: MenuItem) -> bool:
    """Return whether the page is in the viewer's menu.

    Every page needs SEE_INTERNAL for at least one service or environment. Some pages need a further permission.
    """
    if not may_in_any_scope(viewer, SEE_INTERNAL):
        return False
    if page.permission == SEE_INTERNAL:
        return True
    return page.permission in get_permissions(viewer)


def find_section(path: str) -> str:
    """Return the title of the section that has the longest prefix of `path`, or an empty string."""
    section_by_prefix = {}
    for title, pages in SECTIONS.items():
        for page in pages:
            for prefix in (page.url, *page.other_prefixes):
                is_subpage = prefix != "/" and path.startswith(prefix)
                if path == prefix or is_subpage:
                    section_by_prefix[prefix] = title
    if not section_by_prefix:
        return ""
    longest_prefix = max(section_by_prefix, key=len)
    return section_by_prefix[longest_prefix]
