"""An environment whose database is a scratch database on the test server, read through the SQL adapter."""

from __future__ import annotations

import os
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone

from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.votes import vote_on_request
from apps.databases import reading
from apps.deployments.models import Deployment, Environment
from apps.deployments.services import lifecycle
from apps.incidents import lifecycle as incidents
from apps.incidents.models import Incident
from apps.releases.tracking.host_polling import poll_host_now
from apps.rollbacks.planning.schema_compatibility import assess_target
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.adapters.conftest import allow_loopback
from tests.adapters.support import databases
from tests.adapters.support.relay import Relay
from tests.db_snapshots import shared_rows
from tests.deployments.conftest import _fast_password_hasher
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.providers.factories import ConnectionFactory

__all__ = ["_fast_password_hasher", "allow_loopback"]

DATABASE_NAME = f"schema_snapshots_{os.getpid()}"
DROP_NOTE = "ALTER TABLE orders DROP COLUMN note"
ADD_COUPON = "ALTER TABLE orders ADD COLUMN coupon text"
REQUIRE_CURRENCY = (
    "ALTER TABLE orders ADD COLUMN currency text NOT NULL DEFAULT 'EUR'; ALTER TABLE orders ALTER currency DROP DEFAULT"
)


@dataclass
class Postgres:
    """The application's database, and the relay through which the portal reaches it."""

    connection: Any
    relay: Relay

    def migrate(self, sql):
        self.connection.execute(sql)

    def get_connection_fields(self, database=DATABASE_NAME):
        return {
            "provider": "sql",
            "base_url": f"postgresql://127.0.0.1:{self.relay.port}/{database}",
            "settings": {"user": databases.get_user(), "tls": "disable"},
            "credentials": {"password": databases.get_password()},
        }

    def connect(self, environment, role="data", database=DATABASE_NAME):
        connection = ConnectionFactory(organisation=environment.organisation, **self.get_connection_fields(database))
        lifecycle.change_environment(environment, by=SYSTEM, connections={role: connection})
        return connection

    def disconnect(self):
        """Drop each of the portal's connections when it sends the catalogue query."""
        self.relay.deliver = False
        self.relay.cut_at = b"pg_attribute"

    def reconnect(self):
        self.relay.cut_at = b""
        self.relay.swallowing.clear()


@dataclass
class Shop:
    """An environment without a hosting provider, so each registered release is live."""

    environment: Environment

    def release(self, version, **fields):
        """Register a release, and let the worker react."""
        deployment = DeploymentFactory(environment=self.environment, version=version, **fields)
        reading.read_due()
        return deployment

    def read(self):
        reading.read_now(self.environment)

    def assess(self, target):
        environment = Environment.objects.get(pk=self.environment.pk)
        return assess_target(Deployment.objects.get(pk=target.pk), environment.live)

    def declare_incident(self):
        organisation = self.environment.organisation
        commander = PersonFactory(organisation=organisation, roles=["incident-commander"])
        return incidents.declare(
            organisation,
            by=commander,
            title="Checkout fails",
            severity="P1",
            service=self.environment.service,
            environment=self.environment,
        )


def approve_pending_change(person):
    approval_request = ApprovalRequest.objects.get(kind="control.change", state="open")
    vote_on_request(approval_request, Ballot("approve", approval_request.content_hash), by=person)


def list_breaking_names(verdict):
    return [assessed.change.name for assessed in verdict.breaking_changes]


@pytest.fixture(scope="module")
def scratch_connection(django_db_setup):
    with databases.scratch_database(DATABASE_NAME) as connection:
        yield connection


@pytest.fixture
def postgres(transactional_db, scratch_connection, allow_loopback):
    databases.reset_orders(scratch_connection)
    relay = databases.start_relay()
    yield Postgres(scratch_connection, relay)
    relay.close()


@pytest.fixture
@shared_rows()
def unconnected_shop(transactional_db):
    return Shop(EnvironmentFactory())


@pytest.fixture
def shop(unconnected_shop, postgres):
    postgres.connect(unconnected_shop.environment)
    return unconnected_shop


@pytest.fixture
def release_with(scenario, postgres):
    """Return a function that migrates the database and releases the successor of v2.31.0."""

    def release(sql, role="data"):
        postgres.connect(scenario.environment, role)
        reading.read_due()
        postgres.migrate(sql)
        scenario.outside.run_action("vercel", "push", project="prj_portal", version="v2.32.0")
        scenario.outside.advance(300)
        assert poll_host_now(scenario.environment).live != scenario.bad
        reading.read_due()
        scenario.incident = Incident.objects.get(pk=scenario.incident.pk)

    return release


@pytest.fixture
def advance(monkeypatch):
    """Return a function that moves the clock by which releases and snapshots are dated."""

    def advance_clock(minutes):
        previous_now = timezone.now
        monkeypatch.setattr(timezone, "now", lambda: previous_now() + timedelta(minutes=minutes))

    return advance_clock
