"""The portal knows what production reaches, by whichever connection, and remembers it."""

from __future__ import annotations

from typing import Any

import pytest

from apps.accounts.models import Organisation
from apps.deployments.models import Environment
from apps.deployments.production.reach import reached_by
from apps.providers.connections import lifecycle as connections
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM
from tests.accounts.conftest import sign_in
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory

SHOP, OTHER = "postgres://app:secret@db.example.com/shop", "postgres://app:secret@db.example.com/other"


@pytest.fixture
def team(db: None) -> Organisation:
    """An organisation with nothing yet."""
    return OrganisationFactory()


def commands(team: Organisation, url: str, place: str) -> Connection:
    """Connect commands that work on this database."""
    return ConnectionFactory(
        organisation=team, provider="command", settings={"place": place}, credentials=credentials(url)
    )


def credentials(url: str) -> dict[str, Any]:
    """Return what commands are given."""
    return {"key": "a-key", "environment": {"DATABASE_URL": url}}


def environment(team: Organisation, kind: str, **roles: Connection) -> Environment:
    """Make an environment of a service of its own."""
    return EnvironmentFactory(service=ServiceFactory(organisation=team), name=kind, kind=kind, connections=roles)


def test_a_database_stays_production_when_its_credentials_lead_elsewhere(team: Organisation) -> None:
    known = commands(team, SHOP, "production")
    production = environment(team, "production", database=known)
    staging = environment(team, "staging", database=commands(team, f"{SHOP}?sslmode=require", "staging"))
    assert set(reached_by(staging)) == {"database"}
    connections.replace_credentials(known, by=SYSTEM, credentials=credentials(OTHER))
    found = reached_by(staging)["database"]
    assert (found.environment, found.once) == (production, True)


def test_the_pages_say_where_a_second_connection_leads(team: Organisation) -> None:
    known = ConnectionFactory(organisation=team, name="Vercel")
    second = ConnectionFactory(organisation=team, name="Try", settings={"project_id": "prj_1", "team_id": "team_1"})
    by_name = ConnectionFactory(organisation=team, name="By name", settings={"project_id": "shop"})
    environment(team, "production", hosting=known)
    browser = sign_in(PersonFactory(organisation=team, roles=["technical-lead"]))
    same = "Leads to the same account or project as “Vercel”, used in production."
    listed = browser.get("/connections/").content.decode()
    assert (listed.count(same), listed.count("May lead to the same account or project as “Vercel”")) == (1, 1)
    assert same in browser.get(f"/connections/{second.pk}/").content.decode()
    assert "Check both" in browser.get(f"/connections/{by_name.pk}/").content.decode()
    assert same not in browser.get(f"/connections/{known.pk}/").content.decode()
