"""Runs are unaffected by a rename, and exclude archiving."""

import pytest

from apps.deployments.services import archiving
from apps.deployments.services import lifecycle as services
from apps.deployments.services.archive_guard import ArchivedError
from apps.deployments.services.description import change_service
from apps.incidents import lifecycle as incidents
from apps.rollbacks import proposals
from apps.timeline.audit_log import SYSTEM
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario


def test_plan_survives_a_rename_and_blocks_archiving_until_it_ends(scenario: Scenario) -> None:
    environment, rollback = scenario.environment, scenario.propose(ONLY_HOSTING)
    plan_hash = rollback.plan_hash

    change_service(environment.service, by=SYSTEM, slug="shop", name="Shop")
    services.change_environment(environment, by=SYSTEM, name="eu")

    assert rollback.reference in [blocker.reference for blocker in archiving.list_blockers([environment])]
    rollback = scenario.run(scenario.approve(rollback))
    assert (rollback.state, rollback.plan_hash) == ("succeeded", plan_hash)
    assert rollback.reference not in [blocker.reference for blocker in archiving.list_blockers([environment])]


def test_plan_made_before_archiving_cannot_be_proposed(scenario: Scenario) -> None:
    prepared = proposals.prepare(
        scenario.incident, by=scenario.rae, revision=scenario.publish(ONLY_HOSTING), target=scenario.good, inputs={}
    )
    incidents.resolve(scenario.incident, by=scenario.rae, anyway=True)
    archiving.archive_environment(scenario.environment, by=SYSTEM)

    with pytest.raises(ArchivedError):
        proposals.propose(*prepared)
