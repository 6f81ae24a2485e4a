"""Runs acceptance tests about rules in process, with the same API client and fake providers.

Tests that need a concurrent worker stay on the shared instance. So do those that only read or send rejected requests:
there they reuse one rollback, which is cheaper.
"""

from __future__ import annotations

import queue
import socket
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

import httpx
import pytest
from django.test import Client

from tests.acceptance.client import PortalApi
from tests.acceptance.conftest import DOMAIN, SCOPES_BY_ROLE
from tests.acceptance.instance import reserve_port
from tests.acceptance.playbooks import publish_playbook
from tests.acceptance.world import People, World, WorldOptions
from tests.accounts.factories import OrganisationFactory, PersonFactory, TokenFactory
from tests.db_snapshots import shared_rows
from tests.support.engine import advance_due

PORT_COUNT = 7  # five providers, a site and a custom endpoint
POLL_SECONDS, MAX_IDLE_SECONDS = 0.1, 2.0


def send_to_django(request: httpx.Request) -> httpx.Response:
    """Answer a request with Django's test client."""
    response = Client().generic(
        request.method,
        request.url.raw_path.decode(),
        request.content,
        content_type=request.headers.get("content-type", ""),
        headers={name: value for name, value in request.headers.items() if not name.startswith("content-")},
    )
    return httpx.Response(response.status_code, headers=list(response.items()), content=response.content)


class InProcessApi(PortalApi):
    """An API client that does the worker's job while it waits for a rollback."""

    def wait_for_progress(self) -> None:
        # The fake providers converge in real time, so the run's waits cannot be skipped.
        deadline = time.monotonic() + MAX_IDLE_SECONDS
        while not advance_due() and time.monotonic() < deadline:
            time.sleep(POLL_SECONDS)


class InProcessWorld(World):
    """A world that publishes only the playbooks that its test proposes."""

    def propose(self, playbook: str, **overrides: Any) -> dict[str, Any]:
        publish_playbook(self.people.reliability_partner, playbook)
        return super().propose(playbook, **overrides)


@dataclass
class PortPool:
    """Reserved ports for the fake providers."""

    free_sockets: queue.Queue[socket.socket] = field(default_factory=queue.Queue)


@pytest.fixture
@shared_rows()
def secrets_by_email(transactional_db: None) -> dict[str, str]:
    """The API tokens of a new organisation, in the order of the fields of `People`."""
    organisation = OrganisationFactory(slug="acme")
    secrets = {}
    for role, scopes in {"admin": ["read", "write", "admin"], **SCOPES_BY_ROLE}.items():
        person = PersonFactory(organisation=organisation, email=f"{role}@{DOMAIN}", roles=[role])
        secrets[person.email] = TokenFactory(person=person, scopes=scopes).secret
    return secrets


@pytest.fixture
def people(secrets_by_email: dict[str, str]) -> People:
    """The API clients of a new organisation."""
    clients = [
        InProcessApi("http://localhost", secret, email, transport=httpx.MockTransport(send_to_django))
        for email, secret in secrets_by_email.items()
    ]
    return People(*clients)


@pytest.fixture
def make_world(people: People, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[WorldOptions], World]]:
    """A factory for the test's world, which is closed at teardown."""
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    ports, worlds = PortPool(), list[World]()
    for _ in range(PORT_COUNT):
        ports.free_sockets.put(reserve_port())

    def create_world(options: WorldOptions) -> World:
        worlds.append(InProcessWorld(ports, people, options))
        return worlds[-1]

    yield create_world
    for world in worlds:
        world.close()
    while not ports.free_sockets.empty():
        ports.free_sockets.get().close()
