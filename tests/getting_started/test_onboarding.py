"""Onboarding of a new team: from a provider token to a possible rollback, and the error messages on the way."""

from __future__ import annotations

import re
from typing import Any

import pytest
from django.template.loader import render_to_string
from django.test import Client
from django.utils import timezone
from django.utils.html import strip_tags

from apps.accounts.models import Organisation, Person
from apps.deployments.models import Environment
from apps.getting_started import provisioning
from apps.getting_started.stages import NEXT_TARGET_TEXT, OnboardingProgress, get_setup_hint
from apps.people.sign_in import first_administrator
from apps.providers.models import Connection
from apps.releases.targets import hosted_releases
from apps.releases.tracking import host, host_polling
from apps.rollbacks.planning import TargetPolicy, choose_target
from rollback_portal.adapters.vercel import projects
from rollback_portal.simulators import Simulators

PASSWORD = "a long sentence for tests"
ANA = "ana@tidepool.example"


@pytest.fixture
def ana(transactional_db: None, client: Client) -> Client:
    """The browser of the first administrator, just after using the setup link."""
    link = first_administrator.create_link()
    form_data = {"organisation": "Tidepool", "time_zone": "UTC", "name": "Ana", "email": ANA, "password": PASSWORD}
    response = client.post("/" + link.split("/", 3)[3], form_data)
    assert response["Location"] == "/start/"
    assert Organisation.objects.get().slug == "tidepool"
    return client


@pytest.fixture
def provider_form(provider_simulators: Any) -> dict[str, str]:
    """Form data with a token and the simulated host's URL."""
    token = provider_simulators.account("vercel")["credentials"]["token"]
    base_url = provider_simulators.get_url("vercel")
    return {"provider": "vercel", "token": token, "base_url": base_url, "is_continuous": "True"}


@pytest.fixture
def no_earlier_release(monkeypatch: pytest.MonkeyPatch) -> None:
    """Leave the host's earlier releases unstored, as if production had none."""
    monkeypatch.setattr(provisioning, "store_earlier_releases", lambda environment, host_report: None)


def get_missing_step() -> str:
    missing_step = get_setup_hint(Person.objects.get(email=ANA))
    return missing_step.problem if missing_step else ""


@pytest.mark.usefixtures("no_earlier_release")
def test_next_deployment_provides_a_target_without_marks(
    ana: Client, provider_form: dict[str, str], simulators: Simulators
) -> None:
    places_html = ana.post("/start/resources/", provider_form).content.decode()
    project = places_html.partition('name="resource" value="')[2].partition('"')[0]
    ana.post("/start/connections/", {**provider_form, "resource": project})
    Environment.objects.update(verification_minutes=5)  # the live release was deployed 14 minutes ago
    assert OnboardingProgress(Person.objects.get(email=ANA)).stage == "releases"
    assert NEXT_TARGET_TEXT in ana.get("/").text

    simulators.run_action("vercel", "push", project="prj_portal", version="v2.32.0", build_seconds=0)
    host_polling.poll_host_now(Environment.objects.get())

    assert OnboardingProgress(Person.objects.get(email=ANA)).stage == "people"


@pytest.mark.usefixtures("no_earlier_release")
def test_missing_target_after_a_rollback_is_not_a_setup_problem(
    ana: Client, provider_form: dict[str, str], simulators: Simulators
) -> None:
    resources_html = ana.post("/start/resources/", provider_form).text
    project = resources_html.partition('name="resource" value="')[2].partition('"')[0]
    ana.post("/start/connections/", {**provider_form, "resource": project})
    first_release = Environment.objects.get().live
    simulators.run_action("vercel", "push", project="prj_portal", version="v2.32.0", build_seconds=0)
    host_polling.poll_host_now(Environment.objects.get())
    simulators.run_action("vercel", "move", project="prj_portal", deployment=first_release.reference)
    host_polling.poll_host_now(Environment.objects.get())

    assert not OnboardingProgress(Person.objects.get(email=ANA)).has_target
    assert get_missing_step() == "No one is available to approve a rollback."

    Organisation.objects.update(break_glass_allowed=True)
    assert get_missing_step() == ""


