"""Helpers shared by `steps/test_scripts_and_commands.py` and related tests."""

from __future__ import annotations

import os
from collections.abc import Iterator

import pytest

from apps.accounts.models import Person
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.votes import list_statements
from apps.deployments.models import EnvironmentConnection
from apps.providers.models import Connection
from apps.rollbacks import lifecycle
from apps.rollbacks.models import Rollback
from tests.adapters.support import databases
from tests.adapters.support.databases import get_password, get_user, reset_orders, scratch_database
from tests.adapters.support.relay import Relay
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario

DATABASE_NAME = f"scripts_of_runs_{os.getpid()}"


def attach_connection(scenario: Scenario, role: str, connection: Connection) -> None:
    EnvironmentConnection.objects.create(
        organisation=scenario.organisation, environment=scenario.environment, role=role, connection=connection
    )


def approve_as_cto(scenario: Scenario, rollback: Rollback) -> Rollback:
    """Approve the plan as the CTO, accepting all losses."""
    theo = Person.objects.get(organisation=scenario.organisation, name="Theo")
    approval_request = rollback.approval_request
    lifecycle.vote_on_run(
        rollback,
        Ballot(
            "approve",
            rollback.plan_hash,
            accepts=list_statements(approval_request),
            confirm=approval_request.confirmation_text,
        ),
        by=theo,
    )
    rollback.refresh_from_db()
    return rollback


@pytest.fixture(scope="module")
def scratch_db(django_db_setup: None) -> Iterator[databases.Connection]:
    """A connection to a separate scratch database."""
    with scratch_database(DATABASE_NAME) as db_connection:
        yield db_connection


@pytest.fixture
def db_relay(scenario: Scenario, scratch_db: databases.Connection, monkeypatch: pytest.MonkeyPatch) -> Iterator[Relay]:
    """A TCP relay to the scratch database, connected to the environment, with SQL scripts enabled."""
    reset_orders(scratch_db)
    monkeypatch.setenv("SQL_SCRIPTS", "on")
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    relay = databases.start_relay()
    connection = ConnectionFactory(
        organisation=scenario.organisation,
        provider="sql",
        base_url=f"postgresql://127.0.0.1:{relay.port}/{DATABASE_NAME}",
        settings={"user": get_user(), "tls": "disable"},
        credentials={"password": get_password()},
    )
    attach_connection(scenario, "database", connection)
    yield relay
    relay.close()
