"""Fixtures of the acceptance tests: one running instance with users, playbooks and a factory for worlds."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from tests.acceptance.client import PortalApi
from tests.acceptance.instance import PortalInstance, build_token_command, running_portal
from tests.acceptance.other_organisation import OtherOrganisation
from tests.acceptance.playbooks import PLAYBOOKS, publish_playbook
from tests.acceptance.world import People, World, WorldOptions

PORT_POOL_SIZE = 300  # six per world; reused last, so late requests do not reach another world's servers
DOMAIN = "acceptance.example"


@pytest.fixture(scope="package")
def portal() -> Iterator[PortalInstance]:
    """A freshly started, empty portal instance."""
    with running_portal(PORT_POOL_SIZE) as instance:
        yield instance


@pytest.fixture(scope="package")
def api_clients(portal: PortalInstance) -> dict[str, PortalApi]:
    """API clients by email: two organisations with a person per role, created with the documented commands."""
    # email -> (organisation, roles, token scopes)
    people = {f"{role}@{DOMAIN}": ("acme", [role], scopes) for role, scopes in SCOPES_BY_ROLE.items()}
    people["commander@rival.example"] = ("rival", ["incident-commander", "reliability-partner", "admin"], ALL_SCOPES)
    admins = {f"admin@{DOMAIN}": ("acme", ["read", "write", "admin"]), "admin@rival.example": ("rival", ALL_SCOPES)}
    setup_commands = [
        ("organisation", "create", slug, "--name", slug.title(), "--admin", admin)
        for admin, (slug, _) in admins.items()
    ]
    for email, (slug, roles, _) in people.items():
        name = email.partition("@")[0].replace("-", " ").title()
        setup_commands.append(("person", "create", email, "--organisation", slug, "--name", name, "--role", *roles))
    token_owners = admins | {email: (slug, scopes) for email, (slug, _, scopes) in people.items()}
    # Each spec is (client name, email, organisation, scopes); "reader" is a second token with no scopes given.
    token_specs = [(email, email, *token_args) for email, token_args in token_owners.items()]
    token_specs.append(("reader", f"incident-commander@{DOMAIN}", "acme", []))
    # There is one output per command, so the token secrets follow the output of the setup commands.
    outputs = portal.run_commands(
        *setup_commands, *(build_token_command(*token_args) for _, *token_args in token_specs)
    )
    return {
        name: portal.make_client(name, secret)
        for (name, *_), secret in zip(token_specs, outputs[len(setup_commands) :], strict=True)
    }


@pytest.fixture(scope="package")
def people(api_clients: dict[str, PortalApi]) -> People:
    """The API clients of the organisation under test."""
    return People(*(api_clients[f"{role}@{DOMAIN}"] for role in ("admin", *SCOPES_BY_ROLE)))


ALL_SCOPES = ["read", "write", "approve", "admin"]
SCOPES_BY_ROLE = {
    "incident-commander": ALL_SCOPES,
    "founder": ALL_SCOPES,
    "client-success-lead": ["read", "write", "approve"],
    "technical-lead": ALL_SCOPES,
    "reliability-partner": ALL_SCOPES,
    "stakeholder": ["read", "write"],
}


@pytest.fixture(scope="package")
def other_organisation(api_clients: dict[str, PortalApi]) -> OtherOrganisation:
    """The second organisation, whose commander has every permission in it."""
    return OtherOrganisation(api_clients["admin@rival.example"], api_clients["commander@rival.example"])


@pytest.fixture(scope="package")
def playbooks(people: People) -> dict[str, dict[str, Any]]:
    """All test playbooks, published, by slug."""
    return {slug: publish_playbook(people.reliability_partner, slug) for slug in PLAYBOOKS}


@pytest.fixture(scope="package")
def make_world(
    portal: PortalInstance, people: People, playbooks: dict[str, dict[str, Any]]
) -> Iterator[Callable[[WorldOptions], World]]:
    """A factory for worlds, which are closed at teardown."""
    worlds: list[World] = []

    def create_world(options: WorldOptions) -> World:
        worlds.append(World(portal, people, options))
        return worlds[-1]

    yield create_world
    for world in worlds:
        world.close()


@pytest.fixture
def world(make_world: Callable[[WorldOptions], World]) -> Iterator[World]:
    """A world for one test, with the hosting and flags providers connected."""
    world = make_world(WorldOptions()).prepare("hosting", "flags")
    yield world
    world.close()


@pytest.fixture(scope="package")
def pending_rollback(make_world: Callable[[WorldOptions], World]) -> tuple[World, dict[str, Any]]:
    """A fully connected world and a rollback awaiting approval, shared by tests whose requests are rejected."""
    world = make_world(WorldOptions()).prepare()
    return world, world.propose("only-hosting")


@pytest.fixture(scope="package")
def finished_rollback(make_world: Callable[[WorldOptions], World]) -> tuple[World, dict[str, Any]]:
    """A world and its succeeded rollback, shared by tests that inspect the outcome."""
    world = make_world(WorldOptions()).prepare("flags")
    return world, world.people.commander.wait_for_rollback(world.start("with-checklist"))
