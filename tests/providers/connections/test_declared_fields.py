"""Declared settings and credentials: form generation and validation by field kind."""

from __future__ import annotations

import json
from typing import Any

import pytest
from django.test import Client

from apps.accounts.models import Organisation, Person
from apps.core.exceptions import InvalidInputError
from apps.providers.connections import credentials, lifecycle
from apps.providers.connections.validate import clean_fields
from apps.providers.models import Connection
from apps.providers.views.forms import ConnectionForm, EditConnectionForm
from rollback_portal.sdk.declarations import Field
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.adapters.support.foreign import ForeignProvider, register, running_vendor
from tests.db_snapshots import shared_rows
from tests.support.clients import sign_in

PRIVATE_KEY = "-----BEGIN PRIVATE KEY-----\nMIIEvQIBADANBgkqhkiG9w0BAQ\n-----END PRIVATE KEY-----"
VALID_SETTINGS = {
    "region": "eu",
    "project": "42",
    "contact": "oncall@example.com",
    "console": "https://93.184.215.14/console",
}


@pytest.fixture
def team(db: None, monkeypatch: pytest.MonkeyPatch) -> Organisation:
    """An organisation, with the third-party provider registered."""
    register(monkeypatch)
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    return OrganisationFactory()


@pytest.fixture
@shared_rows()
def ada(team: Organisation) -> Person:
    """The administrator."""
    return PersonFactory(organisation=team, name="Ada", roles=["admin"])


def create_connection(team: Organisation, by: Person, **settings: Any) -> Connection:
    return lifecycle.add_connection(
        team,
        by=by,
        provider="foreign",
        name="Foreign",
        base_url="https://93.184.215.14",
        settings=settings,
        credentials={"token": "a-token", "key": PRIVATE_KEY},
    )


def test_values_of_every_kind_are_stored_as_strings(team: Organisation, ada: Person) -> None:
    connection = create_connection(team, ada, **{**VALID_SETTINGS, "project": 42, "certificate": "one\r\ntwo"})
    assert connection.settings == {**VALID_SETTINGS, "certificate": "one\ntwo"}
    assert credentials.load_config(connection).credentials["key"] == PRIVATE_KEY


@pytest.mark.parametrize(
    ("name", "value", "message"),
    [
        ("region", "mars", "must be one of: eu, us"),
        ("region", "EU", "must be one of"),
        ("project", "forty-two", "must be a number"),
        ("project", "1e5", "must be a number"),
        ("project", "٤٢", "must be a number"),
        ("project", True, "must be a string"),
        ("contact", "oncall", "must be a valid email address"),
        ("contact", "a@b@c.example", "must be a valid email address"),
        ("contact", "a@example.com\nBcc: b@example.com", "must be a valid email address"),
        ("console", "javascript:alert(1)", "Address not allowed"),
        ("console", "console.example", "Address not allowed"),
        ("console", "http://169.254.169.254/latest/", "Address not allowed"),
        ("console", "https://user:word@93.184.215.14/", "Address not allowed"),
        ("certificate", "one\x00two", "Control characters are not allowed"),
    ],
)
def test_invalid_value_is_rejected_with_field_name(
    team: Organisation, ada: Person, name: str, value: Any, message: str
) -> None:
    with pytest.raises(InvalidInputError, match=message) as exc_info:
        create_connection(team, ada, **{name: value})
    assert exc_info.value.extra["field"] == f"settings.{name}"
    assert not Connection.objects.exists()


def test_each_field_kind_gets_matching_widget() -> None:
    fields = ConnectionForm(ForeignProvider()).fields
    types = {name: getattr(field.widget, "input_type", type(field.widget).__name__) for name, field in fields.items()}
    assert types == {
        "name": "text",
        "settings_region": "select",
        "settings_project": "number",
        "settings_contact": "email",
        "settings_console": "url",
        "settings_certificate": "Textarea",
        "credentials_token": "password",
        "credentials_key": "SecretTextarea",
        "credentials_headers": "password",
        "base_url": "text",
    }
    assert list(fields["settings_region"].choices) == [("", "Not set"), ("eu", "eu"), ("us", "us")]


def test_form_saves_fields_and_never_echoes_credentials(
    team: Organisation, ada: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    with running_vendor(monkeypatch) as vendor:
        submit_connection_form(sign_in(ada), vendor.url)
    access = credentials.load_config(Connection.objects.get())
    assert access.credentials == {"token": "tok-canary", "key": PRIVATE_KEY, "headers": {"X-Team": "portal"}}
    assert access.settings == {**VALID_SETTINGS, "certificate": "PEM kept"}


def submit_connection_form(client: Client, base_url: str) -> None:
    """Submit invalid data and assert that no credential is echoed, then submit valid data."""
    form_data = {f"settings_{name}": value for name, value in VALID_SETTINGS.items()}
    form_data |= {"name": "Foreign", "base_url": base_url, "credentials_token": "tok-canary"}
    form_data |= {
        "credentials_key": PRIVATE_KEY,
        "credentials_headers": '{"X-Team": "portal"}',
        "settings_certificate": "PEM kept",
    }
    response = client.post("/connections/new/foreign/", {**form_data, "settings_contact": "nobody"})
    page = response.content.decode()
    assert response.status_code == 422
    assert "PEM kept" in page
    assert "MIIEvQIBADANBgkqhkiG9w0BAQ" not in page
    assert "tok-canary" not in page
    # The field's help text also mentions X-Team, so remove that first.
    assert "X-Team" not in page.replace("For example {&quot;X-Team&quot;", "")
    assert client.post("/connections/new/foreign/", form_data).status_code == 302


def test_nested_json_setting_survives_the_edit_form(team: Organisation, ada: Person) -> None:
    values = {"Components": ["Web"], "Time tracking": {"originalEstimate": "1h"}, "Story points": 3}
    connection = lifecycle.add_connection(
        team,
        by=ada,
        provider="jira",
        name="Jira",
        base_url="https://93.184.215.14",
        settings={"project": "PP", "fields": values},
        credentials={"token": "a-token"},
    )
    assert connection.settings["fields"] == values
    assert json.loads(EditConnectionForm(connection)["settings_fields"].value()) == values


@pytest.mark.parametrize(
    "value",
    [
        ["a list"],
        {"a": ["\x00"]},
        {"a": {"\ud800": 1}},
        {"a": float("nan")},
        {"a": "x" * 10_001},
        {"a": json.loads("[" * 30 + "]" * 30)},
    ],
    ids=["list", "control character", "surrogate", "not finite", "too long", "too deep"],
)
def test_invalid_nested_json_setting_is_rejected(value: Any) -> None:
    with pytest.raises(InvalidInputError):
        clean_fields([Field("fields", "Fields", kind="json", allow_nested=True)], {"fields": value}, "settings")
