"""A demo instance cannot be started as a real installation, or vice versa."""

from __future__ import annotations

import subprocess
from io import StringIO
from pathlib import Path
from typing import Any

import pytest
from django.contrib.auth.hashers import make_password
from django.core.management import CommandError, call_command
from django.test import Client

from apps.accounts import lifecycle
from apps.accounts.models import Organisation, Person
from apps.demo.teams import TEAMS
from apps.people.access.tokens import create_token
from apps.portal.management.commands.prepare import require_matching_mode
from apps.portal.monitoring import doctor
from apps.timeline.audit_log import SYSTEM
from rollback_portal.instance import environment, run_mode
from rollback_portal.instance.commands import options
from rollback_portal.instance.data_dir import ROOT, DataDir
from rollback_portal.instance.environment import ListenAddress
from tests.accounts.factories import PASSWORD, OrganisationFactory


@pytest.mark.parametrize(
    ("marker_file", "command", "expected_error"),
    [("demo-password", "up", "contains a demo"), ("was-set-up", "demo", "contains a regular installation")],
)
def test_starting_as_other_kind_fails_and_changes_nothing(
    data_paths: DataDir, clean_env: dict[str, str], marker_file: str, command: str, expected_error: str
) -> None:
    (data_paths.root / marker_file).touch()
    extra_args = ["--fresh"] if command == "demo" else []
    argv = [str(ROOT / "bin" / command), "--data-dir", str(data_paths.root), *extra_args]
    result = subprocess.run(argv, env=clean_env, capture_output=True, text=True)
    assert result.returncode == 1
    assert expected_error in result.stderr
    assert "Nothing was started or changed" in result.stderr
    assert (data_paths.root / marker_file).exists()
    assert not data_paths.databases.exists()


def test_demo_started_with_up_by_earlier_version_is_detected_as_demo(data_paths: DataDir) -> None:
    # An empty string means that the directory has not been used in either mode.
    assert run_mode.detect_mode(data_paths) == ""
    environment.save_listen_address(data_paths.listen_address, ListenAddress("127.0.0.1", 8000, "up"))
    assert run_mode.detect_mode(data_paths) == "up"
    # The demo's sign-in file takes precedence over the saved "up" mode.
    data_paths.sign_ins.touch()
    assert run_mode.detect_mode(data_paths) == "demo"


def test_symlinked_default_data_directory_is_resolved(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    link = tmp_path / "link"
    link.symlink_to(tmp_path / "other disk")
    monkeypatch.delenv("PORTAL_DATA_DIR")
    monkeypatch.setattr(options, "get_default_data_dirs", lambda: (link, tmp_path / "demo"))
    assert options.resolve_data_dir(None, "up") == options.resolve_data_dir(link)


def test_each_kind_has_default_directory_and_legacy_demo_stays_put(data_paths: DataDir, data_dir: Path) -> None:
    demo_dir = data_dir / "other"
    assert options._get_default_dir("up", data_dir, demo_dir) == data_dir
    assert options._get_default_dir("demo", data_dir, demo_dir) == demo_dir
    # The sign-in file marks the regular directory as holding a demo from an earlier version.
    data_paths.sign_ins.touch()
    assert options._get_default_dir("demo", data_dir, demo_dir) == data_dir


@pytest.fixture
def demo_admin(db: None) -> Person:
    """An admin as seeded by the demo."""
    pulse = OrganisationFactory(slug="pulse", name="Pulse")
    name = next(team.people["admin"] for team in TEAMS if team.slug == "pulse")
    admin_fields = {"email": "admin@pulse.example", "name": name, "roles": ["admin"]}
    return lifecycle.add_person(pulse, password_hash=make_password(PASSWORD), by=SYSTEM, **admin_fields)


def test_demo_database_cannot_be_prepared_as_installation(demo_admin: Person) -> None:
    with pytest.raises(CommandError, match="contains a demo"):
        require_matching_mode("default", demo=False)


def test_demo_cannot_be_seeded_into_installation(db: None) -> None:
    OrganisationFactory()
    with pytest.raises(CommandError, match="contains a regular installation"):
        require_matching_mode("default", demo=True)


def test_retire_demo_disables_demo_accounts_and_tokens(demo_admin: Person, settings: Any, tmp_path: Path) -> None:
    settings.DATA_DIR = tmp_path
    (tmp_path / "demo-password").touch()
    other_membership = lifecycle.add_person(OrganisationFactory(), email=demo_admin.email, roles=["admin"], by=SYSTEM)
    _, secret = create_token(demo_admin.organisation, person=demo_admin, name="left", scopes=["read"], by=SYSTEM)
    assert doctor.ERROR in {finding.level for finding in doctor.run_checks() if "Demo" in finding.text}
    output = StringIO()
    call_command("retire-demo", stdout=output)
    commands = [line.partition("run: ")[2] for line in output.getvalue().splitlines()[1:]]
    assert commands
    assert all(command.endswith(f" --data-dir {tmp_path}") for command in commands)
    assert not Person.objects.filter(pk__in=[demo_admin.pk, other_membership.pk], active=True).exists()
    assert Client(headers={"Authorization": f"Bearer {secret}"}).get("/api/v1/people").status_code == 401
    response = Client().post("/accounts/login/", {"login": demo_admin.email, "password": PASSWORD}, follow=True)
    assert response.redirect_chain[-1][0] == "/accounts/inactive/"
    assert run_mode.detect_mode(DataDir(tmp_path)) == "up"
    assert Organisation.objects.count() == 2
    assert not [finding for finding in doctor.run_checks() if "Demo" in finding.text]
