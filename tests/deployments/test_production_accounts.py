"""Tracking of the resources that production uses, through any connection, now or in the past."""

from __future__ import annotations

from typing import Any

import pytest

from apps.accounts.models import Organisation
from apps.deployments.models import Environment
from apps.deployments.production.account_usage import get_roles_reaching_production
from apps.providers.connections import lifecycle as connections
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import sign_in

SHOP, OTHER = "postgres://app:secret@db.example.com/shop", "postgres://app:secret@db.example.com/other"


@pytest.fixture
def team(db: None) -> Organisation:
    """An organisation with nothing yet."""
    return OrganisationFactory()


def create_command_connection(team: Organisation, url: str, place: str) -> Connection:
    """Create a command connection for this database."""
    return ConnectionFactory(
        organisation=team, provider="command", settings={"place": place}, credentials=build_credentials(url)
    )


def build_credentials(url: str) -> dict[str, Any]:
    return {"key": "a-key", "environment": {"DATABASE_URL": url}}


def create_environment(team: Organisation, kind: str, **roles: Connection) -> Environment:
    """Create an environment in a new service."""
    return EnvironmentFactory(service=ServiceFactory(organisation=team), name=kind, kind=kind, connections=roles)


def test_database_still_counts_as_production_after_credentials_change(team: Organisation) -> None:
    production_connection = create_command_connection(team, SHOP, "production")
    # Staging uses the same database as production, under a slightly different URL.
    production = create_environment(team, "production", database=production_connection)
    staging = create_environment(
        team, "staging", database=create_command_connection(team, f"{SHOP}?sslmode=require", "staging")
    )
    assert set(get_roles_reaching_production(staging)) == {"database"}
    connections.replace_credentials(production_connection, by=SYSTEM, credentials=build_credentials(OTHER))
    overlap = get_roles_reaching_production(staging)["database"]
    assert (overlap.environment, overlap.is_past) == (production, True)


def test_pages_warn_when_connection_shares_production_target(team: Organisation) -> None:
    # The factory's default project is prj_1 in team_1. A project given by name may or may not be the same one.
    production_connection = ConnectionFactory(organisation=team, name="Vercel")
    second = ConnectionFactory(organisation=team, name="Try", settings={"project_id": "prj_1", "team_id": "team_1"})
    by_name = ConnectionFactory(organisation=team, name="By name", settings={"project_id": "shop"})
    create_environment(team, "production", hosting=production_connection)
    browser = sign_in(PersonFactory(organisation=team, roles=["technical-lead"]))
    warning = "Targets the same account or project as the production connection “Vercel”."
    # The list warns once for the definite match ("Try") and once for the possible match ("By name").
    html = browser.get("/connections/").content.decode()
    assert (
        html.count(warning),
        html.count("May target the same account or project as the production connection “Vercel”"),
    ) == (1, 1)
    assert warning in browser.get(f"/connections/{second.pk}/").content.decode()
    assert "Check both" in browser.get(f"/connections/{by_name.pk}/").content.decode()
    assert warning not in browser.get(f"/connections/{production_connection.pk}/").content.decode()
