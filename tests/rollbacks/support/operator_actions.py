"""Helpers shared by `test_operator_actions.py` and related tests."""

from __future__ import annotations

import pytest

from apps.deployments.models import EnvironmentConnection
from apps.rollbacks.models import Rollback
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario

UNVERIFIABLE_PLAYBOOK = """
version: 1
slug: unseen
name: Unseen
approvals: {all_of: [founder, client-success-lead]}
steps:
  - name: Tell the old system
    use: code.request
    with: {method: POST, path: /api/chat.postMessage, json: {channel: "#incidents", text: Back to the old one}}
"""


@pytest.fixture
def unverifiable_rollback(scenario: Scenario) -> Rollback:
    """A run whose only step lost its response and whose effect cannot be observed."""
    credentials = scenario.outside.describe()["slack"]["credentials"]
    http_connection = ConnectionFactory(
        organisation=scenario.organisation,
        provider="http",
        base_url=scenario.outside.get_url("slack"),
        settings={},
        credentials={"headers": {"Authorization": f"Bearer {credentials['bot_token']}"}},
    )
    EnvironmentConnection.objects.create(
        organisation=scenario.organisation, environment=scenario.environment, role="code", connection=http_connection
    )
    rollback = scenario.approve(scenario.propose(UNVERIFIABLE_PLAYBOOK))
    scenario.outside.inject_fault(kind="reset_after", slug="slack")
    rollback = scenario.run(rollback)
    assert rollback.state == "needs_operator"
    return rollback
