"""Context for the overview page ("Now"): incidents, production health and follow-ups. Shared by page and stream."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import TypeVar, cast
from uuid import UUID

from django.db.models import Count, Max, Q
from django.utils import timezone
from django.utils.functional import SimpleLazyObject

from apps.accounts.models import Person
from apps.accounts.visibility import FULL_VISIBILITY, Visibility, filter_by_visibility
from apps.approvals.models import ApprovalRequest
from apps.approvals.states import ApprovalState
from apps.dashboard.due_items import list_due_items
from apps.dashboard.situation import Situation, build_situation
from apps.deployments.models import Environment
from apps.deployments.overview import ProductionSummary, get_production_environments, summarize_environments
from apps.deployments.releases.still_running import StillRunningWarning, list_warnings
from apps.getting_started.stages import get_rollback_blocker
from apps.incidents.health import Health, get_health_by_environment
from apps.incidents.models import Incident
from apps.incidents.next_step import DueItem
from apps.readiness.results import ReadinessState

T = TypeVar("T")

MAX_INCIDENT_CARDS = 3  # further active incidents are only listed
MAX_ACTIVE_INCIDENTS = 20
MAX_LISTED_ENVIRONMENTS = 20  # beyond this, those that need attention are listed first
WORST_FIRST = ("broken", "unmeasured", "in_order")
MAX_RECENT_INCIDENTS = 5
NEEDS_ATTENTION = Q(readiness__state__in=[ReadinessState.NOT_READY, ReadinessState.AT_RISK])


@dataclass(frozen=True)
class Overview:
    """The contents of the overview page that do not depend on the individual viewer."""

    situations: list[Situation]
    other_incidents: list[Incident]
    environments: list[Environment]  # all production environments
    production: list[ProductionSummary]  # the listed ones
    still_running: list[StillRunningWarning]
    due_items: list[DueItem]
    recent_incidents: list[Incident]
    health: Mapping[UUID, Health]  # by environment id
    rollback_blocker: str  # why no target can be used; "" if one can, or none is known
    approvals_digest: str  # changes with the open approval requests, to refresh each viewer's list

    @property
    def services(self) -> list[tuple[ProductionSummary, Health]]:
        """Each listed production environment with its health."""
        return [(row, self.health[row.environment.pk]) for row in self.production]

    @property
    def charted_environment_ids(self) -> set[UUID]:
        """The environments whose error rate is already shown on an incident's card."""
        return {situation.incident.environment_id for situation in self.situations}

    @property
    def unhealthy(self) -> list[tuple[Environment, Health]]:
        """The environments that currently breach a threshold, with or without an incident."""
        return [
            (environment, self.health[environment.pk])
            for environment in self.environments
            if self.health[environment.pk].state == "broken"
        ]

    def count(self, state: str) -> int:
        """Return the number of environments in this health state."""
        return sum(health.state == state for health in self.health.values())

    @property
    def healthy_count(self) -> int:
        return self.count("in_order")

    @property
    def unmeasured_count(self) -> int:
        return self.count("unmeasured")


def build_overview(
    organisation_id: UUID, person: Person | None = None, visibility: Visibility = FULL_VISIBILITY
) -> Overview:
    """Return the dashboard data that `visibility` allows. Incident cards suggest next steps for `person`, if given.

    Environment data is loaded lazily, because most live updates of the page do not render it.
    """
    incidents = filter_by_visibility(
        Incident.objects.filter(organisation_id=organisation_id).with_related(), visibility
    )
    active = list(incidents.active().order_by("severity", "-declared_at")[:MAX_ACTIVE_INCIDENTS])
    resolved = incidents.filter(state="resolved", merged_into=None).order_by("-resolved_at")

    environments = _lazy(lambda: _list_environments(organisation_id, visibility))
    health = _lazy(lambda: get_health_by_environment(list(environments)))

    def load_production() -> list[ProductionSummary]:
        listed_ids = select_listed_environments(list(environments), health)
        return _load_production_rows(organisation_id, listed_ids)

    def load_warnings() -> list[StillRunningWarning]:
        return list_warnings(get_production_environments(organisation_id, visibility), visibility)

    production = _lazy(load_production)
    return Overview(
        situations=[build_situation(incident, person) for incident in active[:MAX_INCIDENT_CARDS]],
        other_incidents=active[MAX_INCIDENT_CARDS:],
        environments=environments,
        production=production,
        still_running=_lazy(load_warnings),
        health=health,
        rollback_blocker=_lazy(lambda: _get_rollback_blocker(organisation_id, production)),
        due_items=list_due_items(organisation_id, visibility),
        approvals_digest=_get_approvals_digest(organisation_id, visibility),
        recent_incidents=[] if active else list(resolved[:MAX_RECENT_INCIDENTS]),
    )


