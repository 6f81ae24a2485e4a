"""Each environment's history of live deployments, and the migration that rebuilds it from stored rows."""

from datetime import timedelta
from importlib import import_module

from django.db import connection
from django.utils import timezone

from apps.deployments.models import SOURCE_HOST, LivePeriod
from apps.releases.tracking.live_release import set_live
from tests.deployments.factories import DeploymentFactory

migration = import_module("apps.deployments.migrations.0018_verification")


def list_periods(environment):
    periods = environment.live_periods.order_by("started_at", "ended_at")
    return list(periods.values_list("deployment__version", "started_at", "ended_at"))


def deploy_and_roll_back(environment):
    first = DeploymentFactory(environment=environment, version="v1", hours_ago=3)
    second = DeploymentFactory(environment=environment, version="v2", hours_ago=2)
    DeploymentFactory(environment=environment, version="v0", hours_ago=9)  # registered late, so never live
    rolled_back_at = timezone.now() - timedelta(hours=1)
    set_live(environment, first, since=rolled_back_at, source=SOURCE_HOST)
    return [
        ("v1", first.deployed_at, second.deployed_at),
        ("v2", second.deployed_at, rolled_back_at),
        ("v1", rolled_back_at, None),
    ]


def test_each_period_ends_where_the_next_one_starts(production):
    expected = deploy_and_roll_back(production)

    assert list_periods(production) == expected


def test_migration_rebuilds_the_periods_of_stored_deployments(production):
    expected = deploy_and_roll_back(production)
    LivePeriod.objects.all().delete()

    with connection.cursor() as cursor:
        cursor.execute(migration.BACKFILL_SQL)

    assert list_periods(production) == expected


def test_period_never_starts_before_the_previous_one(production):
    first = DeploymentFactory(environment=production, version="v1", hours_ago=1)
    older = DeploymentFactory(environment=production, version="v0", hours_ago=5)

    set_live(production, older, since=older.deployed_at, source=SOURCE_HOST, was_already_live=True)

    assert list_periods(production) == [("v1", first.deployed_at, first.deployed_at), ("v0", first.deployed_at, None)]
