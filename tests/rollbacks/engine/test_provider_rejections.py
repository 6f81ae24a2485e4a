"""A refusal that an operator can fix stops the run for a decision, and its cause is stored as structured data."""

from __future__ import annotations

from typing import Any
from unittest import mock

import pytest

from apps.core.exceptions import ForbiddenError
from apps.deployments.models import EnvironmentConnection
from apps.providers import registry
from apps.providers.connections import lifecycle as connections
from apps.rollbacks.interventions import requests
from apps.rollbacks.models import Rollback, Step
from rollback_portal.sdk import Observation, ObservedState
from tests.accounts.factories import PersonFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario
from tests.rollbacks.responses import serialize_rollback
from tests.rollbacks.support.provider_faults import list_attempt_states, list_effective_requests

PLAYBOOK = """
version: 1
slug: one-step
name: One step
approvals: {all_of: [founder, client-success-lead]}
steps: [{name: The step, %s}]
"""
HOSTING = 'use: hosting.rollback, with: {deployment: "{target.reference}"}'
STEPS_BY_PROVIDER = {  # idempotency classes A to D
    "vercel": HOSTING,
    "pagerduty": "use: paging.trigger, with: {summary: Rollback}, on_failure: halt",
    "slack": "use: chat.post, with: {text: Rollback}, on_failure: halt",
    "http": "use: code.request, with: {method: POST, path: /echo}",
}


def start(scenario: Scenario, step: str = HOSTING) -> Rollback:
    return scenario.approve(scenario.propose(PLAYBOOK % step))


def get_stop(rollback: Rollback) -> tuple[Any, ...]:
    cause = serialize_rollback(rollback)["cause"]
    return rollback.state, cause["category"], cause["status"], cause["phase"]


def fix_and_retry(scenario: Scenario, rollback: Rollback) -> Rollback:
    scenario.outside.control("faults", method="DELETE")
    assert isinstance(requests.retry(rollback, 1, by=scenario.rae, reason="Fixed"), Step), "needs no approval"
    return scenario.run(rollback)


@pytest.mark.parametrize(
    ("provider", "status", "category"),
    [
        ("vercel", 402, "quota"),
        ("pagerduty", 403, "permission"),
        ("slack", 401, "credentials"),
        ("http", 401, "credentials"),
    ],
)
def test_refused_request_waits_for_retry(scenario: Scenario, provider: str, status: int, category: str) -> None:
    connection = ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside, provider="http")
    EnvironmentConnection.objects.create(
        organisation=scenario.organisation, environment=scenario.environment, role="code", connection=connection
    )
    rollback = start(scenario, STEPS_BY_PROVIDER[provider])
    scenario.outside.inject_fault(kind="status", slug=provider, status=status, times=9)
    assert get_stop(scenario.run(rollback)) == ("needs_operator", category, status, "request")
    assert fix_and_retry(scenario, rollback).state == "succeeded"
    assert list_attempt_states(rollback) == ["rejected", "succeeded"]
    assert rollback.steps.get().cause is None


@pytest.mark.parametrize(
    ("phase", "attempt_states"), [("baseline", []), ("verification", ["succeeded"]), ("reconciliation", ["conflict"])]
)
def test_refused_read_waits_for_retry_and_changes_production_once(
    scenario: Scenario, phase: str, attempt_states: list[str]
) -> None:
    scenario.outside.update_settings("vercel", propagation_seconds=5)
    rollback = start(scenario)
    if phase == "reconciliation":
        scenario.outside.inject_fault(kind="reset_after", slug="vercel")
    if phase != "baseline":
        scenario.run_and_interrupt(rollback, rollback.attempts.exists)
    scenario.outside.inject_fault(kind="status", slug="vercel", status=401, reads=True, times=999)
    assert get_stop(scenario.run(rollback)) == ("needs_operator", "credentials", 401, phase)
    assert list_attempt_states(rollback) == attempt_states
    scenario.outside.advance(30)
    assert fix_and_retry(scenario, rollback).state == "succeeded"
    assert (list_attempt_states(rollback) or ["succeeded"]) == (attempt_states or ["succeeded"])
    assert len(list_effective_requests(scenario)) == 1


