"""A compensated step counts as undone only once verified, not when the provider accepts the request."""

from __future__ import annotations

import pytest

from apps.checks import url_checks
from apps.health.probes import http
from apps.rollbacks import lifecycle
from apps.rollbacks.interventions import requests
from apps.rollbacks.models import Rollback
from apps.rollbacks.verification.hold_time import HoldProgress
from rollback_portal.sdk.http_client import LocalFailure
from tests.deployments.factories import DeploymentFactory
from tests.rollbacks.conftest import Scenario, deploy_externally
from tests.rollbacks.support.undo import COMPENSATING_PLAYBOOK

pytestmark = pytest.mark.core


@pytest.fixture
def unverified_undo(scenario: Scenario) -> Rollback:
    """A run that changed production and whose undo the hosting provider accepts but fails to apply."""
    DeploymentFactory(environment=scenario.environment, version="v2.30.5", hours_ago=50, good=True)
    rollback = scenario.approve(scenario.propose(COMPENSATING_PLAYBOOK))
    scenario.run_first_step(rollback)
    scenario.environment.refresh_from_db()
    assert scenario.environment.live == scenario.good, "the live release is updated before the run ends"
    aliases = scenario.outside.describe()["vercel"]["objects"]["aliases"]
    scenario.outside.update_settings("vercel", failing_aliases=list(aliases))
    return scenario.run(rollback)


def test_unverified_undo_needs_operator_and_is_rechecked_on_retry(
    scenario: Scenario, unverified_undo: Rollback
) -> None:
    assert unverified_undo.state == "needs_operator"
    assert "accepted the request to undo step 1, but the undo could not be verified" in unverified_undo.reason
    assert not unverified_undo.steps.get(position=1).compensated
    deploy_externally(scenario, scenario.bad.version)
    requests.retry(unverified_undo, 1, by=scenario.rae, reason="I have promoted it at Vercel")
    finished_run = scenario.run(unverified_undo)
    assert (finished_run.state, finished_run.steps.get(position=1).compensated) == ("failed", True)
    assert "Undone: step 1." in finished_run.reason
    scenario.environment.refresh_from_db()
    assert scenario.environment.live == scenario.bad
    assert set(scenario.environment.deployments.values_list("rolled_back_by", flat=True)) == {""}


def test_cancellation_reports_unverified_undo(scenario: Scenario, unverified_undo: Rollback) -> None:
    lifecycle.cancel(unverified_undo, by=scenario.rae, reason="It may stay")
    finished_run = scenario.run(unverified_undo)
    assert finished_run.state == "cancelled"
    assert "Undo requested, not yet verified: step 1." in finished_run.reason


@pytest.mark.parametrize(
    ("timing", "result"),
    [
        ("within_seconds: 1", http.ProbeResult("/", None, "The runner is offline.", LocalFailure.RUNNER)),
        ("stable_minutes: 1", http.ProbeResult("/", None, "DNS failed.", LocalFailure.DNS)),
    ],
)
def test_unknown_check_undoes_nothing_until_it_fails(
    scenario: Scenario, monkeypatch: pytest.MonkeyPatch, timing: str, result: http.ProbeResult
) -> None:
    monkeypatch.setattr(HoldProgress, "will_time_out", lambda *args: True)
    rollback = scenario.approve(scenario.propose(COMPENSATING_PLAYBOOK.replace("within_seconds: 1", timing)))
    with monkeypatch.context() as patch:
        patch.setattr(url_checks, "_check_response", lambda *args: url_checks._build_unreadable_result(result))
        rollback = scenario.run(rollback)
    assert rollback.state == "needs_operator"
    assert f"{result.error} Nothing was undone." in rollback.reason
    assert not rollback.compensating

    requests.retry(rollback, rollback.steps.get(state="unknown").position, by=scenario.rae, reason="Fixed")
    assert scenario.run(rollback).steps.get(position=1).compensated