def test_onboarding_needs_only_token_and_second_approver(ana: Client, provider_form: dict[str, str]) -> None:
    # Step 1: connect production. The simulated Vercel project serves v2.31.0 and has two earlier releases.
    assert get_missing_step() == "No production environment is connected."
    assert "No production environment is connected." in ana.get("/").content.decode()
    places_html = ana.post("/start/resources/", provider_form).content.decode()
    assert "https://share.motion-mavericks.example" in places_html
    assert provider_form["token"] not in places_html
    project = places_html.partition('name="resource" value="')[2].partition('"')[0]
    assert ana.post("/start/connections/", {**provider_form, "resource": project})["Location"] == "/start/"
    environment = Environment.objects.get()
    assert (environment.service.slug, str(environment.live)) == ("portal", "v2.31.0")

    # Step 2, which is optional: mark the earlier releases as known good.
    page = ana.get("/start/").content.decode()
    assert "v2.30.4: Fix share link previews" in page
    assert f'value="{environment.live.reference}"' not in page, (
        "The live release must not be offered as a rollback target."
    )
    ana.post("/start/releases/", {"environment": environment.pk, "releases": ["dpl_4Hc9nWbK", "dpl_9Gk4hVsJ"]})
    assert sorted(environment.deployments.filter(good=True).values_list("version", flat=True)) == ["v2.30.3", "v2.30.4"]
    row = {"label": "To", "deployment": environment.deployments.get(version="v2.30.4")}
    assert "Fix share link previews" in render_to_string("rollbacks/_deployment_row.html", row)

    # Step 3: invite an approver.
    assert get_missing_step() == "No one is available to approve a rollback."
    assert "No one is available to approve a rollback." in ana.get("/").text
    ana.post("/start/approvers/", {"email": "ben@tidepool.example", "name": "Ben", "role": "incident-commander"})
    assert get_missing_step() == "No one can approve a rollback until Ben accepts the invitation."
    progress = OnboardingProgress(Person.objects.get(email=ANA))
    assert (progress.has_playbook, progress.has_target, progress.has_approver) == (True, True, False)
    dry_run_words = strip_tags(ana.get("/start/dry-run/").text).split()
    assert "v2.31.0 to v2.30.4" in " ".join(dry_run_words)


@pytest.mark.parametrize(
    ("overrides", "message"),
    [
        ({"token": "wrong"}, "Nothing was saved."),
        ({"base_url": "http://10.0.0.1"}, "not allowed"),
        ({"provider": "nobody"}, "Select a valid choice"),
    ],
)
def test_connection_errors_are_shown_and_nothing_is_saved(
    ana: Client, provider_form: dict[str, str], overrides: dict[str, str], message: str
) -> None:
    response = ana.post("/start/connections/", {**provider_form, "resource": "project_id=prj_portal", **overrides})
    assert response.status_code == 422
    assert message in response.content.decode()
    assert not Connection.objects.exists()


def test_release_rolled_back_at_host_is_not_offered_as_good(
    ana: Client, provider_form: dict[str, str], provider_simulators: Any
) -> None:
    # Roll back from v2.31.0 to v2.30.4 directly at the provider, before connecting it.
    provider_simulators.run_action("vercel", "move", project="prj_portal", deployment="dpl_4Hc9nWbK")  # manual rollback
    project = (
        ana.post("/start/resources/", provider_form)
        .content.decode()
        .partition('name="resource" value="')[2]
        .partition('"')[0]
    )
    ana.post("/start/connections/", {**provider_form, "resource": project})
    page = ana.get("/start/").content.decode()
    assert "v2.30.4 is live" in " ".join(page.split())
    assert "v2.30.3: Fix digest time zones" in page
    assert "v2.31.0" not in page


def test_login_page_reports_unconfigured_installation(transactional_db: None, client: Client) -> None:
    assert "Setup required" in client.get("/accounts/login/").content.decode()


def connect_project(browser: Client, provider_form: dict[str, str]) -> Any:
    resource = browser.post("/start/resources/", provider_form).context["host_form"].resources[0]
    return browser.post("/start/connections/", {**provider_form, "resource": resource.key}, follow=True)


def list_checked_values(html: str, name: str) -> list[str]:
    inputs = re.findall(rf'<input[^>]* name="{name}" value="([^"]*)"([^>]*)>', html)
    assert inputs
    return [value for value, attributes in inputs if "checked" in attributes]


@pytest.mark.core
def test_earlier_releases_are_targets_for_people_only_until_marked(ana: Client, provider_form: dict[str, str]) -> None:
    assert list_checked_values(connect_project(ana, provider_form).text, "releases") == []
    environment = Environment.objects.get()
    assert list(environment.deployments.values_list("good", flat=True)) == [None] * 6
    assert str(choose_target(environment, query_host=True).deployment) == "v2.30.4"
    assert choose_target(environment, policy=TargetPolicy.AUTOMATIC, query_host=True).deployment is None

    ana.post("/start/releases/", {"environment": environment.pk, "releases": ["dpl_4Hc9nWbK"]})
    assert [row.version for row in environment.deployments.filter(good=True)] == ["v2.30.4"]
    assert str(choose_target(environment, policy=TargetPolicy.AUTOMATIC, query_host=True).deployment) == "v2.30.4"


