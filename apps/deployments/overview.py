"""Read-only production overview: the live release, since when, and whether a rollback target is available."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db.models import OuterRef, QuerySet, Subquery, UUIDField
from django.db.models.functions import Coalesce

from apps.accounts.models import Organisation
from apps.accounts.visibility import FULL_VISIBILITY, Visibility, filter_by_visibility
from apps.core.precompiled import Precompiled
from apps.deployments.environment_kinds import non_production_filter
from apps.deployments.models import Deployment, Environment, Pin, Service, prefetch_open_pins
from apps.deployments.production.live_status import LiveStatus, get_live_status
from apps.deployments.targets.availability import IS_UNAVAILABLE, Availability, get_stored_availability
from apps.deployments.targets.eligibility import (
    Eligibility,
    annotate_eligibility,
    filter_default_targets,
    get_eligibility,
)
from apps.deployments.targets.staleness import annotate_releases_behind, describe_staleness


@dataclass(frozen=True)
class ProductionSummary:
    """A row of the overview. `rollback_target` is the default target, by stored results."""

    environment: Environment
    live: Deployment | None
    since: datetime | None
    pin: Pin | None
    rollback_target: Deployment | None
    host_name: str
    live_status: LiveStatus

    @property
    def service(self) -> Service:
        return self.environment.service

    @property
    def eligibility(self) -> Eligibility | None:
        """Why the rollback target qualifies."""
        return get_eligibility(self.rollback_target) if self.rollback_target else None

    @property
    def staleness(self) -> str:
        """A warning if the rollback target is weeks or many releases old, or ""."""
        target = self.rollback_target
        return describe_staleness(target) if target and target != self.live else ""

    @property
    def availability(self) -> Availability:
        """Whether the rollback target can be served again, by stored results."""
        return get_stored_availability(self.rollback_target) if self.rollback_target else Availability(None, "", None)

    @property
    def state(self) -> str:
        """The availability of the rollback target, for its status indicator."""
        return self.availability.state


def get_production_environments(
    organisation: Organisation | UUID, visibility: Visibility = FULL_VISIBILITY
) -> QuerySet[Environment]:
    """Return the visible, active production environments, sorted by service, with large fields deferred."""
    production = Environment.objects.active().filter(organisation=organisation).exclude(non_production_filter())
    environments = (
        filter_by_visibility(production, visibility).select_related("service").order_by("service__name", "name", "pk")
    )
    return environments.defer("host_report", "url_report", "serving", "service__description")


def summarize_environments(environments: QuerySet[Environment]) -> list[ProductionSummary]:
    """Return a summary for each environment, in order. Always four queries."""
    queryset = (
        environments.defer(None)  # load any fields that the caller deferred
        .select_related("service", "live", "desired")
        .annotate(rollback_target_id=Precompiled(Environment, _build_rollback_target_subquery, UUIDField()))
        .prefetch_related(
            "connections__connection",
            prefetch_open_pins(),
        )
    )
    loaded = list(queryset)

    # If a rollout is stuck, the old release that is still live may be the one to roll back to.
    target_ids = {environment.rollback_target_id for environment in loaded}
    target_ids |= {environment.live_id for environment in loaded if environment.stuck_upgrade}
    target_ids.discard(None)
    deployments = annotate_releases_behind(annotate_eligibility(Deployment.objects.all()))
    targets_by_id = deployments.in_bulk(target_ids)
    return [_build_summary(environment, targets_by_id) for environment in loaded]


def _build_rollback_target_subquery() -> Coalesce:
    """Select the ID of an environment's default rollback target, preferring one that is still available.

    Both subqueries follow the index order and stop at the first match, regardless of the number of releases.
    """
    newest_first = filter_default_targets(Deployment.objects.filter(environment=OuterRef("pk"))).values("pk")
    available = newest_first.exclude(IS_UNAVAILABLE)
    unavailable = newest_first.filter(IS_UNAVAILABLE)
    return Coalesce(Subquery(available[:1]), Subquery(unavailable[:1]))


def _build_summary(environment: Any, targets_by_id: Mapping[UUID, Deployment]) -> ProductionSummary:
    """Summarise an environment that `summarize_environments` has loaded with its annotations and prefetches."""
    hosting_connections = [link.connection for link in environment.connections.all() if link.role == "hosting"]
    rollback_target = targets_by_id.get(environment.rollback_target_id)
    # If a rollout is stuck, the old release is still live. Rolling back then means returning to that release.
    if environment.stuck_upgrade and get_eligibility(targets_by_id[environment.live_id]).is_eligible:
        rollback_target = targets_by_id[environment.live_id]
    return ProductionSummary(
        environment=environment,
        live=environment.live,
        since=environment.live_since,
        pin=environment.open_pins[0] if environment.open_pins else None,
        rollback_target=rollback_target,
        host_name=hosting_connections[0].name if hosting_connections else "",
        live_status=get_live_status(environment),
    )
