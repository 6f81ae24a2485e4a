"""Approval rule pages and API: permissions, validation and reauthentication."""

from __future__ import annotations

import json
from typing import Any

import pytest
from django.test import Client

from apps.approvals.models import Rule
from apps.approvals.rule_lifecycle import create_rule
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

RESTORES = {"name": "Restores", "impacts": ["restore"], "all_of": ["cto"]}


@pytest.fixture
@shared_rows()
def team(db: None) -> Any:
    return OrganisationFactory()


@pytest.fixture
@shared_rows()
def ada(team: Any) -> Any:
    """An administrator."""
    return PersonFactory(organisation=team, name="Ada", roles=["admin"])


@pytest.fixture
def priya(team: Any) -> Any:
    """An incident commander, who is not an administrator."""
    return PersonFactory(organisation=team, name="Priya", roles=["incident-commander"])


@pytest.fixture
def portal(team: Any) -> Any:
    """The production environment of the service "portal"."""
    return EnvironmentFactory(service=ServiceFactory(organisation=team, slug="portal"))


def post(client: Client, path: str, body: Any) -> Any:
    """POST JSON to a path under /api/v1."""
    return client.post(f"/api/v1{path}", json.dumps(body), content_type="application/json")


def test_admin_creates_edits_and_retires_rule(ada: Any, portal: Any) -> None:
    browser = sign_in(ada)
    form_data = {
        "name": "Two in production",
        "kinds": ["rollback.start"],
        "severities": ["P0"],
        "scope": "portal/production",
        "any_of": ["cto", "founder"],
        "needed": "2",
        "escalation_policy": "5: cto\n10: founder, cto",
        "due_minutes": "5",
        "accept_lockout": "on",  # no one has these roles
    }
    response = browser.post("/rules/additions/", form_data, follow=True)
    assert "Rule “Two in production” created." in response.content.decode()
    rule = Rule.objects.get(name="Two in production")
    assert (rule.environment, rule.required_approvers) == (
        portal,
        {"all_of": [], "any_of": ["cto", "founder"], "needed": 2},
    )
    assert rule.escalation_policy == [{"minutes": 5, "roles": ["cto"]}, {"minutes": 10, "roles": ["founder", "cto"]}]
    page = browser.get(f"/rules/{rule.pk}/").content.decode()
    assert "5: cto\n10: founder, cto" in page
    browser.post(f"/rules/{rule.pk}/changes/", {**form_data, "needed": "1"})
    rule.refresh_from_db()
    assert rule.required_approvers["needed"] == 1
    response = browser.post(f"/rules/{rule.pk}/retirement/", follow=True)
    assert "Rule “Two in production” retired." in response.content.decode()
    assert browser.get(f"/rules/{rule.pk}/").status_code == 404


def test_stale_sign_in_requires_reauthentication(ada: Any, settings: Any) -> None:
    settings.ACCOUNT_REAUTHENTICATION_TIMEOUT = 0
    browser = sign_in(ada)
    response = browser.post("/rules/additions/", {"name": "Mine", "all_of": ["cto"]})
    assert response.status_code == 302
    assert "/reauthenticate/" in response["Location"]
    assert not Rule.objects.exists()


def test_invalid_input_shows_field_error(ada: Any) -> None:
    browser = sign_in(ada)
    response = browser.post("/rules/additions/", {"name": "Mine", "needed": "2"})
    assert response.status_code == 422
    assert "Select the “any of” roles" in response.content.decode()
    response = browser.post("/rules/additions/", {"name": "Mine", "escalation_policy": "soon"})
    assert "Use the format “minutes: roles” on each line" in response.content.decode()


def test_non_admin_can_read_but_not_change_rules(team: Any, ada: Any, priya: Any) -> None:
    rule = create_rule(team, by=ada, rule_input=RESTORES)
    browser = sign_in(priya)
    page = browser.get("/rules/").content.decode()
    assert "Restores" in page
    assert "New rule" not in page
    assert "You do not have permission to manage" in page
    for path in ("/rules/additions/", f"/rules/{rule.pk}/changes/", f"/rules/{rule.pk}/retirement/"):
        assert browser.post(path, {"name": "Mine"}).status_code == 403
    stakeholder_browser = sign_in(PersonFactory(organisation=team, roles=["stakeholder"]))
    assert stakeholder_browser.get("/rules/").status_code == 403
    assert stakeholder_browser.get("/eligible-approvers/").status_code == 403


def test_only_equally_strict_rules_conflict(team: Any, ada: Any, priya: Any) -> None:
    browser = sign_in(priya)
    for name, roles, has_conflicts in [("A", ["cto"], False), ("B", [], False), ("C", ["admin"], True)]:
        create_rule(team, by=SYSTEM, rule_input={"name": name, "severities": ["P1"], "all_of": roles})
        assert browser.get("/rules/").context["has_conflicts"] is has_conflicts


