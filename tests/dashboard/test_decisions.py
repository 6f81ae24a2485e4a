"""Pages, the API and the CLI show the response loop's answers, and only to those with internal access."""

from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.accounts.permission_codes import REGISTER_DEPLOYMENTS, SEE
from apps.accounts.permissions import FULL_VISIBILITY
from apps.dashboard.inbox import build_inbox
from apps.dashboard.overview import Overview
from apps.deployments.freezes import start_freeze
from apps.deployments.models import Environment, MonitoringChange
from apps.deployments.services.lifecycle import change_environment
from apps.detection.models import AlertRule, Watch
from apps.detection.monitors import watches
from apps.detection.monitors.coverage import find_unwatched
from apps.detection.monitors.trigger import OFF, get_trigger_key
from apps.detection.views import signals_page
from apps.readiness.deploy_gate import evaluate_gate
from apps.readiness.results import CheckName, ReadinessState
from apps.rollbacks.diagnosis import find_decision
from apps.rollbacks.models import EnvironmentResponse
from tests.client.support.command_line import run_cli
from tests.deployments.factories import EnvironmentFactory
from tests.detection.conftest import WATCHED_PLAYBOOK, calm_scenario, pre_approval, watch
from tests.detection.support.failed_verification import add_person, add_scoped_person, fail
from tests.detection.support.response import respond
from tests.readiness.reporting.conftest import build_failure
from tests.rollbacks.support.outcomes import make_worse
from tests.rollbacks.support.shared_setup import create_approved_run, finish_hosting_rollback
from tests.support.clients import make_api_client, sign_in

__all__ = ["calm_scenario", "pre_approval", "run_cli", "watch"]
SERVICE_URL = "/services/portal/"
READINESS_URL = "/api/v1/services/portal/environments/production/readiness"


def read_readiness(person):
    return make_api_client(person).get(READINESS_URL).json()


def read_monitor(person):
    return make_api_client(person).get("/api/v1/monitors").json()["items"][0]


def test_blocked_automatic_rollback_is_shown_before_a_failure(calm_scenario, pre_approval, run_cli, monkeypatch):
    environment, rae = calm_scenario.environment, calm_scenario.rae
    admin, browser = add_person(environment, "admin"), sign_in(rae)
    for is_on in (False, True):
        change_environment(environment, by=admin, monitoring=MonitoringChange(notifies_outages=is_on))
    respond(environment)
    assert read_monitor(rae)["starts_automatically"]
    assert read_readiness(rae)["warnings"] == []
    assert "data-start-blocker" not in browser.get("/").text

    start_freeze(admin.organisation, by=admin, stops="rollbacks", scope="organisation", reason="Audit")
    assert not read_monitor(rae)["starts_automatically"]
    assert 'data-starts="no"' in browser.get("/automatic-rollbacks/").text

    blocker = respond(environment).start_blocker
    assert "data-start-blocker" in browser.get("/").text
    assert 'data-warning="automatic_rollback_blocked"' in browser.get(SERVICE_URL).text
    assert blocker in run_cli(rae, "readiness", "--check")[1]
    assert read_readiness(add_scoped_person(environment, [SEE, REGISTER_DEPLOYMENTS]))["warnings"] == []
    monkeypatch.setattr(signals_page, "MAX_LIVE_FORECASTS", 0)
    assert read_monitor(rae)["start_blocker"] == blocker


def test_blocked_automatic_rollback_does_not_hide_a_readiness_problem(calm_scenario, pre_approval, store_check):
    environment, browser = calm_scenario.environment, sign_in(calm_scenario.rae)
    respond(environment)
    EnvironmentResponse.objects.update(start_blocker="An automatic rollback started recently.")
    assert "data-start-blocker" in browser.get("/").text

    store_check(environment, build_failure(message="Token rejected."))

    table = browser.get("/").text.split("<tbody")[-1]
    assert "data-start-blocker" not in table
    assert "Token rejected" in table


