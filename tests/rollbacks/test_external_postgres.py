"""The portal on a real PostgreSQL 16: migrations, a rollback, backup and restore."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from django.db import connection

from apps.deployments.models import Freeze
from apps.rollbacks.models import Rollback
from tests.instance.external_postgres import ExternalPostgres, external_postgres
from tests.rollbacks.conftest import Stage, _cast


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
def stage(
    server: ExternalPostgres, cluster: Path, pooled: bool, outside: Any, quick_engine: None, django_db_blocker: Any
) -> Iterator[Stage]:
    outside.settings("vercel", propagation_seconds=0.1, edge_delay_seconds=0.1)
    with django_db_blocker.unblock(), server.as_default_database(pooled=pooled):
        yield Stage(outside, *_cast(outside), waits=True)


def state_of(rollback: Rollback) -> str:
    return Rollback.objects.get(pk=rollback.pk).state


def test_rollback_backup_and_restore_work_on_postgres_16(server: ExternalPostgres, stage: Stage) -> None:
    assert connection.connection.info.server_version // 10000 == 16
    rollback = stage.run(stage.approve(stage.propose()))
    assert rollback.state == "succeeded"

    backup_file = server.folder / "backup.tar"
    server.manage("backup", backup_file)
    server.manage("restore", "--yes", backup_file)

    assert state_of(rollback) == "succeeded"
    assert Freeze.objects.active().exists()
