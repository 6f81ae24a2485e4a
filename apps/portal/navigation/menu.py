"""The navigation: the sections of the sidebar and their pages."""

from __future__ import annotations

from dataclasses import dataclass

from apps.accounts.permission_codes import ADMINISTER, COMMUNICATE, DECLARE, SEE, SEE_INTERNAL
from apps.accounts.permissions import Principal, get_permissions, may_in_any_scope
from apps.incidents.permissions import can_see_internal
from apps.portal.navigation.usage import Feature


@dataclass(frozen=True)
class MenuItem:
    """A page in the menu, and the permission required to open it."""

    title: str
    url: str
    permission: str = SEE_INTERNAL
    other_prefixes: tuple[str, ...] = ()  # subpages outside `url`
    group: str = ""  # its heading in the settings menu
    feature: Feature | None = None  # if set, the menu omits the page until the feature is in use
    parent: str = ""  # the URL of the page that links to it, in place of a menu entry
    warning: Feature | None = None  # while this holds, the parent's entry in the settings menu has a warning mark
    description: str = ""  # what it is for, in search and under More features
    key: str = ""  # its own keyboard shortcut after "g"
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
    MenuItem(
        "All incidents", "/incidents/", other_prefixes=("/checklist-items/",), description="Open and past incidents."
    ),
    MenuItem("Follow-ups", "/incidents/follow-ups/", description="What is still open across all incidents."),
    MenuItem(
        "Post-mortems",
        "/postmortems/",
        feature=Feature.POSTMORTEMS,
        description="Write up what went wrong and what you learned.",
        keywords="postmortem retrospective retro lessons root cause rca",
    ),
)
ALERT_PAGES = (
    MenuItem(
        "Alerts",
        "/alerts/",
        feature=Feature.ALERTS,
        description="See the alerts that your monitoring tools have sent.",
        keywords="alarms firing rejected",
    ),
)
ROLLBACK_PAGES = (
    MenuItem(
        "All rollbacks",
        "/rollbacks/",
        other_prefixes=("/approvals/",),
        description="Proposed, running and finished rollbacks.",
        keywords="approvals rollback log history past export csv spreadsheet",
    ),
    MenuItem(
        "Freezes",
        "/freezes/",
        description="Stop deployments or rollbacks, now or on a schedule.",
        keywords="block pause prevent lock deploys releases weekend friday holiday christmas moratorium",
    ),
    MenuItem(
        "Change report",
        "/audit/changes/",
        SEE,
        is_organisation_wide=True,
        parent="/rollbacks/",
        description="Show an auditor who proposed and approved each rollback.",
        keywords="segregation of duties compliance evidence soc soc2 iso export",
    ),
    MenuItem(
        "Break-glass history",
        "/approvals/break-glass/",
        parent="/rollbacks/",
        description="Review who acted without approval in an emergency.",
        keywords="bypass skipped override alone",
    ),
)
SERVICE_PAGES = (
    MenuItem(
        "Services",
        "/services/",
        other_prefixes=("/deployments/", "/archived-services/", "/environments/"),
        description="Your applications, their environments and releases.",
    ),
)
ON_CALL_PAGES = (
    MenuItem(
        "On call",
        "/people/on-call/",
        feature=Feature.ON_CALL,
        description="Schedule who is paged, swap shifts and set working days.",
        keywords="schedule rotation calendar rota roster duty oncall night wake woken turns cover vacation",
    ),
    MenuItem(
        "Working days",
        "/people/holidays/",
        parent="/people/on-call/",
        description="Set the time zone, and the holidays that deadlines skip.",
        keywords="public bank holidays business office closed timezone",
    ),
)
PLAYBOOK_PAGES = (
    MenuItem(
        "All playbooks",
        "/playbooks/",
        other_prefixes=("/rollbacks/dry-runs/",),
        description="The steps that a rollback runs.",
        keywords="runbooks checklists",
    ),
    MenuItem(
        "Message templates",
        "/message-templates/",
        key="m",
        description="Edit the messages that playbooks send.",
        keywords="slack email wording text canned",
    ),
    MenuItem(
        "Decision matrix",
        "/matrix/",
        parent="/playbooks/",
        description="See which playbook to use in which situation.",
        keywords="choose decide symptom",
    ),
    MenuItem(
        "Drills",
        "/drills/",
        feature=Feature.DRILLS,
        description="Practise a rollback before you need one.",
        keywords="practice rehearse rehearsal exercise test game training simulate",
    ),
)
STATUS_PAGES = (
    MenuItem(
        "Status page",
        "/status-page/",
        ADMINISTER,
        feature=Feature.STATUS_PAGE,
        description="Show customers whether your services are working.",
        keywords="public customers outage down uptime banner",
    ),
    MenuItem(
        "Current status",
        "/current-status/",
        COMMUNICATE,
        feature=Feature.STATUS_PAGE,
        description="See what stakeholders read about each service.",
    ),
    MenuItem(
        "Measured outages",
        "/status-page/outages/",
        DECLARE,
        feature=Feature.STATUS_PAGE,
        parent="/current-status/",
        description="Review the failed checks that affect uptime.",
        keywords="false positive",
    ),
    MenuItem(
        "Maintenance",
        "/maintenance/",
        COMMUNICATE,
        feature=Feature.STATUS_PAGE,
        description="Announce planned downtime in advance.",
        keywords="scheduled planned window warn customers silence mute",
    ),
    MenuItem(
        "Subscribers",
        "/subscribers/",
        ADMINISTER,
        feature=Feature.STATUS_PAGE,
        description="See who receives status updates by email.",
        keywords="unsubscribe subscription mailing customers",
    ),
)
INSIGHT_PAGES = (
    MenuItem(
        "Insights",
        "/incident-metrics/",
        feature=Feature.INSIGHTS,
        description="See how often incidents happen and how fast you recover, and set targets.",
        keywords="metrics mttr dora statistics stats trends charts analytics report recovery long quickly",
    ),
    MenuItem(
        "Targets",
        "/incident-metrics/performance/",
        parent="/incident-metrics/",
        description="Set goals for detection and recovery times.",
        keywords="metrics objectives slo sla kpi",
    ),
)
SETTINGS_PAGES = (
    MenuItem(
        "Getting started",
        "/start/",
        ADMINISTER,
        group="Organisation",
        description="Prepare for your first rollback.",
        keywords="setup onboarding wizard",
    ),
    MenuItem(
        "Severities and clients",
        "/incidents/settings/",
        group="Organisation",
        feature=Feature.SEVERITIES,
        description="Define P0 to P3, and list the clients that an incident can affect.",
        keywords="severity priority levels serious customers",
    ),
    MenuItem(
        "Audit log",
        "/audit/",
        SEE,
        group="Organisation",
        is_organisation_wide=True,
        description="See who changed what, and when.",
        keywords="history activity trail",
    ),
    MenuItem(
        "Users",
        "/people/",
        group="Access",
        description="Invite people, assign their roles and remove their access.",
        keywords="invitations teammate colleague member",
    ),
    MenuItem(
        "Roles",
        "/people/roles/",
        group="Access",
        feature=Feature.ROLES,
        description="Choose what each role may do, and name backup approvers.",
        keywords="permissions rbac restrict limit allowed contractor deputy substitute away",
    ),
    MenuItem(
        "Groups",
        "/people/groups/",
        ADMINISTER,
        group="Access",
        feature=Feature.GROUPS,
        description="Assign roles from your single sign-on groups.",
        keywords="sso oidc login google okta entra identity",
    ),
    MenuItem(
        "Provisioning",
        "/people/provisioning/",
        ADMINISTER,
        group="Access",
        feature=Feature.PROVISIONING,
        description="Add and remove users automatically from your company directory.",
        keywords="scim okta entra sync offboard leavers leave join employees staff accounts",
    ),
    MenuItem(
        "Service tokens",
        "/people/tokens/",
        ADMINISTER,
        group="Access",
        feature=Feature.SERVICE_TOKENS,
        description="Give a pipeline or script an API key.",
        keywords="api ci cd pipeline credentials bot",
    ),
    MenuItem(
        "Access reviews",
        "/people/access/",
        ADMINISTER,
        group="Access",
        feature=Feature.ACCESS_REVIEWS,
        description="Confirm who has access, and require two-factor authentication.",
        keywords="2fa mfa enforce everyone quarterly recertify",
    ),
    MenuItem(
        "Approval rules",
        "/rules/",
        other_prefixes=("/eligible-approvers/",),
        group="Rules",
        description="Choose who must approve a rollback.",
        keywords="policy emergency alone",
    ),
    MenuItem(
        "Unreviewed changes",
        "/unreviewed-changes/",
        group="Rules",
        is_organisation_wide=True,
        parent="/rules/",
        warning=Feature.UNREVIEWED_CHANGES,
        description="Have a second user review changes that affect approvals.",
        keywords="baseline pending",
    ),
    MenuItem(
        "Alert rules",
        "/alert-rules/",
        other_prefixes=("/automatic-rollbacks/alert-rules/",),
        group="Rules",
        feature=Feature.ALERT_RULES,
        description="Open an incident automatically when an alert fires.",
        keywords="monitoring alarm datadog grafana prometheus sentry",
    ),
    MenuItem(
        "Notification rules",
        "/notification-rules/",
        ADMINISTER,
        group="Rules",
        feature=Feature.NOTIFICATION_RULES,
        description="Send incident updates to a chat channel or a mailing list.",
        keywords="slack email teams discord notify tell post mentions",
    ),
    MenuItem(
        "Automatic rollbacks",
        "/automatic-rollbacks/",
        group="Rules",
        feature=Feature.AUTOMATIC_ROLLBACKS,
        description="Verify new releases, and roll back a bad one without waiting for a person.",
        keywords="automatically auto itself unattended revert undo errors spike asleep triggers",
    ),
    MenuItem(
        "Release verification",
        "/release-verification/",
        group="Rules",
        parent="/automatic-rollbacks/",
        description="Set how long a new release is watched, and require staging before production.",
        keywords="verify healthy check deploy soak bake threshold promote",
    ),
    MenuItem(
        "Connections",
        "/connections/",
        group="Integrations",
        is_organisation_wide=True,
        description="Connect your hosting, monitoring and chat tools.",
        keywords="integrations providers slack",
    ),
    MenuItem(
        "Assistants",
        "/assistants/",
        group="Integrations",
        parent="/connections/",
        description="Let an AI assistant investigate incidents and propose rollbacks.",
        keywords="mcp server ai llm agent claude chatgpt cursor copilot",
    ),
    MenuItem(
        "Runners",
        "/runners/",
        group="Integrations",
        is_organisation_wide=True,
        parent="/connections/",
        description="Run commands on your own servers, or reach a private network.",
        keywords="agent firewall vpn vpc ssh script shell internal premises machine",
    ),
    MenuItem(
        "Webhooks",
        "/webhooks/",
        ADMINISTER,
        group="Integrations",
        feature=Feature.WEBHOOKS,
        description="Send events to your own tools or systems when something happens.",
        keywords="events endpoints deliveries callback http url zapier",
    ),
)
SETTINGS = Section("Settings", "settings", "e", SETTINGS_PAGES, group="Account", landing_url="/people/")
SECTIONS = (
    Section("Overview", "layout-grid", "o", (MenuItem("Overview", "/"),), is_in_tab_bar=True),
    Section("Incidents", "flame", "i", INCIDENT_PAGES, is_in_tab_bar=True),
    Section("Alerts", "bell", "a", ALERT_PAGES),
    Section("Rollbacks", "undo-2", "r", ROLLBACK_PAGES, is_in_tab_bar=True),
    Section("Services", "box", "s", SERVICE_PAGES, is_in_tab_bar=True),
    Section("On call", "phone", "c", ON_CALL_PAGES),
    Section("Playbooks", "book-open", "p", PLAYBOOK_PAGES, group="Prepare"),
    Section("Status page", "globe", "t", STATUS_PAGES, group="Prepare"),
    Section("Insights", "chart-column", "n", INSIGHT_PAGES, group="Prepare"),
    Section("More features", "ellipsis", "f", (MenuItem("More features", "/features/"),), group="Account"),
    SETTINGS,
)
MENU_PAGES = {page.url: page for section in SECTIONS for page in section.pages}
STAKEHOLDER_HOME = MenuItem("Status", "/", description="See what is affected and read the latest updates.")
PERSONAL_PAGES = (
    MenuItem(
        "Profile",
        "/profile/",
        description="Manage your password, two-factor authentication and tokens.",
        keywords="password two-factor 2fa mfa passkey tokens timezone",
    ),
    MenuItem(
        "Notification settings",
        "/profile/notifications/",
        description="Choose how and when you are notified.",
        keywords="push phone quiet hours",
    ),
)


