"""`/readyz`, `/metrics` and `doctor` agree on every state in which a rollback could not run."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path
from typing import Any

import psycopg
import pytest
from django.db import DatabaseError, connection, connections
from django.db.models import F
from django.db.models.functions import Now
from django.test import Client
from prometheus_client.parser import text_string_to_metric_families

from apps.accounts.models import Organisation
from apps.deployments.freezes.lifecycle import freeze_all
from apps.deployments.models import Freeze
from apps.portal.http import errors, server_errors
from apps.portal.monitoring import disk, doctor, health
from apps.rollbacks.engine import restore_guard, self_test, worker
from apps.rollbacks.lease import lease
from apps.rollbacks.models import Worker
from apps.timeline.models import Event
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.instance.support.metrics import TOKEN, get_metrics
from tests.rollbacks.support.restore_guard import simulate_restore


@pytest.fixture(autouse=True)
def healthy_worker(transactional_db: None, settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """Register this process as a worker that has passed its self-test."""
    settings.METRICS_TOKEN = TOKEN
    monkeypatch.setattr(server_errors, "_last_write_error", {"at": float("-inf")})
    monkeypatch.setattr(worker, "MAX_HEARTBEAT_AGE_SECONDS", 600)
    monkeypatch.setattr(
        doctor.database, "check_migrations", lambda: doctor.Finding(doctor.OK, "")
    )  # loading them is slow
    monkeypatch.setattr(doctor.database, "DURABILITY_SETTINGS", ())  # the test server has them off
    worker.write_heartbeat()
    assert self_test.run_self_test()


def scrape() -> dict[tuple[str, ...], float]:
    """Return each sample's value by its name and label values."""
    families = text_string_to_metric_families(get_metrics().content.decode())
    return {(sample.name, *sample.labels.values()): sample.value for family in families for sample in family.samples}


def count_doctor_errors() -> int:
    return sum(finding.level == doctor.ERROR for finding in doctor.checks._database_checks())


def assert_blockers(*blockers: str) -> None:
    """Assert that every monitoring interface reports these blockers, and that the pages stay in service."""
    response, samples = Client().get("/readyz?for=rollbacks"), scrape()
    assert (response.status_code, response.json()["blockers"]) == (503 if blockers else 200, list(blockers))
    assert Client().get("/readyz").status_code == (200 if set(blockers) <= {"restore_freeze"} else 503)
    assert Client().get("/readyz?for=pages").status_code == 200
    assert [key[1] for key in samples if key[0] == "portal_blocker"] == list(blockers)
    assert samples["portal_ready",] == (not blockers)
    assert count_doctor_errors() == len(blockers)


def raise_database_error(error_class: type[psycopg.Error]) -> None:
    with connection.wrap_database_errors:
        raise error_class("injected")


@contextmanager
def read_only_database() -> Iterator[None]:
    with connection.cursor() as cursor:
        cursor.execute("SET default_transaction_read_only = on")
        try:
            yield
        finally:
            cursor.execute("RESET default_transaction_read_only")


def test_healthy_instance_reports_the_age_of_the_self_test() -> None:
    Worker.objects.update(self_test_passed_at=Now() - timedelta(seconds=10))
    assert_blockers()
    assert Client().get("/readyz").json()["self_test_age_seconds"] >= 10
    assert scrape()["portal_self_test_age_seconds",] >= 10


def test_self_test_takes_a_new_lease_and_leaves_no_trace() -> None:
    assert self_test.run_self_test()
    row = Worker.objects.get()
    assert (row.fence, row.lease_owner, row.lease_expires_at, row.self_test_padding) == (2, "", None, None)
    assert not Event.objects.exists()
    assert not Organisation.objects.exists()


def test_self_test_cannot_pass_with_a_stale_fencing_token(monkeypatch: pytest.MonkeyPatch) -> None:
    acquire = lease.acquire

    def acquire_and_lose(*args: Any) -> lease.Lease | None:
        acquired_lease = acquire(*args)
        Worker.objects.update(fence=F("fence") + 1)
        return acquired_lease

    monkeypatch.setattr(lease, "acquire", acquire_and_lose)
    assert not self_test.run_self_test()
    assert_blockers("self_test_failed")


