"""The menu links that a viewer sees on one page."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass, field

from apps.accounts.permissions import Principal
from apps.core.base_path import with_base_path, without_base_path
from apps.portal.navigation.menu import MENU_PAGES, SECTIONS, SETTINGS, find_page, list_allowed_pages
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


@dataclass
class Navigation:
    """The links that a viewer sees on one page. Stakeholders have none."""

    sections: list[NavLink] = field(default_factory=list)
    tabs: list[NavLink] = field(default_factory=list)  # detail pages have breadcrumbs instead
    shortcuts: list[NavLink] = field(default_factory=list)  # also for unused sections
    settings_menu: list[NavLink] = field(default_factory=list)


def build_navigation(viewer: Principal, path: str, load_used_features: Callable[[], Collection[Feature]]) -> Navigation:
    """Return the navigation for the page at `path`, without the pages of other features that are not in use."""
    path = without_base_path(path)
    current_page = find_page(path)
    allowed_urls = {page.url for page in list_allowed_pages(viewer)}
    navigation = Navigation()
    if not allowed_urls:
        return navigation
    shown_features = {None, current_page.feature if current_page else None, *load_used_features()}
    for section in SECTIONS:
        pages = [page for page in section.pages if page.url in allowed_urls]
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
        page_links = [NavLink(page.title, with_base_path(page.url), page is current_page, page.group) for page in pages]
        is_detail_page = path not in MENU_PAGES  # such a page has breadcrumbs instead of tabs
        if section is SETTINGS:
            navigation.settings_menu = page_links
        elif len(pages) > 1 and not is_detail_page:
            navigation.tabs = page_links
    return navigation