def test_overlapping_rules_are_listed(team: Any, ada: Any, priya: Any) -> None:
    create_rule(team, by=SYSTEM, rule_input=RESTORES)
    create_rule(team, by=SYSTEM, rule_input={"name": "P0 starts at once", "severities": ["P0"]})
    page = sign_in(priya).get("/rules/").content.decode()
    assert "Overlapping rules" in page
    assert "“Restores” takes precedence." in page
    conflicts = {
        entry["name"]: entry["conflicts"] for entry in make_api_client(priya).get("/api/v1/rules").json()["items"]
    }
    assert [entry["deciding_rule"] for entry in conflicts["P0 starts at once"]] == ["Restores"]


def test_api_creates_edits_and_retires_rule(team: Any, ada: Any, portal: Any) -> None:
    client = make_api_client(ada)
    create_response = post(client, "/rules", {**RESTORES, "service": "portal", "environment": "production"})
    assert create_response.status_code == 201, create_response.content
    rule = create_response.json()
    assert (rule["all_of"], rule["service"], rule["environment"]) == (["cto"], "portal", "production")
    assert "CTO must approve." in rule["description"]
    change_response = post(client, f"/rules/{rule['id']}/changes", {**RESTORES, "any_of": ["founder"]})
    assert change_response.json()["any_of"] == ["founder"]
    # Only write responses include "waits_for", the pending approvals.
    assert client.get(f"/api/v1/rules/{rule['id']}").json() == {
        k: v for k, v in change_response.json().items() if k != "waits_for"
    }
    retire_response = post(client, f"/rules/{rule['id']}/retirement", {})
    assert retire_response.json()["active"] is False
    assert post(client, f"/rules/{rule['id']}/retirement", {}).status_code == 409
    assert client.get("/api/v1/rules?active=true").json()["items"] == []


@pytest.mark.parametrize(
    ("body", "status", "code"),
    [
        ({"name": "x", "kinds": ["no.such"]}, 422, "invalid"),
        ({"name": "x", "all_of": ["no-such-role"]}, 422, "unknown_reference"),
        ({"name": "x", "service": "theirs"}, 422, "unknown_reference"),
        ({"name": "x", "severities": ["P7"]}, 422, "invalid"),
        ({"name": "x", "active": False}, 422, "invalid"),
        ({"name": "x", "organisation": "other"}, 422, "invalid"),
        ({}, 422, "invalid"),
    ],
)
def test_api_rejects_invalid_rule(ada: Any, body: Any, status: int, code: str) -> None:
    ServiceFactory(organisation=OrganisationFactory(), slug="theirs")
    response = post(make_api_client(ada), "/rules", body)
    assert (response.status_code, response.json()["code"]) == (status, code)


def test_api_enforces_scopes_permissions_and_tenant_isolation(team: Any, ada: Any, priya: Any) -> None:
    """Rejected in turn: a token without the admin scope, a non-admin, and another organisation's admin."""
    rule = create_rule(team, by=ada, rule_input=RESTORES)
    body = {**RESTORES, "name": "Another"}
    assert post(make_api_client(ada, "read", "write", "approve"), "/rules", body).status_code == 403
    assert post(make_api_client(priya), "/rules", body).status_code == 403
    assert post(make_api_client(priya), f"/rules/{rule.pk}/retirement", {}).status_code == 403
    stranger = PersonFactory(organisation=OrganisationFactory(), roles=["admin"])
    foreign = make_api_client(stranger).get(f"/api/v1/rules/{rule.pk}")
    missing = make_api_client(stranger).get("/api/v1/rules/0195f0a0-0000-7000-8000-000000000000")
    assert (foreign.status_code, foreign.content) == (404, missing.content)
    assert make_api_client(stranger).get("/api/v1/rules").json()["items"] == []


def test_api_saves_every_field_of_a_rule(ada: Any) -> None:
    fields = {
        "name": "Outages",
        "reason": "Delay costs more than a rollback.",
        "all_of": ["cto"],
        "escalation_policy": [{"minutes": 5, "roles": ["founder"]}],
        "notify_afterwards": ["founder"],
        "acknowledgement_minutes": 15,
    }
    rule = post(make_api_client(ada), "/rules", fields).json()
    assert {name: rule[name] for name in fields} == fields
    assert not rule.keys() & {"because", "ladder", "told_after", "told_within_minutes"}


def test_api_rejects_the_stored_name_of_a_field(ada: Any) -> None:
    response = post(make_api_client(ada), "/rules", {"name": "Outages", "all_of": ["cto"], "told_after": ["founder"]})
    assert (response.status_code, response.json()["field"]) == (422, "told_after")
