"""Failures of what an environment is known to depend on: its databases, its host's data stores and other services.

Reads stored results only. A dependency that could not be checked is not failing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from datetime import datetime
from uuid import UUID

from django.db.models import Q, QuerySet
from django.utils.text import capfirst

from apps.core.compiled_queries import compiled_query
from apps.core.hooks import RequiredHook
from apps.deployments.models import Environment
from apps.health.status import get_health_by_environment
from apps.incidents.causes import list_impacts
from apps.timeline.clock_state import adjust_time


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


@dataclass(frozen=True)
class DatabaseMonitor:
    """The functions of the app that reads databases. `check_now` returns False if a read is still in progress."""

    list_outages: Callable[[Environment], list[DependencyFailure]]
    check_now: Callable[[Environment], bool]


_database_monitor: RequiredHook[DatabaseMonitor] = RequiredHook("database monitor")


def register_database_monitor(monitor: DatabaseMonitor) -> None:
    """Register the source of database outages. Call it once, from `registrations.py`."""
    _database_monitor.set(monitor)


def check_databases(environment: Environment) -> bool:
    """Read the environment's databases now, outside a transaction. Return False if a worker is still reading one."""
    return _database_monitor.get().check_now(environment)


def list_failures(
    environment: Environment, since: datetime, now: datetime, *, has_databases: bool = True
) -> list[DependencyFailure]:
    """Return the outages that continue or ended after `since`, oldest first. `has_databases=False` saves a query."""
    failures = [
        *(_database_monitor.get().list_outages(environment) if has_databases else ()),
        *_list_store_failures(environment, now),
        *_list_service_failures(environment, since, now),
    ]
    failures = [
        replace(row, started_at=adjust_time(row.started_at), ended_at=adjust_time(row.ended_at)) for row in failures
    ]
    overlapping = [failure for failure in failures if failure.ended_at is None or failure.ended_at > since]
    return sorted(overlapping, key=lambda failure: failure.started_at)


def _list_store_failures(environment: Environment, now: datetime) -> Iterator[DependencyFailure]:
    """Yield each data store's latest outage. If the host's report is stale, an open one ends with that report."""
    host = environment.host_state
    for store in host.data_stores:
        if store.failed_at is None:
            continue
        is_ongoing = store.problem and host.is_current(now)
        yield DependencyFailure(
            subject=f"the data store “{store.name}”",
            started_at=store.failed_at,
            ended_at=None if is_ongoing else store.recovered_at or host.reported_at,
            problem=store.problem,
        )


def _list_service_failures(environment: Environment, since: datetime, now: datetime) -> list[DependencyFailure]:
    """Return the incidents of the declared dependencies or, without an open one, their breached thresholds."""
    upstreams = _list_upstream_environments(environment)
    if not upstreams:
        return []
    subject = "an upstream service"
    failures = []
    for impacts in list_impacts():
        overlapping = impacts.filter(Q(impact_end=None) | Q(impact_end__gt=since), environment__in=upstreams)
        for started_at, ended_at in overlapping.values_list("impact_start", "impact_end"):
            failures.append(DependencyFailure(subject, started_at, ended_at, "has an open incident", False))
    has_open_incident = any(failure.ended_at is None for failure in failures)
    if not has_open_incident and any(
        health.exceeds_threshold for health in get_health_by_environment(upstreams, now).values()
    ):
        failures.append(DependencyFailure(subject, now, problem="is unhealthy", is_data_store=False))
    return failures


def _list_upstream_environments(environment: Environment) -> list[Environment]:
    """Return each dependency's environment of the same name or, without one, those of the same tier."""
    candidates = _fetch_dependency_environments(environment.service_id)
    namesakes = [candidate for candidate in candidates if candidate.name == environment.name]
    matched_service_ids = {namesake.service_id for namesake in namesakes}
    return namesakes + [
        candidate
        for candidate in candidates
        if candidate.service_id not in matched_service_ids and candidate.is_production == environment.is_production
    ]


@compiled_query
def _fetch_dependency_environments(service_id: UUID) -> QuerySet[Environment]:
    return Environment.objects.filter(service__dependents__service=service_id, archived_at=None)
