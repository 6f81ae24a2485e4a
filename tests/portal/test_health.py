"""Dependency status reported by `/readyz`."""

import socket
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from django.db import connection
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.recorder import MigrationRecorder
from django.test import Client

from apps.core.schema_version import list_migration_files
from apps.portal.monitoring import health

pytestmark = pytest.mark.core

HEALTH_CHECK_SECONDS = 4  # the timeout in docker-compose.yml


@pytest.fixture(autouse=True)
def reset_broker_status_cache(monkeypatch: pytest.MonkeyPatch) -> None:
    """Expire the cached broker status so that each test checks the broker again."""
    monkeypatch.setattr(health, "_broker_status_cache", {"checked_at": float("-inf"), "status": "up"})


def test_hung_broker_is_reported_down_within_health_check_timeout(settings: Any) -> None:
    with socket.create_server(("127.0.0.1", 0)) as hung_server, ThreadPoolExecutor(1) as pool:
        settings.REDIS_URL = f"redis://127.0.0.1:{hung_server.getsockname()[1]}/0"  # connects, but never responds
        assert pool.submit(health.get_broker_status).result(HEALTH_CHECK_SECONDS) == "down"


def test_responsive_broker_is_reported_up() -> None:
    assert health.get_broker_status() == "up"


def test_without_worker_only_pages_are_ready(db: None) -> None:
    assert [Client().get(url).status_code for url in ("/readyz", "/readyz?for=pages")] == [503, 200]


def test_unapplied_migration_is_reported(db: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(health, "_migrations_confirmed", [])
    loader = MigrationLoader(connection)
    assert list_migration_files() == set(loader.disk_migrations) <= set(loader.applied_migrations)
    ((app, name),) = loader.graph.leaf_nodes("sessions")
    MigrationRecorder(connection).record_unapplied(app, name)
    assert Client().get("/readyz").json()["blockers"] == ["migrations_missing"]
