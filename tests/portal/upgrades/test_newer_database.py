"""Every process refuses a database that a newer version has migrated, but not one with an older version's leftovers."""

import pytest
from django.core.management import call_command
from django.db import connection
from django.db.migrations.recorder import MigrationRecorder
from django.test import Client

from apps.core.schema_version import NewerDatabaseError, list_newer_migrations
from apps.portal.database import startup
from apps.portal.http import lifespan
from apps.portal.management.utility import PortalUtility
from apps.portal.monitoring import doctor
from apps.rollbacks.engine.worker import Poller

pytestmark = pytest.mark.django_db


@pytest.fixture
def newer_database(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(startup.connections, "close_all", lambda: None)  # the test runs in a transaction
    MigrationRecorder(connection).record_applied("rollbacks", "9999_future")


@pytest.mark.parametrize(("app", "name"), [("rollbacks", "9999_future"), ("new_app", "0001_initial")])
def test_later_migration_is_newer(app: str, name: str) -> None:
    assert list_newer_migrations() == []
    MigrationRecorder(connection).record_applied(app, name)
    assert list_newer_migrations() == [f"{app}.{name}"]


def test_deleted_migration_is_not_newer() -> None:
    MigrationRecorder(connection).record_applied("rollbacks", "0008_deleted")
    assert list_newer_migrations() == []


def test_removed_app_is_not_newer_before_or_after_the_upgrade() -> None:
    recorder = MigrationRecorder(connection)
    recorder.record_unapplied("rollbacks", "0040_schema_epoch")
    recorder.record_applied("removed_app", "0001_initial")
    assert list_newer_migrations() == []
    recorder.record_applied("rollbacks", "0040_schema_epoch")
    assert list_newer_migrations() == []


def test_running_web_process_reports_a_newer_database() -> None:
    assert Client().get("/readyz?for=pages").status_code == 200
    MigrationRecorder(connection).record_applied("rollbacks", "9999_future")
    response = Client().get("/readyz?for=pages")
    assert (response.status_code, response.json()["blockers"]) == (503, ["migrations_newer"])
    assert doctor.database.check_migrations().level == doctor.ERROR


def test_servers_do_not_start(newer_database: None) -> None:
    assert "rollbacks.9999_future" in lifespan._get_startup_error()
    with pytest.raises(SystemExit, match="9999_future"):
        startup.wait_for_migrations()
    with pytest.raises(NewerDatabaseError):
        Poller()._poll_once()


def test_migrate_is_refused(newer_database: None) -> None:
    with pytest.raises(NewerDatabaseError):
        call_command("migrate")


def test_commands_are_refused_except_for_a_revert(newer_database: None, settings) -> None:
    settings.SERVES_API = True  # fetch_command changes it
    with pytest.raises(SystemExit, match="9999_future"):
        PortalUtility(["manage.py", "token"]).fetch_command("token")
    for command in ("backup", "restore"):
        assert PortalUtility(["manage.py", command]).fetch_command(command)


def test_worker_waits_until_the_database_is_migrated(monkeypatch: pytest.MonkeyPatch) -> None:
    recorder = MigrationRecorder(connection)
    recorder.record_unapplied("sessions", "0001_initial")
    monkeypatch.setattr(startup.connections, "close_all", lambda: None)
    monkeypatch.setattr(startup.time, "sleep", lambda _seconds: recorder.record_applied("sessions", "0001_initial"))
    startup.wait_for_migrations()
    assert ("sessions", "0001_initial") in recorder.applied_migrations()
