"""The command line: organisations, people and tokens without a browser."""

from __future__ import annotations

import io
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from django.test import Client

from apps.accounts.models import Organisation, Person, Token
from tests.accounts.factories import PASSWORD, OrganisationFactory, PersonFactory
from tests.support.clients import sign_in

pytestmark = pytest.mark.django_db


def run_command(*args: str) -> tuple[str, str]:
    stdout, stderr = io.StringIO(), io.StringIO()
    call_command(*args, stdout=stdout, stderr=stderr)
    return stdout.getvalue(), stderr.getvalue()


def test_commands_create_organisation_person_and_working_token(monkeypatch: Any) -> None:
    run_command("organisation", "create", "harbour", "--name", "Harbour", "--admin", "ada@harbour.example")
    monkeypatch.setattr("sys.stdin", io.StringIO(f"{PASSWORD}\n"))
    run_command(
        "person",
        "create",
        "kim@harbour.example",
        "--organisation",
        "harbour",
        "--role",
        "founder",
        "--role",
        "cto",
        "--name",
        "Kim",
        "--password-stdin",
    )
    sign_in(Person.objects.get(email="kim@harbour.example"))
    stdout, stderr = run_command(
        "token",
        "create",
        "--user",
        "kim@harbour.example",
        "--name",
        "ci",
        "--scope",
        "read",
        "--scope",
        "approve",
    )
    # Only the secret goes to stdout, so that scripts can capture it.
    assert stdout.count("\n") == 1
    assert "Kim" not in stdout
    assert "kim@harbour.example" in stderr
    client = Client(headers={"Authorization": f"Bearer {stdout.strip()}"})
    assert client.get("/api/v1/people").status_code == 200
    assert Token.objects.get().scopes == ["read", "approve"]


def test_scope_option_accepts_multiple_values(ada: Person) -> None:
    run_command("token", "create", "--scope", "read", "write", "approve", "--user", ada.email, "--name", "ci")
    assert Token.objects.get().scopes == ["read", "write", "approve"]


@pytest.mark.parametrize(
    "args",
    [
        ("kim@harbour.example", "--role", "founder", "cto"),
        ("--role", "founder", "cto", "kim@harbour.example"),
        ("--role", "founder", "kim@harbour.example", "--role", "cto"),
    ],
)
def test_role_option_accepts_multiple_values_before_or_after_email(team: Organisation, args: tuple[str, ...]) -> None:
    run_command("person", "create", "--organisation", "harbour", *args)
    kim = Person.objects.get(email="kim@harbour.example")
    assert set(kim.roles.values_list("slug", flat=True)) == {"founder", "cto"}


def test_token_scope_defaults_to_read(ada: Person) -> None:
    run_command("token", "create", "--user", ada.email, "--name", "ci")
    assert Token.objects.get().scopes == ["read"]


def test_prints_reset_link_when_no_password_is_given(team: Organisation) -> None:
    stdout, _ = run_command("person", "create", "kim@harbour.example", "--organisation", "harbour")
    assert "/accounts/welcome/" in stdout


INVALID_COMMANDS = [
    (
        ["organisation", "create", "harbour", "--name", "Again", "--admin", "x@harbour.example"],
        "slug harbour already exists",
    ),
    (["organisation", "create", "a b", "--name", "Again", "--admin", "x@harbour.example"], "slug"),
    (["organisation", "create", "new", "--name", "New", "--admin", "nobody"], "email"),
    (
        ["organisation", "create", "new", "--name", "New", "--admin", "x@x.example", "--time-zone", "Mars"],
        "time_zone",
    ),
    (["person", "create", "nobody", "--organisation", "harbour"], "email"),
    (["person", "create", "--organisation", "harbour", "--role", "founder"], "email"),
    (["person", "create", "x@harbour.example", "--organisation", "nowhere"], "Available organisations: harbour"),
    (["person", "create", "x@harbour.example", "--organisation", "harbour", "--role", "emperor"], "roles"),
    (
        ["token", "create", "--user", "nobody@harbour.example", "--name", "ci"],
        "Active user nobody@harbour.example not found",
    ),
    (["token", "create", "--user", "ada@harbour.example", "--name", "ci", "--scope", "fly"], "unknown scope fly"),
    (
        ["token", "create", "--user", "ada@harbour.example", "--name", "ci", "--organisation", "nowhere"],
        "nowhere",
    ),
    (["token", "create", "--user", "ada@harbour.example", "--name", ""], "name"),
]


@pytest.mark.parametrize(("args", "message"), INVALID_COMMANDS)
def test_invalid_arguments_raise_error_and_create_nothing(ada: Person, args: list[str], message: str) -> None:
    with pytest.raises(CommandError, match=message) as exc_info:
        run_command(*args)
    assert exc_info.value.returncode == 1
    assert (Organisation.objects.count(), Person.objects.count(), Token.objects.count()) == (1, 1, 0)


def test_weak_password_is_rejected_and_no_person_is_added(ada: Person, monkeypatch: Any) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO("short\n"))
    with pytest.raises(CommandError, match="No user was added"):
        run_command("person", "create", "kim@harbour.example", "--organisation", "harbour", "--password-stdin")
    assert Person.objects.count() == 1


def test_member_of_two_organisations_requires_organisation_option(ada: Person) -> None:
    PersonFactory(organisation=OrganisationFactory(slug="quay"), email=ada.email)
    with pytest.raises(CommandError, match="--organisation: harbour, quay"):
        run_command("token", "create", "--user", ada.email, "--name", "ci")
    run_command("token", "create", "--user", ada.email, "--name", "ci", "--organisation", "quay")
    assert Token.objects.get().organisation.slug == "quay"
