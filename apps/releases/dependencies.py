"""Failures of what an environment is known to depend on: its databases, its host's data stores and other services.

Reads stored results only. A dependency that could not be checked is not failing.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db.models import F, Q, QuerySet
from django.utils.text import capfirst

from apps.core.array_lookups import EqualsAny
from apps.core.compiled_queries import compiled_query
from apps.core.hooks import RequiredHook
from apps.deployments.models import Environment
from apps.health.conditions import DependencyFigures, list_conditions
from apps.health.models import Condition, ConditionKind
from apps.health.status import get_health_by_environment
from apps.incidents.causes import list_impacts
from apps.timeline.clock_state import adjust_time

UPSTREAM = "an upstream service"


@dataclass(frozen=True)
class DependencyFailure:
    """One outage. A service is not named, because not everyone who may see the environment may see that service."""

    subject: str  # such as "the database “orders”"
    started_at: datetime
    ended_at: datetime | None = None
    problem: str = ""  # while it lasts; completes the subject
    is_data_store: bool = True

    @property
    def description(self) -> str:
        return f"{capfirst(self.subject)} {'was failing' if self.ended_at else self.problem}."


_database_check: RequiredHook[Callable[[Environment], bool]] = RequiredHook("database check")


def register_database_check(check: Callable[[Environment], bool]) -> None:
    """Register the implementation of `check_databases`. Call it once, from `registrations.py`."""
    _database_check.set(check)


def check_databases(environment: Environment) -> bool:
    """Read the environment's databases now, outside a transaction. Return False if a worker is still reading one."""
    return _database_check.get()(environment)


def list_failures(environment: Environment, since: datetime, now: datetime) -> list[DependencyFailure]:
    """Return the outages that continue or ended after `since`, oldest first."""
    conditions = list_conditions([environment.pk], since, now)[environment.pk]
    failures = [_build_failure(row) for row in conditions if row.kind == ConditionKind.DEPENDENCY]
    failures += list_upstream_failures([environment], since, now)[environment.pk]
    return sorted(failures, key=lambda failure: failure.started_at)


def _build_failure(condition: Condition) -> DependencyFailure:
    figures = DependencyFigures.from_condition(condition)
    return DependencyFailure(figures.subject, condition.since, condition.until, figures.state)


def list_upstream_failures(
    environments: Collection[Environment], since: datetime, now: datetime
) -> dict[UUID, list[DependencyFailure]]:
    """Return, by environment, its upstream services' incidents or, without an open one, their breached thresholds.

    One query if none has a dependency, and otherwise a number that does not depend on how many there are.
    """
    failures: dict[UUID, list[DependencyFailure]] = defaultdict(list)
    candidates = _fetch_dependency_environments(list({environment.service_id for environment in environments}))
    upstreams = {environment.pk: _select_upstreams(environment, candidates) for environment in environments}
    all_upstreams = {upstream for rows in upstreams.values() for upstream in rows}
    if not all_upstreams:
        return failures
    incidents = list(_iter_incidents(all_upstreams, since))
    with_incident = {pk for pk, failure in incidents if failure.ended_at is None}
    health = get_health_by_environment([row for row in all_upstreams if row.pk not in with_incident], now)
    for environment_id, rows in upstreams.items():
        upstream_ids = {row.pk for row in rows}
        failures[environment_id] = [failure for pk, failure in incidents if pk in upstream_ids]
        if upstream_ids.isdisjoint(with_incident) and any(health[pk].exceeds_threshold for pk in upstream_ids):
            failures[environment_id].append(DependencyFailure(UPSTREAM, now, None, "is unhealthy", False))
    return failures


def _iter_incidents(upstreams: Collection[Environment], since: datetime) -> Iterator[tuple[UUID, DependencyFailure]]:
    for impacts in list_impacts():
        overlapping = impacts.filter(Q(impact_end=None) | Q(impact_end__gt=since), environment__in=upstreams)
        for pk, start, end in overlapping.values_list("environment", "impact_start", "impact_end"):
            start, end = adjust_time(start), adjust_time(end)
            if end is None or end > since:
                yield pk, DependencyFailure(UPSTREAM, start, end, "has an open incident", False)


def _select_upstreams(environment: Environment, candidates: Sequence[Any]) -> list[Environment]:
    """Return each dependency's environment of the same name or, without one, those of the same tier."""
    candidates = [candidate for candidate in candidates if candidate.dependent_id == environment.service_id]
    namesakes = [candidate for candidate in candidates if candidate.name == environment.name]
    matched_service_ids = {namesake.service_id for namesake in namesakes}
    return namesakes + [
        candidate
        for candidate in candidates
        if candidate.service_id not in matched_service_ids and candidate.is_production == environment.is_production
    ]


@compiled_query
def _fetch_dependency_environments(service_ids: list[UUID]) -> QuerySet[Any]:
    environments = Environment.objects.annotate(dependent_id=F("service__dependents__service"))
    return environments.filter(EqualsAny("dependent_id", service_ids), archived_at=None)
