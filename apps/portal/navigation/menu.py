"""The navigation: the sections of the sidebar and their pages."""

from __future__ import annotations

from dataclasses import dataclass, field

from apps.accounts.permission_codes import ADMINISTER, COMMUNICATE, SEE, SEE_INTERNAL
from apps.accounts.permissions import Principal, get_permissions, may_in_any_scope
from apps.core.base_path import with_base_path, without_base_path


@dataclass(frozen=True)
class MenuItem:
    """A page in the menu, and the permission required to open it."""

    title: str
    url: str
    permission: str = SEE_INTERNAL
    other_prefixes: tuple[str, ...] = ()  # subpages outside `url`
    group: str = ""  # its heading in the settings menu
    keywords: str = ""  # other words that find it in the command palette
    is_organisation_wide: bool = False  # a permission in one service or environment is not enough

    @property
    def heading(self) -> str:
        """The page's name in its heading, in breadcrumbs and in search: “Incidents” for the tab “All incidents”."""
        name = self.title.removeprefix("All ")
        return name[0].upper() + name[1:]


@dataclass(frozen=True)
class Section:
    """An entry in the sidebar. It opens `landing_url`, or else the first page that the viewer may open."""

    title: str
    icon: str
    key: str  # the keyboard shortcut after "g"
    pages: tuple[MenuItem, ...]
    group: str = "Respond"
    is_in_tab_bar: bool = False
    landing_url: str = ""


INCIDENT_PAGES = (
    MenuItem("All incidents", "/incidents/", other_prefixes=("/checklist-items/",)),
    MenuItem("Post-mortems", "/postmortems/"),
)
ROLLBACK_PAGES = (
    MenuItem("All rollbacks", "/rollbacks/", other_prefixes=("/approvals/",), keywords="approvals"),
    MenuItem("Freezes", "/freezes/"),
    MenuItem("Break-glass history", "/approvals/break-glass/"),
)
SERVICE_PAGES = (
    MenuItem("Services", "/services/", other_prefixes=("/deployments/", "/archived-services/", "/environments/")),
)
ON_CALL_PAGES = (
    MenuItem("On call", "/people/on-call/", keywords="schedule rotation calendar"),
    MenuItem("Working days", "/people/holidays/"),
)
PLAYBOOK_PAGES = (
    MenuItem("All playbooks", "/playbooks/", other_prefixes=("/rollbacks/dry-runs/",), keywords="runbooks checklists"),
    MenuItem("Decision matrix", "/matrix/"),
    MenuItem("Drills", "/drills/"),
)
TEMPLATE_PAGES = (MenuItem("Message templates", "/message-templates/", keywords="slack email"),)
STATUS_PAGES = (
    MenuItem("Status page", "/status-page/", ADMINISTER),
    MenuItem("Maintenance", "/maintenance/", COMMUNICATE),
    MenuItem("Subscribers", "/subscribers/", ADMINISTER),
)
INSIGHT_PAGES = (
    MenuItem("Insights", "/incident-metrics/", keywords="metrics mttr dora"),
    MenuItem("Targets", "/incident-metrics/performance/", keywords="metrics"),
    MenuItem("Rollback log", "/rollbacks/log/"),
    MenuItem("Change report", "/audit/changes/", SEE, keywords="segregation of duties", is_organisation_wide=True),
)
SETTINGS_PAGES = (
    MenuItem("Getting started", "/start/", ADMINISTER, group="Organisation"),
    MenuItem("Severities and clients", "/incidents/settings/", group="Organisation"),
    MenuItem("Audit log", "/audit/", SEE, group="Organisation", is_organisation_wide=True),
    MenuItem("Users", "/people/", group="Access", keywords="invitations"),
    MenuItem("Roles", "/people/roles/", group="Access", keywords="permissions"),
    MenuItem("Groups", "/people/groups/", ADMINISTER, group="Access", keywords="sso"),
    MenuItem("Provisioning", "/people/provisioning/", ADMINISTER, group="Access", keywords="scim okta entra"),
    MenuItem("Service tokens", "/people/tokens/", ADMINISTER, group="Access"),
    MenuItem("Access reviews", "/people/access/", ADMINISTER, group="Access"),
    MenuItem("Approval rules", "/rules/", other_prefixes=("/eligible-approvers/",), group="Rules"),
    MenuItem(
        "Unreviewed changes", "/unreviewed-changes/", group="Rules", keywords="baseline", is_organisation_wide=True
    ),
    MenuItem("Alert rules", "/alert-rules/", other_prefixes=("/automatic-rollbacks/alert-rules/",), group="Rules"),
    MenuItem("Notification rules", "/notification-rules/", ADMINISTER, group="Rules", keywords="slack email"),
    MenuItem("Automatic rollbacks", "/automatic-rollbacks/", group="Rules"),
    MenuItem("Release verification", "/release-verification/", group="Rules"),
    MenuItem(
        "Connections",
        "/connections/",
        group="Integrations",
        keywords="integrations providers slack",
        is_organisation_wide=True,
    ),
    MenuItem("Assistants", "/assistants/", group="Integrations", keywords="mcp server ai"),
    MenuItem("Runners", "/runners/", group="Integrations", is_organisation_wide=True),
    MenuItem("Webhooks", "/webhooks/", ADMINISTER, group="Integrations", keywords="events endpoints deliveries"),
)
SETTINGS = Section("Settings", "settings", "e", SETTINGS_PAGES, group="Account", landing_url="/people/")
SECTIONS = (
    Section("Overview", "layout-grid", "o", (MenuItem("Overview", "/"),), is_in_tab_bar=True),
    Section("Incidents", "flame", "i", INCIDENT_PAGES, is_in_tab_bar=True),
    Section("Alerts", "bell", "a", (MenuItem("Alerts", "/alerts/"),)),
    Section("Rollbacks", "undo-2", "r", ROLLBACK_PAGES, is_in_tab_bar=True),
    Section("Services", "box", "s", SERVICE_PAGES, is_in_tab_bar=True),
    Section("On call", "phone", "c", ON_CALL_PAGES),
    Section("Playbooks", "book-open", "p", PLAYBOOK_PAGES, group="Prepare"),
    Section("Message templates", "message-square", "m", TEMPLATE_PAGES, group="Prepare"),
    Section("Status page", "globe", "t", STATUS_PAGES, group="Prepare"),
    Section("Insights", "chart-column", "n", INSIGHT_PAGES, group="Prepare"),
    SETTINGS,
)
MENU_PAGES = {page.url: page for section in SECTIONS for page in section.pages}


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
    settings_menu: list[NavLink] = field(default_factory=list)


