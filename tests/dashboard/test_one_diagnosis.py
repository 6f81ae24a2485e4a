"""Every page, message, API answer and command gives the same next step, with or without an incident."""

import html
import re
from datetime import timedelta

import pytest
from django.urls import reverse

from apps.accounts.permission_codes import REGISTER_DEPLOYMENTS, SEE
from apps.deployments.models import Deployment
from apps.detection import events
from apps.incidents.models import Incident
from apps.releases.marking import mark_good
from apps.releases.targets import store_mismatches
from apps.rollbacks.diagnosis import Diagnosis
from apps.rollbacks.models import Rollback
from apps.timeline.models import Event
from tests.client.support.command_line import run_cli
from tests.databases.conftest import DROP_NOTE, allow_loopback, postgres, scratch_connection
from tests.deployments.factories import DeploymentFactory
from tests.detection.conftest import calm_scenario, watch
from tests.detection.support.automatic_rollback import poll_watch_now, pre_approve
from tests.detection.support.failed_verification import add_scoped_person, fail
from tests.detection.support.other_causes import database, trigger
from tests.detection.support.response import respond
from tests.health.support.evidence import fail_verification, record_rounds
from tests.incidents.factories import IncidentFactory
from tests.rollbacks.conftest import get_deployment_id
from tests.support.clients import make_api_client, sign_in
from tests.support.conditions import record_stored_facts

__all__ = ["allow_loopback", "calm_scenario", "database", "postgres", "run_cli", "scratch_connection", "watch"]
SERVICE_URL = "/services/portal/"
READINESS_URL = "/api/v1/services/portal/environments/production/readiness"
FLAGS_PLAYBOOK = """
version: 1
slug: feature-off
name: Turn off the feature
keeps_release: true
approvals: {all_of: [founder, client-success-lead]}
steps: [{name: Turn off, use: flags.flags_off, with: {flags: "{release.flags}"}}]
"""


@pytest.fixture
def flag_release(calm_scenario):
    """The live release has the previous one's code, and adds a flag. An older build is known to be good."""
    Deployment.objects.update(commit="abc1234", flags=[])
    Deployment.objects.filter(pk=calm_scenario.bad.pk).update(flags=["new-uploader"])
    reference = get_deployment_id(calm_scenario, "v2.30.3")
    DeploymentFactory(environment=calm_scenario.environment, reference=reference, hours_ago=200, good=True)
    calm_scenario.bad.refresh_from_db()
    return calm_scenario.bad


def read_next_step(person):
    return make_api_client(person).get(READINESS_URL).json()["next_step"]


def assert_all_advise(scenario, run_cli, title):
    browser, incident = sign_in(scenario.rae), Incident.objects.active().get()
    assert browser.get(incident.get_absolute_url()).context["situation"].panel.decision.header.title == title
    step = read_next_step(scenario.rae)
    assert (step["title"], step["target"]) == (title, None)
    assert f"Next step: {step['explanation']}" in run_cli(scenario.rae, "readiness")[1]
    assert title in browser.get(SERVICE_URL).text


@pytest.mark.core
def test_flag_only_release_gets_one_answer_and_no_automatic_rollback(calm_scenario, watch, flag_release, run_cli):
    pre_approve(calm_scenario, watch)
    fail(flag_release)
    poll_watch_now(watch)

    assert not Rollback.objects.exists()
    assert_all_advise(calm_scenario, run_cli, "Turn off new-uploader")
    monitor = make_api_client(calm_scenario.rae).get("/api/v1/monitors").json()["items"][0]
    assert monitor["start_blocker"].endswith("added new-uploader, and no code.")


def test_primary_button_turns_off_the_flags_before_and_after_an_incident_is_declared(calm_scenario, flag_release):
    calm_scenario.publish(FLAGS_PLAYBOOK)
    fail(flag_release)
    respond()
    browser = sign_in(calm_scenario.rae)

    for url in (SERVICE_URL, reverse("detection:failed_verification", args=[flag_release.pk])):
        page = browser.get(url).text
        (button_url,) = re.findall(r'class="button button-primary"\s+href="(/rollbacks/[^"]+)"', page)
        assert "playbook=feature-off" in button_url
        assert re.search(r'class="button"\s+href="/rollbacks/new/', page)
    assert "new-uploader" in browser.get(html.unescape(button_url)).text
    incident = IncidentFactory(environment=calm_scenario.environment)
    panel = browser.get(incident.get_absolute_url()).context["situation"].panel.decision
    assert "playbook=feature-off" in panel.primary.url
    assert [action.label for action in panel.secondary] == ["Roll back"]


