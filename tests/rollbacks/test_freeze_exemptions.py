"""Which releases a rollback may deploy through the gate during a deployment freeze."""

from datetime import timedelta

import pytest

from apps.core.clock import database_now, frozen_at
from apps.deployments.freezes.lifecycle import start_freeze
from apps.deployments.models import EnvironmentConnection, ScheduleInput
from apps.readiness.deploy_gate import check_no_freeze
from apps.rollbacks.outcomes.release_cause import BUILD_WINDOW
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.providers.factories import ConnectionFactory

SELF_APPROVED_PLAYBOOK = """
version: 1
slug: manual
name: Manual
approvals: {all_of: []}
steps:
  - {name: Run the pipeline, human: "Deploy {target.version}."}
"""
REVERT_PLAYBOOK = """
version: 1
slug: revert
name: Revert
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Open the revert, use: code.revert_pull_request, with: {pull_request: 47}}
  - {name: Merge it, use: code.merge_pull_request, with: {reverts: 47}}
"""


def schedule_freeze(person):
    schedule = ScheduleInput(ends_at=database_now() + timedelta(days=1))
    start_freeze(
        person.organisation, by=person, stops="deployments", scope="organisation", reason="Weekend", schedule=schedule
    )


def is_blocked(environment, version, commit=""):
    return bool(check_no_freeze(environment.service, environment, version, commit))


def start_alone(scenario, target):
    rollback = scenario.start(scenario.propose(SELF_APPROVED_PLAYBOOK, target))
    assert scenario.run(rollback).state == "needs_operator"


def get_merge_commit(scenario, provider):
    state = scenario.outside.state(provider)
    if provider == "github":
        pulls = state["repositories"]["motion-mavericks/portal"]["pulls"]
    else:
        project = next(iter(state["projects"].values()))
        pulls = project["requests"]
    return pulls[-1]["merge_commit_sha"]


@pytest.mark.parametrize("hours_ago", [0, 48])
def test_one_user_cannot_ship_a_new_release_as_a_rollback_target(scenario, hours_ago):
    schedule_freeze(scenario.rae)
    new_release = DeploymentFactory(environment=scenario.environment, version="v3.0.0", hours_ago=hours_ago)
    DeploymentFactory(environment=scenario.environment, version="v3.0.1")
    start_alone(scenario, new_release)
    assert is_blocked(scenario.environment, "v3.0.0")


def test_one_user_can_restore_a_release_from_before_the_freeze(scenario):
    schedule_freeze(scenario.rae)
    start_alone(scenario, scenario.good)
    assert not is_blocked(scenario.environment, scenario.good.version)


@pytest.mark.parametrize("provider", ["github", "gitlab"])
def test_revert_commit_is_exempt_until_its_pipeline_has_had_time_to_run(scenario, provider):
    connection = ConnectionFactory(organisation=scenario.organisation, provider=provider, simulators=scenario.outside)
    EnvironmentConnection.objects.create(
        organisation=scenario.organisation, environment=scenario.environment, role="code", connection=connection
    )
    scenario.outside.update_settings(provider, run_seconds=1)
    production = scenario.environment
    other_environment = EnvironmentFactory(service=production.service, name="eu")
    schedule_freeze(scenario.rae)
    rollback = scenario.run(scenario.approve(scenario.propose(REVERT_PLAYBOOK)))
    assert rollback.state == "succeeded"

    commit = get_merge_commit(scenario, provider)
    assert not is_blocked(production, commit)
    assert not is_blocked(production, "v2.31.1", commit)
    assert is_blocked(production, commit, "f" * 40)
    assert is_blocked(production, "v2.31.1")
    assert is_blocked(other_environment, commit)
    with frozen_at(database_now() + BUILD_WINDOW + timedelta(minutes=1)):
        assert is_blocked(production, commit)
