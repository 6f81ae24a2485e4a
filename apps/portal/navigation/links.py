"""The menu links that a viewer sees on one page."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass, field

from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import Principal, may
from apps.core.base_path import with_base_path, without_base_path
from apps.portal.navigation.menu import (
    MENU_PAGES,
    SECTIONS,
    SETTINGS,
    MenuItem,
    find_page,
    list_allowed_pages,
    list_menu_entries,
)
from apps.portal.navigation.usage import Feature


@dataclass(frozen=True)
class NavLink:
    """A link to a section, or to a page of the current section."""

    title: str
    url: str
    current: bool
    group: str
    icon: str = ""
    key: str = ""
    is_in_tab_bar: bool = False
    warning: str = ""  # the title of a related page that needs attention


@dataclass
class Navigation:
    """The links that a viewer sees on one page. Stakeholders have none."""

    sections: list[NavLink] = field(default_factory=list)
    tabs: list[NavLink] = field(default_factory=list)  # detail pages have breadcrumbs instead
    shortcuts: list[NavLink] = field(default_factory=list)  # also for unused sections
    settings_menu: list[NavLink] = field(default_factory=list)
    related_pages: list[NavLink] = field(default_factory=list)  # those whose parent is this page
    parent: NavLink | None = None  # where the breadcrumbs start, on a related page and its subpages
    links_to_time_zone: bool = False  # it is set under On call, but administrators look for it in Settings


def build_navigation(viewer: Principal, path: str, load_used_features: Callable[[], Collection[Feature]]) -> Navigation:
    """Return the navigation for the page at `path`, without the pages of other features that are not in use."""
    path = without_base_path(path)
    allowed_pages = list_allowed_pages(viewer)
    if not allowed_pages:
        return Navigation()
    entries = list_menu_entries(allowed_pages)
    navigation = Navigation(related_pages=[_link_to(page) for page in allowed_pages if page.parent == path])
    current_page = find_page(path)
    if current_page and current_page.parent and MENU_PAGES[current_page.parent] in entries:
        current_page = MENU_PAGES[current_page.parent]
        navigation.parent = _link_to(current_page)
    used_features = load_used_features()
    shown_features = {None, current_page.feature if current_page else None, *used_features}
    warnings = {page.parent: page.title for page in allowed_pages if page.warning in used_features}
    for section in SECTIONS:
        pages = [page for page in section.pages if page in entries]
        if not pages:
            continue
        is_current = current_page in section.pages
        url = with_base_path(section.landing_url or pages[0].url)
        link = NavLink(section.title, url, is_current, section.group, section.icon, section.key, section.is_in_tab_bar)
        navigation.shortcuts.append(link)
        navigation.shortcuts += [
            NavLink(page.title, with_base_path(page.url), page is current_page, page.group, key=page.key)
            for page in pages
            if page.key
        ]
        if not any(page.feature in shown_features for page in pages):
            continue
        navigation.sections.append(link)
        if not is_current:
            continue
        pages = [page for page in pages if page.feature in shown_features or with_base_path(page.url) == url]
        page_links = [
            NavLink(
                page.title,
                with_base_path(page.url),
                page is current_page,
                page.group,
                warning=warnings.get(page.url, ""),
            )
            for page in pages
        ]
        if section is SETTINGS:
            navigation.settings_menu = page_links
            navigation.links_to_time_zone = bool(may(viewer, ADMINISTER))
        elif len(pages) > 1 and MENU_PAGES.get(path) in entries:  # any other page has breadcrumbs instead of tabs
            navigation.tabs = page_links
    return navigation


def _link_to(page: MenuItem) -> NavLink:
    return NavLink(page.heading, with_base_path(page.url), current=False, group=page.group)