def build_navigation(viewer: Principal, path: str) -> Navigation:
    """Return the navigation for the page at `path`."""
    path = without_base_path(path)
    current_page = find_page(path)
    allowed_urls = {page.url for page in list_allowed_pages(viewer)}
    navigation = Navigation()
    for section in SECTIONS:
        pages = [page for page in section.pages if page.url in allowed_urls]
        if not pages:
            continue
        is_current = current_page in section.pages
        url = with_base_path(section.landing_url or pages[0].url)
        link = NavLink(section.title, url, is_current, section.group, section.icon, section.key, section.is_in_tab_bar)
        navigation.sections.append(link)
        if not is_current:
            continue
        page_links = [NavLink(page.title, with_base_path(page.url), page is current_page, page.group) for page in pages]
        is_detail_page = path not in MENU_PAGES  # such a page has breadcrumbs instead of tabs
        if section is SETTINGS:
            navigation.settings_menu = page_links
        elif len(pages) > 1 and not is_detail_page:
            navigation.tabs = page_links
    return navigation


def list_allowed_pages(viewer: Principal) -> list[MenuItem]:
    """Return the pages in the viewer's menu, which is empty unless they may see internal data somewhere."""
    if not may_in_any_scope(viewer, SEE_INTERNAL):
        return []
    # SEE_INTERNAL and COMMUNICATE count even if held for one service or environment. Others must be organisation-wide.
    organisation_permissions = get_permissions(viewer)
    menu_permissions = {SEE_INTERNAL, *organisation_permissions}
    if may_in_any_scope(viewer, COMMUNICATE):
        menu_permissions.add(COMMUNICATE)
    pages = [page for page in MENU_PAGES.values() if page.permission in menu_permissions]

    sees_whole_organisation = SEE_INTERNAL in organisation_permissions or ADMINISTER in organisation_permissions
    if sees_whole_organisation:
        return pages
    return [page for page in pages if not page.is_organisation_wide]


def find_page(path: str) -> MenuItem | None:
    """Return the menu page that has the longest prefix of `path`."""
    page_by_prefix = {}
    for page in MENU_PAGES.values():
        for prefix in (page.url, *page.other_prefixes):
            is_subpage = prefix != "/" and path.startswith(prefix)
            if path == prefix or is_subpage:
                page_by_prefix[prefix] = page
    if not page_by_prefix:
        return None
    return page_by_prefix[max(page_by_prefix, key=len)]


def find_section(path: str) -> str:
    """Return the title of the section that contains `path`, or an empty string."""
    page = find_page(path)
    return next((section.title for section in SECTIONS if page in section.pages), "")