def _lazy(load: Callable[[], T]) -> T:
    return cast(T, SimpleLazyObject(load))


def _list_environments(organisation_id: UUID, visibility: Visibility) -> list[Environment]:
    environments = get_production_environments(organisation_id, visibility)
    return list(environments.annotate(needs_attention=NEEDS_ATTENTION))


def _get_rollback_blocker(organisation_id: UUID, production: Sequence[ProductionSummary]) -> str:
    """Return why none of the existing rollback targets can be used, or an empty string."""
    with_target = [row.environment for row in production if row.rollback_target]
    return get_rollback_blocker(organisation_id, with_target) if with_target else ""


def select_listed_environments(environments: Sequence[Environment], health: Mapping[UUID, Health]) -> list[UUID]:
    """Return the ids of the environments to list.

    If there are too many, those that are unhealthy or have a readiness problem take priority. Ties go to the worse
    health state, then to the more recent release.
    """
    if len(environments) <= MAX_LISTED_ENVIRONMENTS:
        return [environment.pk for environment in environments]
    # Sorting is stable, so the least significant criterion is applied first.
    newest_first = sorted(
        environments,
        key=lambda environment: environment.live_since.timestamp() if environment.live_since else 0,
        reverse=True,
    )
    worst_first = sorted(newest_first, key=lambda environment: WORST_FIRST.index(health[environment.pk].state))
    urgent_first = sorted(
        worst_first, key=lambda environment: _is_urgent(environment, health[environment.pk]), reverse=True
    )
    return [environment.pk for environment in urgent_first[:MAX_LISTED_ENVIRONMENTS]]


def _is_urgent(environment: Environment, health: Health) -> bool:
    return health.state == "broken" or bool(getattr(environment, "needs_attention", False))


def _load_production_rows(organisation_id: UUID, environment_ids: Sequence[UUID]) -> list[ProductionSummary]:
    rows = summarize_environments(get_production_environments(organisation_id).filter(pk__in=environment_ids))
    return sorted(rows, key=lambda row: environment_ids.index(row.environment.pk))


def _get_approvals_digest(organisation_id: UUID, visibility: Visibility) -> str:
    """Return a string that changes when an approval request is created, voted on or decided. One query."""
    open_requests = filter_by_visibility(
        ApprovalRequest.objects.filter(organisation_id=organisation_id, state=ApprovalState.OPEN), visibility
    )
    totals = open_requests.aggregate(
        count=Count("pk", distinct=True),
        votes=Count("votes", filter=Q(votes__withdrawn_at=None)),
        newest=Max("requested_at"),
    )
    newest_timestamp = totals["newest"].timestamp() if totals["newest"] else 0
    return f"{totals['count']}-{totals['votes']}-{newest_timestamp:.0f}"


def build_context(
    organisation_id: UUID, person: Person | None = None, visibility: Visibility = FULL_VISIBILITY
) -> dict[str, object]:
    """Return the template context for the page's fragments."""
    return {"overview": build_overview(UUID(str(organisation_id)), person, visibility), "now": timezone.now()}
