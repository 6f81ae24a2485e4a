"""A freeze cannot be bypassed through another environment, service or connection to the same resource."""

from __future__ import annotations

from datetime import timedelta

import pytest

from apps.core.clock import database_now, frozen_at
from apps.deployments.freezes import lifting
from apps.deployments.freezes.lifecycle import start_freeze
from apps.deployments.freezes.lifecycle import start_freeze as create_freeze
from apps.deployments.models import Freeze, FreezeSwitch, ScheduleInput
from apps.deployments.services import lifecycle as services
from apps.readiness.deploy_gate import check_no_freeze, evaluate_gate
from apps.rollbacks.blocked_runs import describe_lift_effects
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.rollbacks.support.two_person_rule import create_twin_environment, propose_in
from tests.support.clients import sign_in

FROZEN_MESSAGE = "targets resources used by portal production, and portal production is frozen."


def freeze_production(scenario: Scenario, stops: str = "rollbacks") -> Freeze:
    """Freeze production as rae."""
    return start_freeze(
        scenario.organisation,
        by=scenario.rae,
        stops=stops,
        scope="environment",
        environment=scenario.environment,
        reason="Data is being moved",
    )


def is_blocked(run: Rollback) -> bool:
    """Return True if the run has logged that a freeze blocks it."""
    return Event.objects.filter(subject_id=str(run.pk), kind="rollback.held_by_reach").exists()


@pytest.mark.parametrize("timing", ["created before freeze", "created after freeze", "connected after freeze"])
def test_frozen_production_cannot_be_changed_through_another_environment(scenario: Scenario, timing: str) -> None:
    # A second environment reaches production's hosting project through a separate connection.
    duplicate_connection = ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside)
    active_freeze = freeze_production(scenario) if timing == "created after freeze" else None
    other_environment = create_twin_environment(scenario, duplicate_connection)
    if timing == "connected after freeze":
        services.change_environment(other_environment, by=SYSTEM, connections={"hosting": None})
    active_freeze = active_freeze or freeze_production(scenario)
    services.change_environment(other_environment, by=SYSTEM, connections={"hosting": duplicate_connection})
    # The freeze blocks a run in that environment until it is lifted.
    rollback = scenario.run(scenario.approve(propose_in(scenario, other_environment, ONLY_HOSTING)), until=is_blocked)
    assert (rollback.state, rollback.attempts.count()) == ("running", 0)
    page = sign_in(scenario.ava).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert f"Step 1 is blocked: “{duplicate_connection.name}” {FROZEN_MESSAGE}" in page
    assert FROZEN_MESSAGE in sign_in(scenario.ava).get("/services/portal/").content.decode()
    assert f"Resumes immediately: {rollback.reference}" in describe_lift_effects(active_freeze)
    lifting.lift(active_freeze, by=SYSTEM)
    assert scenario.run(rollback, until=lambda run: run.attempts.exists()).attempts.get().kind == "apply"


def test_staging_freeze_blocks_production_only_on_shared_resources(scenario: Scenario) -> None:
    shared_connection = scenario.environment.connections.get(role="cache").connection
    other_environment = create_twin_environment(
        scenario, ConnectionFactory(organisation=scenario.organisation, settings={"project_id": "prj_own"})
    )
    services.change_environment(other_environment, by=SYSTEM, connections={"cache": shared_connection})
    start_freeze(
        scenario.organisation,
        by=scenario.rae,
        stops="rollbacks",
        scope="environment",
        environment=other_environment,
        reason="Client demo",
    )
    switch = FreezeSwitch.objects.get(environment=scenario.environment)
    assert not switch.frozen
    assert str(shared_connection.pk) in switch.frozen_connections
    # The playbook does not use the shared cache, so it can run.
    assert scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING))).state == "succeeded"


def test_deployment_freeze_blocks_other_environment_on_same_resource(scenario: Scenario) -> None:
    other_environment = create_twin_environment(
        scenario, ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside)
    )
    freeze_production(scenario, stops="deployments")
    reasons = evaluate_gate(other_environment.service, other_environment, "v3").reasons
    assert any(FROZEN_MESSAGE in reason for reason in reasons)


def test_scheduled_freeze_blocks_a_shared_resource_only_while_in_effect(scenario: Scenario) -> None:
    connection = ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside)
    twin = create_twin_environment(scenario, connection)
    start = database_now() + timedelta(days=1)
    create_freeze(
        scenario.organisation,
        by=scenario.rae,
        stops="deployments",
        scope="environment",
        environment=scenario.environment,
        reason="Holiday",
        schedule=ScheduleInput(starts_at=start),
    )
    assert not check_no_freeze(twin.service, twin, "v3", "")
    with frozen_at(start):
        assert check_no_freeze(twin.service, twin, "v3", "")
