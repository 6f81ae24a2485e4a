"""A new connection's page leads to schema warnings, and never replaces another connection."""

import pytest
from django.urls import reverse

from apps.databases import setup
from apps.databases.evidence import list_databases
from apps.deployments.services.lifecycle import change_environment
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import sign_in

FIELDS = {
    "neon": {"settings": {"project_id": "shiny-wind-028834"}, "credentials": {"api_key": "napi_test"}},
    "supabase": {"settings": {"project_ref": "a" * 20}, "credentials": {"access_token": "sbp_test"}},
    "sql": {
        "base_url": "postgresql://127.0.0.1/shop",
        "settings": {"user": "rollback_portal"},
        "credentials": {"password": "test-password"},
    },
}


@pytest.fixture
def environment(db, allow_loopback):
    return EnvironmentFactory()


@pytest.fixture
def admin(environment):
    return sign_in(PersonFactory(organisation=environment.organisation, roles=["admin"]))


def connect(environment, provider):
    return ConnectionFactory(organisation=environment.organisation, provider=provider, **FIELDS[provider])


def has_offer(admin, connection):
    return 'id="schema-warnings"' in admin.get(reverse("providers:connection", args=[connection.pk])).text


def enable(admin, connection, environment):
    return admin.post(reverse("schema:enable_warnings", args=[connection.pk]), {"environment": environment.pk})


def test_supabase_fills_only_a_vacant_role(environment, admin):
    first, second = connect(environment, "supabase"), connect(environment, "supabase")
    assert has_offer(admin, first)
    assert enable(admin, first, environment).status_code == 302
    assert not has_offer(admin, first)
    assert not has_offer(admin, second)
    assert enable(admin, second, environment).status_code == 409
    assert [database.connection for database in list_databases(environment.pk)] == [first]


def test_neon_leads_to_a_read_only_connection_and_keeps_its_role(environment, admin):
    neon = connect(environment, "neon")
    assert has_offer(admin, neon)
    assert enable(admin, neon, environment).status_code == 409
    change_environment(environment, by=SYSTEM, connections={"database": neon})
    assert (
        reverse("providers:create_connection", args=["sql"]) in admin.get(setup.find_setup_step(environment).url).text
    )
    sql = connect(environment, "sql")
    enable(admin, sql, environment)
    assert dict(environment.connections.values_list("role", "connection")) == {"database": neon.pk, "data": sql.pk}
    assert not has_offer(admin, neon)
