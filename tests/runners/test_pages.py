"""Runner management in the browser and the API, the runner field of connections, and the setup wizard's first step."""

from __future__ import annotations

import re
import subprocess
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from django.test import Client
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.providers.connections import lifecycle as connections
from apps.providers.models import Connection, Runner
from apps.providers.runners import installation, lifecycle
from rollback_portal.distribution import VERSION
from rollback_portal.runner.config.loading import load_configuration
from rollback_portal.runner.protocol import JobKind
from tests.accounts.factories import PersonFactory
from tests.runners.records import create_enrolled_runner, create_script_connection, set_last_seen
from tests.support.clients import make_api_client, sign_in

JSON = "application/json"
MARKUP = "<img src=x onerror=alert(1)>"


@pytest.fixture
def admin(db: None) -> Person:
    return PersonFactory(roles=["admin"])


@pytest.fixture
def browser(admin: Person) -> Client:
    return sign_in(admin)


def test_added_runner_shows_its_token_once_and_then_that_it_connected(browser: Client) -> None:
    url = reverse("providers:create_runner", query={"from": "setup", "provider": "compose"})
    response = browser.post(url, {"name": "web-1", "environments": "production, shop/*\n"})
    runner, token = Runner.objects.get(), response.context["token"]
    assert runner.environments == ["production", "shop/*"]
    assert "no-store" in response["Cache-Control"]
    assert "--compose ." in response.text
    status_url = re.search(r'hx-get="(/runners/[^"]+)"', response.text)[1].replace("&amp;", "&")
    assert not browser.get(status_url).context["is_connected"]

    lifecycle.enrol(token, hostname=MARKUP, version=VERSION)
    assert "HX-Redirect" not in browser.get(status_url)
    set_last_seen(runner, seconds_ago=0)
    status = browser.get(status_url)
    assert status.context["is_connected"]
    assert status["HX-Redirect"] == f"/start/?provider=compose&runner={runner.pk}"
    for page in (status, browser.get("/runners/"), browser.get(f"/runners/{runner.pk}/")):
        assert token not in page.text
        assert MARKUP not in page.text
        assert "&lt;img src=x" in page.text


def test_new_token_waits_for_the_new_host_although_the_old_one_is_online(admin: Person, browser: Client) -> None:
    runner = create_enrolled_runner(admin.organisation)
    assert not browser.post(reverse("providers:create_enrolment_token", args=[runner.pk])).context["is_connected"]
    Runner.objects.update(enrolment_expires_at=timezone.now() - timedelta(seconds=1))
    status = browser.get(reverse("providers:runner_enrolment", args=[runner.pk]))
    assert status.context["is_token_expired"]
    assert "hx-get" not in status.text


def test_invalid_environments_keep_the_input(browser: Client) -> None:
    response = browser.post(reverse("providers:create_runner"), {"name": "web-1", "environments": "*/*"})
    assert (response.status_code, list(response.context["form"].errors)) == (422, ["environments"])
    assert "*/*</textarea>" in response.text
    assert not Runner.objects.exists()


def test_revocation_names_the_connections_which_then_fail_their_check(admin: Person, browser: Client) -> None:
    connection = create_script_connection(create_enrolled_runner(admin.organisation))
    url = reverse("providers:revoke_runner", args=[connection.runner_id])
    assert connection.name in browser.get(url).text
    browser.post(url)
    assert [finding["code"] for finding in connections.run_connection_check(connection, by=admin).findings] == [
        "runner"
    ]
    assert 'data-runner-state="revoked"' in browser.get(f"/connections/{connection.pk}/").text


def test_api_manages_runners_and_does_not_replay_the_token(admin: Person) -> None:
    api, body = make_api_client(admin), {"name": "web-1", "environments": ["production"]}
    created, replayed = (api.post("/api/v1/runners", body, JSON, headers={"Idempotency-Key": "a"}) for _ in range(2))
    assert (created.status_code, created.json()["state"], replayed.json()["enrolment_token"]) == (201, "pending", None)
    url = f"/api/v1/runners/{created.json()['id']}"
    token = api.post(f"{url}/enrolment-tokens").json()["enrolment_token"]
    assert token != created.json()["enrolment_token"]
    assert api.patch(url, {"environments": ["shop/*"]}, JSON).json()["environments"] == ["shop/*"]
    runner, *_ = lifecycle.enrol(token, hostname="web-1.internal", version=VERSION)
    connection = create_script_connection(runner)
    Runner.objects.update(inventory={"command": {"db": {"commands": {"migrate": {}}}}, "http": {"odd": {"hosts": 1}}})
    assert [target["allowlist"] for target in api.get(url).json()["targets"]] == [["migrate"], []]
    assert api.get(f"{url}/jobs").json() == {"items": [], "next": None}
    revoked = api.post(f"{url}/revocation").json()
    assert (revoked["state"], revoked["connections"][0]["id"]) == ("revoked", str(connection.pk))
    assert api.post(f"{url}/enrolment-tokens").json()["code"] == "revoked"
    assert [item["name"] for item in api.get("/api/v1/runners").json()["items"]] == ["web-1"]


