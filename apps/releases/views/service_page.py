"""Read-only view models for the service page: each environment's live release, blockers and history."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple
from uuid import UUID

from django.db.models import F
from django.utils import timezone

from apps.accounts.permissions import FULL_VISIBILITY, NO_VISIBILITY, Visibility, filter_by_visibility, get_scope
from apps.deployments.freezes import SharedAccountBlock, find_shared_blocks
from apps.deployments.models import (
    Deployment,
    Environment,
    Freeze,
    HostState,
    Pin,
    ReleaseWindow,
    Reservation,
    Service,
    prefetch_open_pins,
)
from apps.deployments.production import AccountUse, list_production_uses, match_production_uses
from apps.deployments.scheduling import get_active_reservations
from apps.deployments.services import find_unmonitored_url
from apps.health.models import UnrecognisedPage
from apps.health.page_changes import compute_digest, get_current_changes
from apps.incidents.causes import describe_changes
from apps.providers.models import Connection
from apps.providers.registry import get_provider
from apps.releases.targets.candidates import MAX_RECENT_TARGETS, Target, group_targets, load_targets
from apps.releases.targets.fitness import FitnessResult
from apps.releases.targets.pagination import get_deployment_page
from apps.releases.tracking.host import get_hosting_connection
from apps.releases.tracking.live_status import LiveStatus, get_live_status
from apps.releases.tracking.traffic import TrafficSlot, get_traffic_slots


@dataclass(frozen=True)
class HistoryRow:
    """One deployment in the history."""

    target: Target
    changes: str
    status_reason: str  # as the viewer may see it

    @property
    def tests(self) -> list[FitnessResult]:
        """The fitness tests that apply without an issue."""
        return [test for test in self.target.tests if test.name != "before_the_issue"]

    @property
    def is_status_explained(self) -> bool:
        """Whether its Verification or Status line already says what the "Known good" test would."""
        eligibility = self.target.eligibility
        return bool(self.target.verdict or eligibility.is_excluded or self.target.deployment.verification.coverage)


class ProductionLink(NamedTuple):
    connection: Connection
    use: AccountUse
    production_name: str  # as the viewer may see it


class SharedHold(NamedTuple):
    """Another environment's freeze as the viewer may see it. `quote` is empty if the freeze is hidden."""

    stops: str
    reason: str
    quote: str


@dataclass(frozen=True)
class EnvironmentPanel:
    """One environment on the service page.

    If the viewer may not see releases, `shows_releases` is False and only the environment and its freezes are shown.
    """

    environment: Environment
    freezes: Sequence[Freeze]
    live_status: LiveStatus
    pin: Pin | None = None
    history: Sequence[HistoryRow] = ()
    traffic_slots: Sequence[TrafficSlot] = ()
    reservation: Reservation | None = None
    window: ReleaseWindow | None = None  # the open window, or the next
    production_links: Sequence[ProductionLink] = ()  # non-production connections that act on production
    shared_holds: Sequence[SharedHold] = ()  # frozen elsewhere but acted on from here
    shows_releases: bool = False
    page_changes: Sequence[UnrecognisedPage] = ()

    @property
    def page_changes_digest(self) -> str:
        return compute_digest(self.page_changes)

    @property
    def is_monitored(self) -> bool:
        """Whether the page shows its current release and readiness."""
        return self.shows_releases and not self.environment.archived_at

    @property
    def unmonitored_url(self) -> str:
        """The URL in the hosting runner's file if the environment has none, or ""."""
        has_runner = any(link.connection.runner_id for link in self.environment.connections.all())  # prefetched
        return find_unmonitored_url(self.environment) if has_runner and self.is_monitored else ""

    @property
    def candidates(self) -> list[Target]:
        return [row.target for row in self.history]


@dataclass(frozen=True)
class HistoryPage:
    """One page of an environment's deployments. Its last row is also the first row of the next page."""

    environment: Environment
    rows: Sequence[HistoryRow]
    is_latest: bool

    @property
    def next_deployment(self) -> Deployment | None:
        return self.rows[MAX_RECENT_TARGETS - 1].target.deployment if len(self.rows) >= MAX_RECENT_TARGETS else None


def build_environment_panels(
    service: Service,
    visibility: Visibility = FULL_VISIBILITY,
    release_visibility: Visibility = FULL_VISIBILITY,
    internal_visibility: Visibility = NO_VISIBILITY,
) -> list[EnvironmentPanel]:
    """Return a panel for each visible environment, with archived ones last. Calls no provider.

    The viewer may see the environments in `visibility`, and their releases and internal details in the other two.
    """
    queryset = (
        filter_by_visibility(service.environments.select_related("service", "live"), visibility)
        .prefetch_related("connections__connection", prefetch_open_pins())
        .order_by(F("archived_at").desc(nulls_first=True), "created_at")
    )
    freezes = (
        Freeze.objects.filter(organisation_id=service.organisation_id)
        .select_related("service", "environment__service", "created_by")
        .order_by("created_at")
        .list_in_effect()
    )
    environments = list(queryset)
    now = timezone.now()
    upcoming_windows = ReleaseWindow.objects.filter(environment__in=environments, cancelled_at=None, ends_at__gt=now)
    # Keep each environment's earliest window: the model orders them latest first, and the last one for a key wins.
    next_windows = {window.environment_id: window for window in upcoming_windows}
    reservations = get_active_reservations(environments, now)
    page_changes = get_current_changes(environments)
    visible_environments = [row for row in environments if release_visibility.includes(get_scope(row))]
    targets = group_targets(visible_environments, release_visibility)

    panels = []
    for environment in environments:
        own_freezes = [freeze for freeze in freezes if freeze.covers(environment)]
        panel = EnvironmentPanel(environment, own_freezes, get_live_status(environment))
        if environment in visible_environments:
            panel = replace(
                panel,
                shows_releases=True,
                pin=environment.open_pins[0] if environment.open_pins else None,
                history=_build_history(targets[environment.pk], internal_visibility),
                traffic_slots=_list_traffic_slots(environment, [row.deployment for row in targets[environment.pk]]),
                reservation=reservations.get(environment.pk),
                window=next_windows.get(environment.pk),
                page_changes=page_changes.get(environment.pk, ()),
            )
        panels.append(panel)
    return _add_shared_accounts(panels, service.organisation_id, freezes, visibility)


