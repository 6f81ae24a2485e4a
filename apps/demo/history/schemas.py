"""Gives the demo's past releases the schema snapshots that a worker would have taken when they went live."""

from __future__ import annotations

from apps.databases.evidence import list_databases
from apps.databases.models import BaselineStatus, SchemaBaseline
from apps.databases.reading import read_now
from apps.databases.sources import get_active_bindings
from apps.demo.teams import Team
from apps.deployments.models import Environment


def backfill_schema_baselines(team: Team) -> None:
    """Give the demo team's past releases a database schema. They never really ran, so use today's schema for all."""
    unread_databases = get_active_bindings().filter(organisation__slug=team.slug, environment__schema_baselines=None)
    for environment in Environment.objects.filter(pk__in=unread_databases.values("environment")):
        read_now(environment)  # takes a snapshot of each database's schema
        for database in list_databases(environment.pk):
            if database.snapshot_id is None:  # the read failed, and the schema page shows why
                continue
            SchemaBaseline.objects.bulk_create(
                SchemaBaseline(
                    organisation_id=environment.organisation_id,
                    environment=environment,
                    live_period=period,
                    database_key=database.key,
                    status=BaselineStatus.CONCLUSIVE,
                    snapshot_id=database.snapshot_id,
                    taken_at=period.started_at,
                )
                for period in environment.live_periods.exclude(ended_at=None)
            )
