"""Loads the conditions, runs and people's marks of environments, with the same number of queries for any number."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import chain
from typing import Any
from uuid import UUID

from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import (
    Case,
    CharField,
    Exists,
    F,
    Max,
    OuterRef,
    Q,
    QuerySet,
    Subquery,
    When,
    Window,
    prefetch_related_objects,
)
from django.db.models.functions import Cast, RowNumber
from django.utils import timezone

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.deployments.events import MARKED_UNFIT
from apps.deployments.models import PURPOSE_FIELDS, Deployment, Environment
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
# What is read of every run, to state what it did and to find those that decide the next step.
SUMMARY_FIELDS = (
    *("number", "state", *PURPOSE_FIELDS, "environment", "incident", "target", "previous"),
    *("approved_at", "first_call_at", "finished_at", "stored_outcome", "effects"),
)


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
    has_recovered: bool = False  # a measured condition that was open when the last change was approved has ended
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
    conditions, runs_by_environment = list_open_conditions(environment_ids, now), _load_runs(environments)
    incidents, marks = _group_incidents(environment_ids, incident), _load_bad_marks(environments)
    affected = [row for row in environments if conditions[row.pk] or incidents[row.pk]]
    outage_ends = _load_outage_ends([row.pk for row in affected])
    upstream = list_upstream_failures(affected, now - MAX_UPSTREAM_AGE, now) if affected else {}
    runs = chain.from_iterable(runs_by_environment.values())
    proposals = [run for run in runs if run.state == RollbackState.AWAITING_APPROVAL and not run.is_outdated]
    open_ids = {run.pk for run in proposals} - describe_new_verdicts(proposals).keys()
    states = {}
    for environment in environments:
        own_runs = runs_by_environment[environment.pk]
        approved_runs = _sort_approved(own_runs)
        failures = upstream.get(environment.pk, [])
        ends = [outage_ends.get(environment.pk), *(row.ended_at for row in failures)]
        states[environment.pk] = State(
            environment,
            now,
            conditions[environment.pk],
            upstream_failures=[row for row in failures if row.ended_at is None],
            external_ended_at=max(filter(None, ends), default=None),
            open_runs=[run for run in own_runs if run.state in ACTIVE_STATES or run.pk in open_ids],
            approved_runs=approved_runs,
            has_recovered=getattr(find_last_change(approved_runs), "has_ended_condition", False),
            incidents=incidents[environment.pk],
            marked_bad_at=marks.get(environment.pk),
        )
    return states


def _load_outage_ends(environment_ids: list[UUID]) -> dict[UUID, datetime | None]:
    conditions = Condition.objects.filter(environment__in=environment_ids, kind__in=EXTERNAL_KINDS)
    return {pk: adjust_time(until) for pk, until in conditions.values_list("environment").annotate(Max("until"))}


def find_last_switch(approved_runs: Iterable[Rollback]) -> Rollback | None:
    """Return the last run that began to switch to another deployment. Pass the runs newest first."""
    return next((run for run in approved_runs if run.target_id != run.previous_id and run.first_call_at), None)


def find_last_change(approved_runs: Iterable[Rollback]) -> Rollback | None:
    """Return the last run that changed anything. Pass the runs newest first."""
    return next((run for run in approved_runs if run.first_call_at or run.state == RollbackState.SUCCEEDED), None)


def _sort_approved(runs: Iterable[Any]) -> list[Any]:
    return sorted((run for run in runs if run.approved_at), key=lambda run: adjust_time(run.approved_at), reverse=True)


def _load_runs(environments: Sequence[Environment]) -> dict[UUID, list[Any]]:
    """Return each environment's latest runs. Those that cannot decide its next step have only `SUMMARY_FIELDS`."""
    by_id = {environment.pk: environment for environment in environments}
    runs_by_environment = defaultdict(list)
    for run in _fetch_run_summaries(list(by_id)):
        runs_by_environment[run.environment_id].append(run)

    decisive_ids: set[UUID] = set()
    for runs in runs_by_environment.values():
        approved_runs = _sort_approved(runs)
        decisive_ids.update(run.pk for run in (find_last_switch(approved_runs), find_last_change(approved_runs)) if run)
        decisive_ids.update(
            run.pk for run in runs if run.state not in FINAL_STATES or ((outcome := run.outcome) and outcome.is_worse)
        )
    decisive_runs = {run.pk: run for run in _fetch_runs(list(decisive_ids))} if decisive_ids else {}
    for run in decisive_runs.values():
        run.environment = by_id[run.environment_id]
    worse_runs = [run for run in decisive_runs.values() if run.made_worse]
    prefetch_conditions([run for run in worse_runs if run.is_target_in_place])
    prefetch_related_objects(worse_runs, "plan", "revision")  # for `can_undo`
    return {pk: [decisive_runs.get(run.pk, run) for run in runs_by_environment[pk]] for pk in by_id}


