"""Runs that change what is served must meet the environment's error rate limit, whatever the playbook checks."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from apps.deployments.models import Deployment
from apps.health.models import ProbeRound
from apps.rollbacks.models import Rollback
from tests.checks.support.probing import probe_environment
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.support.clients import sign_in

ERROR_LIMIT_STEP = "Error rate is at most 1%"


@pytest.fixture
def probed_scenario(scenario: Any) -> Any:
    """The scenario with an external probe on share pages, some of which the bad release breaks."""
    scenario.environment.probe_settings = {"paths": ["/share/probe"], "times": 20}
    scenario.environment.save(update_fields=["probe_settings"])
    probe_environment(scenario.environment)
    return scenario


def list_step_states(run: Rollback) -> list[tuple[str, str]]:
    return [(step.name, step.state) for step in run.steps.all()]


def test_run_fails_when_error_rate_exceeds_limit(probed_scenario: Any) -> None:
    # ONLY_HOSTING leaves the release's flags on, so the share pages keep failing.
    run = probed_scenario.run(probed_scenario.approve(probed_scenario.propose(ONLY_HOSTING)), seconds=400)
    assert run.state == "failed"
    assert list_step_states(run) == [("Put the previous version back", "succeeded"), (ERROR_LIMIT_STEP, "failed")]
    assert "% (threshold 1%)" in run.reason


def test_errors_predating_release_do_not_fail_rollback(probed_scenario: Any) -> None:
    before_release = (probed_scenario.bad.served_at or probed_scenario.bad.deployed_at) - timedelta(minutes=5)
    scope = {"organisation": probed_scenario.organisation, "environment": probed_scenario.environment}
    ProbeRound.objects.create(**scope, at=before_release, requests=40, failures=40)
    run = probed_scenario.run(probed_scenario.approve(probed_scenario.propose(ONLY_HOSTING)), seconds=400)
    assert run.state == "succeeded", run.reason
    expected_message = "The error rate was already 100% before v2.31.0 went live, and is not much higher now."
    assert expected_message in run.steps.get(name=ERROR_LIMIT_STEP).message


def test_errors_during_rollout_are_not_a_baseline(probed_scenario: Any) -> None:
    bad = probed_scenario.bad
    served_at = bad.deployed_at + timedelta(minutes=10)
    Deployment.objects.filter(pk=bad.pk).update(served_at=served_at)
    scope = {"organisation": probed_scenario.organisation, "environment": probed_scenario.environment}
    ProbeRound.objects.create(**scope, at=served_at - timedelta(minutes=5), requests=40, failures=40)
    run = probed_scenario.run(probed_scenario.approve(probed_scenario.propose(ONLY_HOSTING)), seconds=400)
    assert (ERROR_LIMIT_STEP, "failed") in list_step_states(run)


def test_healthy_release_passes_error_limit_and_is_monitored(probed_scenario: Any) -> None:
    run = probed_scenario.run(probed_scenario.approve(probed_scenario.propose()))
    assert run.state == "succeeded", run.reason
    assert [name for name, _ in list_step_states(run)][-2:] == ["The portal answers", "Tell the team"], (
        "the threshold is added to the existing check instead of inserting a step"
    )
    assert "0 of 20 requests failed: 0% (threshold 1%)" in run.steps.get(name="The portal answers").message
    assert [check["name"] for check in run.stages.get().checks] == [ERROR_LIMIT_STEP]


def test_no_error_limit_step_without_probe(scenario: Any) -> None:
    run = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    assert list_step_states(run) == [("Put the previous version back", "succeeded")]
    assert not run.stages.exists()


def test_result_states_what_was_done_and_claims_no_health(probed_scenario: Any) -> None:
    run = probed_scenario.run(probed_scenario.approve(probed_scenario.propose()))
    result = sign_in(run.requester).get(run.get_absolute_url()).text.partition("data-result>")
    assert "RB-1 rolled back to v2.30.4" in result[2]
    assert "The outcome is being measured." in result[2]
    assert "outcome-done" not in result[0]
