"""Reports a database that is unreachable as a failing dependency."""

from __future__ import annotations

from django.db.models.functions import Now

from apps.databases.evidence import list_databases
from apps.databases.models import SchemaSource
from apps.databases.reading import read_now
from apps.deployments.models import Environment
from apps.releases.dependencies import DependencyFailure


def list_outages(environment: Environment) -> list[DependencyFailure]:
    """Return the latest outage of each database. If it can no longer be checked, only its start is known."""
    outages = []
    for database in list_databases(environment.pk):
        source = database.source
        if source and source.unreachable_since:
            ended_at = None if source.is_unreachable else source.recovered_at or source.unreachable_since
            subject = f"the database “{database.connection.name}”"
            outages.append(
                DependencyFailure(subject, source.unreachable_since, ended_at, "is unreachable or refuses connections")
            )
    return outages


def check_now(environment: Environment) -> bool:
    """Read the databases, outside a transaction. Return False while a worker reads one that has not failed yet."""
    in_progress = SchemaSource.objects.filter(
        connection__uses__environment=environment, claimed_until__gt=Now(), error=""
    )
    if in_progress.exists():  # requesting another read could keep a slow database claimed indefinitely
        return False
    read_now(environment)
    return not in_progress.exists()
