"""A playbook's notification steps work unchanged with any chat or email provider."""

from __future__ import annotations

import pytest

from apps.deployments.models import EnvironmentConnection
from apps.rollbacks.planning import chat_steps
from apps.rollbacks.states import RollbackState, StepState
from apps.status_pages.models import Route
from tests.communications.fake_services import mail_server
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario
from tests.support.clients import sign_in

pytestmark = pytest.mark.core

NOTIFY_PLAYBOOK = """
version: 1
slug: tell-people
name: Tell people
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Tell the team, use: chat.post, with: {text: "@founder: rolling back", channel: "#incidents"}}
  - {name: Tell agencies, use: mail.send, with: {to: [ada@agency.example], subject: We know, text: We are on it.}}
"""
TWO_CHANNELS_PLAYBOOK = """
version: 1
slug: two-channels
name: Two channels
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Post in the default channel, use: chat.post, with: {text: "Rolling back {release.version}"}}
  - {name: Post in another, use: chat.post, with: {text: "Rolling back {release.version}", channel: portal-release}}
"""


@pytest.mark.parametrize("use_teams_and_smtp", [False, True], ids=["slack-resend", "teams-smtp"])
def test_same_playbook_notifies_through_each_provider(scenario: Scenario, use_teams_and_smtp: bool) -> None:
    with mail_server() as server:
        smtp_url = f"smtp://127.0.0.1:{server.server_address[1]}"
        smtp_settings = {"sender": "ops@motion.example", "encryption": "none"}
        connections_by_role = {"mail": {"provider": "resend", "simulators": scenario.outside}}
        if use_teams_and_smtp:
            connections_by_role = {
                "chat": {"provider": "teams", "simulators": scenario.outside},
                "mail": {"provider": "mail", "base_url": smtp_url, "settings": smtp_settings, "credentials": {}},
            }
        for role, fields in connections_by_role.items():
            connection = ConnectionFactory(organisation=scenario.organisation, **fields)
            EnvironmentConnection.objects.update_or_create(
                organisation=scenario.organisation,
                environment=scenario.environment,
                role=role,
                defaults={"connection": connection},
            )
        rollback = scenario.run(scenario.approve(scenario.propose(NOTIFY_PLAYBOOK)))
        assert rollback.state == RollbackState.SUCCEEDED
        email_count = len(server.mails) if use_teams_and_smtp else len(scenario.outside.effects("resend"))
    assert (email_count, len(scenario.outside.effects("teams" if use_teams_and_smtp else "slack"))) == (1, 1)


def test_chat_step_is_not_posted_in_a_customer_channel_and_the_run_continues(scenario: Scenario) -> None:
    chat = scenario.environment.connections.get(role="chat").connection
    Route.objects.create(organisation=scenario.organisation, name="Customers", audience="public", connection=chat)
    rollback = scenario.run(scenario.approve(scenario.propose(TWO_CHANNELS_PLAYBOOK)))
    assert rollback.state == RollbackState.SUCCEEDED
    states = list(rollback.steps.order_by("position").values_list("state", flat=True))
    assert states == [StepState.FAILED, StepState.SUCCEEDED]
    assert len(scenario.outside.effects("slack")) == 1


@pytest.mark.parametrize(("on_failure", "warning_count"), [("halt", 1), ("continue", 0)])
def test_plan_warns_of_a_required_step_in_a_customer_channel(
    scenario: Scenario, on_failure: str, warning_count: int
) -> None:
    chat = scenario.environment.connections.get(role="chat").connection
    Route.objects.create(organisation=scenario.organisation, name="Board", audience="stakeholder", connection=chat)
    rollback = scenario.propose(TWO_CHANNELS_PLAYBOOK.replace("chat.post,", f"chat.post, on_failure: {on_failure},"))
    warnings = [finding for finding in rollback.plan.findings if finding.get("code") == chat_steps.FINDING_CODE]
    assert len(warnings) == warning_count
    assert all(finding["text"] in sign_in(scenario.ava).get(rollback.get_absolute_url()).text for finding in warnings)