def test_retry_does_not_repeat_a_findable_request_while_its_effect_is_unreadable(scenario: Scenario) -> None:
    rollback = start(scenario, STEPS_BY_PROVIDER["slack"])
    scenario.outside.inject_fault(kind="reset_after", slug="slack")  # the message is posted, the response is lost
    # The first search precedes the request. Later ones, which would find the message, are denied.
    scenario.outside.inject_fault(kind="status", slug="slack", path="history", status=401, reads=True, skip=1, times=99)
    assert get_stop(scenario.run(rollback, seconds=900)) == ("needs_operator", "credentials", 401, "reconciliation")

    scenario.outside.control("faults", method="DELETE")
    scenario.outside.inject_fault(kind="status", slug="slack", status=500, reads=True, times=999)
    requests.retry(rollback, 1, by=scenario.rae, reason="Token replaced")

    assert scenario.run(rollback).state == "needs_operator"
    assert list_attempt_states(rollback) == ["conflict"]


def test_retry_repeats_a_findable_request_only_once_it_is_known_to_have_had_no_effect(scenario: Scenario) -> None:
    rollback = start(scenario, STEPS_BY_PROVIDER["slack"])
    scenario.outside.inject_fault(kind="reset_before", slug="slack")
    scenario.outside.inject_fault(kind="status", slug="slack", path="history", status=401, reads=True, skip=1, times=99)
    assert get_stop(scenario.run(rollback, seconds=900)) == ("needs_operator", "credentials", 401, "reconciliation")

    # Slack posts at once, so its simulator cannot report a change that is still in progress.
    in_progress = Observation(ObservedState.OTHER, "The message is queued.", in_progress=True)
    with mock.patch.object(type(registry.get_provider("slack")), "observe", return_value=in_progress):
        assert fix_and_retry(scenario, rollback).state == "needs_operator"
    assert list_attempt_states(rollback) == ["conflict"]

    assert fix_and_retry(scenario, rollback).state == "succeeded"
    assert list_attempt_states(rollback) == ["conflict", "succeeded"]


def test_same_run_continues_once_another_approver_accepts_replaced_credentials(scenario: Scenario) -> None:
    rollback, hosting = start(scenario), scenario.environment.connections.get(role="hosting").connection
    scenario.outside.inject_fault(kind="status", slug="vercel", status=401)
    assert serialize_rollback(scenario.run(rollback))["cause"]["connection"] == {
        "id": str(hosting.pk),
        "name": hosting.name,
    }
    ines = PersonFactory(organisation=scenario.organisation, name="Ines", roles=["admin", "technical-lead"])
    connections.replace_credentials(hosting, by=ines, credentials=scenario.outside.account("vercel")["credentials"])
    with pytest.raises(ForbiddenError):
        requests.retry(rollback, 1, by=ines, reason="Replaced")
    assert fix_and_retry(scenario, rollback).state == "succeeded"


def test_reconciliation_keeps_the_provider_response(scenario: Scenario) -> None:
    rollback = start(scenario)
    scenario.outside.inject_fault(
        kind="status", slug="vercel", status=500, times=5, body='{"error": {"message": "Edge is down"}}'
    )
    assert get_stop(scenario.run(rollback, seconds=120)) == ("needs_operator", "server_error", 500, "request")
    assert rollback.reason == "Vercel returned 500 on 5 attempts: “Edge is down”. Automatic retries stopped."
    for attempt in rollback.attempts.all():
        assert (attempt.state, attempt.cause["provider_message"]) == ("reconciled_not_applied", "Edge is down")
        assert "Edge is down" in attempt.message
        assert attempt.reconciliation_message


def test_stop_and_ask_waits_for_a_decision_after_any_failure(scenario: Scenario) -> None:
    rollback = start(scenario, f"{HOSTING}, on_failure: ask")
    scenario.outside.inject_fault(kind="status", slug="vercel", status=422)
    assert get_stop(scenario.run(rollback)) == ("needs_operator", "rejected", 422, "request")
    assert fix_and_retry(scenario, rollback).state == "succeeded"


def test_rejection_of_a_later_chunk_counts_as_partial_change(scenario: Scenario) -> None:
    rollback = start(scenario, 'use: cache.delete_prefix, with: {prefix: "share:"}')
    scenario.outside.inject_fault(kind="status", slug="upstash", status=422, skip=1)
    run_json = serialize_rollback(scenario.run(rollback))
    assert (run_json["state"], run_json["changes"][0]["effect"]) == ("failed", "partial")
    assert run_json["steps_by_outcome"]["partly_applied"] == [1]
