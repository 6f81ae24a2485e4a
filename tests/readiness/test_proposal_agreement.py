"""A rollback that is refused or known to fail is not ready, and one problem is reported with one cause."""

import pytest

from apps.accounts.permissions import clear_permission_cache
from apps.core.exceptions import ApplicationError
from apps.readiness.evaluation import evaluate
from tests.accounts.factories import PersonFactory
from tests.accounts.support.scim import deprovision
from tests.readiness.breakages import BREAKAGES, assign_role, use_playbook
from tests.readiness.support.proposal_agreement import assert_agreement
from tests.rollbacks.conftest import scenario
from tests.rollbacks.support.shared_setup import shared_setup

__all__ = ["scenario"]


@pytest.fixture(autouse=True)
@shared_setup
def _use_playbook(scenario):
    use_playbook(scenario)


@pytest.mark.parametrize("name", BREAKAGES)
def test_rollback_that_is_refused_or_known_to_fail_is_not_ready(scenario, name):
    breakage = BREAKAGES[name]
    breakage.apply(scenario)
    assert_agreement(
        scenario.environment,
        scenario.incident.pk,
        breakage.state,
        breakage.check,
        breakage.inputs,
        is_accepted=breakage.is_accepted,
    )


def test_readiness_reports_the_approver_that_scim_deactivated(scenario):
    admin = PersonFactory(organisation=scenario.organisation, roles=["admin"])
    assert {result.state for result in evaluate(scenario.environment, is_requested=True)} == {"ready"}
    deprovision(scenario.cleo, admin=admin)
    assert_agreement(scenario.environment, scenario.incident.pk, "not_ready", "approvers")


def test_readiness_and_proposal_explain_the_cooldown_after_scim_removes_approvers(scenario):
    assign_role(scenario.rae, "admin")
    clear_permission_cache(scenario.rae)
    for approver in (scenario.ava, scenario.cleo):
        deprovision(approver, admin=scenario.rae)

    results = evaluate(scenario.environment, is_requested=True)
    (failure,) = (result for result in results if result.state == "not_ready")
    assert "Break-glass cannot be enabled until" in failure.fix.instruction
    with pytest.raises(ApplicationError, match="Break-glass cannot be enabled until"):
        scenario.propose()