@pytest.mark.usefixtures("no_earlier_release")
def test_saving_no_selection_stores_unverified_targets(ana: Client, provider_form: dict[str, str]) -> None:
    connect_project(ana, provider_form)
    assert ana.post("/start/releases/", {"environment": Environment.objects.get().pk}).status_code == 302
    progress = OnboardingProgress(Person.objects.get(email=ANA))
    assert (progress.has_target, progress.has_eligible_target) == (True, False)


@pytest.mark.core
@pytest.mark.parametrize("is_continuous", [True, False])
def test_setup_asks_whether_the_site_scales_to_zero(
    ana: Client, provider_form: dict[str, str], is_continuous: bool
) -> None:
    del provider_form["is_continuous"]
    resources = ana.post("/start/resources/", provider_form, headers={"HX-Request": "true"})
    assert list_checked_values(resources.text, "is_continuous") == []
    assert "(optional)" not in resources.text
    unanswered = connect_project(ana, provider_form)
    assert (unanswered.status_code, Connection.objects.count()) == (422, 0)
    assert list_checked_values(unanswered.text, "is_continuous") == []

    connect_project(ana, {**provider_form, "is_continuous": str(is_continuous)})
    assert Environment.objects.get().monitoring.is_continuous is is_continuous


def test_url_that_cannot_be_checked_is_reported(
    ana: Client, provider_form: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(projects, "_get_production_url", lambda project: "http://10.0.0.1:3000")
    page = connect_project(ana, provider_form)
    assert "The URL of portal was not saved. Address not allowed: 10.0.0.1" in page.text
    assert "data-no-url" in ana.get("/start/").text


@pytest.mark.core
def test_slow_host_falls_back_to_the_last_poll(
    ana: Client, provider_form: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def fetch_slowly(environment: Environment, within_seconds: float = host.TIMEOUT_SECONDS) -> host.HostReport | None:
        if within_seconds <= host.TIMEOUT_SECONDS:
            return host.HostReport("Vercel", timezone.now(), problem="Vercel did not respond.")
        return host.fetch_host_report(environment, within_seconds=within_seconds)

    monkeypatch.setattr(hosted_releases, "fetch_host_report", fetch_slowly)
    candidates = connect_project(ana, provider_form).context["import_candidates"]
    assert candidates.is_from_last_poll
    environment = Environment.objects.get()
    ana.post("/start/releases/", {"environment": environment.pk, "releases": [candidates.releases[0].reference]})
    assert OnboardingProgress(Person.objects.get(email=ANA)).has_target

    environment.live = environment.deployments.get(good=True)
    assert not hosted_releases.list_importable_releases(environment).is_from_last_poll


def test_invite_link_is_shown_without_a_mail_server(ana: Client, settings: Any) -> None:
    settings.EMAIL_BACKEND = "django.core.mail.backends.dummy.EmailBackend"
    page = ana.post("/start/approvers/", {"email": "ben@tidepool.example", "role": "incident-commander"}, follow=True)
    assert "Continue setup" in page.text

    Client().post(page.context["url"], {"password": PASSWORD})
    progress = OnboardingProgress(Person.objects.get(email=ANA))
    assert progress.unconfirmed_ids
    assert not progress.has_approver


def test_monitoring_step_saves_paths_and_shows_errors(ana: Client, provider_form: dict[str, str]) -> None:
    project = ana.post("/start/resources/", provider_form).text.partition('name="resource" value="')[2].split('"')[0]
    ana.post("/start/connections/", {**provider_form, "resource": project})
    page = ana.get("/start/").text
    assert "8,640 requests a day" in page
    assert "data-suggest-metrics" in page
    fields = {"environment": Environment.objects.get().pk, "monitoring_warm_up_seconds": 45}

    assert ana.post("/start/monitoring/", {**fields, "monitoring_paths": "/a/../b"}).status_code == 422
    assert ana.post("/start/monitoring/", {**fields, "monitoring_paths": "/\ncart"}).status_code == 302

    monitoring = Environment.objects.get().monitoring
    assert (monitoring.paths, monitoring.warm_up_seconds) == (("/", "/cart"), 45)
