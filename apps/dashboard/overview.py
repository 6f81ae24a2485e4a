"""The overview's open incidents and environments. Viewers with the same visibility share them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any
from uuid import UUID
from zlib import crc32

from django.contrib.postgres.expressions import ArraySubquery
from django.contrib.postgres.fields import ArrayField
from django.db.models import (
    BooleanField,
    Case,
    Count,
    Exists,
    F,
    Func,
    JSONField,
    Max,
    OuterRef,
    Q,
    QuerySet,
    UUIDField,
    Value,
    When,
)
from django.db.models.functions import JSONObject
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.accounts.permissions import Visibility, filter_by_visibility
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.core.database_functions import database_function
from apps.core.list_pages import PAGE_SIZE
from apps.dashboard.due_items import get_open_items
from apps.dashboard.environment_rows import EnvironmentRow, build_rows, list_unfinished_rollbacks
from apps.deployments.models import HAS_FAILED_VERIFICATION, Deployment, Environment, non_production_filter
from apps.health.conditions import list_open_conditions
from apps.health.periods import PERIOD_FIELDS
from apps.health.samples import Point, get_recent_error_rates
from apps.health.status import Health, HealthFinding, get_health_by_environment, list_other_findings
from apps.health.warning_kinds import WarningKind
from apps.incidents.models import AffectedEnvironment, Incident
from apps.paging.models import Page
from apps.readiness.results import ReadinessState
from apps.releases.targets import match_incident_cause
from apps.releases.verdicts import build_has_verdict_filter
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.states import RollbackState, StepKind, StepState
from apps.status_pages.models import Update
from apps.timeline.models import Visibility as Audience

MAX_LISTED_INCIDENTS = 10
MAX_LISTED_ENVIRONMENTS = PAGE_SIZE  # page 2 of the full list continues it
INCIDENT_FIELDS = ("number", "title", "severity", "state", "started_at", "next_update_at", "service", "environment")
ENVIRONMENT_FIELDS = (
    "name",
    "kind",
    "public_url",
    *PERIOD_FIELDS,
    "service__name",
)

# An environment's rank in the list, most urgent first.
UNHEALTHY, IN_INCIDENT, BAD_RELEASE, NOT_READY, AT_RISK, NORMAL = range(6)
# A JSON path to the stored readiness results that are urgent. See `Readiness.is_expected`.
UNEXPECTED_BLOCKERS_PATH = '$[*] ? (@.state == "not_ready" && !(@.is_expected == true))'


@dataclass(frozen=True)
class IncidentRow:
    """An open incident, with the error rate of its primary environment."""

    incident: Incident
    environment: Environment
    other_environment_count: int
    error_percent: float | None
    points: Sequence[Point]


@dataclass
class Overview:
    """Loads each part on first use, because most live updates render only some of them."""

    organisation_id: UUID
    visibility: Visibility

    @cached_property
    def incidents(self) -> list[Any]:
        """All open incidents with their annotations, most severe first."""
        open_incidents = Incident.objects.filter(organisation_id=self.organisation_id).active()
        incidents = filter_by_visibility(open_incidents, self.visibility).annotate(
            commander_name=F("commander__name"),
            is_drill=Q(drill__isnull=False),
            affected_ids=_select_affected_ids(),
            is_announced=_has_external_update(),
            is_paging=_has_triggered_page(),
        )
        return list(incidents.only(*INCIDENT_FIELDS, "commander").order_by("severity", "-number"))

    @cached_property
    def environments(self) -> dict[UUID, Environment]:
        """All active environments by ID, with only the fields needed to name and rank them."""
        active = Environment.objects.filter(organisation_id=self.organisation_id, archived_at=None)
        visible = filter_by_visibility(active, self.visibility).select_related("service").only(*ENVIRONMENT_FIELDS)
        return {environment.pk: environment for environment in visible}

    @cached_property
    def stored_ranks(self) -> dict[UUID, int]:
        """The rank of each production environment, going only by its live release and its readiness."""
        rows = Organisation.objects.values_list(_select_stored_ranks(), flat=True).get(pk=self.organisation_id)
        return {UUID(row["id"]): row["rank"] for row in rows}

    @property
    def is_paginated(self) -> bool:
        return len(self.environments) > MAX_LISTED_ENVIRONMENTS

    @cached_property
    def health(self) -> Mapping[UUID, Health]:
        """The state and error rate of every environment. Use `load_rows` for a health text."""
        return self._load_health(list(self.environments.values()), count_requests=not self.is_paginated)

    @cached_property
    def rollbacks(self) -> list[Rollback]:
        return list_unfinished_rollbacks(self.organisation_id, self.visibility)

    @cached_property
    def manual_steps(self) -> dict[UUID, Step]:
        """The manual step that each run is waiting for, by run ID. No query unless a run needs an operator."""
        waiting_runs = [run for run in self.rollbacks if run.state == RollbackState.NEEDS_OPERATOR]
        steps = Step.objects.filter(rollback__in=waiting_runs, kind=StepKind.MANUAL, state=StepState.RUNNING)
        return {step.rollback_id: step for step in steps.only("rollback", "name")}

    @property
    def triggered_pages(self) -> QuerySet[Page]:
        """The visible unacknowledged pages of the open incidents. No query unless an incident has one."""
        incidents = [incident for incident in self.incidents if incident.is_paging]
        return filter_by_visibility(Page.objects.triggered().filter(incident__in=incidents), self.visibility)

    @cached_property
    def incident_rows(self) -> list[IncidentRow]:
        """The most severe open incidents."""
        incidents = self.incidents[:MAX_LISTED_INCIDENTS]
        points_by_environment = get_recent_error_rates([incident.environment_id for incident in incidents])
        rows = []
        for incident in incidents:
            environment = self.environments.get(incident.environment_id) or incident.environment
            visible_ids = self.environments.keys() & incident.affected_ids
            health = self.health.get(environment.pk, Health())
            row = IncidentRow(
                incident=incident,
                environment=environment,
                other_environment_count=len(visible_ids - {environment.pk}),
                error_percent=health.synthetic_error_percent,
                points=points_by_environment.get(environment.pk, []),
            )
            rows.append(row)
        return rows

    @cached_property
    def ranked_environments(self) -> list[Environment]:
        """All environments, most urgent first."""
        # Sorting is stable, so each sort takes precedence over those above it. False sorts before True.
        environments = sorted(self.environments.values(), key=lambda environment: str(environment).casefold())
        environments.sort(key=lambda environment: not self.health[environment.pk].lacks_data)
        environments.sort(key=lambda environment: not self.health[environment.pk].warnings)
        environments.sort(key=lambda environment: not environment.is_production)
        environments.sort(key=self._get_rank)  # the most serious kind of problem first
        environments.sort(key=self._has_production_problem, reverse=True)
        return environments

    @cached_property
    def environment_rows(self) -> list[EnvironmentRow]:
        """The most urgent environments."""
        return self.load_rows(self.ranked_environments[:MAX_LISTED_ENVIRONMENTS])

    @cached_property
    def unlisted_problem_count(self) -> int:
        """The number of production environments that have a problem but no room in the list."""
        unlisted = self.ranked_environments[MAX_LISTED_ENVIRONMENTS:]
        return sum(self._has_production_problem(environment) for environment in unlisted)

    @cached_property
    def affected_ids(self) -> set[UUID]:
        """The IDs of the environments that have an open incident."""
        return {pk for incident in self.incidents for pk in (incident.environment_id, *incident.affected_ids)}

    @property
    def inbox_digest(self) -> str:
        """A checksum of the urgent items in the "Needs you" task list. Browsers reload that list when it changes."""
        requests = ApprovalRequest.objects.filter(organisation_id=self.organisation_id, state=ApprovalState.OPEN)
        approvals = filter_by_visibility(requests, self.visibility).aggregate(
            count=Count("pk", distinct=True),
            votes=Count("votes", filter=Q(votes__withdrawn_at=None)),
            newest=Max("requested_at"),
        )
        inputs: list[object] = [approvals, get_open_items(self.organisation_id, self.visibility).count()]
        inputs += self.triggered_pages.order_by("pk").values_list("pk", "level", Count("notifications__delivered_at"))
        inputs += sorted(row.pk for rows in list_open_conditions(self.environments).values() for row in rows)
        inputs += sorted(step.pk for step in self.manual_steps.values())
        for rollback in self.rollbacks:
            inputs += [rollback.number, rollback.state]
        for incident in self.incidents:
            inputs += [incident.number, incident.title, incident.severity, incident.commander_id]
            inputs += [incident.next_update_at, incident.is_announced]
        return f"{crc32(repr(inputs).encode()):x}"

    def load_rows(self, environments: Sequence[Environment]) -> list[EnvironmentRow]:
        environment_ids = [environment.pk for environment in environments]
        health = self._load_health(environments, count_requests=True) if self.is_paginated else self.health
        return build_rows(environment_ids, health, self.rollbacks, self.visibility)

    @cached_property
    def _other_findings(self) -> list[HealthFinding]:
        return list_other_findings(self.environments.values(), timezone.now())

    def _load_health(self, environments: Sequence[Environment], *, count_requests: bool) -> dict[UUID, Health]:
        findings = self._other_findings
        return get_health_by_environment(environments, count_requests=count_requests, other_findings=findings)

    def _has_production_problem(self, environment: Environment) -> bool:
        return environment.is_production and self._get_rank(environment) <= NOT_READY

    def _get_rank(self, environment: Environment) -> int:
        health = self.health[environment.pk]
        if health.exceeds_threshold or health.has_warning(WarningKind.ALERT_FIRING):
            return UNHEALTHY
        if environment.pk in self.affected_ids:
            return IN_INCIDENT
        return self.stored_ranks.get(environment.pk, NORMAL)


@database_function(Organisation, ArrayField(JSONField()))
def _select_stored_ranks() -> ArraySubquery:
    """Rank all environments in one call. A call for each would start the large plan and read the incidents again."""
    production = Environment.objects.filter(~non_production_filter(), organisation=OuterRef("pk"), archived_at=None)
    return ArraySubquery(production.order_by().values_list(JSONObject(id="pk", rank=_build_stored_rank())))


def _build_stored_rank() -> Case:
    """Return an expression for an environment's urgency on the overview, from its live release and readiness."""
    is_rolled_back_or_known_bad = build_has_verdict_filter()
    bad_live_release = Deployment.objects.filter(
        HAS_FAILED_VERIFICATION | is_rolled_back_or_known_bad, pk=OuterRef("live")
    )
    suspected_releases = Incident.objects.active().filter(drill__isnull=True).values("suspect__release")
    blamed_live_release = Deployment.objects.filter(match_incident_cause(), ~Q(confirmed=False), pk=OuterRef("live"))
    has_unexpected_blocker = Func(
        "readiness__results", Value(UNEXPECTED_BLOCKERS_PATH), function="jsonb_path_exists", output_field=BooleanField()
    )
    is_expected = Q(readiness__results__contains=[{"is_expected": True}]) & ~Q(has_unexpected_blocker)
    is_in_transition = Q(host_report__contains={"is_starting": True}) | Q(host_report__contains={"is_switching": True})
    return Case(
        When(live__release__in=suspected_releases, then=BAD_RELEASE),
        When(Exists(blamed_live_release), then=BAD_RELEASE),
        When(Exists(bad_live_release), then=BAD_RELEASE),
        When(~Q(stuck_reason=""), then=BAD_RELEASE),  # a rollout has failed to replace the serving release
        When(Q(host_report__has_key="live_problem") & ~is_in_transition, then=BAD_RELEASE),
        When(is_expected, then=AT_RISK),  # a rollback has restored the last target
        When(readiness__state=ReadinessState.NOT_READY, then=NOT_READY),
        When(readiness__state=ReadinessState.AT_RISK, then=AT_RISK),
        When(response__start_blocker__gt="", then=AT_RISK),
        default=NORMAL,
    )


@database_function(Incident, ArrayField(UUIDField()))
def _select_affected_ids() -> ArraySubquery:
    return ArraySubquery(AffectedEnvironment.objects.filter(incident=OuterRef("pk")).values("environment"))


@database_function(Incident, BooleanField())
def _has_external_update() -> Q:
    """Match incidents with an update for stakeholders or the public, including one on a merged duplicate."""
    updates = Update.objects.exclude(audience=Audience.INTERNAL)
    own_updates = updates.filter(incident=OuterRef("pk"))
    merged_updates = updates.filter(incident__merged_into=OuterRef("pk"))
    return Q(Exists(own_updates)) | Q(Exists(merged_updates))


@database_function(Incident, BooleanField())
def _has_triggered_page() -> Exists:
    return Exists(Page.objects.triggered().filter(incident=OuterRef("pk")))
