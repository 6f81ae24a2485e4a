"""Connections API: credentials are write-only."""

from typing import Any

import pytest
from django.test import Client

from apps.accounts.models import Organisation
from apps.providers.models import Connection
from rollback_portal.simulators import Simulators
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.providers.factories import ConnectionFactory
from tests.providers.support.connection_api import post
from tests.support.clients import make_api_client

pytestmark = pytest.mark.usefixtures("allow_loopback")

SECRET = "token-that-nobody-may-see"
CONNECTION_PAYLOAD = {
    "name": "Vercel portal",
    "provider": "vercel",
    "settings": {"project_id": "prj_1"},
    "credentials": {"token": SECRET},
}


@pytest.fixture
def team(db: None, settings: Any) -> Organisation:
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
    return OrganisationFactory()


@pytest.fixture
def admin(team: Organisation) -> Client:
    return make_api_client(PersonFactory(organisation=team, roles=["admin"]))


def test_provider_list_describes_fields_and_actions(admin: Client) -> None:
    items = admin.get("/api/v1/providers").json()["items"]

    providers = {provider["slug"]: provider for provider in items}
    assert {"vercel", "launchdarkly", "upstash", "slack", "pagerduty", "http"} <= set(providers)
    vercel = providers["vercel"]
    assert [field["name"] for field in vercel["settings"]] == ["project_id", "team_id"]
    assert [field["name"] for field in vercel["credentials"]] == ["token", "webhook_secret"]
    rollback = next(action for action in vercel["actions"] if action["name"] == "rollback")
    # "class" is the action's idempotency class.
    assert (rollback["class"], rollback["risk"]) == ("A", "disruptive")
    assert rollback["params"]["deployment"]["required"] is True


def test_credentials_are_never_returned(admin: Client) -> None:
    create_response = post(admin, "/connections", CONNECTION_PAYLOAD)
    assert create_response.status_code == 201, create_response.content
    detail_response = admin.get(f"/api/v1/connections/{create_response.json()['id']}")
    list_response = admin.get("/api/v1/connections")

    assert all(
        SECRET not in response.content.decode() for response in (create_response, detail_response, list_response)
    )
    assert detail_response.json()["settings"] == {"project_id": "prj_1"}
    # None: the connection has not been checked yet.
    assert detail_response.json()["check"]["ok"] is None
    assert list_response.json()["items"] == [detail_response.json()]


@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({"provider": "nowhere"}, "provider"),
        ({"settings": {}}, "settings.project_id"),
        ({"settings": {"project_id": "p", "colour": "red"}}, "settings.colour"),
        ({"credentials": {"token": 1}}, "credentials.token"),
        ({"base_url": "http://10.0.0.1"}, "base_url"),
        ({"organisation": "other"}, "organisation"),
        ({"name": ""}, "name"),
    ],
)
def test_invalid_input_returns_422_with_field_name(admin: Client, change: dict[str, Any], field: str) -> None:
    response = post(admin, "/connections", {**CONNECTION_PAYLOAD, **change})

    assert (response.status_code, response.json()["field"]) == (422, field)
    assert SECRET not in response.content.decode()


def test_duplicate_name_returns_409(admin: Client) -> None:
    post(admin, "/connections", CONNECTION_PAYLOAD)

    assert post(admin, "/connections", CONNECTION_PAYLOAD).status_code == 409


def test_check_endpoint_returns_findings(admin: Client, team: Organisation, simulators: Simulators) -> None:
    valid_connection = ConnectionFactory(organisation=team, simulators=simulators)
    invalid_connection = ConnectionFactory(organisation=team, simulators=simulators, credentials={"token": "wrong"})

    valid_response = post(admin, f"/connections/{valid_connection.pk}/checks", {})
    invalid_response = post(admin, f"/connections/{invalid_connection.pk}/checks", {})

    assert (valid_response.status_code, valid_response.json()["ok"]) == (200, True)
    assert (invalid_response.status_code, invalid_response.json()["ok"]) == (200, False)
    assert any(finding["level"] == "error" for finding in invalid_response.json()["findings"])
    assert "wrong" not in invalid_response.content.decode()


def test_credentials_are_replaced_and_not_shown(admin: Client, team: Organisation) -> None:
    connection = ConnectionFactory(organisation=team)
    path = f"/connections/{connection.pk}/credentials"

    response = post(admin, path, {"credentials": {"token": SECRET}})

    assert response.status_code == 201
    assert SECRET not in response.content.decode()
    assert post(admin, path, {"credentials": {}}).json()["field"] == "credentials.token"


def test_other_organisation_and_unknown_connections_return_404(admin: Client) -> None:
    foreign = ConnectionFactory()
    responses = [
        admin.get(f"/api/v1/connections/{key}")
        for key in (foreign.pk, "01900000-0000-7000-8000-000000000000", "nonsense")
    ]

    assert {response.status_code for response in responses} == {404}
    assert len({response.content for response in responses}) == 1
    assert post(admin, f"/connections/{foreign.pk}/checks", {}).status_code == 404


def test_both_permission_and_token_scope_are_required(team: Organisation) -> None:
    commander = PersonFactory(organisation=team, roles=["incident-commander"])
    stakeholder = PersonFactory(organisation=team, roles=["stakeholder"])
    administrator = PersonFactory(organisation=team, roles=["admin"])

    assert post(make_api_client(commander), "/connections", CONNECTION_PAYLOAD).status_code == 403
    assert (
        post(make_api_client(administrator, "write"), "/connections", CONNECTION_PAYLOAD).json()["code"]
        == "scope_missing"
    )
    assert make_api_client(stakeholder).get("/api/v1/connections").status_code == 403


def test_renamed_setting_keeps_its_stored_name(admin: Client) -> None:
    payload = {"name": "Commands", "provider": "command", "settings": {"group": "shop"}, "credentials": {"key": SECRET}}
    created = post(admin, "/connections", payload).json()
    assert created["settings"] == {"group": "shop"}
    assert Connection.objects.get(pk=created["id"]).settings == {"place": "shop"}

    changes = {"settings": {"group": "billing"}}
    updated = admin.patch(f"/api/v1/connections/{created['id']}", changes, content_type="application/json").json()
    assert updated["settings"] == {"group": "billing"}
    assert Connection.objects.get(pk=created["id"]).settings == {"place": "billing"}


@pytest.mark.parametrize(("values", "field"), [({"place": "shop"}, "settings.place"), ({}, "settings.group")])
def test_renamed_setting_is_required_under_its_standard_name(admin: Client, values: dict[str, str], field: str) -> None:
    payload = {"name": "Commands", "provider": "command", "settings": values, "credentials": {"key": SECRET}}
    response = post(admin, "/connections", payload)
    assert (response.status_code, response.json()["field"]) == (422, field)
    assert "“group”" in response.json()["detail"]


def test_renamed_setting_is_offered_under_its_standard_name(admin: Client) -> None:
    providers = {provider["slug"]: provider for provider in admin.get("/api/v1/providers").json()["items"]}
    assert [field["name"] for field in providers["command"]["settings"]] == ["group"]
