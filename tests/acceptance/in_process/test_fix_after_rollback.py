"""A team of one rolls back, and ships the fix through the deploy gate with the CLI."""

import re

import pytest
from django.conf import settings

from apps.accounts.models import Organisation
from apps.approvals.models import Vote
from apps.deployments.models import Environment
from apps.releases.tracking import poll_host_now
from apps.rollbacks.models import Rollback
from rollback_portal.client import command_line
from tests.accounts.factories import TokenFactory
from tests.client.support.command_line import run_cli
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.rollbacks.support.team_of_one import make_team_of_one
from tests.support.clients import sign_in

__all__ = ["run_cli", "scenario"]

FIX = ("v2.31.1", "--commit", "f" * 40)


@pytest.mark.parametrize("action", ["click", "flag"])
def test_team_of_one_ships_the_fix_with_one_action_after_the_rollback(scenario, run_cli, monkeypatch, capsys, action):
    solo = make_team_of_one(scenario)
    Organisation.objects.update(requires_redeployment_approval=False)  # as after set-up
    solo.publish(ONLY_HOSTING)
    token = TokenFactory(person=None, organisation=solo.organisation, scopes=["read", "write"])

    def run_job(*arguments):
        monkeypatch.setenv("PORTAL_TOKEN", token.secret)
        return command_line.main(arguments), capsys.readouterr().out

    assert run_cli(solo.rae, "propose", "--playbook", "only-hosting")[0] == 0
    assert solo.run(Rollback.objects.get()).state == "succeeded"
    code, refusal = run_job("gate", *FIX)
    assert code == 1

    # The refusal says all that the user needs.
    if action == "click":
        path = re.search(rf"{re.escape(settings.BASE_URL)}(\S+)$", refusal)[1]
        browser = sign_in(solo.rae)
        rollback = re.search(r'name="rollback" value="(.+?)"', browser.get(path).text)[1]
        assert browser.post(path, {"rollback": rollback}).status_code == 302
        options = ()
    else:
        options = re.search(r"(--fixes) (RB-\d+)", refusal).groups()

    assert run_job("gate", "v2.31.0", *options)[0] == 1
    assert run_job("gate", *FIX, *options)[0] == 0
    assert run_job("gate", *FIX, *options)[0] == 0  # the job can be repeated
    assert not Vote.objects.exists()
    assert poll_host_now(Environment.objects.get()).fix_blocks == []
