"""Shared fixtures and hooks: the test database, the provider simulators and fast engine timings."""

from __future__ import annotations

import contextlib
import functools
import gc
import inspect
import ipaddress
import itertools
import os
import socket
import sys
from collections.abc import Iterator
from concurrent.futures import Future
from typing import Any

import hypothesis
import pytest
from _pytest.main import _main as run_session
from cryptography.hazmat.primitives import serialization
from django.conf import settings
from django.db import connection, connections
from django.test import TransactionTestCase, client
from django.test.client import store_rendered_templates

from apps.approvals.requests.handlers import register_decision_handlers
from apps.core import leases
from apps.core.discovery import discover
from apps.core.task_isolation import start_thread
from apps.notifications import delivery
from rollback_portal.sdk import jwt_signing
from tests import compiler_cache, db_cleanup, db_connections, statement_cache, template

ANCHOR_DIR_COUNTER = itertools.count(1)
pytest_plugins = [
    "tests.db_snapshots",
    "tests.simulators.fixtures",
    "tests.exclusive",
    "tests.scheduling",
    "tests.tiers",
    "tests.timing",
    "tests.live_failures",
    "tests.budget",
    "tests.password_hashing",
    "tests.coverage_summary",
    "tests.script_errors",
    "tests.strict_templates",
    "tests.task_errors",
]


def block_remote_connections(event: str, arguments: tuple[Any, ...]) -> None:
    """Audit hook that blocks TCP connections to other machines, even if the product's own guard fails.

    Datagram sockets are allowed: connecting one sends nothing and is used to find this machine's address.
    """
    if event != "socket.connect" or arguments[0].type != socket.SOCK_STREAM or not isinstance(arguments[1], tuple):
        return
    if not is_local_host(str(arguments[1][0])):
        raise ConnectionRefusedError(f"Tests may only connect to this machine, not to {arguments[1][0]}.")


def is_local_host(host: str) -> bool:
    """Return True for localhost and for loopback or unspecified addresses."""
    with contextlib.suppress(ValueError):
        address = ipaddress.ip_address(host)
        return address.is_loopback or address.is_unspecified
    return host == "localhost"


def store_top_level_context(store: dict[str, Any], *args: Any, template: Any, context: Any, **kwargs: Any) -> None:
    """Store only top-level template contexts for `response.context`, without a copy for every include."""
    if template is context.template:
        store_rendered_templates(store, *args, template=template, context=context, **kwargs)


def reserve_frame_stack() -> None:
    """Make CPython allocate one large block for the call frames of the whole session.

    It maps frames in blocks of 16 KB and unmaps a block as soon as it is empty, so a loop that calls across a boundary
    pays for two system calls and a page fault each time. A 512 KB frame gets a 1 MB block, with room for its callees.
    """
    run_session.__code__ = run_session.__code__.replace(co_stacksize=65_536)


def cache_private_keys() -> None:
    """Parse each private key once. Checking an RSA key takes longer than most of the adapter tests that use one."""
    load_key = functools.cache(serialization.load_pem_private_key)
    serialization.load_pem_private_key = jwt_signing.load_pem_private_key = load_key


def skip_module_search_for_generated_code() -> None:
    """Make `inspect.getmodule` return None at once for a frame without a file, instead of searching every module.

    To read the SCIM models' docstrings, pydantic asks about every frame on the stack, for each class.
    """
    search_modules = inspect.getmodule

    def get_module(target: Any, filename: str | None = None) -> Any:
        if inspect.isframe(target) and target.f_code.co_filename.startswith("<"):
            return None
        return search_modules(target, filename)

    inspect.getmodule = get_module


def pytest_configure() -> None:
    """Speed up password hashing and database cleanup, and relax timeouts for busy machines.

    The production hasher is deliberately slow, and tests create hundreds of users. The relaxed timeouts are
    Hypothesis's health check and the idle transaction timeout.
    """
    settings.WHITENOISE_AUTOREFRESH = True  # or each test client scans all static files first
    options = settings.DATABASES["default"]["OPTIONS"]
    options["options"] += " -c idle_in_transaction_session_timeout=0"
    sys.addaudithook(block_remote_connections)
    # Test workloads name images at real registries. The variable covers subprocesses, which lack the audit hook.
    settings.PUBLIC_REGISTRY_CHECKS = False
    os.environ["PUBLIC_REGISTRY_CHECKS"] = "false"
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
    TransactionTestCase._fixture_teardown = db_cleanup.delete_all_rows
    hypothesis.settings.register_profile(
        "busy", derandomize=True, deadline=None, suppress_health_check=[hypothesis.HealthCheck.too_slow]
    )
    hypothesis.settings.load_profile("busy")
    client.store_rendered_templates = store_top_level_context
    db_connections.configure()
    statement_cache.configure()
    compiler_cache.configure()
    cache_private_keys()
    skip_module_search_for_generated_code()
    reserve_frame_stack()


