"""Migrations are refused under a running process of another version, and under nothing else."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from io import StringIO

import psycopg
import pytest
from django.conf import settings
from django.core.management import CommandError, call_command
from django.db import connection
from django.db.migrations.recorder import MigrationRecorder
from django.utils import timezone

from apps.core.schema_version import list_migration_files
from apps.portal.database import other_versions
from apps.portal.database.other_versions import find_running_processes
from apps.rollbacks.lease.lease import SCHEMA_EPOCH
from apps.rollbacks.models import Worker
from rollback_portal.application_name import build_application_name

pytestmark = pytest.mark.django_db

ORM_STATEMENT = 'SELECT "django_session"."session_key" FROM "django_session"'
MONITORING_STATEMENT = "SELECT * FROM pg_stat_database"
LEAF_MIGRATION = max(key for key in list_migration_files() if key.app == "webhooks")  # no other app depends on it
OTHER_NAME = "rollback-portal/0.1.0+000000 7@web-1"


@pytest.fixture(autouse=True)
def short_observation(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(other_versions, "OBSERVATION_SECONDS", 1.0)


def connect(name: str) -> psycopg.Connection:
    database = connection.settings_dict["NAME"]
    return psycopg.connect(settings.DATABASE_CONNINFO, dbname=database, application_name=name, autocommit=True)


@contextmanager
def working_session(name: str, statement: str = ORM_STATEMENT) -> Iterator[None]:
    """Repeat a statement in a session with this application name."""
    stopping = threading.Event()

    def repeat() -> None:
        while not stopping.wait(0.02):
            session.execute(statement)

    with connect(name) as session:
        thread = threading.Thread(target=repeat)
        thread.start()
        try:
            yield
        finally:
            stopping.set()
            thread.join()


@pytest.mark.parametrize(("name", "expected"), [("", "0.11.0 or earlier"), (OTHER_NAME, "7@web-1")])
def test_pending_migration_is_refused_under_another_version(name: str, expected: str) -> None:
    MigrationRecorder(connection).record_unapplied(*LEAF_MIGRATION)
    with working_session(name), pytest.raises(CommandError, match=expected):
        call_command("migrate", "--fake", stdout=StringIO())
    assert LEAF_MIGRATION not in MigrationRecorder(connection).applied_migrations()

    call_command("migrate", "--fake", stdout=StringIO())
    assert LEAF_MIGRATION in MigrationRecorder(connection).applied_migrations()


def test_nothing_is_refused_without_pending_migrations() -> None:
    output = StringIO()
    with working_session(OTHER_NAME):
        call_command("migrate", stdout=output)
    assert "No migrations to apply" in output.getvalue()


@pytest.mark.parametrize(
    ("name", "statement"),
    [
        ("psql", ORM_STATEMENT),
        ("pg_dump", ORM_STATEMENT),
        ("", MONITORING_STATEMENT),
        (build_application_name("waiting"), ORM_STATEMENT),
    ],
    ids=["psql", "pg_dump", "monitoring agent", "this version"],
)
def test_other_clients_are_not_processes_of_another_version(name: str, statement: str) -> None:
    with working_session(name, statement):
        assert find_running_processes("default") == []


@pytest.mark.parametrize("name", ["", OTHER_NAME])
def test_session_that_outlived_its_process_does_not_count(name: str) -> None:
    now = timezone.now()
    Worker.objects.create(owner="lost|b|n|7|1", schema_epoch=SCHEMA_EPOCH - 1, started_at=now, heartbeat_at=now)
    with connect(name) as session:
        session.execute(ORM_STATEMENT)
        assert find_running_processes("default") == []


def test_worker_is_named_by_its_heartbeat(monkeypatch: pytest.MonkeyPatch) -> None:
    now = timezone.now()
    Worker.objects.create(owner="worker-1|b|n|7|1", schema_epoch=SCHEMA_EPOCH - 1, started_at=now, heartbeat_at=now)
    monkeypatch.setattr(
        other_versions.time, "sleep", lambda _seconds: Worker.objects.update(heartbeat_at=timezone.now())
    )
    with connect(""):
        assert find_running_processes("default") == ["a worker on worker-1 (PID 7)"]
