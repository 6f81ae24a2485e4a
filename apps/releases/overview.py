"""Read-only production overview: the live release, since when, and whether a rollback target is available."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any
from uuid import UUID

from django.db.models import Case, JSONField, OuterRef, Q, QuerySet, Subquery, UUIDField, When
from django.db.models.functions import Coalesce, JSONObject

from apps.accounts.models import Organisation
from apps.accounts.permissions import FULL_VISIBILITY, Visibility, filter_by_visibility
from apps.approvals.rules import find_requiring_redeployment_approval
from apps.core.database_functions import database_function
from apps.deployments.models import Deployment, Environment, Pin, Service, non_production_filter
from apps.releases.targets.availability import Availability, get_stored_availability
from apps.releases.targets.candidates import MAX_RECENT_TARGETS
from apps.releases.targets.eligibility import (
    FAULTY_STATUSES,
    Eligibility,
    TargetStatus,
    annotate_eligibility,
    get_eligibility,
    select_default_target,
    select_fallback_target,
)
from apps.releases.targets.staleness import annotate_releases_behind, describe_staleness
from apps.releases.tracking.live_status import LiveStatus, get_live_status

LARGE_DEPLOYMENT_FIELDS = ("flags", "migrations", "env_changes", "variables", "losses")


@dataclass(frozen=True)
class ProductionSummary:
    """A row of the overview. `rollback_target` is the default target or else the fallback, by stored results."""

    environment: Environment
    live: Deployment | None
    is_blocked_only_by_gate: bool
    is_pinned_by_provider: bool
    rollback_target: Deployment | None
    live_status: LiveStatus

    @property
    def service(self) -> Service:
        return self.environment.service

    @cached_property
    def live_fault(self) -> TargetStatus | None:
        """The evidence that the live release is bad, or None."""
        if self.live is None:
            return None
        status = get_eligibility(self.live).status
        return status if status in FAULTY_STATUSES else None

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
    return environments.defer("host_report", "url_report", "version_endpoint", "service__description")


def summarize_environments(environments: QuerySet[Environment], *, expected_count: int = 1) -> list[ProductionSummary]:
    """Return a summary for each environment, in order. Two queries, and up to three more after a rollback."""
    queryset = (
        environments.defer(None)  # load any fields that the caller deferred
        .select_related("service")
        .annotate(
            rollback_target_id=_build_target_id.for_rows(expected_count),
            open_pin=_build_pin_subquery(),
        )
    )
    loaded = list(queryset)

    deployment_ids = set()
    for environment in loaded:
        deployment_ids |= {environment.rollback_target_id, environment.live_id, environment.desired_id}
    deployment_ids.discard(None)
    deployments = annotate_eligibility(
        Deployment.objects.defer(*LARGE_DEPLOYMENT_FIELDS), expected_count=len(deployment_ids)
    )
    deployments_by_id = annotate_releases_behind(deployments).in_bulk(deployment_ids)
    gated_ids = find_requiring_redeployment_approval(
        [environment for environment in loaded if environment.open_pin and not environment.open_pin["holds"]]
    )
    return [_build_summary(environment, deployments_by_id, gated_ids) for environment in loaded]


@database_function(Environment, UUIDField())
def _build_target_id() -> Coalesce:
    # While a rollout is stuck, the fallback may be the live release, which this query never selects.
    replaces_live = Q(stuck_reason="") | Q(waiting_since__isnull=False)
    fallback = Case(When(replaces_live, live__isnull=False, then=select_fallback_target(MAX_RECENT_TARGETS)))
    return Coalesce(select_default_target(), fallback)


@database_function(Environment, JSONField())
def _build_pin_subquery() -> Subquery:
    open_pins = Pin.objects.filter(environment=OuterRef("pk"), lifted_at=None)
    return Subquery(open_pins.values_list(JSONObject(holds="is_enforced_by_provider")))


def _build_summary(
    environment: Any, deployments_by_id: Mapping[UUID, Deployment], gated_ids: set[UUID]
) -> ProductionSummary:
    """Summarise an environment that `summarize_environments` has loaded with its annotations."""
    environment.live = deployments_by_id.get(environment.live_id)
    environment.desired = deployments_by_id.get(environment.desired_id)
    rollback_target = deployments_by_id.get(environment.rollback_target_id)
    stuck_newer_release = environment.stuck_upgrade  # its rollout has not replaced the live release
    if stuck_newer_release and get_eligibility(environment.live).is_eligible:
        rollback_target = environment.live  # a rollback would cancel that rollout
    pin = environment.open_pin
    return ProductionSummary(
        environment=environment,
        live=environment.live,
        is_blocked_only_by_gate=environment.pk in gated_ids or bool(environment.stored_fix_blocks),
        is_pinned_by_provider=bool(pin and pin["holds"]),
        rollback_target=rollback_target,
        live_status=get_live_status(environment),
    )
