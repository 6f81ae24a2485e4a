"""Concurrent decisions about the same step, on separate connections: only one takes effect."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from threading import Barrier
from typing import Any

import pytest
from django.db import connections

from apps.accounts.models import Person
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.ballot import Ballot
from apps.core.exceptions import ApplicationError
from apps.rollbacks import lifecycle, step_requests
from apps.rollbacks.interventions import requests
from apps.rollbacks.models import Rollback
from tests.rollbacks.conftest import Scenario

ROUNDS = 8


def run_concurrently(*actions: Callable[[], Any]) -> list[Any]:
    """Run each action on a separate connection, all together. Return each result or application error."""
    barrier = Barrier(len(actions))

    def run_action(action: Callable[[], Any]) -> Any:
        barrier.wait()
        try:
            return action()
        except ApplicationError as error:
            return error
        finally:
            connections.close_all()

    with ThreadPoolExecutor(len(actions)) as pool:
        return list(pool.map(run_action, actions))


@pytest.mark.parametrize("rival", ["retry", "cancel"])
def test_vote_and_voiding_action_never_both_take_effect(
    scenario: Scenario,
    stuck_rollback: Rollback,
    second_operator: Person,
    rival: str,
) -> None:
    actions: dict[str, Callable[[], Any]] = {
        "retry": lambda: requests.retry(stuck_rollback, 1, by=scenario.rae, reason="It is back"),
        "cancel": lambda: lifecycle.cancel(stuck_rollback, by=scenario.rae, reason="The fix is out"),
    }
    approval_request = requests.request_adoption(
        stuck_rollback, 1, by=scenario.rae, reason="Moved manually", evidence="The dashboard"
    )
    vote = partial(
        questions.cast_vote, approval_request, Ballot("approve", approval_request.content_hash), by=second_operator
    )
    vote_outcome, rival_outcome = run_concurrently(vote, actions[rival])
    approval_request.refresh_from_db()
    step = stuck_rollback.steps.get(position=1)
    if isinstance(vote_outcome, ApplicationError):
        assert approval_request.state == "void"
        assert step.state != "succeeded"
    else:
        assert approval_request.state == "granted"
        assert step.state == "succeeded"
        assert rival == "cancel" or isinstance(rival_outcome, ApplicationError)
    assert not step_requests.get_open_requests([step.pk]).exists()


def test_concurrent_skip_requests_create_one_approval_request(scenario: Scenario, stuck_rollback: Rollback) -> None:
    request_skip = lambda: requests.request_skip(stuck_rollback, 1, by=scenario.rae, reason="Done manually")  # noqa: E731
    outcomes = run_concurrently(*[request_skip] * ROUNDS)
    assert sum(isinstance(outcome, ApplicationError) for outcome in outcomes) == ROUNDS - 1
    assert step_requests.get_open_requests([stuck_rollback.steps.get(position=1).pk]).count() == 1


def test_concurrent_reminders_notify_once(scenario: Scenario) -> None:
    from apps.approvals.requests.reminders import remind_approvers
    from apps.timeline.models import Event

    rollback = scenario.propose()
    outcomes = run_concurrently(*[lambda: remind_approvers(rollback.approval_request, by=scenario.rae)] * ROUNDS)
    assert sum(isinstance(outcome, ApplicationError) for outcome in outcomes) == ROUNDS - 1
    assert Event.objects.filter(kind="question.asked_again").count() == 1
