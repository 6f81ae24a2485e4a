"""Gives the demo's past releases the schema snapshots that a worker would have taken when they went live."""

from __future__ import annotations

from time import monotonic, sleep

from apps.databases.evidence import list_databases
from apps.databases.models import BaselineStatus, SchemaBaseline, SchemaSource
from apps.databases.reading import read_now
from apps.databases.sources import get_active_bindings
from apps.demo.teams import Team
from apps.deployments.models import Environment

MAX_READ_SECONDS = 60


def backfill_schema_baselines(team: Team) -> None:
    """Give the demo team's past releases a database schema. They never really ran, so use today's schema for all."""
    bindings = get_active_bindings().filter(organisation__slug=team.slug)
    # A worker may already have recorded the live release's schema, so look only at those of past releases.
    backfilled = SchemaBaseline.objects.filter(live_period__ended_at__isnull=False).values("environment")
    for environment in Environment.objects.filter(pk__in=bindings.values("environment")).exclude(pk__in=backfilled):
        read_now(environment)  # takes a snapshot of each database's schema
        unread = SchemaSource.objects.filter(connection__uses__environment=environment, read_at=None, failure_count=0)
        deadline = monotonic() + MAX_READ_SECONDS
        while unread.exists() and monotonic() < deadline:  # a worker claimed the read first
            sleep(0.1)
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
