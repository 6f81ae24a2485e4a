"""Responders with scoped permissions, and environments that share a connection."""

import pytest
from django.db import DatabaseError, transaction

from apps.accounts.lifecycle import assign_role
from apps.accounts.permissions import clear_permission_cache
from apps.approvals.break_glass.lifecycle import open_use
from apps.approvals.break_glass.rule import SHARED_RESOURCES_MESSAGE, EmergencyAction
from apps.approvals.models import ApprovalRequest
from apps.people.roles import changes
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.approvals.support.break_glass import enable_break_glass, use_break_glass
from tests.deployments.factories import EnvironmentFactory
from tests.errors import raises_code
from tests.support.clients import sign_in


def grant(person, scope):
    """Give the person a new role that may propose in one service or environment, and return it."""
    role = changes.create_role(person.organisation, name=f"Responder {scope.pk}", permission_codes=[], by=SYSTEM)
    changes.set_grant(role, scope, permission_codes=["see", "see_internal", "declare", "propose"], by=SYSTEM)
    assign_role(person, role, by=SYSTEM)
    clear_permission_cache(person)
    return role


def create_responder(*scopes):
    enable_break_glass(scopes[0].organisation)
    person = PersonFactory(organisation=scopes[0].organisation, name="Scoped", roles=[])
    for scope in scopes:
        grant(person, scope)
    return person


def share(environment, role, **fields):
    """Create an environment of another service that uses the same connection."""
    connections = {role: environment.connections.get(role=role).connection}
    return EnvironmentFactory(service__organisation=environment.organisation, connections=connections, **fields)


def assert_refused(approval_request, person):
    """Assert that Python and Postgres each refuse, although the person has an open session."""
    action = EmergencyAction(approval_request.environment, approval_request.incident_id)
    session = open_use(action, by=person, reason="Down")
    assert SHARED_RESOURCES_MESSAGE in sign_in(person).get(f"/approvals/{approval_request.pk}/break-glass/").text
    with raises_code("break_glass_refused"):
        use_break_glass(approval_request, person)
    assert_database_refuses(approval_request, session)


def assert_database_refuses(approval_request, session):
    with pytest.raises(DatabaseError) as error, transaction.atomic():
        ApprovalRequest.objects.filter(pk=approval_request.pk).update(break_glass=session, state="granted")
    assert error.value.__cause__.sqlstate == "RG015"


def restrict_proposing(person, scope):
    """Leave the person, who has one role, able to propose only in one service or environment."""
    role = person.roles.get()
    permission_codes = set(role.permission_codes) - {"propose"}
    changes.change_role(role, name=role.name, duties=role.duties, permission_codes=permission_codes, by=SYSTEM)
    grant(person, scope)
