"""Helpers shared by `test_two_person_rule.py` and related tests."""

from __future__ import annotations

from typing import Any

from apps.deployments.models import Environment
from apps.incidents import lifecycle
from apps.providers.models import Connection
from apps.rollbacks import proposals
from apps.rollbacks.models import Rollback
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.rollbacks.conftest import Scenario

ROLLBACK_STEP = '{name: Put it back, use: hosting.rollback, with: {deployment: "{target.reference}"}}'
NO_APPROVAL_PLAYBOOK = f"""
version: 1
slug: alone
name: Alone
approvals: {{all_of: []}}
steps:
  - {ROLLBACK_STEP}
"""


def create_twin_environment(
    scenario: Scenario, connection: Connection, *, kind: str = "staging", service: Any = None
) -> Environment:
    """Create another environment that uses `connection` for hosting and has a rollback target."""
    other_environment = EnvironmentFactory(
        service=service or scenario.environment.service, name="twin", kind=kind, connections={"hosting": connection}
    )
    for hours, release in ((9, scenario.good), (1, scenario.bad)):
        DeploymentFactory(
            environment=other_environment,
            reference=release.reference,
            version=release.version,
            hours_ago=hours,
            good=hours == 9,
        )
    other_environment.refresh_from_db()
    return other_environment


def propose_in(scenario: Scenario, other_environment: Environment, text: str = NO_APPROVAL_PLAYBOOK) -> Rollback:
    """Propose a rollback in the given environment as rae."""
    incident = lifecycle.declare(
        scenario.organisation,
        by=scenario.rae,
        title="Twin",
        severity="P1",
        service=other_environment.service,
        environment=other_environment,
    )
    target = other_environment.deployments.get(good=True)
    proposal_input, draft = proposals.prepare(
        incident, by=scenario.rae, revision=scenario.publish(text), target=target, inputs={}
    )
    return proposals.propose(proposal_input, draft)


def get_production_connection(scenario: Scenario) -> Connection:
    """Return production's hosting connection."""
    return scenario.environment.connections.get(role="hosting").connection
