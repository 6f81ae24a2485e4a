"""Hanging databases delay neither other snapshots nor rollbacks, and a large schema slows no plan."""

import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from django.db import connection, connections
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils import timezone

from apps.databases import reading, schedule
from apps.databases.models import SchemaSnapshot, SchemaSource
from apps.providers.models import Connection
from apps.providers.registry import get_provider
from rollback_portal.sdk.capabilities.catalogue import CatalogueObject, CatalogueSnapshot
from rollback_portal.sdk.contract import ErrorCause, ProviderError
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.runners.records import create_enrolled_runner
from tests.support.clients import sign_in

TIMEOUT_SECONDS = 30


def replace_read(monkeypatch, read):
    monkeypatch.setattr(type(get_provider("sql")), "read_catalogue", lambda provider, access: read(access))


def add_released_environment(postgres, organisation):
    environment = EnvironmentFactory(service__organisation=organisation)
    database = postgres.connect(environment)
    DeploymentFactory(environment=environment)
    return database


def build_catalogue(table_count):
    tables = [CatalogueObject("table", ("public", f"t{number}"), {}) for number in range(table_count)]
    return CatalogueSnapshot.build(tables, [])


def run_worker():
    try:
        return reading.read_due()
    finally:
        connections.close_all()


@pytest.mark.parametrize(
    ("hanging_count", "started_count", "failure_count"),
    [
        (reading.MAX_CONCURRENT_READS - 1, reading.MAX_CONCURRENT_READS - 1, 0),
        (reading.MAX_CONCURRENT_READS, reading.MAX_CONCURRENT_RETRIES, 1),
    ],
)
def test_hanging_databases_hold_no_connection_and_delay_no_release(
    postgres, monkeypatch, hanging_count, started_count, failure_count
):
    monkeypatch.setattr(reading, "QUEUE_POLL_SECONDS", 0.05)
    organisation = OrganisationFactory()
    hanging_names = {add_released_environment(postgres, organisation).name for _ in range(hanging_count)}
    schedule.queue_changed()
    SchemaSource.objects.update(failure_count=failure_count)
    started, is_release_read = threading.Semaphore(0), threading.Event()
    held_connections, were_overtaken = [], []

    def read(access):
        held_connections.append(connection.connection)
        if access.name not in hanging_names:
            is_release_read.set()
            return build_catalogue(1)
        started.release()
        were_overtaken.append(is_release_read.wait(TIMEOUT_SECONDS))
        raise ProviderError("Timed out.")

    replace_read(monkeypatch, read)
    with ThreadPoolExecutor(1) as worker:
        worker_pass = worker.submit(run_worker)
        assert all(started.acquire(timeout=TIMEOUT_SECONDS) for _ in range(started_count))
        released = add_released_environment(postgres, organisation)
    assert worker_pass.result() > hanging_count
    assert (set(were_overtaken), set(held_connections)) == ({True}, {None})
    assert SchemaSource.objects.get(connection=released).snapshot_id


def test_reads_leave_most_of_a_runners_slots_free(postgres, monkeypatch):
    runner = create_enrolled_runner(OrganisationFactory())
    for _ in range(schedule.MAX_READS_PER_RUNNER + 1):
        add_released_environment(postgres, runner.organisation)
    Connection.objects.update(runner=runner)
    add_released_environment(postgres, runner.organisation)
    schedule.queue_changed()
    monkeypatch.setattr(reading, "_read", lambda source: None)  # the lease remains, as during a read
    assert reading.read_due() == schedule.MAX_READS_PER_RUNNER + 1
    assert schedule.get_due_sources().get().connection.runner == runner


def test_rate_limited_read_waits_for_the_longest_retry_delay(shop, monkeypatch):
    def read(access):
        raise ProviderError("Too many requests.", cause=ErrorCause.from_status(429))

    replace_read(monkeypatch, read)
    shop.release("v1")
    assert SchemaSource.objects.get().next_read_at > timezone.now() + timedelta(minutes=4)


def test_large_schema_is_stored_once_and_never_loaded_for_a_verdict_or_a_page(shop, monkeypatch):
    catalogue = build_catalogue(500)
    replace_read(monkeypatch, lambda access: catalogue)
    target = shop.release("v1", good=True)
    shop.release("v2")
    assert SchemaSnapshot.objects.count() == 1
    environment = shop.environment
    browser = sign_in(PersonFactory(organisation=environment.organisation, roles=["admin"]))
    with CaptureQueriesContext(connection) as queries:
        assert shop.assess(target).compatibility == "safe"
        assert browser.get(reverse("releases:service", args=[environment.service.slug])).status_code == 200
        assert (
            browser.get(reverse("schema:detail", args=[environment.service.slug, environment.name])).status_code == 200
        )
    assert queries
    assert [query["sql"] for query in queries if '"databases_schemasnapshot"."content"' in query["sql"]] == []
