"""Which dumps remain after each capture, and what the runner stores and reports about them."""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from rollback_portal.runner.databases.settings import Database
from rollback_portal.runner.protocol import DatabaseEngine, JobResult, JobStatus
from rollback_portal.runner.restore_points.records import StoredPoint
from rollback_portal.runner.restore_points.store import PointStore, compute_checksum
from rollback_portal.runner.targets.base import JobRejectedError

DATABASE = Database(DatabaseEngine.POSTGRES, "db", "shop")
HOUR = 3600


@pytest.fixture
def store(tmp_path):
    return PointStore(tmp_path)


def take(store, point_id, release, schema="a", *, live_seconds=60, days_left=7):
    with store.create_dump() as (path, file):
        file.write(point_id.encode())
        file.flush()
        point = StoredPoint(
            *(point_id, datetime.now(UTC).isoformat(), release, compute_checksum(file), schema, 1),
            expires_at=(datetime.now(UTC) + timedelta(days=days_left)).isoformat(),
            database=DATABASE,
            server="1/18",
            oid=16384,
            database_bytes=1,
            live_seconds=live_seconds,
        )
        store.add_dump(point, path, JobResult(JobStatus.FINISHED, data={"records": schema}))
    return point


def attempt_fixes(store, **fields):
    for number in range(20):
        take(store, f"fix{number}", f"release-fix{number}", f"schema{number}", **fields)


def keep(store, good_release, *point_ids):
    with store.edit() as index:
        index.good_release, index.kept_points = good_release, list(point_ids)


def list_ids(store):
    ids = [point.id for point in store.read().points]
    assert sorted(path.stem for path in store.directory.iterdir()) == sorted(ids * 2)
    return ids


def test_healthy_releases_leave_the_newest_point_of_the_last_three_states(store):
    for number in range(6):
        keep(store, f"release{number}")
        take(store, f"first{number}", f"release{number}")
        take(store, f"second{number}", f"release{number}")
    assert list_ids(store) == ["second3", "second4", "first5", "second5"]


@pytest.mark.parametrize("known_good_release", ["good", "earlier", "expired", ""])
def test_attempts_at_a_fix_keep_the_good_release_whatever_the_portal_knows(store, known_good_release):
    keep(store, known_good_release)
    take(store, "older", "earlier")
    for point_id, schema in [("first", "a"), ("second", "a"), ("intact", "a"), ("halfway", "b"), ("newest", "c")]:
        take(store, point_id, "good", schema)
    attempt_fixes(store, live_seconds=HOUR)
    assert {"first", "intact", "newest", "fix19"} <= set(list_ids(store))
    assert len(list_ids(store)) <= 10


def test_long_running_release_is_kept_after_many_deployments_without_the_portal(store):
    for number in range(10):
        take(store, f"old{number}", f"release{number}", live_seconds=HOUR)
    take(store, "good", "good", live_seconds=2 * HOUR)
    attempt_fixes(store)
    assert "good" in list_ids(store)


def test_point_of_an_open_plan_is_kept_until_the_plan_closes(store):
    for point_id in ("first", "planned"):
        take(store, point_id, "good")
    keep(store, "good", "planned", "unknown")
    take(store, "third", "good")
    assert list_ids(store) == ["first", "planned", "third"]
    keep(store, "good")
    take(store, "fourth", "good")
    assert list_ids(store) == ["first", "fourth"]


def test_every_dump_expires_and_a_safety_copy_does_not(store):
    point = take(store, "planned", "good")
    keep(store, "good", "planned")
    with store.edit() as index:
        copy = replace(point, id="copy", expires_at="", safety_copy_name="shop_safety_copy")
        index.points = [replace(point, expires_at=datetime.now(UTC).isoformat()), copy]
    assert [entry.id for entry in store.read().build_report(DATABASE).points] == ["copy"]
    store.delete_expired()
    assert (store.read().points, list(store.directory.iterdir())) == ([copy], [])


def test_points_of_another_database_are_not_offered(store):
    take(store, "first", "good")
    assert store.read().build_report(replace(DATABASE, name="blog")).points == []


def test_next_capture_deletes_a_partial_dump_and_forgets_a_deleted_one(store):
    take(store, "first", "good")
    (store.directory / "partial-1").touch()
    (store.directory / "first.dump").unlink()
    take(store, "second", "good")
    assert list_ids(store) == ["second"]


def test_damaged_index_deletes_no_dump(store):
    take(store, "first", "good")
    store.index_path.write_text(json.dumps({"points": 1}))
    with pytest.raises(JobRejectedError):
        take(store, "second", "good")
    assert (store.directory / "first.dump").exists()
