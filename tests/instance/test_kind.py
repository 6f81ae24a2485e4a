"""A demonstration is never started as an installation, nor the other way round."""

from __future__ import annotations

import subprocess
from pathlib import Path
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from django.test import Client

from apps.accounts import lifecycle
from apps.accounts.access.tokens import create_token
from apps.accounts.models import Organisation, Person
from apps.demo.world import TEAMS
from apps.timeline.audit_log import SYSTEM
from rollback_portal import doctor
from rollback_portal.instance import environment, kind
from rollback_portal.instance.commands import options
from rollback_portal.instance.data_dir import ROOT, Places
from rollback_portal.instance.environment import Door
from rollback_portal.management.commands.prepare import demand_the_same_kind
from tests.accounts.factories import PASSWORD, OrganisationFactory


@pytest.mark.parametrize(
    ("there", "command", "told"),
    [("demo-password", "up", "holds a demonstration"), ("was-set-up", "demo", "holds an installation")],
)
def test_the_other_kind_is_refused_and_left_as_it_was(
    places: Places, plain_environment: dict[str, str], there: str, command: str, told: str
) -> None:
    (places.data / there).touch()
    fresh = ["--fresh"] if command == "demo" else []
    run = [str(ROOT / "bin" / command), "--data-dir", str(places.data), *fresh]
    ended = subprocess.run(run, env=plain_environment, capture_output=True, text=True)
    assert ended.returncode == 1
    assert told in ended.stderr
    assert "Nothing was started or changed" in ended.stderr
    assert (places.data / there).exists()
    assert not places.databases.exists()


def test_a_demo_that_an_earlier_version_started_as_an_installation_is_one(places: Places) -> None:
    assert kind.kind_of(places) == ""
    environment.keep_door(places.door, Door("127.0.0.1", 8000, "up"))
    assert kind.kind_of(places) == "up"
    places.sign_ins.touch()
    assert kind.kind_of(places) == "demo"


def test_the_usual_place_behind_a_link_has_one_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    link = tmp_path / "link"
    link.symlink_to(tmp_path / "other disk")
    monkeypatch.delenv("PORTAL_DATA_DIR")
    monkeypatch.setattr(options, "usual_data", lambda: (link, tmp_path / "demo"))
    assert options.data_directory(None, "up") == options.data_directory(link)


def test_each_has_a_usual_place_and_an_old_demo_keeps_its_own(places: Places, data: Path) -> None:
    other = data / "other"
    assert options._usual("up", data, other) == data
    assert options._usual("demo", data, other) == other
    places.sign_ins.touch()
    assert options._usual("demo", data, other) == data


@pytest.fixture
def shown(db: None) -> Person:
    """Somebody whom the demo made."""
    pulse = OrganisationFactory(slug="pulse", name="Pulse")
    name = next(team.people["admin"] for team in TEAMS if team.slug == "pulse")
    admin = {"email": "admin@pulse.example", "name": name, "roles": ["admin"]}
    return lifecycle.add_person(pulse, password=PASSWORD, by=SYSTEM, **admin)


def test_the_database_of_a_demo_is_not_prepared_for_an_installation(shown: Person) -> None:
    with pytest.raises(CommandError, match="holds a demonstration"):
        demand_the_same_kind("default", demo=False)


def test_no_demo_is_made_beside_what_people_set_up(db: None) -> None:
    OrganisationFactory()
    with pytest.raises(CommandError, match="holds an installation"):
        demand_the_same_kind("default", demo=True)


def test_a_retired_demo_opens_nothing(shown: Person, settings: Any, tmp_path: Path) -> None:
    settings.DATA_DIR = tmp_path
    (tmp_path / "demo-password").touch()
    other = lifecycle.add_person(OrganisationFactory(), email=shown.email, roles=["admin"], by=SYSTEM)
    _, secret = create_token(shown.organisation, person=shown, name="left", scopes=["read"], by=SYSTEM)
    assert doctor.ERROR in {finding.level for finding in doctor.examine() if "demonstration" in finding.text}
    call_command("retire-demo")
    assert not Person.objects.filter(pk__in=[shown.pk, other.pk], active=True).exists()
    assert Client(headers={"Authorization": f"Bearer {secret}"}).get("/api/v1/people").status_code == 401
    answer = Client().post("/accounts/login/", {"login": shown.email, "password": PASSWORD}, follow=True)
    assert answer.redirect_chain[-1][0] == "/accounts/inactive/"
    assert kind.kind_of(Places(tmp_path)) == "up"
    assert Organisation.objects.count() == 2
    assert not [finding for finding in doctor.examine() if "demonstration" in finding.text]
