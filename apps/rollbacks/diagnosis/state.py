"""Loads the conditions, runs and people's marks of environments, with the same number of queries for any number."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db.models import (
    Case,
    CharField,
    Exists,
    F,
    Max,
    OuterRef,
    Q,
    Subquery,
    When,
    Window,
    prefetch_related_objects,
)
from django.db.models.functions import Cast, RowNumber
from django.utils import timezone

from apps.core.array_lookups import match_ids
from apps.deployments.events import MARKED_UNFIT
from apps.deployments.models import Deployment, Environment
from apps.health.conditions import list_open_conditions
from apps.health.models import ENDING_KEY, Condition, ConditionEnding, ConditionKind
from apps.incidents.causes import get_present_failure, select_naming_time
from apps.incidents.models import AffectedEnvironment, Incident
from apps.incidents.states import IncidentState
from apps.releases.dependencies import DependencyFailure, list_upstream_failures
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import prefetch_conditions
from apps.rollbacks.planning.new_verdicts import describe_new_verdicts
from apps.rollbacks.states import ACTIVE_STATES, FINAL_STATES, RollbackState
from apps.timeline.audit_log import get_subject_kind
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.clock_state import adjust_time
from apps.timeline.models import Event

MAX_RUNS = 10
MAX_UPSTREAM_AGE = timedelta(days=7)
EXTERNAL_KINDS = (ConditionKind.DEPENDENCY, ConditionKind.CERTIFICATE)
# These end only when the service is measured without the fault, and not because its release was replaced.
MEASURED_KINDS = (ConditionKind.CHECKS, ConditionKind.CONNECTION)


@dataclass(frozen=True)
class OpenIncident:
    """What people have said in an incident about one of its environments."""

    incident: Incident
    started_at: datetime  # of its present failure there
    named_at: datetime  # when its cause was identified, if it has one
    is_mitigated: bool


@dataclass(frozen=True)
class State:
    """What the table of next steps reads about one environment. Runs are newest first."""

    environment: Environment
    now: datetime
    conditions: Sequence[Condition] = ()
    upstream_failures: Sequence[DependencyFailure] = ()  # ongoing, and loaded only if something is wrong here
    external_ended_at: datetime | None = None  # the last outage of a dependency or the certificate
    open_runs: Sequence[Rollback] = ()
    approved_runs: Sequence[Rollback] = ()
    recovered_run_ids: Collection[UUID] = ()  # a measured condition that was open at their approval has ended
    incidents: Sequence[OpenIncident] = ()
    marked_bad_at: datetime | None = None  # of the live release

    @property
    def failure_started_at(self) -> datetime | None:
        starts = [*(row.since for row in self.conditions), *(row.started_at for row in self.incidents)]
        return min(starts, default=None)


def load_states(environments: Sequence[Environment], incident: Incident | None = None) -> dict[UUID, State]:
    """`incident` matters only if it is a drill, which counts for no other reader."""
    prefetch_related_objects(environments, "live", "desired")
    environment_ids, now = [environment.pk for environment in environments], timezone.now()
    conditions, runs = list_open_conditions(environment_ids, now), _load_runs(environments)
    incidents, marks = _group_incidents(environment_ids, incident), _load_bad_marks(environments)
    affected = [row for row in environments if conditions[row.pk] or incidents[row.pk]]
    outage_ends = _load_outage_ends([row.pk for row in affected])
    upstream = list_upstream_failures(affected, now - MAX_UPSTREAM_AGE, now) if affected else {}
    proposals = [run for run in runs if run.state == RollbackState.AWAITING_APPROVAL and not run.is_outdated]
    open_ids = {run.pk for run in proposals} - describe_new_verdicts(proposals).keys()
    runs_by_environment = defaultdict(list)
    for run in runs:
        runs_by_environment[run.environment_id].append(run)
    states = {}
    for environment in environments:
        own_runs = runs_by_environment[environment.pk]
        approved_runs = [run for run in own_runs if run.approved_at]
        failures = upstream.get(environment.pk, [])
        ends = [outage_ends.get(environment.pk), *(row.ended_at for row in failures)]
        states[environment.pk] = State(
            environment,
            now,
            conditions[environment.pk],
            upstream_failures=[row for row in failures if row.ended_at is None],
            external_ended_at=max(filter(None, ends), default=None),
            open_runs=[run for run in own_runs if run.state in ACTIVE_STATES or run.pk in open_ids],
            approved_runs=sorted(approved_runs, key=lambda run: adjust_time(run.approved_at or now), reverse=True),
            recovered_run_ids={run.pk for run in approved_runs if run.has_ended_condition},
            incidents=incidents[environment.pk],
            marked_bad_at=marks.get(environment.pk),
        )
    return states


def _load_outage_ends(environment_ids: list[UUID]) -> dict[UUID, datetime | None]:
    conditions = Condition.objects.filter(environment__in=environment_ids, kind__in=EXTERNAL_KINDS)
    return {pk: adjust_time(until) for pk, until in conditions.values_list("environment").annotate(Max("until"))}


def _load_runs(environments: Sequence[Environment]) -> list[Any]:
    by_id = {environment.pk: environment for environment in environments}
    is_unfinished = ~Q(state__in=sorted(FINAL_STATES))
    runs = Rollback.objects.filter(match_ids("environment", by_id), is_unfinished | Q(approved_at__isnull=False))
    unfinished_first = (Case(When(is_unfinished, then=0), default=1).asc(), F("number").desc())
    position = Window(RowNumber(), partition_by="environment", order_by=unfinished_first)
    latest = runs.exclude_undecided_assistant_proposals().annotate(position=position).filter(position__lte=MAX_RUNS)
    ended_conditions = Condition.objects.filter(
        environment=OuterRef("environment"),
        kind__in=MEASURED_KINDS,
        figures__contains={ENDING_KEY: ConditionEnding.RECOVERED},
        since__lte=OuterRef("approved_at"),
        until__gt=OuterRef("approved_at"),
    )
    rows = Rollback.objects.filter(pk__in=latest.values("pk")).annotate(has_ended_condition=Exists(ended_conditions))
    related = ("approval_request", "target", "previous", "incident__merged_into", "organisation")
    loaded = list(rows.select_related(*related).order_by("-number"))
    for run in loaded:
        run.environment = by_id[run.environment_id]
    prefetch_conditions([run for run in loaded if run.made_worse and run.is_target_in_place])
    prefetch_related_objects([run for run in loaded if run.made_worse], "plan", "revision")  # for `can_undo`
    return loaded


def _group_incidents(environment_ids: list[UUID], drill: Incident | None) -> dict[UUID, list[OpenIncident]]:
    is_counted = Q(drill=None) | Q(pk=drill.pk if drill else None)
    incidents = Incident.objects.active().affecting_ids(environment_ids).filter(is_counted)
    rows: list[Any] = list(
        incidents.select_related("suspect").annotate(named_at=select_naming_time()).order_by("declared_at")
    )
    recoveries: dict[UUID, dict[UUID, datetime | None]] = {row.pk: {row.environment_id: None} for row in rows}
    affected = AffectedEnvironment.objects.filter(incident__in=list(recoveries))
    for incident_id, environment_id, recovered_at in affected.values_list("incident", "environment", "recovered_at"):
        recoveries[incident_id][environment_id] = recovered_at
    by_environment = defaultdict(list)
    for row in rows:
        is_monitored = row.state == IncidentState.MONITORING and len(recoveries[row.pk]) == 1
        for environment_id, recovered_at in recoveries[row.pk].items():
            started_at = adjust_time(get_present_failure(row, environment_id).started_at)
            is_mitigated = is_monitored or recovered_at is not None
            by_environment[environment_id].append(OpenIncident(row, started_at, row.named_at, is_mitigated))
    return by_environment


def _load_bad_marks(environments: Sequence[Environment]) -> dict[UUID, datetime]:
    """Return when each live release was marked as known bad, by environment ID. A registration's mark has no event."""
    marked_ids = [row.live.pk for row in environments if row.live and row.live.good is False]
    events = Event.objects.filter(
        organisation=OuterRef("organisation"),
        subject_kind=get_subject_kind(Deployment),
        subject_id=Cast(OuterRef("pk"), CharField()),
        kind=MARKED_UNFIT.name,
    )
    marked_at = Subquery(events.order_by("-seq").values(time=corrected_time())[:1])
    rows = Deployment.objects.filter(pk__in=marked_ids).values_list("environment", marked_at, "created_at")
    return {environment_id: at or created_at for environment_id, at, created_at in rows}
