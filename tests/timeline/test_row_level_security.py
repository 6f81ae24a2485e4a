"""Postgres row-level security is the second layer of tenant isolation, behind the application's filters."""

from __future__ import annotations

import re
from typing import Any
from uuid import uuid4

import psycopg
import pytest
from allauth.mfa.models import Authenticator
from django.db import IntegrityError, ProgrammingError, connection, transaction
from django.test import Client

from apps.accounts.authentication.sessions import list_active_people
from apps.accounts.models import Organisation, Person
from apps.core.exceptions import ApplicationError
from apps.incidents.models import Incident
from apps.people.sign_in import mfa
from apps.timeline import migration_operations
from apps.timeline.isolation import row_security
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.conventions.support.catalogue import get_project_tables
from tests.deployments.factories import EnvironmentFactory
from tests.incidents.factories import IncidentFactory


@pytest.fixture
def two_incidents(db: None) -> tuple[Incident, Incident]:
    """An incident in each of two organisations."""
    return IncidentFactory(), IncidentFactory()


def get_tenant_setting() -> str:
    """Return the organisation ID that row-level security currently applies, or "" if none is set."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT current_setting('app.organisation', true)")
        return cursor.fetchone()[0] or ""


def test_every_tenant_table_has_row_level_security(db: None) -> None:
    with connection.cursor() as cursor:
        cursor.execute(migration_operations.UNPROTECTED_TABLES_SQL)
        assert cursor.fetchall() == [], "Add EnableRowLevelSecurity() to the migration that adds the table."
        cursor.execute("SELECT relname::text FROM pg_class WHERE relrowsecurity")
        protected_tables = {name for (name,) in cursor.fetchall()}
    assert protected_tables >= {name for name, is_tenant_scoped in get_project_tables().items() if is_tenant_scoped}


def test_unfiltered_query_sees_only_current_tenant(two_incidents: tuple[Incident, Incident]) -> None:
    own_row, foreign_row = two_incidents
    row_security.set_tenant(own_row.organisation_id)
    assert list(Incident.objects.all()) == [own_row]
    assert not Incident.objects.filter(pk=foreign_row.pk).exists()
    assert Incident.objects.filter(pk=foreign_row.pk).update(title="Mine now") == 0
    assert {event.organisation_id for event in Event.objects.all()} <= {own_row.organisation_id}
    row_security.clear_tenant()
    assert Incident.objects.count() == 2


def test_planner_estimates_that_policy_matches_nearly_all_rows(db: None) -> None:
    """An underestimate compounds with each join, until a sequential scan looks cheaper than an index."""
    # 1,000 synthetic rows; the planner must expect at least 99% of them to pass the policy.
    rows = f"unnest(array_fill('{uuid4()}'::uuid, ARRAY[1000])) AS found (organisation_id)"
    with connection.cursor() as cursor:
        cursor.execute(f"EXPLAIN SELECT FROM {rows} WHERE {migration_operations.POLICY_SQL}")
        (plan,) = cursor.fetchone()
    assert int(re.search(r"rows=(\d+)", plan)[1]) >= 990


def test_writes_for_another_tenant_are_rejected(two_incidents: tuple[Incident, Incident]) -> None:
    own_row, foreign_row = two_incidents
    row_security.set_tenant(own_row.organisation_id)
    with pytest.raises(ProgrammingError, match="row-level security"), transaction.atomic():
        IncidentFactory(environment=foreign_row.environment)
    with pytest.raises((ProgrammingError, IntegrityError)), transaction.atomic():
        Incident.objects.filter(pk=own_row.pk).update(organisation=foreign_row.organisation)
    row_security.clear_tenant()


def test_bypass_is_temporary_and_restored_after_error(two_incidents: tuple[Incident, Incident]) -> None:
    own_row, _ = two_incidents
    row_security.set_tenant(own_row.organisation_id)
    with row_security.unrestricted():
        assert Incident.objects.count() == 2
    assert Incident.objects.count() == 1
    with (
        pytest.raises(ProgrammingError),
        transaction.atomic(),
        row_security.unrestricted(),
        connection.cursor() as cursor,
    ):
        cursor.execute("SELECT nonsense")
    assert get_tenant_setting() == str(own_row.organisation_id), "the tenant is restored after an error"
    assert Incident.objects.count() == 1
    row_security.clear_tenant()
    assert get_tenant_setting() == ""


def test_request_sets_and_clears_tenant(two_incidents: tuple[Incident, Incident]) -> None:
    tenant_ids: list[str] = []

    def capture_tenant(execute: Any, sql: str, params: Any, many: bool, context: Any) -> Any:
        """Record the connection's current tenant ID for each query on the incidents table."""
        result = execute(sql, params, many, context)
        if "incidents_incident" in sql:
            tenant_ids.append(context["connection"].connection.tenant_id)
        return result

    person = PersonFactory(organisation=two_incidents[0].organisation, roles=("incident-commander",))
    client = Client()
    client.force_login(person.user)
    with connection.execute_wrapper(capture_tenant):
        assert client.get("/incidents/").status_code == 200
    assert tenant_ids
    assert set(tenant_ids) == {str(person.organisation_id)}
    assert get_tenant_setting() == ""


