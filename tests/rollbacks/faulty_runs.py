"""Drives a step of each idempotency class into a provider fault."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from apps.deployments.models import EnvironmentConnection
from apps.playbooks.models import Revision
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.models import Rollback
from tests.db_triggers import constraints_disabled
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario

PLAYBOOK = """
version: 1
slug: faulty
name: Faulty
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Turn off the release flags, use: flags.flags_off, with: {flags: "{release.flags}"}}
  - {name: %s}
  - {name: Clear cached share links, use: cache.delete_prefix, with: {prefix: "share:"}, losses: [Cached links]}
  - {name: Check that the portal responds, check: {path: /api/health, status: 200}}
"""
CREATE_ISSUE = "Create a follow-up issue, use: tracker.create_issue, with: {title: Fix the release}"


@dataclass(frozen=True)
class StepClass:
    """A step of one idempotency class, and the simulator that receives its requests."""

    step: str
    simulator: str


STEP_CLASSES = {
    "A": StepClass(
        'Restore the previous deployment, use: hosting.rollback, with: {deployment: "{target.reference}"}', "vercel"
    ),
    "B": StepClass(CREATE_ISSUE, "linear"),
    "C": StepClass(CREATE_ISSUE, "jira"),
    "D": StepClass(
        "Call the deploy hook, use: code.request, with: {method: POST, path: /api/chat.postMessage, "
        "json: {channel: '#incidents', text: Hello}}",
        "slack",
    ),
}
FAULTS: dict[str, dict[str, Any]] = {
    "500": {"kind": "status", "status": 500},
    "401": {"kind": "status", "status": 401},
    "429": {"kind": "status", "status": 429, "retry_after": 1},
    "timeout": {"kind": "hang_before", "seconds": 5},
    "cancelled": {"kind": "status", "status": 500},
}


def publish_playbook(scenario: Scenario, class_name: str) -> Revision:
    """Publish a playbook whose second step has this class, and connect the provider that it needs."""
    step_class, organisation = STEP_CLASSES[class_name], scenario.organisation
    if class_name == "D":
        token = scenario.outside.describe()["slack"]["credentials"]["bot_token"]
        fields = {
            "provider": "http",
            "base_url": scenario.outside.get_url("slack"),
            "settings": {},
            "credentials": {"headers": {"Authorization": f"Bearer {token}"}},
        }
    else:
        fields = {"provider": step_class.simulator, "simulators": scenario.outside}
    if class_name != "A":
        EnvironmentConnection.objects.create(
            organisation=organisation,
            environment=scenario.environment,
            role="code" if class_name == "D" else "tracker",
            connection=ConnectionFactory(organisation=organisation, **fields),
        )
    return scenario.publish(PLAYBOOK % step_class.step)


def run_into_fault(scenario: Scenario, revision: Revision, class_name: str, fault: str, max_attempts: int) -> Rollback:
    """Run the playbook until the fault stops it. For "cancelled", cancel it after the first attempt of step 2."""
    rollback = scenario.approve(
        proposals.propose(
            *proposals.prepare(scenario.incident, by=scenario.rae, revision=revision, target=scenario.good, inputs={})
        )
    )
    with constraints_disabled():
        rollback.steps.filter(max_attempts__gt=max_attempts).update(max_attempts=max_attempts)
    scenario.outside.control("faults", method="DELETE")
    scenario.outside.inject_fault(slug=STEP_CLASSES[class_name].simulator, times=99, **FAULTS[fault])
    if fault == "cancelled":
        scenario.run(rollback, until=lambda run: run.attempts.filter(position=2).exists())
        return cancel(scenario, rollback)
    return scenario.run(rollback, seconds=600)


def cancel(scenario: Scenario, rollback: Rollback) -> Rollback:
    """Cancel the run and wait until it has ended."""
    lifecycle.cancel(rollback, by=scenario.rae, reason="Fixing forward instead")
    return scenario.run(rollback, until=lambda run: run.state == "cancelled", seconds=600)
