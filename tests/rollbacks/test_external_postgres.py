"""The portal on a real PostgreSQL 16: migrations, a rollback, backup and restore, and failover to an older copy."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from django.db import connection

from apps.deployments.models import Freeze
from apps.rollbacks import lifecycle, tasks
from apps.rollbacks.engine import restore_guard, worker
from apps.rollbacks.models import Attempt, Rollback
from apps.timeline.anchors import writer
from apps.web.search.query import parse_query
from apps.web.search.registry import ResultKind, search
from tests import template
from tests.instance.external_postgres import ExternalPostgres, external_postgres
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario, _create_scenario_objects
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow

OUTAGE_SECONDS = 1.0  # shorter than the pool's timeout, so no caller sees an error


@pytest.fixture(scope="module")
def server() -> Iterator[ExternalPostgres]:
    with external_postgres() as server:
        yield server


@pytest.fixture(scope="module")
def migrated_cluster(server: ExternalPostgres) -> Path:
    cluster = server.create_cluster("migrated")
    server.manage("prepare")
    return cluster


@pytest.fixture
def cluster(server: ExternalPostgres, migrated_cluster: Path) -> Path:
    cluster = server.copy_cluster(migrated_cluster)
    server.start(cluster)
    return cluster


@pytest.fixture
def pooled() -> bool:
    return True


@pytest.fixture
def scenario(
    server: ExternalPostgres,
    cluster: Path,
    pooled: bool,
    provider_simulators: Any,
    fast_engine: None,
    django_db_blocker: Any,
) -> Iterator[Scenario]:
    provider_simulators.update_settings("vercel", propagation_seconds=0.1, edge_delay_seconds=0.1)
    with django_db_blocker.unblock(), server.as_default_database(pooled=pooled):
        yield Scenario(provider_simulators, *_create_scenario_objects(provider_simulators), waits=True)


@contextmanager
def running_poll(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Run a worker's poll without periodic jobs. Yield once its first round has looked for due rollbacks."""
    polled, submit_due_runs = threading.Event(), worker.Poller._submit_due_runs

    def submit(poller: worker.Poller) -> None:
        submit_due_runs(poller)
        polled.set()

    monkeypatch.setattr(worker, "list_periodic_tasks", list)
    monkeypatch.setattr(worker.Poller, "_submit_due_runs", submit)
    poll = worker.Poller()
    poll.start()
    try:
        assert polled.wait(30)
        yield
    finally:
        poll.stop()
        poll.loop_threads[0].join(30)


def state_of(rollback: Rollback) -> str:
    return Rollback.objects.get(pk=rollback.pk).state


def switch_to(server: ExternalPostgres, cluster: Path) -> None:
    """Stop the running cluster and, after a brief outage, start `cluster` in its place."""
    connection.close()
    server.stop()
    time.sleep(OUTAGE_SECONDS)
    server.start(cluster)


def test_rollback_backup_and_restore_work_on_postgres_16(server: ExternalPostgres, scenario: Scenario) -> None:
    assert connection.connection.info.server_version // 10000 == 16
    rollback = scenario.run(scenario.approve(scenario.propose()))
    assert rollback.state == "succeeded"

    backup_file = server.folder / "backup.tar"
    server.manage("backup", backup_file)
    server.manage("restore", "--yes", backup_file)

    assert state_of(rollback) == "succeeded"
    assert Freeze.objects.active().exists()
    groups = search(scenario.rae, parse_query(scenario.incident.title))
    assert {group.kind for group in groups} >= {ResultKind.INCIDENT, ResultKind.ROLLBACK}


def test_worker_runs_and_detects_a_restore_without_wal_functions_on_postgres_16(
    server: ExternalPostgres, cluster: Path, scenario: Scenario, monkeypatch: pytest.MonkeyPatch
) -> None:
    with server.connect("postgres", "portal") as superuser:
        superuser.execute("REVOKE EXECUTE ON FUNCTION pg_current_wal_lsn FROM PUBLIC")
    restore_guard.halt_if_restored()
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    template.disconnect(connection)
    older_copy = server.copy_cluster(cluster)
    server.start(cluster)
    with running_poll(monkeypatch):
        wait_until(lambda: state_of(rollback) == "succeeded", description="the rollback")
    assert not restore_guard.get_restore_freezes().exists()
    assert writer.write_due_anchors()

    template.disconnect(connection)
    server.start(older_copy)
    restore_guard.ConnectionGuard().verify(connection)
    assert restore_guard.get_restore_freezes().exists()


@pytest.mark.parametrize(
    ("difference", "trigger", "pooled"),
    [
        ("system_id", "poll", True),
        ("timeline", "poll", True),
        ("timeline", "celery", True),
        ("timeline", "celery", False),
        ("anchors", "celery", True),
    ],
)
def test_cancelled_rollback_does_not_run_after_failover_to_older_copy(
    server: ExternalPostgres,
    cluster: Path,
    scenario: Scenario,
    settings: Any,
    monkeypatch: pytest.MonkeyPatch,
    difference: str,
    trigger: str,
) -> None:
    """`difference` is the only evidence of the failover. `trigger` is what makes the worker pick up the run."""
    restore_guard.halt_if_restored()
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    connection.close()
    # Copy the database while the rollback is still approved.
    if difference == "system_id":
        dump, login = server.folder / "portal.sql", (f"--host={server.sockets}", "--username=postgres", "portal")
        server.run(server.bin / "pg_dump", f"--file={dump}", *login)
        older_copy = server.create_cluster("restored")
        server.run(server.bin / "psql", "--set=ON_ERROR_STOP=1", f"--file={dump}", *login)
    else:
        older_copy = server.copy_cluster(cluster)
    if difference == "timeline":
        (older_copy / "recovery.signal").touch()  # recovery ends on a new timeline, as a promotion does
    # Cancel the rollback on the original cluster.
    server.start(cluster)
    lifecycle.cancel(rollback, by=scenario.rae, reason="No longer needed")
    assert scenario.run(rollback).state == "cancelled"
    if difference == "anchors":
        assert writer.write_due_anchors()
    if trigger == "celery":
        settings.ENGINE_POLL_SECONDS = 3600  # the task must be safe without help from the poll

    # Fail over to the copy, which has no record of the cancellation.
    with running_poll(monkeypatch):
        switch_to(server, older_copy)
        if trigger == "celery":
            tasks.advance_rollback(str(rollback.pk))
        # Query with psql instead of Django, so that only the worker's own connections can trigger the freeze.
        fence_query = (
            "psql",
            f"--host={server.sockets}",
            "-AtUpostgres",
            "-cSELECT fence FROM rollbacks_rollback",
            "portal",
        )
        wait_until(lambda: int(server.run(*fence_query)) > 0, description="the worker's claim")

    assert Freeze.objects.active().count() == 1
    assert not Attempt.objects.exists()


def test_restart_of_same_cluster_does_not_freeze_rollbacks(
    server: ExternalPostgres, cluster: Path, scenario: Scenario, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert writer.write_due_anchors()
    with running_poll(monkeypatch):
        switch_to(server, cluster)
        rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
        wait_until(lambda: state_of(rollback) == "succeeded", description="the rollback")

    assert not Freeze.objects.exists()
