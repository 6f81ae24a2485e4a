"""The API returns 409 with the current state when a client's view of a rollback is stale."""

from __future__ import annotations

from typing import Any

from apps.rollbacks import lifecycle
from apps.rollbacks.models import Rollback
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.support.clients import make_api_client


def post_expecting_conflict(person: Any, rollback: Rollback, endpoint: str, **body: str) -> dict[str, Any]:
    """Return the problem document of a 409."""
    path = f"/api/v1/rollbacks/{rollback.pk}/{endpoint}"
    response = make_api_client(person).post(path, body, content_type="application/json")
    assert response.status_code == 409, response.content
    return response.json()


def test_late_vote_returns_current_state(scenario: Scenario) -> None:
    cancelled, started = scenario.propose(ONLY_HOSTING), scenario.propose(ONLY_HOSTING)
    lifecycle.cancel(cancelled, by=scenario.rae, reason="Not needed")
    scenario.approve(started)
    for rollback, state in ((cancelled, "cancelled"), (started, "queued")):
        problem = post_expecting_conflict(
            scenario.ava, rollback, "approvals", decision="reject", plan_hash=rollback.plan_hash
        )
        assert (problem["code"], problem["state"]) == ("decided", state)


def test_vote_for_stale_plan_returns_current_state_and_plan_hash(scenario: Scenario) -> None:
    rollback = scenario.propose(ONLY_HOSTING)
    problem = post_expecting_conflict(scenario.ava, rollback, "approvals", decision="approve", plan_hash="0" * 64)
    assert (problem["code"], problem["state"], problem["plan_hash"]) == (
        "stale_plan",
        "awaiting_approval",
        rollback.plan_hash,
    )


def test_succeeded_rollback_cannot_be_replanned(scenario: Scenario) -> None:
    rollback = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    assert post_expecting_conflict(scenario.rae, rollback, "plans")["state"] == "succeeded"