@pytest.mark.parametrize(
    ("error_class", "blocker"),
    [(psycopg.errors.UndefinedTable, "self_test_failed"), (psycopg.errors.DiskFull, "disk_full")],
)
def test_failing_claim_statement_blocks_until_the_next_pass(
    error_class: type[psycopg.Error], blocker: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(lease, "_claim_row", lambda *_: raise_database_error(error_class))
        assert not self_test.run_self_test()
    assert_blockers(blocker)
    assert self_test.run_self_test()
    assert_blockers()


@pytest.mark.parametrize(
    ("fields", "blocker"),
    [
        ({"self_test_passed_at": Now() - timedelta(minutes=2)}, "worker_stuck"),
        ({"self_test_passed_at": None, "started_at": Now() - timedelta(minutes=2)}, "worker_stuck"),
        ({"self_test_passed_at": None}, "worker_starting"),
        ({"schema_epoch": lease.SCHEMA_EPOCH - 1}, "schema_epoch_mismatch"),
        ({"heartbeat_at": Now() - timedelta(hours=1)}, "no_worker"),
    ],
)
def test_unhealthy_worker_blocks_unless_another_is_healthy(fields: dict[str, Any], blocker: str) -> None:
    Worker.objects.update(**fields)
    assert_blockers(blocker)
    times = dict.fromkeys(("started_at", "heartbeat_at", "self_test_passed_at"), Now())
    Worker.objects.create(owner="another machine", schema_epoch=lease.SCHEMA_EPOCH, **times)
    assert_blockers()


def test_freeze_after_a_failover_blocks() -> None:
    OrganisationFactory()
    simulate_restore()
    restore_guard.halt_if_restored()
    assert_blockers("restore_freeze")
    assert scrape()["portal_rollback_freezes", "restore"] == 1


def test_freeze_by_a_user_is_reported_but_never_blocks() -> None:
    person, _ = PersonFactory(), OrganisationFactory()
    freeze_all(person.organisation, by=person, stops="rollbacks", reason=restore_guard.RESTORE_MESSAGE)
    assert_blockers()
    assert Client().get("/readyz").json()["freeze"] == "user"
    assert scrape()["portal_rollback_freezes", "user"] == Freeze.objects.count() == 2


def test_read_only_database_blocks() -> None:
    with read_only_database():
        assert_blockers("database_read_only")


@pytest.mark.parametrize(
    ("error_class", "reason", "code"),
    [
        (psycopg.errors.DiskFull, "disk_full", b"database_full"),
        (psycopg.errors.ReadOnlySqlTransaction, "read_only", b"database_read_only"),
    ],
)
def test_failed_write_is_counted_and_blocks_for_a_while(
    error_class: type[psycopg.Error], reason: str, code: bytes, rf: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    error_count = scrape()["portal_database_write_errors_total", reason]
    try:
        raise_database_error(error_class)
    except DatabaseError:
        response = errors.server_error(rf.post("/api/v1/incidents"))
    assert (response.status_code, code in response.content) == (503, True)
    assert scrape()["portal_database_write_errors_total", reason] == error_count + 1
    assert health.check_health().list_blockers() == ["writes_failing"]
    monkeypatch.setattr(server_errors, "RECENT_SECONDS", 0)
    assert health.check_health().list_blockers() == []


def test_full_local_disk_blocks_only_an_embedded_database(
    settings: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings.DATA_DIR = tmp_path
    monkeypatch.setattr(disk, "MIN_FREE_BYTES", 10**18)
    assert health.check_health().list_blockers() == []
    assert [finding.level for finding in doctor.machine.check_disk_space()] == [doctor.WARNING, doctor.ERROR]
    (tmp_path / "databases" / "postgres").mkdir(parents=True)
    (tmp_path / "databases" / "postgres" / "postmaster.pid").touch()
    assert health.check_health().list_blockers() == ["disk_full"]
    assert [finding.level for finding in doctor.machine.check_disk_space()] == [doctor.ERROR]


@pytest.mark.parametrize(
    ("setting", "value", "phrase"),
    [("USER", "no_such_role", "running but rejected"), ("HOST", "/no/such/directory", "Cannot connect")],
)
def test_doctor_tells_rejected_credentials_from_an_outage(
    setting: str, value: str, phrase: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setitem(connections["default"].settings_dict, setting, value)
        finding = next(doctor.run_checks())
    assert (finding.level, phrase in finding.text) == (doctor.ERROR, True)