def list_allowed_pages(viewer: Principal) -> list[MenuItem]:
    """Return the menu pages that the viewer may open: none unless they may see internal data somewhere."""
    if not may_in_any_scope(viewer, SEE_INTERNAL):
        return []
    # SEE_INTERNAL, COMMUNICATE and DECLARE count even if held for one service or environment. The others do not.
    organisation_permissions = get_permissions(viewer)
    menu_permissions = {SEE_INTERNAL, *organisation_permissions}
    menu_permissions.update(code for code in (COMMUNICATE, DECLARE) if may_in_any_scope(viewer, code))
    pages = [page for page in MENU_PAGES.values() if page.permission in menu_permissions]

    sees_whole_organisation = SEE_INTERNAL in organisation_permissions or ADMINISTER in organisation_permissions
    if sees_whole_organisation:
        return pages
    return [page for page in pages if not page.is_organisation_wide]


def list_menu_entries(allowed_pages: list[MenuItem]) -> list[MenuItem]:
    """Return the pages that have an entry. A page with a parent has one only if the viewer may not open the parent."""
    allowed_urls = {page.url for page in allowed_pages}
    return [page for page in allowed_pages if page.parent not in allowed_urls]


def list_personal_pages(viewer: Principal) -> list[MenuItem]:
    """Return the viewer's pages outside the menu."""
    return [*PERSONAL_PAGES] if can_see_internal(viewer) else [STAKEHOLDER_HOME, *PERSONAL_PAGES]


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
