"""A rolled-back release is never the default target, even if it was marked good before."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db.models.functions import Now

from apps.deployments.models import Deployment, Environment
from apps.incidents import lifecycle as incidents
from apps.readiness.deploy_gate import evaluate_gate
from apps.releases.marking import mark_good
from apps.releases.overview import get_production_environments, summarize_environments
from apps.releases.tracking.live_release import record_went_live
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import load_plan
from apps.rollbacks.proposals.proposing import prepare_replan
from apps.timeline.audit_log import SYSTEM
from tests.deployments.factories import DeploymentFactory
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario, get_deployment_id
from tests.rollbacks.support.rolled_back_releases import get_form_html, list_preselected_targets, post_proposal
from tests.support.clients import sign_in
from tests.support.targets import find_form_target

FORWARD_PLAYBOOK = """
version: 1
slug: forward-again
name: Forward again
kind: forward
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Promote the fixed release, use: hosting.promote, with: {deployment: "{target.reference}"}}
"""
ROLLED_BACK_MESSAGE = "v2.31.0 was rolled back by RB-1 because of INC-1 on "


@pytest.fixture
def after_rollback(scenario: Scenario) -> Scenario:
    """The scenario after rolling back a release that its pipeline marked good, with a new incident."""
    Deployment.objects.filter(pk=scenario.bad.pk).update(good=True)
    assert scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING))).state == "succeeded"
    incidents.resolve(scenario.incident, by=scenario.rae)
    scenario.environment.refresh_from_db()
    scenario.incident = incidents.declare(
        scenario.organisation,
        by=scenario.rae,
        title="Search is slow",
        severity="P1",
        service=scenario.environment.service,
        environment=scenario.environment,
    )
    return scenario


@pytest.fixture
def older_release(scenario: Scenario) -> Deployment:
    """A good release older than both the target and the bad release."""
    return DeploymentFactory(
        environment=scenario.environment,
        reference=get_deployment_id(scenario, "v2.30.3"),
        version="v2.30.3",
        hours_ago=200,
        good=True,
    )


@pytest.fixture
def intermediate_release(scenario: Scenario) -> Deployment:
    """A good release between the target and the bad release."""
    return DeploymentFactory(
        environment=scenario.environment,
        reference=get_deployment_id(scenario, "v2.30.5"),
        version="v2.30.5",
        hours_ago=50,
        good=True,
    )


def test_form_api_and_pages_skip_rolled_back_release(older_release: Deployment, after_rollback: Scenario) -> None:
    assert list_preselected_targets(after_rollback) == [str(older_release.pk)]
    assert post_proposal(after_rollback).json()["target"]["version"] == "v2.30.3"
    rollback_target = find_form_target(after_rollback.incident)
    assert rollback_target is not None
    assert rollback_target.deployment == older_release
    assert [
        line.rollback_target
        for line in summarize_environments(get_production_environments(after_rollback.organisation))
    ] == [older_release]


def test_error_and_form_explain_missing_target(after_rollback: Scenario) -> None:
    error_response = post_proposal(after_rollback)
    assert error_response.status_code == 422
    assert ROLLED_BACK_MESSAGE in error_response.json()["detail"]
    assert list_preselected_targets(after_rollback) == []
    browser, incident = sign_in(after_rollback.rae), after_rollback.incident
    assert "data-next-step" not in browser.get(incident.get_absolute_url()).text
    assert ROLLED_BACK_MESSAGE in browser.get(f"/rollbacks/new/?incident={incident.pk}").text


def test_finished_run_says_nothing_about_a_later_release(scenario: Scenario) -> None:
    run = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    browser = sign_in(scenario.rae)

    Environment.objects.filter(pk=run.environment_id).update(live=scenario.bad, live_since=Now())

    assert "RB-1 rolled back to v2.30.4." in browser.get(run.get_absolute_url()).text
    assert browser.get(scenario.incident.get_absolute_url()).context["situation"].completed_run is None


def test_choosing_rolled_back_release_requires_reason_shown_to_approvers(after_rollback: Scenario) -> None:
    error_response = post_proposal(after_rollback, target="v2.31.0")
    assert (error_response.status_code, error_response.json()["field"]) == (422, "reason")
    assert 'name="reason"' in get_form_html(after_rollback, target=after_rollback.bad.pk)

    response = post_proposal(after_rollback, target="v2.31.0", reason="Only v2.30.4 has the new\nlogin")
    assert response.status_code == 201
    page = sign_in(after_rollback.ava).get(f"/rollbacks/{response.json()['id']}/").content.decode()
    assert ROLLED_BACK_MESSAGE in page
    assert "Reason for selecting v2.31.0: Only v2.30.4 has the new login" in page


def test_release_is_target_again_after_being_marked_good(older_release: Deployment, after_rollback: Scenario) -> None:
    mark_good(after_rollback.bad, by=after_rollback.rae, reason="It was the cache")
    assert list_preselected_targets(after_rollback) == [str(older_release.pk)]  # it is newer than the live one
    fix = DeploymentFactory(environment=after_rollback.environment, version="v2.32.0")
    record_went_live(after_rollback.environment, fix, by=SYSTEM, pinned=False)
    assert list_preselected_targets(after_rollback) == [str(after_rollback.bad.pk)]


def test_release_is_target_again_after_deliberate_redeploy(older_release: Deployment, after_rollback: Scenario) -> None:
    record_went_live(after_rollback.environment, after_rollback.bad, by=SYSTEM, pinned=False)
    DeploymentFactory(environment=after_rollback.environment, version="v2.32.0")
    after_rollback.incident.environment.refresh_from_db()
    rollback_target = find_form_target(after_rollback.incident)
    assert rollback_target is not None
    assert rollback_target.deployment == after_rollback.bad


def test_intermediate_release_also_counts_as_rolled_back(
    older_release: Deployment, intermediate_release: Deployment, after_rollback: Scenario
) -> None:
    assert list_preselected_targets(after_rollback) == [str(older_release.pk)]


def test_roll_forward_does_not_preselect_rolled_back_release(after_rollback: Scenario) -> None:
    after_rollback.publish(FORWARD_PLAYBOOK)
    assert list_preselected_targets(after_rollback, "forward") == []
    assert "Rolled back by RB-1 because of INC-1 on" in get_form_html(after_rollback, "forward")
    error_response = post_proposal(after_rollback, playbook="forward-again")
    assert (error_response.status_code, error_response.json()["field"]) == (422, "target")


def test_deploy_gate_blocks_other_releases_during_roll_forward(after_rollback: Scenario) -> None:
    run = after_rollback.propose(FORWARD_PLAYBOOK, after_rollback.bad)
    service = after_rollback.environment.service

    def get_block_reasons(version: str) -> str:
        return " ".join(evaluate_gate(service, after_rollback.environment, version).reasons)

    assert "deploying a fix" not in get_block_reasons("v2.32.0")
    run = after_rollback.approve(run)
    assert f"{run.reference} has been deploying a fix to portal production since " in get_block_reasons("v2.32.0")
    # The run's own target is allowed, with or without the "v" prefix.
    assert "deploying a fix" not in get_block_reasons(after_rollback.bad.version)
    assert "deploying a fix" not in get_block_reasons(after_rollback.bad.version.removeprefix("v"))
    assert after_rollback.run(run).state == "succeeded"
    assert "deploying a fix" not in get_block_reasons("v2.32.0")


def test_roll_forward_states_the_earlier_rollback_once(after_rollback: Scenario) -> None:
    run = after_rollback.propose(FORWARD_PLAYBOOK, after_rollback.bad)
    risks = sign_in(after_rollback.ava).get(run.get_absolute_url()).context["decision"].risks.items
    texts = [f"{risk.headline} {risk.detail}" for risk in risks]
    assert sum("rolled back by RB-1" in text for text in texts) == 1, texts


def test_variable_that_an_earlier_rollback_restored_is_not_said_to_keep_its_value(scenario: Scenario) -> None:
    between = DeploymentFactory(environment=scenario.environment, version="v2.30.5", env_changes=["DATABASE_URL"])
    rows = Deployment.objects.filter(pk=between.pk)
    rows.update(deployed_at=scenario.good.deployed_at + timedelta(minutes=1))
    assert "DATABASE_URL" in " ".join(load_plan(scenario.propose(ONLY_HOSTING))["stays"])

    rows.update(rolled_back_by="Rae", rolled_back_at=scenario.good.deployed_at + timedelta(minutes=2))
    assert b"DATABASE_URL" not in prepare_replan(Rollback.objects.get(), by=scenario.rae).draft.canonical


def test_plan_states_a_problem_that_began_while_its_unverified_target_was_live(scenario: Scenario) -> None:
    def list_codes() -> list[str]:
        return [finding.get("code") for finding in prepare_replan(run, by=scenario.rae).draft.findings]

    Deployment.objects.filter(pk=scenario.good.pk).update(good=None)
    run = scenario.propose(ONLY_HOSTING)
    assert "target_was_failing" not in list_codes()

    period = scenario.good.live_periods.get()
    times = dict.fromkeys(["since", "last_seen_at", "until"], period.started_at)
    figures = {"status": 500, "requests": 5, "failures": 5, "is_repeated": True}
    scenario.environment.conditions.create(
        organisation=scenario.organisation, kind="checks", subject="/", live_period=period, figures=figures, **times
    )
    assert "target_was_failing" in list_codes()

    scenario.environment.conditions.filter(kind="checks").update(figures=figures | {"status": 502})
    assert "target_was_failing" in list_codes()
    scenario.environment.conditions.filter(kind="checks").update(since=period.ended_at - timedelta(seconds=10))
    assert "target_was_failing" not in list_codes(), "it was being replaced"