def _add_shared_accounts(
    panels: list[EnvironmentPanel], organisation_id: UUID, freezes: Sequence[Freeze], visibility: Visibility
) -> list[EnvironmentPanel]:
    """Return the panels with warnings about provider accounts that are shared with other environments.

    Through a shared account, a connection can change production, or be blocked by another environment's freeze.
    """
    freeze_blocks = find_shared_blocks(freezes)
    has_non_production = any(not panel.environment.is_production for panel in panels)
    production_uses = list_production_uses(organisation_id) if has_non_production else []
    return [
        replace(
            panel,
            production_links=_list_production_links(panel.environment, production_uses, visibility),
            shared_holds=_list_blocks_from_other_freezes(panel, freeze_blocks, visibility),
        )
        for panel in panels
    ]


def _list_production_links(
    environment: Environment, production_uses: Sequence[AccountUse], visibility: Visibility
) -> list[ProductionLink]:
    """Return a non-production environment's connections that share a provider account with production.

    Each is paired with the entry of `production_uses` that says which production environment uses that account.
    """
    if environment.is_production:
        return []
    bindings = environment.connections.all()
    connections = {binding.role: binding.connection for binding in bindings}
    uses_by_role = match_production_uses(production_uses, bindings)
    # A connection that fills several roles is listed once.
    uses_by_connection = {connections[role]: use for role, use in uses_by_role.items()}
    return [
        ProductionLink(connection, use, use.production_name.render(visibility))
        for connection, use in uses_by_connection.items()
    ]


def _list_blocks_from_other_freezes(
    panel: EnvironmentPanel, blocks: Sequence[SharedAccountBlock], visibility: Visibility
) -> list[SharedHold]:
    """Return the blocks that freezes of other environments place on this environment's connections."""
    environment = panel.environment
    connection_ids = {binding.connection_id for binding in environment.connections.all()}
    return [
        SharedHold(block.freeze.stops, block.reason.render(visibility), block.quote.render(visibility))
        for block in blocks
        if block.connection.pk in connection_ids and not block.freeze.covers(environment)
    ]


def get_traffic_split(environment: Environment) -> list[TrafficSlot]:
    """Return an environment's traffic split for the API. Calls no provider."""
    environment.open_pins = list(environment.pins.filter(lifted_at=None))
    recent_deployments = list(environment.deployments.order_by("-deployed_at", "-pk")[:MAX_RECENT_TARGETS])
    return _list_traffic_slots(environment, recent_deployments)


def _list_traffic_slots(environment: Environment, newest_first: Sequence[Deployment]) -> list[TrafficSlot]:
    """Return the blue and green deployments with their shares of the traffic, or [] if there is no such pair."""
    connection = get_hosting_connection(environment)
    if connection and get_provider(connection.provider).requires_runner:  # a self-hosted server has no idle release
        return []
    return get_traffic_slots(environment.live, newest_first, get_current_host_state(environment))


def _build_history(targets: Sequence[Target], internal_visibility: Visibility) -> list[HistoryRow]:
    return [
        HistoryRow(target, describe_changes(target.deployment), target.eligibility.describe(internal_visibility))
        for target in targets
    ]


def get_history_page(
    panel: EnvironmentPanel, deployment_id: str, release_visibility: Visibility, internal_visibility: Visibility
) -> HistoryPage:
    """Return the latest deployments or, if `deployment_id` is an older one of this environment, the page from it."""
    environment = panel.environment
    older: list[Target] = []
    latest_ids = [str(row.target.deployment.pk) for row in panel.history[: MAX_RECENT_TARGETS - 1]]
    if deployment_id and deployment_id not in latest_ids:
        deployments = get_deployment_page(environment, deployment_id)
        older = load_targets([environment], deployments, release_visibility)
    return HistoryPage(environment, _build_history(older, internal_visibility) or panel.history, is_latest=not older)


def get_current_host_state(environment: Environment) -> HostState:
    """Return what the hosting provider last reported, or an empty state if the query failed or is outdated.

    It is outdated if the live release changed, or a rollback pinned it, since. Prefetch `environment.open_pins`.
    """
    host = environment.host_state
    change_times = [environment.live_since, *(pin.since for pin in environment.open_pins)]
    is_outdated = any(host.predates(changed_at) for changed_at in change_times)
    return HostState.from_stored({}) if host.query_error or is_outdated else host
