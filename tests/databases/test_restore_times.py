"""The times that are suggested for a restore come from reads of the restored database."""

from datetime import UTC, datetime, timedelta

import pytest
from django.utils import timezone

from apps.databases.models import SchemaSource
from apps.databases.observed_changes import MAX_RECENT_CHANGES, ObservedChange, append_change, group_series
from apps.deployments.models import Deployment, Environment
from apps.providers.models import Connection
from apps.rollbacks.planning.restore_times import SchemaHistory, list_restore_times, load_schema_history
from rollback_portal.sdk.shared.catalogue.changes import SchemaChange, Severity
from tests.databases.conftest import ADD_COUPON, DROP_NOTE

NEON = Connection(provider="neon")


def build_change(minutes_ago, name):
    observed_at = timezone.now() - timedelta(minutes=minutes_ago)
    return ObservedChange(observed_at - timedelta(seconds=5), observed_at, [name], 1, may_break=True)


def list_details(*changes, shows_names=True):
    series = group_series(changes)
    history = SchemaHistory(was_read=True, series=series, recent_series=series)
    return [choice.detail for choice in list_restore_times(history, None, None, shows_names=shows_names)]


def load(shop, connection=NEON):
    environment = Environment.objects.get(pk=shop.environment.pk)
    history = load_schema_history(environment, connection)
    return history, list_restore_times(history, environment.live, None, shows_names=True)


def test_time_precedes_every_migration_that_ran_before_the_release(shop, postgres, advance):
    shop.release("v1")
    advance(60)
    shop.read()
    read_at = SchemaSource.objects.get().read_at
    for sql in (ADD_COUPON, DROP_NOTE):
        advance(1)
        postgres.migrate(sql)
        shop.read()
    advance(20)
    shop.release("v2")

    history, [choice] = load(shop)
    assert datetime.fromisoformat(choice.value) == read_at.replace(microsecond=0)
    assert choice.detail.startswith("Schema last read without the change to orders.note and orders.coupon, seen 1m")
    assert "uses this branch" in history.caveat

    other_history, other_choices = load(shop, Connection(provider="supabase", settings={"project_ref": "other"}))
    assert "has not been read" in other_history.caveat
    assert [choice.detail for choice in other_choices] == ["A minute before v2 was released"]


def test_nothing_is_claimed_about_a_migration_that_was_not_seen(shop, postgres):
    postgres.migrate(DROP_NOTE)
    shop.release("v2")
    history, choices = load(shop)
    assert history.caveat == "No schema change was seen since the previous release, but a migration may have run."
    assert [choice.detail for choice in choices] == ["A minute before v2 was released"]


def test_time_of_a_release_that_reported_a_migration_is_not_suggested():
    live = Deployment(deployed_at=timezone.now(), migrations=[{"id": "0042"}])
    assert list_restore_times(SchemaHistory(was_read=False), live, None, shows_names=True) == []


def test_separate_changes_are_listed_within_the_restore_window():
    assert list_details(build_change(31 * 24 * 60, "old"), build_change(30, "first"), build_change(5, "second")) == [
        "Schema last read without the change to second, seen 5s later. It already had an earlier change.",
        "Schema last read without the change to first, seen 5s later. It already had an earlier change.",
    ]


def test_object_names_can_be_withheld():
    [detail] = list_details(build_change(5, "orders.note"), shows_names=False)
    assert detail == "Schema last read without a change, seen 5s later"


@pytest.mark.parametrize(("interval", "first_kept_read"), [(timedelta(seconds=5), 0), (timedelta(hours=1), 5)])
def test_long_series_of_changes_keeps_the_read_before_it(interval, first_kept_read):
    times = [datetime(2026, 1, 1, tzinfo=UTC) + index * interval for index in range(MAX_RECENT_CHANGES + 6)]
    records = []
    for index, time in enumerate(times[:-1]):
        change = SchemaChange(f"table:public.t{index}", "table_removed", Severity.MAY_BREAK, "")
        records = append_change(records, [change], time, time + interval)
    assert (len(records), records[0]["previous_read_at"]) == (MAX_RECENT_CHANGES, times[first_kept_read].isoformat())