def test_rollback_to_a_target_that_does_not_fit_is_offered_but_never_primary(calm_scenario):
    environment, risk = calm_scenario.environment, "nginx sends requests to port 8001, and the target listens on 8000."
    fail(calm_scenario.bad)
    target = Deployment.objects.get(pk=read_next_step(calm_scenario.rae)["target"]["id"])
    environment.refresh_from_db()
    store_mismatches(environment, target, [risk])
    respond()
    incident, browser = IncidentFactory(environment=environment), sign_in(calm_scenario.rae)

    assert read_next_step(calm_scenario.rae)["advice"] == "deploy_fix"
    assert risk in read_next_step(calm_scenario.rae)["explanation"]
    failure_url = reverse("detection:failed_verification", args=[calm_scenario.bad.pk])
    for url in (SERVICE_URL, failure_url, incident.get_absolute_url()):
        page = browser.get(url).text
        assert risk in page, url
        assert re.search(r'class="button"\s+href="/rollbacks/new/', page), url
        assert not re.search(r'class="button button-primary"\s+href="/rollbacks/', page), url

    store_mismatches(environment, target, [])
    assert read_next_step(calm_scenario.rae)["advice"] == "roll_back"


def test_breaking_migration_after_go_live_gets_one_answer_and_no_proposal(calm_scenario, watch, database, run_cli):
    Deployment.objects.filter(pk=calm_scenario.bad.pk).update(verification_state="verified")
    database.migrate(DROP_NOTE)

    assert trigger(calm_scenario, watch) is None
    assert_all_advise(calm_scenario, run_cli, "Deploy a fix")


@pytest.mark.core
def test_faulty_code_gets_a_rollback_and_a_healthy_environment_no_advice(calm_scenario, run_cli):
    assert read_next_step(calm_scenario.rae) is None

    fail(calm_scenario.bad)
    next_step = read_next_step(calm_scenario.rae)  # before the loop has run

    assert (next_step["advice"], next_step["target"]["id"]) == ("roll_back", str(calm_scenario.good.pk))
    assert next_step["explanation"].startswith("v2.31.0 failed verification")
    assert f"Target: {calm_scenario.good.version}" in run_cli(calm_scenario.rae, "readiness")[1]
    assert read_next_step(add_scoped_person(calm_scenario.environment, [SEE, REGISTER_DEPLOYMENTS])) is None


def test_failure_is_reported_even_if_it_cannot_be_diagnosed(calm_scenario, monkeypatch):
    monkeypatch.setattr(Diagnosis, "report", property(lambda self: 1 / 0))
    monkeypatch.setattr("logging.Logger.exception", lambda *arguments: None)
    fail(calm_scenario.bad)

    respond()

    assert Event.objects.filter(kind=events.FAILURE_REPORTED.name).exists()


def test_verdict_that_a_person_has_overruled_prompts_no_rollback(calm_scenario):
    live = fail(calm_scenario.bad)

    mark_good(live, by=calm_scenario.rae, reason="The check was wrong.")
    respond()

    assert read_next_step(calm_scenario.rae) is None
    page = sign_in(calm_scenario.rae).get(reverse("detection:failed_verification", args=[live.pk])).text
    assert "Roll back" in page
    assert not re.search(r'button-primary" href="/rollbacks/', page)

    fail_verification(calm_scenario.environment)
    assert read_next_step(calm_scenario.rae)["advice"] == "roll_back"


@pytest.mark.parametrize(
    ("minutes_live", "state", "advice"),
    [
        (1, "inconclusive", "roll_back"),
        (4, "verified", "follow_suggestion"),
        (600, "inconclusive", "follow_suggestion"),
    ],
)
def test_flag_is_singled_out_only_if_the_code_had_run_without_it(calm_scenario, minutes_live, state, advice):
    environment = calm_scenario.environment
    Deployment.objects.filter(pk=calm_scenario.bad.pk).update(flags=[], commit="abc1234")
    live = DeploymentFactory(environment=environment, commit="abc1234", flags=["new-uploader"])
    earlier = live.deployed_at - timedelta(minutes=minutes_live)
    Deployment.objects.filter(pk=calm_scenario.bad.pk).update(
        deployed_at=earlier,
        served_at=earlier,
        went_live_at=earlier,
        verification_state=state,
        passed_verification=state == "verified",
    )
    calm_scenario.bad.live_periods.update(started_at=earlier)
    record_stored_facts()
    fail(live)

    assert read_next_step(calm_scenario.rae)["advice"] == advice


def test_flags_are_no_longer_advised_once_a_run_has_turned_them_off(calm_scenario, flag_release):
    Deployment.objects.filter(pk=flag_release.pk).update(flags=["new-share-links"])
    flag_release.refresh_from_db()
    fail(flag_release)
    calm_scenario.incident = IncidentFactory(environment=calm_scenario.environment)
    assert read_next_step(calm_scenario.rae)["title"] == "Turn off new-share-links"
    calm_scenario.run(calm_scenario.approve(calm_scenario.propose(FLAGS_PLAYBOOK, flag_release)))

    assert read_next_step(calm_scenario.rae) is None

    record_rounds(calm_scenario.environment, "x" * 5)
    assert read_next_step(calm_scenario.rae)["advice"] == "deploy_fix"
