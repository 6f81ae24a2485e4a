"""A run that stopped with no unresolved step outcome continues when an operator retries it."""

from __future__ import annotations

import pytest

from apps.core.exceptions import ApplicationError
from apps.deployments.freezes import lifting
from apps.deployments.models import Freeze
from apps.rollbacks import lifecycle
from apps.rollbacks.engine.restore_guard import halt_if_restored
from apps.rollbacks.interventions import requests
from apps.rollbacks.interventions.options import list_options
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.rollbacks.conftest import Scenario
from tests.rollbacks.support.flags import COMPENSATING_PLAYBOOK
from tests.rollbacks.support.restore_guard import simulate_restore
from tests.rollbacks.support.step_approvals import get_step_approval_request, run_to_gate, vote
from tests.support.clients import sign_in

pytestmark = pytest.mark.core


@pytest.fixture
def failed_compensation(scenario: Scenario) -> Rollback:
    """A compensating run whose flags LaunchDarkly refuses to turn back on."""
    rollback = scenario.approve(scenario.propose(COMPENSATING_PLAYBOOK))
    scenario.run_first_step(rollback)
    scenario.outside.inject_fault(kind="status", slug="launchdarkly", status=403, times=1)
    return scenario.run(rollback)


def get_available_choices(scenario: Scenario, rollback: Rollback, position: int) -> dict[str, str]:
    """Return the titles of a step's available choices, keyed by name."""
    choices = list_options(rollback, rollback.steps.get(position=position), scenario.rae)
    return {choice.name: choice.title for choice in choices if not choice.unavailable_reason}


def test_operator_can_retry_failed_compensation(scenario: Scenario, failed_compensation: Rollback) -> None:
    assert (failed_compensation.state, failed_compensation.compensating) == ("needs_operator", True)
    assert get_available_choices(scenario, failed_compensation, 1) == {
        "retry": "Retry undo of step 1",
        "cancellation": "Cancel flag change",
    }
    assert not get_available_choices(scenario, failed_compensation, 2)
    page = sign_in(scenario.rae).get(f"/rollbacks/{failed_compensation.pk}/").content.decode()
    assert "Review step 1" in page
    assert (
        "Step 1 could not be undone"
        in sign_in(scenario.rae).get(f"/rollbacks/{failed_compensation.pk}/steps/1/").content.decode()
    )
    with pytest.raises(ApplicationError, match="will only run its undo and cleanup steps"):
        requests.request_skip(failed_compensation, 2, by=scenario.rae, reason="Forget it")
    requests.retry(failed_compensation, 1, by=scenario.rae, reason="The token may write again")
    assert scenario.run(failed_compensation).state == "failed"
    assert failed_compensation.steps.get(position=1).compensated


def test_failed_compensation_can_be_cancelled(scenario: Scenario, failed_compensation: Rollback) -> None:
    lifecycle.cancel(failed_compensation, by=scenario.rae, reason="The flags stay off")
    failed_compensation = scenario.run(failed_compensation)
    assert failed_compensation.state == "cancelled"
    assert "Completed: step 1" in failed_compensation.reason


def test_run_continues_from_gate_after_database_restore(scenario: Scenario) -> None:
    tess = PersonFactory(organisation=scenario.organisation, name="Tess", roles=["technical-lead"])
    rollback = run_to_gate(scenario)
    simulate_restore()
    assert halt_if_restored()
    vote(get_step_approval_request(rollback), tess)
    rollback.refresh_from_db()
    assert rollback.state == "needs_operator"
    assert get_available_choices(scenario, rollback, 2)["retry"] == "Resume run"
    lifting.lift(Freeze.objects.get(), by=SYSTEM)
    requests.retry(rollback, 2, by=scenario.rae, reason="The provider state matches")
    assert scenario.run(rollback).state == "succeeded"
    with pytest.raises(ApplicationError, match="succeeded"):
        requests.retry(rollback, 2, by=scenario.rae, reason="Once more")