@compiled_query
def _fetch_run_summaries(environment_ids: list[UUID]) -> QuerySet[Rollback]:
    is_unfinished = ~Q(state__in=sorted(FINAL_STATES))
    is_listed = is_unfinished | Q(approved_at__isnull=False)
    runs = Rollback.objects.filter(match_ids("environment", environment_ids), is_listed)
    unfinished_first = (Case(When(is_unfinished, then=0), default=1).asc(), F("number").desc())
    position = Window(RowNumber(), partition_by="environment", order_by=unfinished_first)
    latest = runs.exclude_undecided_assistant_proposals().annotate(position=position).filter(position__lte=MAX_RUNS)
    return Rollback.objects.filter(pk__in=latest.values("pk")).only(*SUMMARY_FIELDS).order_by("-number")


@compiled_query
def _fetch_runs(run_ids: list[UUID]) -> QuerySet[Rollback]:
    ended_conditions = Condition.objects.filter(
        environment=OuterRef("environment"),
        kind__in=MEASURED_KINDS,
        figures__contains={ENDING_KEY: ConditionEnding.RECOVERED},
        since__lte=OuterRef("approved_at"),
        until__gt=OuterRef("approved_at"),
    )
    runs = Rollback.objects.filter(match_ids("pk", run_ids)).annotate(has_ended_condition=Exists(ended_conditions))
    return runs.select_related("approval_request", "target", "previous", "incident__merged_into", "organisation")


def _group_incidents(environment_ids: list[UUID], drill: Incident | None) -> dict[UUID, list[OpenIncident]]:
    by_environment = defaultdict(list)
    for row in _fetch_open_incidents(environment_ids, drill.pk if drill else None):
        recoveries = {row.environment_id: None} | dict(zip(row.affected_ids, row.recovery_times, strict=True))
        is_monitored = row.state == IncidentState.MONITORING and len(recoveries) == 1
        for environment_id, recovered_at in recoveries.items():
            started_at = adjust_time(get_present_failure(row, environment_id).started_at)
            is_mitigated = is_monitored or recovered_at is not None
            by_environment[environment_id].append(OpenIncident(row, started_at, row.named_at, is_mitigated))
    return by_environment


@compiled_query
def _fetch_open_incidents(environment_ids: list[UUID], drill_id: UUID | None) -> QuerySet[Any]:
    incidents = Incident.objects.active().affecting_ids(environment_ids).filter(Q(drill=None) | Q(pk=drill_id))
    affected = AffectedEnvironment.objects.filter(incident=OuterRef("pk")).order_by("pk")
    annotated = incidents.annotate(
        named_at=select_naming_time(),
        affected_ids=ArraySubquery(affected.values("environment")),
        recovery_times=ArraySubquery(affected.values("recovered_at")),
    )
    return annotated.select_related("suspect").order_by("declared_at")


def _load_bad_marks(environments: Sequence[Environment]) -> dict[UUID, datetime]:
    """Return when each live release was marked as known bad, by environment ID. A registration's mark has no event."""
    marked_ids = [row.live.pk for row in environments if row.live and row.live.good is False]
    if not marked_ids:
        return {}
    events = Event.objects.filter(
        organisation=OuterRef("organisation"),
        subject_kind=get_subject_kind(Deployment),
        subject_id=Cast(OuterRef("pk"), CharField()),
        kind=MARKED_UNFIT.name,
    )
    marked_at = Subquery(events.order_by("-seq").values(time=corrected_time())[:1])
    rows = Deployment.objects.filter(pk__in=marked_ids).values_list("environment", marked_at, "created_at")
    return {environment_id: at or created_at for environment_id, at, created_at in rows}