def test_global_freeze_applies_to_all_tenants(db: None) -> None:
    own_row, foreign_row = EnvironmentFactory(), EnvironmentFactory()
    from apps.deployments.freezes.lifecycle import freeze_all
    from apps.deployments.models import FreezeSwitch

    for environment in (own_row, foreign_row):
        FreezeSwitch.objects.get_or_create(organisation_id=environment.organisation_id, environment=environment)
    row_security.set_tenant(own_row.organisation_id)
    person = PersonFactory(organisation=own_row.organisation)
    freeze_all(own_row.organisation, by=person, stops="rollbacks", reason="Global outage")
    row_security.clear_tenant()
    assert set(FreezeSwitch.objects.values_list("frozen", flat=True)) == {True}
    assert Organisation.objects.count() == 2


def test_tenant_is_cleared_when_connection_returns_to_pool(db: None) -> None:
    with psycopg.connect(_build_conninfo(), autocommit=True) as pg_connection:
        pg_connection.execute(
            "SELECT set_config('app.organisation', %s, false)", ["00000000-0000-0000-0000-000000000001"]
        )
        pg_connection.tenant_id = "00000000-0000-0000-0000-000000000001"  # type: ignore[attr-defined]
        row_security.reset_pooled_connection(pg_connection)
        assert pg_connection.execute("SELECT current_setting('app.organisation', true)").fetchone() == ("",)
        assert pg_connection.info.transaction_status == psycopg.pq.TransactionStatus.IDLE


def _build_conninfo() -> str:
    params = {key: value for key, value in connection.get_connection_params().items() if key in CONNINFO_KEYS and value}
    return psycopg.conninfo.make_conninfo(**params)


CONNINFO_KEYS = {"dbname", "user", "password", "host", "port"}


def test_clearing_tenant_tolerates_lost_connection(transactional_db: None) -> None:
    incident = IncidentFactory()
    row_security.set_tenant(incident.organisation_id)
    connection.connection.close()
    row_security.clear_tenant()
    assert Incident.objects.count() == 1, "the query runs on a new connection"
    assert get_tenant_setting() == ""


def test_account_memberships_are_visible_across_tenants(db: None) -> None:
    local_person, foreign_person = PersonFactory(roles=["admin"]), PersonFactory()
    # One user account belongs to both organisations.
    Person.objects.filter(pk=foreign_person.pk).update(user=local_person.user)
    Authenticator.objects.create(user=local_person.user, type=Authenticator.Type.TOTP, data={})
    row_security.set_tenant(local_person.organisation_id)
    assert {person.pk for person in list_active_people(local_person.user)} == {local_person.pk, foreign_person.pk}
    # Resetting 2FA must notice the other membership, although row-level security hides it.
    with pytest.raises(ApplicationError, match="other organisations"):
        mfa.reset_factors(local_person, by=local_person)
    assert get_tenant_setting() == str(local_person.organisation_id)
    row_security.clear_tenant()
