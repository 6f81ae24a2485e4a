"""Deprecated URLs, commands and environment variables behave like their replacements and are marked deprecated."""

from __future__ import annotations

import re
from datetime import timedelta
from typing import Any
from uuid import uuid4

import pytest
from django.core.management import get_commands, load_command_class
from django.test import Client
from django.urls import resolve
from django.utils import timezone

from apps.accounts.models import Person
from apps.portal.api.root import api
from apps.portal.database import retention
from apps.portal.http.deprecated_urls import API_PATHS, API_ROOT, DEPRECATED_SINCE, PAGE_PATHS, TO_STANDARD
from rollback_portal import environment
from tests.accounts.conftest import ada, team
from tests.support.clients import make_api_client

__all__ = ["ada", "team"]
OPENAPI_PATHS = api.get_openapi_schema()["paths"]
SAMPLE_ID = str(uuid4())


def fill_parameters(template: str) -> str:
    """Fill a URL template: 1 for `{position}` and `{number}`, and a UUID for any other parameter."""
    return re.sub(r"\{\w+\}", SAMPLE_ID, re.sub(r"\{(position|number)\}", "1", template))


def assert_deprecated(response: Any, successor: str) -> None:
    assert response["Deprecation"] == DEPRECATED_SINCE
    assert response["Link"] == f'<{successor}>; rel="successor-version"'


def test_deprecated_api_paths_respond_like_their_successors(ada: Person) -> None:
    client = make_api_client(ada)
    for path in API_PATHS:
        old_url, new_url = fill_parameters(API_ROOT + path.old), fill_parameters(API_ROOT + path.new)
        for method in OPENAPI_PATHS[API_ROOT + path.old]:
            body = "" if method == "get" else '{"no_such_field": 1}'
            old, new = (client.generic(method.upper(), url, body, "application/json") for url in (old_url, new_url))
            assert old.status_code == new.status_code, old_url
            assert old.json().keys() == new.json().keys(), old_url
            assert old.json().get("detail") == new.json().get("detail"), old_url
            assert_deprecated(old, new_url)
            assert "Deprecation" not in new


def test_deprecated_api_path_requires_a_token(db: None) -> None:
    response = Client().get("/api/v1/debts")
    assert response.status_code == 401
    assert_deprecated(response, "/api/v1/pending-acknowledgements")


def test_idempotency_key_is_shared_by_both_paths(ada: Person) -> None:
    client = make_api_client(ada)
    client.put("/api/v1/on-call/primary", {"people": [str(ada.pk)]}, "application/json")
    starts_at = timezone.now() + timedelta(days=1)
    body = {"person": str(ada.pk), "starts_at": starts_at, "ends_at": starts_at + timedelta(days=1)}
    # "covers" is the deprecated name of "overrides".
    old, new = (
        client.post(f"/api/v1/on-call/primary/{name}", body, "application/json", headers={"Idempotency-Key": "key"})
        for name in ("covers", "overrides")
    )
    assert (old.status_code, new.status_code) == (201, 201), old.content
    assert old.json() == new.json()


def test_openapi_marks_only_the_old_operations_deprecated() -> None:
    operations = [(path, operation) for path, methods in OPENAPI_PATHS.items() for operation in methods.values()]
    deprecated = {(path, operation["operationId"]) for path, operation in operations if operation.get("deprecated")}
    assert deprecated == {(API_ROOT + path.old, name) for path in API_PATHS for name in path.operation_ids.values()}
    assert len({operation["operationId"] for _, operation in operations}) == len(operations)


def test_every_deprecated_page_leads_to_a_standard_route() -> None:
    for path in PAGE_PATHS:
        new_url = fill_parameters(path.new)
        assert TO_STANDARD.rewrite(fill_parameters(path.old)) == new_url
        # The new URL is not rewritten any further.
        assert TO_STANDARD.rewrite(new_url) is None
        assert resolve(new_url)


@pytest.mark.parametrize("method", ["get", "post"])
def test_deprecated_page_is_served_without_a_redirect(ada: Person, client: Client, method: str) -> None:
    client.force_login(ada.user)
    old, new = (getattr(client, method)(url) for url in ("/figures/targets/", "/incident-metrics/targets/"))
    assert (old.status_code, old.get("Location")) == (new.status_code, new.get("Location"))
    assert old.status_code < 400 or method == "post"
    assert_deprecated(old, "/incident-metrics/targets/")


def test_deprecated_page_without_trailing_slash_redirects(client: Client, db: None) -> None:
    assert client.get("/figures?days=7")["Location"] == "/incident-metrics/?days=7"


def create_parser(name: str) -> Any:
    return load_command_class(get_commands()[name], name).create_parser("bin/portal", name)


@pytest.mark.parametrize(
    ("command", "arguments", "old", "new"),
    [
        ("prepare", "{}", "--alone", "--single-node"),
        ("restore", "backup.tar {}", "--aside", "--dry-run"),
        ("unfreeze", "--user a@example.com --reason Fixed {} b@example.com", "--second", "--approver"),
        ("faults", "{} logs", "--keep", "--output-dir"),
        ("person", "{} a@example.com b@example.com --organisation acme", "apart", "mark-distinct"),
    ],
)
def test_deprecated_argument_parses_like_its_replacement(command: str, arguments: str, old: str, new: str) -> None:
    parser = create_parser(command)
    old_options, new_options = (vars(parser.parse_args(arguments.format(name).split())) for name in (old, new))
    assert old_options | {"deed": None} == new_options | {"deed": None}  # the name of the subcommand
    assert f"deprecated; use {new}" in " ".join(parser.format_help().split())


def test_reseal_is_a_deprecated_name_of_reencrypt() -> None:
    old, new = (type(load_command_class("apps.providers", name)) for name in ("reseal", "reencrypt"))
    assert old.handle is new.handle
    assert "Deprecated" in create_parser("reseal").format_help()


@pytest.mark.parametrize(("new", "old"), environment.DEPRECATED_NAMES.items())
def test_deprecated_variable_is_the_fallback(monkeypatch: pytest.MonkeyPatch, new: str, old: str) -> None:
    monkeypatch.setenv(old, "old")
    monkeypatch.setenv(new, "")
    assert environment.get_str(new) == "old"
    monkeypatch.setenv(new, "new")
    assert environment.get_str(new) == "new"


@pytest.mark.parametrize(("old", "new"), retention.DEPRECATED_RULE_NAMES.items())
def test_deprecated_retention_rule_name_is_accepted(settings: Any, old: str, new: str) -> None:
    settings.RETENTION_DAYS = [f"{old}=99"]
    assert retention.get_retention_days()[new] == 99
