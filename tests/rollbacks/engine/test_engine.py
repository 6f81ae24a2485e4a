"""End-to-end rollbacks against the provider simulators, from proposal to verification."""

from __future__ import annotations

from typing import Any

import pytest

from apps.rollbacks.models import Attempt
from apps.timeline.models import Event
from tests.providers.factories import ConnectionFactory

pytestmark = pytest.mark.core

SINGLE_FLAG_PLAYBOOK = """
version: 1
slug: one-flag
name: One flag
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Turn it off, use: flags.flags_off, with: {flags: ["%s"]}}
"""


def test_approved_rollback_applies_and_verifies_each_change_once(scenario: Any) -> None:
    rollback = scenario.propose()
    assert rollback.state == "awaiting_approval"
    assert scenario.outside.effects() == []

    rollback = scenario.run(scenario.approve(rollback))

    assert rollback.state == "succeeded", [(step.position, step.state, step.message) for step in rollback.steps.all()]
    assert [step.state for step in rollback.steps.all()] == ["succeeded"] * 5
    states = set(Attempt.objects.filter(rollback=rollback).values_list("state", flat=True))
    assert states <= {"succeeded", "reconciled_applied"}
    scenario.environment.refresh_from_db()
    assert scenario.environment.live == scenario.good
    sequence_numbers = list(
        Event.objects.filter(organisation=scenario.organisation).order_by("seq").values_list("seq", flat=True)
    )
    assert sequence_numbers == list(range(1, len(sequence_numbers) + 1))


def test_unstorable_value_needs_operator_instead_of_retrying(scenario: Any) -> None:
    flag = "a-name-that-never-ends-" * 10  # too long for the column that stores an attempt's part
    account = scenario.outside.run_action(
        "launchdarkly", "join", organisation="verbose", versions=["v1"], flags={flag: True}
    )
    connection = ConnectionFactory(
        organisation=scenario.organisation,
        provider="launchdarkly",
        base_url=scenario.outside.get_url("launchdarkly"),
        settings=account["settings"],
        credentials=account["credentials"],
    )
    scenario.environment.connections.filter(role="flags").update(connection=connection)
    rollback = scenario.run(scenario.approve(scenario.propose(SINGLE_FLAG_PLAYBOOK % flag)), seconds=20)
    assert rollback.state == "needs_operator"
    assert "The run stopped because of an internal error" in rollback.reason
    assert scenario.outside.run_action("launchdarkly", "look", organisation="verbose") == {flag: True}
