"""Runs that change what is served must meet the environment's error rate limit, whatever the playbook checks."""

from __future__ import annotations

import re
from datetime import timedelta
from typing import Any

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.deployments.models import Deployment
from apps.health.models import ProbeRound
from apps.health.status import get_recovery_health
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.recovery_wait import find_recovery_wait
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


def test_result_waits_for_the_first_check_of_the_target(probed_scenario: Any) -> None:
    run = probed_scenario.run(probed_scenario.approve(probed_scenario.propose()))
    run = Rollback.objects.get(pk=run.pk)
    client = sign_in(run.requester)
    for seconds, text in ((-1, "Waiting for the first synthetic check"), (0, "cannot confirm a recovery")):
        ProbeRound.objects.update(failures=0, paths={}, at=run.environment.live_since + timedelta(seconds=seconds))
        assert text in client.get(run.get_absolute_url()).text

    client.post(reverse("incidents:update_impact", args=[run.incident_id, run.environment_id]), {"impact": "recovered"})
    assert "is healthy on" in client.get(run.get_absolute_url()).text


def test_result_and_overview_confirm_a_recovery_together(probed_scenario: Any) -> None:
    run = probed_scenario.run(probed_scenario.approve(probed_scenario.propose()))
    environment = Rollback.objects.get(pk=run.pk).environment
    client = sign_in(run.requester)
    live_since = environment.live_since
    ProbeRound.objects.update(at=live_since - timedelta(seconds=1))
    latest = environment.probe_rounds.create(
        organisation=run.organisation, at=live_since, live_since=live_since, requests=1, failures=0
    )
    client.post(reverse("incidents:update_impact", args=[run.incident_id, run.environment_id]), {"impact": "recovered"})
    assert "Confirming the recovery" in client.get("/").text
    assert "data-recovery-wait" in client.get(run.get_absolute_url()).text

    ProbeRound.objects.filter(pk=latest.pk).update(requests=100)
    assert "Confirming the recovery" not in client.get("/").text
    assert "is healthy on" in client.get(run.get_absolute_url()).text

    environment.has_workers = True
    environment.save(update_fields=["has_workers"])
    assert environment.jobs_caveat in client.get(run.get_absolute_url()).text


def test_result_shows_the_time_left_only_while_waiting_can_confirm_a_recovery(probed_scenario: Any) -> None:
    run = probed_scenario.run(probed_scenario.approve(probed_scenario.propose()))
    environment = Rollback.objects.get(pk=run.pk).environment
    client = sign_in(run.requester)
    now = timezone.now()
    ProbeRound.objects.update(at=environment.live_since - timedelta(seconds=1))
    latest = environment.probe_rounds.create(
        organisation=run.organisation, at=now, live_since=environment.live_since, requests=1, failures=0
    )
    for url in (run.get_absolute_url(), run.incident.get_absolute_url()):
        html = client.get(url).text
        assert "outcome-pending" in html
        assert re.search(r"About \d+s left", html)
    wait = find_recovery_wait(Rollback.objects.get(pk=run.pk), get_recovery_health(environment), now)
    assert wait.seconds_left == 2 * environment.monitoring.interval_seconds

    ProbeRound.objects.filter(pk=latest.pk).update(requests=20, failures=20)
    assert "outcome-unknown" in client.get(run.get_absolute_url()).text

    ProbeRound.objects.update(failures=0, at=now - timedelta(hours=1))
    assert "outcome-unknown" in client.get(run.get_absolute_url()).text
