"""A team of one starts a run and passes its gate from the command line."""

import pytest

from apps.rollbacks.models import Rollback
from rollback_portal.client import command_line
from rollback_portal.client.watching import run_lines
from tests.client.support.command_line import run_cli
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.rollbacks.support.step_approvals import HOTFIX_PLAYBOOK, get_step_approval_request, is_awaiting_step_approval
from tests.rollbacks.support.team_of_one import make_team_of_one
from tests.support.clients import make_api_client

__all__ = ["run_cli", "scenario"]


@pytest.fixture
def solo(scenario):
    return make_team_of_one(scenario)


def test_started_proposal_does_not_ask_for_approvers(solo, run_cli):
    solo.publish(ONLY_HOSTING)
    code, stdout, stderr = run_cli(solo.rae, "propose", "--playbook", "only-hosting")
    assert code == 0, stderr
    assert Rollback.objects.get().state == "queued"
    assert "portal approve" not in stdout


def test_waiting_proposal_says_how_to_start_it(solo, run_cli):
    rollback = solo.propose(ONLY_HOSTING)
    resource = make_api_client(solo.rae).get(f"/api/v1/rollbacks/{rollback.pk}").json()
    assert "no approval needed, start it with" in run_lines(resource)[0]

    run_cli(solo.rae, "approve", rollback.reference)
    assert Rollback.objects.get().state == "queued"


def test_approving_a_started_run_points_to_its_gate(solo, run_cli):
    rollback = solo.run(solo.start(solo.propose(HOTFIX_PLAYBOOK)), until=is_awaiting_step_approval)
    code, _, stderr = run_cli(solo.rae, "approve", rollback.reference)
    assert code == command_line.EXIT_USAGE
    assert "without a reference" in stderr
    assert get_step_approval_request(rollback).state == "open"

    run_cli(solo.rae, "approve", "--yes")
    assert solo.run(rollback).state == "succeeded"
