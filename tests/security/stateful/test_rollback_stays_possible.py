"""Whatever one administrator does, two eligible people can still roll back production, or readiness says why not."""

import pytest

from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.readiness.evaluation import evaluate
from apps.readiness.results import CheckName, ReadinessState
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.available_playbooks import list_available
from apps.rollbacks.states import RollbackState
from tests.security.stateful.sequences import Player, list_swarms
from tests.security.stateful.starts import locate, propose

CI_SEEDS = (0, 4)
UNRELATED_CHECKS = (CheckName.DRILL, CheckName.PAGING)  # their problems never stop a rollback


def get_production(portal):
    return Environment.objects.get(pk=portal.objects.get_id("<environments: production>"))


def list_problems(environment):
    results = [result for result in evaluate(environment) if result.name not in UNRELATED_CHECKS]
    return {(result.name, result.state, result.cause) for result in results if result.state != ReadinessState.READY}


def roll_back(portal, environment, requester):
    """Have `requester` propose the default rollback and everyone approve it. Return why that failed, or ""."""
    response = portal.post(requester, "/incidents", title="Outage", severity="P1", **locate(environment))
    if response.is_success:
        options = list_available(Incident.objects.get(pk=response.body["id"]).environment, "rollback")
        default = {"playbook": options[0].playbook.slug} if options else {}
        response = propose(portal, requester, response.body["id"], environment, **default)
    if not response.is_success:
        return f"{requester} cannot propose: {response.body}"
    run = Rollback.objects.get(pk=response.body["id"])
    votes = [portal.approve(account, run.approval_request) for account in portal.list_active_accounts()]
    portal.run_worker()
    run.refresh_from_db()
    if run.state == RollbackState.SUCCEEDED:
        return ""
    portal.post(requester, f"/rollbacks/{run.pk}/cancellation", reason="Someone else will propose")
    portal.run_worker()
    refusals = [vote.body["detail"] for vote in votes if not vote.is_success]
    return f"The run of {requester} is {run.state}. {run.reason} Refused votes: {refusals}"


def list_failed_rollbacks(portal):
    """Let each user try in turn. Return the reasons if all of them fail."""
    failures = []
    for account in portal.list_active_accounts():
        failure = roll_back(portal, get_production(portal), account)
        if not failure:
            return []
        failures.append(failure)
    return failures or ["No one can sign in."]


@pytest.mark.parametrize("swarm", list_swarms(CI_SEEDS), ids=str)
def test_two_people_can_roll_back_or_readiness_says_why_not(snapshots, swarm, record_property):
    initial_problems = list_problems(get_production(snapshots.open_portal(swarm.configuration)))

    def check_rollback(portal, configuration):
        production = get_production(portal)
        if production.archived_at:  # its readiness is unknown, with that reason
            return
        new_problems = list_problems(production) - initial_problems
        failures = list_failed_rollbacks(portal)
        record_property("has_rolled_back", not failures)
        if failures and not new_problems:
            raise AssertionError("\n".join(["Readiness reported no new problem, but:", *failures]))

    player = Player(snapshots, swarm, after_sequence=check_rollback)
    result = player.play(swarm.generate_steps)
    record_property("stateful_calls", result.list_calls())
    player.report_failure(result)
