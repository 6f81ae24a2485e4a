"""The freeze and unfreeze management commands, for use when the web tier is down."""

from io import StringIO
from unittest.mock import call, patch

import pytest
from django.core.management import CommandError, call_command

from apps.accounts.models import Person
from apps.approvals.models import Vote
from apps.core import discovery
from apps.deployments.models import Environment, Freeze, FreezeSwitch
from apps.timeline.models import Event
from tests.deployments.factories import EnvironmentFactory, ServiceFactory

pytestmark = pytest.mark.core


def run_command(command: str, *arguments: str) -> str:
    """Run a management command with a fixed --reason and return its output."""
    output = StringIO()
    call_command(command, *arguments, "--reason", "Look first", stdout=output)
    return output.getvalue()


def is_frozen(environment: Environment) -> bool:
    return FreezeSwitch.objects.get(environment=environment).frozen


def test_freeze_affects_only_named_environment(production: Environment, ivo: Person) -> None:
    other = EnvironmentFactory(service=ServiceFactory(organisation=ivo.organisation))

    output = run_command("freeze", "--user", ivo.email, "--service", "portal", "--environment", "production")

    assert output == "Rollbacks for portal production are frozen.\n"
    assert (is_frozen(production), is_frozen(other)) == (True, False)
    assert Freeze.objects.get().created_by == ivo


@pytest.mark.parametrize(
    "arguments",
    [["--all"], ["--stops", "deployments", "--starts-at", "2099-01-04T18:00", "--ends-at", "2099-01-05T18:00"]],
)
def test_freeze_does_not_load_registrations(
    production: Environment, ivo: Person, django_capture_on_commit_callbacks, arguments: list[str]
) -> None:
    """They import most of the application, which would delay the freeze of every organisation after the first."""
    discovery.discover.cache_clear()
    with (
        patch.object(discovery, "autodiscover_modules", wraps=discovery.autodiscover_modules) as autodiscover,
        django_capture_on_commit_callbacks(execute=True),
    ):
        run_command("freeze", "--user", ivo.email, *arguments)
    assert Freeze.objects.exists()
    assert call("registrations") not in autodiscover.mock_calls


def test_unfreeze_requires_two_people(production: Environment, ivo: Person, ada: Person) -> None:
    run_command("freeze", "--user", ivo.email)

    with pytest.raises(CommandError, match="You cannot approve your own request"):
        run_command("unfreeze", "--user", ivo.email, "--approver", ivo.email)
    assert is_frozen(production)
    output = run_command("unfreeze", "--user", ivo.email, "--approver", ada.email)

    assert output == "Rollbacks for all services are no longer frozen.\nNo runs will resume automatically.\n"
    assert not is_frozen(production)
    assert Freeze.objects.get().lifted_by is None
    assert not Vote.all_objects.exists(), "naming Ada must not record an approval in her name"
    event_text = Event.objects.get(kind="freeze.lifted").text
    assert f"Approved by the command-line operator (requester: {ivo.name}, named approver: {ada.name})" in event_text


def test_unfreeze_without_second_person_leaves_request_open(production: Environment, ivo: Person, ada: Person) -> None:
    run_command("freeze", "--user", ivo.email)

    assert "A second user must approve at /freezes/" in run_command("unfreeze", "--user", ivo.email)
    assert is_frozen(production)
    run_command("unfreeze", "--user", ivo.email, "--approver", ada.email)
    assert not is_frozen(production)


@pytest.mark.django_db(transaction=True)
def test_freeze_all_covers_every_organisation(production: Environment, ivo: Person, mallory: Person) -> None:
    foreign_environment = EnvironmentFactory(service=ServiceFactory(organisation=mallory.organisation))

    run_command("freeze", "--user", ivo.email, "--all")

    assert is_frozen(production)
    assert is_frozen(foreign_environment)
    # Ivo is not a member of the other organisation, so its audit log names the system as the actor.
    assert Event.objects.filter(kind="freeze.made", organisation=mallory.organisation).get().actor_name == (
        "Rollback Portal"
    )


@pytest.mark.django_db(transaction=True)
def test_unfreeze_all_requires_two_people(production: Environment, ivo: Person, ada: Person, mallory: Person) -> None:
    foreign_environment = EnvironmentFactory(service=ServiceFactory(organisation=mallory.organisation))
    run_command("freeze", "--user", ivo.email, "--all")

    with pytest.raises(CommandError, match="--all requires --approver"):
        run_command("unfreeze", "--user", ivo.email, "--all")
    output = run_command("unfreeze", "--user", ivo.email, "--approver", ada.email, "--all")

    assert output.startswith("Rollbacks for all organisations are no longer frozen.")
    assert not is_frozen(production)
    assert not is_frozen(foreign_environment)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("--user", "nobody@example.com"), "No active user found with the email address nobody@example.com"),
        (("--user", "ivo", "--environment", "production"), "--environment requires --service"),
        (("--user", "ivo", "--service", "nothing"), "Service nothing not found"),
        (("--user", "sam"), "permission to set or lift freezes"),
    ],
)
def test_invalid_arguments_raise_command_error(
    production: Environment, ivo: Person, sam: Person, arguments: tuple[str, ...], message: str
) -> None:
    emails = {"ivo": ivo.email, "sam": sam.email}

    with pytest.raises(CommandError, match=message):
        run_command("freeze", *(emails.get(argument, argument) for argument in arguments))
    assert not Freeze.objects.exists()


def test_unfreeze_without_freeze_raises_command_error(production: Environment, ivo: Person) -> None:
    with pytest.raises(CommandError, match="No matching freeze found"):
        run_command("unfreeze", "--user", ivo.email)
