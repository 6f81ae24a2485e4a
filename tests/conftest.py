"""What every test can use: the database with its promises, the simulated outside, and quick engine clocks."""

from __future__ import annotations

import contextlib
import gc
import ipaddress
import itertools
import os
import socket
import sys
from collections.abc import Iterator
from typing import Any

import hypothesis
import pytest
from django.conf import settings
from django.db import connection, connections
from django.test import TransactionTestCase, client
from django.test.client import store_rendered_templates

from tests import emptying, prepared_statements, template

NUMBERS = itertools.count(1)
pytest_plugins = ["tests.simulators", "tests.scheduling", "tests.quick"]


def stay_on_this_machine(event: str, arguments: tuple[Any, ...]) -> None:
    """Let no test connect to another machine, not even where the product's own guard would fail.

    Datagrams are left alone: to connect them sends nothing, and tells which address this machine has.
    """
    if event != "socket.connect" or arguments[0].type != socket.SOCK_STREAM or not isinstance(arguments[1], tuple):
        return
    if not is_here(str(arguments[1][0])):
        raise ConnectionRefusedError(f"Tests speak to this machine only, not to {arguments[1][0]}.")


def is_here(host: str) -> bool:
    """Say whether what listens at this address is on this machine."""
    with contextlib.suppress(ValueError):
        address = ipaddress.ip_address(host)
        return address.is_loopback or address.is_unspecified
    return host == "localhost"


def keep_contexts_of_pages(store: dict[str, Any], *sent: Any, template: Any, context: Any, **more: Any) -> None:
    """Keep for `answer.context` what each page was rendered with, and no copy for every part that it includes."""
    if template is context.template:
        store_rendered_templates(store, *sent, template=template, context=context, **more)


def pytest_configure() -> None:
    """Hash passwords quickly: production's hasher is slow on purpose, and hundreds of people are made here.

    Clean up quickly as well, and give made-up values and open transactions the time that a busy machine needs.
    """
    settings.WHITENOISE_AUTOREFRESH = True  # else each of the many clients reads every static file first
    options = settings.DATABASES["default"]["OPTIONS"]
    options["options"] += f" -c idle_in_transaction_session_timeout=0 {prepared_statements.PLANNED_ONCE}"
    sys.addaudithook(stay_on_this_machine)
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
    TransactionTestCase._fixture_teardown = emptying.empty
    hypothesis.settings.register_profile("busy", suppress_health_check=[hypothesis.HealthCheck.too_slow])
    hypothesis.settings.load_profile("busy")
    client.store_rendered_templates = keep_contexts_of_pages
    prepared_statements.keep()


def pytest_collection() -> None:
    """Look for no garbage while ten thousand tests are made."""
    gc.disable()


def pytest_collection_finish() -> None:
    """Look for garbage among what tests leave only: the thousand modules and ten thousand tests stay to the end."""
    gc.freeze()
    gc.set_threshold(20_000)  # a page leaves little, and looking every 700 objects took 3 % of its time
    gc.enable()


@pytest.fixture(scope="session")
def django_db_setup(django_test_environment: None, django_db_blocker: Any) -> Iterator[None]:
    """Give this process a database of its own, a copy of the kept one. The server ends with the run, and it as well."""
    with django_db_blocker.unblock():
        template.copy(f"test_portal_{os.environ.get('PYTEST_XDIST_WORKER', 'alone')}")
    yield
    with django_db_blocker.unblock():
        for one in connections.all():
            template.leave(one)


@pytest.fixture(autouse=True)
def numbered_at_once(request: pytest.FixtureRequest) -> None:
    """Number events when they are written, in tests whose transaction never commits.

    Their numbers would all be missing, and what is read in the order of its numbers would come in any order.
    """
    if "db" in request.fixturenames or request.node.get_closest_marker("django_db"):
        request.getfixturevalue("db")
    prepared_statements.across_rollbacks = connection.in_atomic_block
    if connection.in_atomic_block:
        with connection.cursor() as cursor:
            cursor.execute("SET CONSTRAINTS event_is_chained IMMEDIATE")


@pytest.fixture
def outside(simulators: Any, monkeypatch: pytest.MonkeyPatch) -> Any:
    """The simulators, with their addresses open to connections and checks."""
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    return simulators


@pytest.fixture
def nobody() -> Iterator[str]:
    """An address at which nobody answers, for it is held without listening."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{held.getsockname()[1]}"


@pytest.fixture
def quick_engine(settings: Any) -> None:
    """Engine clocks scaled down, so that a takeover takes seconds."""
    settings.ENGINE_LEASE_SECONDS = 3.0
    settings.ENGINE_HEARTBEAT_SECONDS = 0.5
    settings.ENGINE_POLL_SECONDS = 0.2


@pytest.fixture(autouse=True)
def own_anchors(tmp_path_factory: pytest.TempPathFactory, settings: Any) -> None:
    """Anchors outlive a test's database, so every test has a file and a key of its own.

    The folder is only named here: making one for each of the many tests that write no anchor takes longer than they do.
    """
    number, base = next(NUMBERS), tmp_path_factory.getbasetemp()
    own = base / f"anchors-{number}"
    settings.ANCHOR_FOLDER = own
    settings.ANCHOR_FILE = own / "record.jsonl"
    settings.ANCHOR_KEY_FILE = base / f"keys-{number}" / "anchor-key"
