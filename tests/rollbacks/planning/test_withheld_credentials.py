"""Proposals and runs that need a connection whose credentials are withheld."""

import pytest

from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.providers.connections import lifecycle as connections
from apps.providers.connections.credentials import get_withheld_reason
from apps.rollbacks.interventions import requests
from apps.rollbacks.progress.chart import build_chart
from tests.accounts.factories import PersonFactory
from tests.adapters.support.raw import RawServer, respond_with
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.optional_steps import MESSAGE_FIRST_PLAYBOOK
from tests.rollbacks.support.provider_faults import list_attempt_states

pytestmark = pytest.mark.core


@pytest.fixture
def admin(scenario):
    return PersonFactory(organisation=scenario.organisation, roles=["admin"])


@pytest.fixture
def move(scenario, admin):
    """Move the connection of a role to a server that must receive no request."""
    server = RawServer(respond_with(200, {}))

    def move_connection(role):
        connection = scenario.environment.connections.get(role=role).connection
        return connections.update(connection, by=admin, base_url=server.url)

    yield move_connection
    server.close()
    assert server.requests == []


def list_sent_markers(scenario):
    return [mark["at"] for mark in build_chart(scenario.incident).marks if mark["label"] == "Rollback sent"]


def test_proposal_is_refused(scenario, move):
    reason = get_withheld_reason(move("hosting"))
    with pytest.raises(InvalidInputError) as error:
        scenario.propose(ONLY_HOSTING)
    assert (error.value.code, error.value.message) == ("credentials_withheld", f"Step 1: {reason}")


def test_approved_run_stops_and_continues_after_the_release(scenario, admin, move):
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    connection = move("hosting")
    rollback = scenario.run(rollback)
    assert (rollback.state, rollback.reason) == ("needs_operator", get_withheld_reason(connection))
    with pytest.raises(ForbiddenError) as error:
        requests.retry(rollback, 1, by=scenario.ava, reason="")
    assert (error.value.message, rollback.attempts.count()) == (rollback.reason, 0)
    assert list_sent_markers(scenario) == []

    connections.update(connection, by=admin, base_url=scenario.outside.get_url("vercel"))
    requests.retry(rollback, 1, by=scenario.ava, reason="")
    assert scenario.run(rollback).state == "succeeded"
    assert list_sent_markers(scenario) == [rollback.first_call_at]


def test_open_attempt_is_reconciled_after_the_release(scenario, admin, move):
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    scenario.outside.inject_fault(kind="reset_after", slug="vercel")
    scenario.run(rollback, until=lambda run: list_attempt_states(run) == ["ambiguous"])
    connection = move("hosting")
    rollback = scenario.run(rollback)
    assert (rollback.state, rollback.reason) == ("needs_operator", get_withheld_reason(connection))

    connections.update(connection, by=admin, base_url=scenario.outside.get_url("vercel"))
    scenario.run(rollback, until=lambda run: list_attempt_states(run) == ["reconciled_applied"])
    requests.retry(rollback, 1, by=scenario.rae, reason="The connection works again")
    assert scenario.run(rollback).state == "succeeded"
    assert list_attempt_states(rollback) == ["reconciled_applied"]


def test_optional_step_warns_and_fails_without_blocking_the_run(scenario, move):
    reason = get_withheld_reason(move("chat"))
    rollback = scenario.propose(MESSAGE_FIRST_PLAYBOOK)
    assert {"level": "warning", "text": f"Step 1: {reason}"} in rollback.plan.findings
    assert scenario.run(scenario.approve(rollback)).state == "succeeded"
    step = rollback.steps.get(position=1)
    assert (step.state, step.message) == ("failed", reason)