def test_automatic_rollback_names_a_target_mismatch_that_readiness_found(calm_scenario, pre_approval, store_check):
    environment, browser = calm_scenario.environment, sign_in(calm_scenario.rae)
    store_check(environment, build_failure(state=ReadinessState.AT_RISK))
    assert "unless planning finds a risk" in browser.get("/automatic-rollbacks/").text

    cause = f"target_mismatch:{environment.pk}"
    store_check(environment, build_failure(CheckName.PLAYBOOK, ReadinessState.AT_RISK, cause, "The port has changed."))

    page = browser.get("/automatic-rollbacks/").text
    assert "May not start automatically" in page
    assert "The port has changed." in page
    assert "unless planning finds a risk" not in page


def test_worse_outcome_offers_undo_instead_of_another_rollback(scenario, run_cli):
    run = finish_hosting_rollback(scenario, create_approved_run(scenario))
    make_worse(run)
    fail(scenario.good)
    respond(scenario.environment)
    browser, deployer = sign_in(scenario.rae), add_scoped_person(scenario.environment, [SEE, REGISTER_DEPLOYMENTS])

    failure_urls = [reverse("detection:failed_verification", args=[row.pk]) for row in (scenario.good, scenario.bad)]
    for url in ("/", SERVICE_URL, *failure_urls):
        page = browser.get(url).text
        assert 'data-next-step="worse_run"' in page, url
        assert f'href="{run.get_absolute_url()}"' in page, url
        assert "data-next-step" not in sign_in(deployer).get(url).text, url
    assert Overview(scenario.organisation.pk, FULL_VISIBILITY).environment_rows[0].has_rollback_warning
    inbox = build_inbox(Overview(scenario.organisation.pk, FULL_VISIBILITY), scenario.rae, [])
    assert inbox.undo_tasks[0].url == run.get_absolute_url()
    assert not any(task.url.startswith(reverse("rollbacks:new")) for task in inbox.tasks)
    decision = read_readiness(scenario.rae)["decision"]
    assert (decision["action"], decision["cause"], decision["run_id"]) == ("offer_undo", "rollback", str(run.pk))
    assert read_readiness(deployer)["decision"] is None
    assert f"undo {run.pk}" in run_cli(scenario.rae, "readiness")[1]
    assert run_cli(scenario.rae, "undo", str(run.pk))[0] == 0


@pytest.mark.parametrize("old_field", [None, "decided_at", "next_check_at"])
def test_decision_is_hidden_if_it_predates_the_release_or_the_loop_has_stopped(old_field):
    now = timezone.now()
    environment = Environment(live_since=now)
    times = {name: now - timedelta(hours=int(name == old_field)) for name in ("decided_at", "next_check_at")}
    environment.response = EnvironmentResponse(problem="outage", **times)

    assert (find_decision(environment) is None) is bool(old_field)


@pytest.mark.parametrize(
    ("fields", "is_unwatched"),
    [
        ({}, False),
        ({"public_url": ""}, True),
        ({"notifies_outages": False}, True),
        ({"probe_settings": {"continuous": False}}, True),
        ({"notifies_outages": False, "kind": "staging"}, False),
    ],
)
def test_production_needs_outage_notifications_or_an_alert_rule(db, fields, is_unwatched):
    environment = EnvironmentFactory(public_url="https://shop.example.com")
    for name, value in fields.items():
        setattr(environment, name, value)
    assert bool(find_unwatched([environment])) is is_unwatched

    AlertRule.objects.create(organisation=environment.organisation, environment=environment, severity="P1")
    assert not find_unwatched([environment])


def test_unwatched_environment_is_named_without_changing_the_gate(calm_scenario, watch):
    def list_codes():
        return [warning["code"] for warning in read_readiness(calm_scenario.rae)["warnings"]]

    service = calm_scenario.environment.service
    answer = evaluate_gate(service, Environment.objects.get(), "v3.0.0")
    Environment.objects.update(notifies_outages=False)
    assert list_codes() == ["not_watched"]  # its only trigger counts user reports
    assert evaluate_gate(service, Environment.objects.get(), "v3.0.0") == answer

    calm_scenario.publish(WATCHED_PLAYBOOK.replace("critical_reports", "health_check_failures"))
    assert list_codes() == []

    Watch.objects.update(modes={get_trigger_key(row): OFF for row in watches.list_triggers(Watch.objects.get())})
    assert list_codes() == ["not_watched"]

    Watch.objects.update(modes={})
    Environment.objects.update(probe_settings={"continuous": False})
    assert list_codes() == ["not_watched"]
