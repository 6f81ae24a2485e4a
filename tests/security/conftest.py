"""Security test fixtures: organisations that are built once per module and rolled back at its end."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Any

import pytest
from django.db import connections, transaction
from django.test.utils import override_settings

from apps.accounts.permission_codes import SEE
from apps.rollbacks.groups import proposals as group_proposals
from apps.web.rest_api.bearer import SERVICE_PERMISSIONS_BY_SCOPE
from tests.accounts.factories import TokenFactory
from tests.security import world
from tests.security.actors import SCOPES, Actor
from tests.security.world import ALL_PERMISSIONS, PERSONAS, Tenant

LONG_REAUTH_SETTINGS = {"ACCOUNT_REAUTHENTICATION_TIMEOUT": 86_400}  # seconds; sign-ins always count as recent

# An allowed token has a single scope and a denied token has all the others, which keeps the number of cases small.
TOKEN_SCOPES = {
    **{f"only {scope}": frozenset({scope}) for scope in SCOPES},
    **{f"all but {scope}": frozenset(SCOPES) - {scope} for scope in SCOPES if scope != "read"},
    "every scope": frozenset(SCOPES),
}


@pytest.fixture(autouse=True)
def _plan_groups_in_this_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    """Other threads would not see the tenants, whose transaction is never committed."""

    def plan(planners: Any) -> list[group_proposals.MemberDraft]:
        return [group_proposals.MemberDraft(stage, *planner()) for stage, _, planner in planners]

    monkeypatch.setattr(group_proposals, "_plan_concurrently", plan)


@pytest.fixture(scope="module")
def tenant(django_db_setup: None, django_db_blocker: Any) -> Iterator[Tenant]:
    """The organisation under test."""
    os.environ["OUTBOUND_ALLOW"] = "127.0.0.0/8"
    db_connection: Any = connections["default"]
    db_connection.close = lambda: None  # streams close their connection, but all data here is in one transaction
    try:
        with django_db_blocker.unblock(), transaction.atomic(), override_settings(**LONG_REAUTH_SETTINGS):
            with connections["default"].cursor() as cursor:  # keep the transaction open on a slow machine
                cursor.execute("SET LOCAL idle_in_transaction_session_timeout = 0")
            yield world.build_tenant("harbour")
            transaction.set_rollback(True)
    finally:
        del db_connection.close
        del os.environ["OUTBOUND_ALLOW"]


@pytest.fixture(scope="module")
def tenants(tenant: Tenant) -> tuple[Tenant, Tenant]:
    """The organisation under test and a foreign one, in the same transaction."""
    return tenant, world.build_tenant("elsewhere")


@pytest.fixture(scope="module")
def session_actors(tenant: Tenant) -> dict[str, Actor]:
    """Actors with a browser session, keyed by role."""
    return {
        role: Actor(role, tenant.sessions[role], {}, tenant.get_object_ids(role), permissions)
        for role, permissions in PERSONAS.items()
    }


@pytest.fixture(scope="module")
def token_actors(tenant: Tenant) -> dict[str, Actor]:
    """Actors with a full-scope token for each role, plus personal and service tokens with fewer scopes."""
    actors = {
        role: Actor(role, "", tenant.tokens[role].header, tenant.get_object_ids(role), permissions)
        for role, permissions in PERSONAS.items()
    }
    all_roles_person = tenant.people["everything"]
    for name, scopes in TOKEN_SCOPES.items():
        personal_token = TokenFactory(person=all_roles_person, scopes=sorted(scopes))
        service_token = TokenFactory(person=None, organisation=tenant.organisation, scopes=sorted(scopes))
        resources = tenant.get_object_ids("everything")
        actors[name] = Actor("everything", "", personal_token.header, resources, ALL_PERMISSIONS, scopes)
        # Every service token has organisation-wide visibility, whatever its scopes.
        service_permissions = {SEE}.union(*(SERVICE_PERMISSIONS_BY_SCOPE.get(scope, set()) for scope in scopes))
        actors[f"service {name}"] = Actor(
            "service", "", service_token.header, resources, frozenset(service_permissions), scopes, is_service=True
        )
    return actors
