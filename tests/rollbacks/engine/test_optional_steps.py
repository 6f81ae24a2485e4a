"""Optional steps never block a run: they are retried until their time limit and then marked as failed."""

from __future__ import annotations

from typing import Any

import pytest

from apps.providers.models import Connection
from apps.rollbacks.models import Rollback
from tests.providers.factories import redirect_connection
from tests.rollbacks.conftest import Scenario, deploy_externally
from tests.rollbacks.support.optional_steps import MESSAGE_FIRST_PLAYBOOK
from tests.support.clients import sign_in


@pytest.fixture
def approved_rollback(scenario: Scenario) -> Rollback:
    """An approved run whose chat step times out after two seconds."""
    rollback = scenario.approve(scenario.propose(MESSAGE_FIRST_PLAYBOOK))
    rollback.steps.filter(position=1).update(timeout_seconds=2)
    return rollback


def run_and_get_states(scenario: Scenario, rollback: Rollback) -> tuple[str, list[str]]:
    """Run the rollback and return its state and the states of its steps."""
    return scenario.run(rollback).state, list(rollback.steps.values_list("state", flat=True))


def test_unreachable_chat_does_not_block_rollback(
    scenario: Scenario, approved_rollback: Rollback, unreachable_url: str
) -> None:
    redirect_connection(Connection.objects.get(provider="slack"), base_url=unreachable_url)
    assert run_and_get_states(scenario, approved_rollback) == ("succeeded", ["failed", "succeeded"])


@pytest.mark.parametrize("fault", [{"status": 503}, {"status": 429, "retry_after": 1}], ids=["down", "rate limited"])
def test_chat_errors_do_not_block_rollback(
    scenario: Scenario, approved_rollback: Rollback, fault: dict[str, Any]
) -> None:
    scenario.outside.inject_fault(kind="status", slug="slack", times=999, **fault)
    assert run_and_get_states(scenario, approved_rollback) == ("succeeded", ["failed", "succeeded"])


def test_page_links_to_step_that_needs_operator(scenario: Scenario, approved_rollback: Rollback) -> None:
    scenario.outside.inject_fault(kind="status", slug="slack", status=403, times=999)
    deploy_externally(scenario, "v2.29.1")
    assert run_and_get_states(scenario, approved_rollback) == ("needs_operator", ["failed", "unknown"])
    assert "Review step 2" in sign_in(scenario.rae).get(f"/rollbacks/{approved_rollback.pk}/").content.decode()
