"""A role that can propose, approve or operate a run must be able to read it."""

from __future__ import annotations

import pytest

from apps.accounts.models import Role
from apps.people.roles import changes
from apps.people.roles.pages import list_role_staffing
from apps.portal.monitoring.doctor.organisations import check_configuration
from apps.timeline.audit_log import SYSTEM
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.errors import raises_code
from tests.support.clients import make_api_client, sign_in

READ = ["see", "see_internal"]


@pytest.fixture
def production(team):
    return EnvironmentFactory(service=ServiceFactory(organisation=team, slug="shop", name="Shop"), name="production")


@pytest.fixture
def role(team):
    return changes.create_role(team, name="Client", by=SYSTEM)


def change_role(role, permission_codes, by):
    return changes.change_role(role, name="Customer", duties="", permission_codes=permission_codes, by=by)


@pytest.mark.parametrize("permission", ["approve", "approve_restores", "approve_destruction", "propose", "operate"])
@pytest.mark.parametrize(("read", "is_accepted"), [(["see"], False), (["see_internal"], False), (READ, True)])
def test_api_requires_read_access(ada, role, production, permission, read, is_accepted):
    api, body = make_api_client(ada), {"permissions": [permission, *read]}
    responses = [
        api.post("/api/v1/roles", {"name": "New", **body}, content_type="application/json"),
        api.put("/api/v1/roles/client/grants", {"service": "shop", **body}, content_type="application/json"),
        api.patch("/api/v1/roles/client", body, content_type="application/json"),
    ]
    assert [response.status_code for response in responses] == ([201, 200, 200] if is_accepted else [422] * 3)
    assert role.grants.exists() is is_accepted


def test_forms_show_the_error_at_the_permissions(ada, role, production):
    browser = sign_in(ada)
    data = {"name": "New", "scope": f"service:{production.service_id}", "permission_codes": ["see", "approve"]}
    for path, form in (("additions", "form"), ("client/changes", "role_form"), ("client/grants", "grant_form")):
        response = browser.post(f"/people/roles/{path}/", data)
        assert response.status_code == 422
        assert "read internal notes" in response.context[form].errors["permission_codes"][0]


def test_read_access_in_a_wider_scope_counts_and_cannot_be_removed(ada, role, production):
    change_role(role, ["see"], ada)
    changes.set_grant(role, production.service, permission_codes=["see_internal"], by=ada)
    changes.set_grant(role, production, permission_codes=["approve"], by=ada)
    with raises_code("permission_required"):
        change_role(role, [], ada)
    with raises_code("permission_required"):
        changes.set_grant(role, production.service, permission_codes=[], by=ada)
    with raises_code("permission_required"):
        change_role(role, ["see", "approve"], ada)


def test_change_requested_before_the_upgrade_is_checked_when_approved(ada, role, production):
    arguments = {"role": str(role.pk), "name": "Client", "duties": "", "rights": ["approve"]}
    with raises_code("permission_required"):
        changes.apply_approved_change(ada, arguments)
    with raises_code("permission_required"):
        changes.apply_approved_grant(ada, {**arguments, "place": "environment", "id": str(production.pk)})


def test_existing_role_is_reported_and_can_be_narrowed_or_repaired(ada, role):
    def list_reports():
        [staffing] = [entry for entry in list_role_staffing(ada) if entry.role == role]
        reports = [gap.message for gap in staffing.gaps] + [str(finding) for finding in check_configuration()]
        return [report for report in reports if "read internal notes" in report]

    change_role(role, ["see", "approve", "operate"], SYSTEM)
    assert len(list_reports()) == 2
    with raises_code("permission_required"):
        change_role(role, ["see", "approve", "operate", "propose"], ada)
    change_role(role, ["see", "approve"], ada)
    assert Role.objects.get(pk=role.pk).permission_codes == ["approve", "see"]
    change_role(role, [*READ, "approve"], ada)
    assert list_reports() == []
