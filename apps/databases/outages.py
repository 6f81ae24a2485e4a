"""Records a database that is unreachable as a condition of the kind `dependency`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict
from datetime import datetime

from django.db.models import QuerySet

from apps.databases.evidence import list_databases
from apps.databases.sources import get_bindings, get_database_key, get_engines
from apps.deployments.models import Environment
from apps.health.conditions import DependencyFigures, Lapse, Sighting, record_conditions
from apps.health.models import Condition, ConditionKind

DATABASE_PREFIX = "database:"


def lock_affected(environments: QuerySet[Environment], *, is_unreachable: bool) -> list[Environment]:
    """Lock and return those whose outages a read can change. Call it before writing to the source."""
    if not is_unreachable:
        outages = Condition.objects.filter(
            kind=ConditionKind.DEPENDENCY, subject__startswith=DATABASE_PREFIX, until=None
        )
        environments = environments.filter(pk__in=outages.values("environment"))
    return list(environments.select_for_update(no_key=True).order_by("pk"))


def record_outages(environments: Iterable[Environment], at: datetime, *, is_recovery: bool) -> None:
    """Store which of their databases are unreachable. The caller holds the environments' locks."""
    for environment in environments:
        sightings = [
            Sighting(DATABASE_PREFIX + row.key, row.source.unreachable_since, asdict(DependencyFigures(row.name)))
            for row in list_databases(environment.pk)
            if row.source and row.source.is_unreachable and row.source.unreachable_since
        ]
        record_conditions(
            environment, ConditionKind.DEPENDENCY, sightings, at, prefix=DATABASE_PREFIX, is_recovery=is_recovery
        )


def iter_disconnected(conditions: Sequence[Condition], now: datetime) -> Iterator[Lapse]:
    """Yield the outages of databases that their environment no longer uses."""
    outages = [row for row in conditions if row.is_open and row.subject.startswith(DATABASE_PREFIX)]
    if not outages:
        return
    bindings = get_bindings().filter(environment__in={row.environment_id for row in outages})
    in_use = {
        (binding.environment_id, DATABASE_PREFIX + get_database_key(binding.connection, name))
        for binding in bindings.select_related("connection__runner")
        for name in get_engines(binding.connection)
    }
    for outage in outages:
        if (outage.environment_id, outage.subject) not in in_use:
            yield Lapse(outage, outage.last_seen_at)