def pytest_collection() -> None:
    """Disable garbage collection while ten thousand tests are collected, and register every app's callbacks.

    On first use, a test that has patched one of them would register its replacement for the rest of the run.
    """
    gc.disable()
    for module_name in ("events", "registrations", "pages"):
        discover(module_name)


def pytest_collection_finish() -> None:
    """Enable garbage collection again, excluding the modules and tests, which live until the end."""
    gc.freeze()
    gc.set_threshold(20_000)  # the default of 700 cost 3% of a page's time
    gc.enable()


@pytest.fixture(scope="session")
def django_db_setup(django_test_environment: None, django_db_blocker: Any) -> Iterator[None]:
    """Give this process a private copy of the template database. It is discarded with the server."""
    with django_db_blocker.unblock():
        template.clone(template.get_clone_name())
        db_cleanup.disable_autovacuum()
    yield
    with django_db_blocker.unblock():
        for db_connection in connections.all():
            template.disconnect(db_connection)


@pytest.fixture(autouse=True)
def immediate_event_sequencing(request: pytest.FixtureRequest) -> None:
    """Assign event sequence numbers on insert in tests whose transaction never commits.

    Otherwise all events would lack a number, and queries ordered by it would return them in any order.
    """
    if "db" in request.fixturenames or request.node.get_closest_marker("django_db"):
        request.getfixturevalue("db")
    if connection.in_atomic_block:
        with connection.cursor() as cursor:
            cursor.execute("SET CONSTRAINTS event_is_chained IMMEDIATE")


@pytest.fixture(autouse=True)
def periodic_vacuum(request: pytest.FixtureRequest, django_db_blocker: Any, immediate_event_sequencing: None) -> None:
    """Vacuum between database tests, except inside a fixture's longer transaction, whose locks would block it."""
    if "_django_db_helper" in request.fixturenames and not connection.savepoint_ids:
        with django_db_blocker.unblock():  # `transactional_db` is set up after this fixture
            db_cleanup.vacuum_periodically()


@pytest.fixture(autouse=True)
def deliveries_in_test_transaction(monkeypatch: pytest.MonkeyPatch) -> None:
    """Send notifications from the test's own thread if its rows are uncommitted, since no other thread can see them."""

    def start(function: Any, *, name: str) -> Future[Any]:
        if not connection.in_atomic_block:
            return start_thread(function, name=name)
        future: Future[Any] = Future()
        future.set_result(function())
        return future

    monkeypatch.setattr(delivery, "start_thread", start)
    monkeypatch.setattr(leases, "start_thread", start)


@pytest.fixture
def provider_simulators(simulators: Any, monkeypatch: pytest.MonkeyPatch) -> Any:
    """The provider simulators, with OUTBOUND_ALLOW set so that connections and checks may reach them."""
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    return simulators


@pytest.fixture
def unreachable_url() -> Iterator[str]:
    """A URL that refuses connections: its port is bound but not listening."""
    with socket.socket() as bound_socket:
        bound_socket.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{bound_socket.getsockname()[1]}"


@pytest.fixture
def fast_engine(settings: Any) -> None:
    """Scale down the engine's timings so that a lease takeover takes seconds."""
    settings.ENGINE_LEASE_SECONDS = 3.0
    settings.ENGINE_HEARTBEAT_SECONDS = 0.5
    settings.ENGINE_POLL_SECONDS = 0.2


@pytest.fixture(autouse=True, scope="session")
def approval_kinds_without_action() -> None:
    """Register the approval request kinds that tests use when the approved action does not matter."""
    for kind in ("test", "test.question", "rollback.example"):
        register_decision_handlers(kind, granted=lambda approval_request, by: None)


@pytest.fixture(autouse=True)
def idle_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep verdicts independent of the load on the machine that runs the tests."""
    monkeypatch.setattr("apps.health.cpu_load.read_load_per_core", lambda: 0.0)


@pytest.fixture(autouse=True)
def isolated_anchors(tmp_path_factory: pytest.TempPathFactory, settings: Any) -> None:
    """Give every test a separate anchor file and key, because anchors outlive a test's database.

    The directory is not created here: for the many tests that write no anchor, that would take longer than the test.
    """
    number, base_dir = next(ANCHOR_DIR_COUNTER), tmp_path_factory.getbasetemp()
    anchor_dir = base_dir / f"anchors-{number}"
    settings.ANCHOR_FOLDER = anchor_dir
    settings.ANCHOR_FILE = anchor_dir / "record.jsonl"
    settings.ANCHOR_KEY_FILE = base_dir / f"keys-{number}" / "anchor-key"
