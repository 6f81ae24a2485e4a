"""Readiness names a pre-approved rollback whose plan has a risk, and the Automatic rollbacks page repeats it."""

import pytest

from apps.accounts.permission_codes import SEE
from apps.detection import pre_approvals
from apps.detection.monitors import watches
from apps.readiness import checking
from apps.readiness.evaluation import evaluate
from apps.readiness.templatetags.environment_readiness import HIDDEN_RISK, get_planning_risks
from apps.rollbacks.planning import provider_state
from tests.detection.conftest import WATCHED_PLAYBOOK, calm_scenario, pre_approval, scenario, watch
from tests.detection.support.automatic_rollback import pre_approve
from tests.detection.support.failed_verification import add_scoped_person
from tests.support.clients import sign_in

__all__ = ["calm_scenario", "pre_approval", "scenario", "watch"]

RISK = "A hook runs with the older image. To skip it, set skip_hooks."
PROMISE = 'data-starts="yes"'


@pytest.fixture
def add_risk(monkeypatch):
    """Return a function that makes the host report RISK for the named step, or else for all."""

    def add(step_name=None, field="risks"):
        resolve = provider_state._resolve_parameters

        def resolve_with_risk(reading):
            if step_name in (None, reading.spec["name"]):
                for key in {"risks", field}:
                    reading.spec.setdefault(key, []).append(RISK)
            return resolve(reading)

        monkeypatch.setattr(provider_state, "_resolve_parameters", resolve_with_risk)

    return add


def list_waiting(scenario):
    return [result for result in evaluate(scenario.environment) if RISK in result.message]


def test_risk_is_a_problem_only_while_the_rollback_is_pre_approved(calm_scenario, watch, add_risk):
    add_risk()
    assert list_waiting(calm_scenario) == []

    pre_approve(calm_scenario, watch)
    [result] = list_waiting(calm_scenario)
    assert (result.state, result.cause) == ("at_risk", f"automatic_rollback_waits:{watch.pk}")
    assert watch.playbook.name in result.message

    pre_approvals.revoke(watch, by=calm_scenario.rae, reason="A person decides")
    assert list_waiting(calm_scenario) == []


def test_each_monitor_is_judged_by_its_own_playbook(calm_scenario, watch, pre_approval, add_risk):
    content = WATCHED_PLAYBOOK.replace("only-hosting", "other").replace("Put the previous version back", "Risky")
    playbook = calm_scenario.publish(content.replace("Only hosting", "Other")).playbook
    other = watches.start(playbook, calm_scenario.environment, by=calm_scenario.rae, severity="P1")
    pre_approve(calm_scenario, other)
    add_risk("Risky")

    assert [result.cause for result in list_waiting(calm_scenario)] == [f"automatic_rollback_waits:{other.pk}"]


def test_mismatch_is_reported_once(calm_scenario, pre_approval, add_risk):
    add_risk(field="mismatches")

    assert [result.code for result in list_waiting(calm_scenario)] == ["target_mismatch"]


def test_page_does_not_promise_a_start_that_would_wait(calm_scenario, pre_approval, add_risk):
    environment, browser = calm_scenario.environment, sign_in(calm_scenario.rae)
    checking.run_check(environment)
    assert PROMISE in browser.get("/automatic-rollbacks/").text

    add_risk()
    checking.run_check(environment)

    page = browser.get("/automatic-rollbacks/").text
    assert ('data-starts="no"' in page, RISK in page) == (True, True)
    watch, outsider = pre_approval.watch, add_scoped_person(environment, [SEE])
    assert get_planning_risks([watch], outsider) == {watch.pk: HIDDEN_RISK}