def test_connection_form_offers_a_runner_only_where_one_can_be_used(admin: Person, browser: Client) -> None:
    def get_requirements() -> list[bool | None]:
        forms = (browser.get(f"/connections/new/{slug}/").context["form"] for slug in ("compose", "kubernetes", "sql"))
        return [form.fields["runner"].required if "runner" in form.fields else None for form in forms]

    create_enrolled_runner(PersonFactory().organisation)
    assert get_requirements() == [True, None, None]
    create_enrolled_runner(admin.organisation)
    assert get_requirements() == [True, False, None]


def test_connection_form_sets_and_changes_the_runner(admin: Person, browser: Client) -> None:
    first, second = (create_enrolled_runner(admin.organisation, name, seconds_ago=600) for name in ("a", "b"))
    foreign, values = create_enrolled_runner(PersonFactory().organisation), {"name": "Shop", "settings_target": "shop"}
    for runner_id in ("", foreign.pk):
        response = browser.post("/connections/new/script/", {**values, "runner": runner_id})
        assert list(response.context["form"].errors) == ["runner"]
    browser.post("/connections/new/script/", {**values, "runner": first.pk})
    connection = Connection.objects.get(runner=first, check_ok=False)
    browser.post(f"/connections/{connection.pk}/change/", {**values, "runner": second.pk})
    assert Connection.objects.get().runner == second


def test_wizard_lists_a_runners_targets_or_says_why_it_cannot(admin: Person, browser: Client) -> None:
    runner = create_enrolled_runner(admin.organisation)

    def discover(provider: str) -> tuple[list[str], bool]:
        form = browser.get("/start/", {"provider": provider, "runner": runner.pk}).context["host_form"]
        return [resource.name for resource in form.resources], bool(form.errors)

    assert discover("script") == (["shop"], False)
    assert discover("compose") == ([], True)
    set_last_seen(runner, seconds_ago=600)
    assert discover("script") == ([], True)


def test_edit_changes_the_runner_and_rejects_a_used_name(admin: Person, browser: Client) -> None:
    runner = create_enrolled_runner(admin.organisation)
    create_enrolled_runner(admin.organisation, "taken")
    url = reverse("providers:edit_runner", args=[runner.pk])
    assert list(browser.post(url, {"name": "taken", "environments": "production"}).context["form"].errors) == ["name"]
    browser.post(url, {"name": "shop-1", "environments": "shop/production"})
    runner.refresh_from_db()
    assert (runner.name, runner.environments) == ("shop-1", ["shop/production"])


def test_runner_can_be_added_without_typing(browser: Client) -> None:
    url = reverse("providers:create_runner")
    assert browser.post(url, {"use_defaults": "1"}).context["runner"].name == "server-1"
    assert browser.get(url).context["form"].initial == {"name": "server-2", "environments": "production"}


@pytest.mark.parametrize(
    ("kind", "is_reinstall", "options"),
    [
        (JobKind.COMPOSE, False, "--compose ."),
        (JobKind.SCRIPT, False, "--config runner.toml"),
        (JobKind.COMPOSE, True, "--re-enrol"),
    ],
)
def test_install_command_passes_the_token_on_standard_input(
    kind: JobKind, is_reinstall: bool, options: str, settings: Any
) -> None:
    settings.BASE_URL = "https://portal.example"
    command = installation.build_command("rpe_token", kind, is_reinstall=is_reinstall)
    stubs = 'curl() { :; }; sudo() { read -r input; echo "$*"; echo "$input"; }; '
    output = subprocess.check_output(["/bin/sh", "-c", stubs + command], text=True, env={"HOME": "/srv/a", "PATH": ""})
    arguments, stdin = output.splitlines()
    assert arguments == f"python3 /srv/a/runner.pyz install --url https://portal.example {options}"
    assert stdin == "rpe_token"


@pytest.mark.parametrize("provider", ["compose", "script"])
@pytest.mark.parametrize(
    ("url", "is_offered"),
    [("https://portal.example", True), ("http://localhost:8000", True), ("http://portal.example", False)],
)
def test_no_command_downloads_the_runner_over_plain_http(
    browser: Client, settings: Any, provider: str, url: str, is_offered: bool
) -> None:
    settings.BASE_URL = url
    page = browser.post(reverse("providers:create_runner", query={"provider": provider}), {"use_defaults": "1"})
    assert (f"{url}/runner.pyz" in page.text) == is_offered
    upgrade_command = installation.build_upgrade_command()
    assert (f"{url}/runner.pyz" in upgrade_command) == is_offered


def test_foreground_command_passes_the_token_in_the_environment(settings: Any) -> None:
    settings.BASE_URL = "https://portal.example"
    command = installation.build_foreground_command("rpe_token")
    stubs = 'curl() { :; }; python3() { echo "$*"; echo "$RUNNER_ENROLMENT_TOKEN"; }; '
    output = subprocess.check_output(["/bin/sh", "-c", stubs + command], text=True, env={"HOME": "/srv/a", "PATH": ""})
    arguments, token = output.splitlines()
    options = "--config runner.toml --state-dir /srv/a/.rollback-portal-runner"
    assert arguments == f"/srv/a/runner.pyz run --url https://portal.example {options}"
    assert token == "rpe_token"


@pytest.mark.parametrize("kind", installation.EXAMPLE_TABLES)
def test_example_configuration_is_valid(kind: JobKind, tmp_path: Path) -> None:
    config_path = tmp_path / "runner.toml"
    config_path.touch(0o600)
    config_path.write_text(installation.EXAMPLE_TABLES[kind])
    assert len(load_configuration(config_path).targets) == 1
