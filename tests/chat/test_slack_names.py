"""Text from Slack shows names instead of IDs."""

import pytest

from apps.chat import role_mentions
from apps.incidents.models import Incident, Note
from apps.timeline.audit_log import SYSTEM
from rollback_portal.adapters.slack import modals
from tests.accounts.factories import PersonFactory
from tests.communications.workspace import MIA

pytestmark = pytest.mark.usefixtures("linked_account")


@pytest.fixture
def mia(environment):
    return PersonFactory(organisation=environment.organisation, roles=["incident-commander"], name=MIA)


@pytest.fixture
def colleague(slack):
    """A Slack user without a linked account."""
    return next(user for user in slack.state["users"].values() if user["real_name"] != MIA and not user.get("is_bot"))


def test_command_names_linked_users_and_mapped_groups(slack, chat, mia):
    role_mentions.set_groups(chat, by=SYSTEM, groups={"incident-commander": "S123"})
    slack.run(f"declare <@{slack.user(MIA)}> &amp; <!subteam^S123> &amp; <!subteam^S999>")
    slack.submit()
    assert Incident.objects.get().title == f"{MIA} & {mia.roles.get().name} & unknown group (S999)"


def test_shortcut_looks_up_other_names_in_slack(slack, incident, colleague, monkeypatch):
    monkeypatch.setattr(modals, "NAME_LOOKUP_SHARE", 10)  # for a busy machine
    channel = next(channel for channel in slack.state["channels"].values() if channel["name"] == "general")
    text = f"<@U999> asked <@{colleague['id']}> in <#{channel['id']}|>"
    message = slack.act("say", channel="general", user=colleague["id"], text=text)
    slack.send(slack.act("shortcut", ts=message["ts"], user=slack.user(MIA), callback_id="add_to_timeline"))
    slack.submit()
    name = colleague["real_name"]
    expected = f"unknown user (U999) asked {name} in #general\nSource: Slack message from {name} "
    assert Note.objects.get().text.startswith(expected)


def test_form_opens_if_a_lookup_fails(slack, colleague):
    slack.simulators.inject_fault("status", slug="slack", status=503, reads=True)
    slack.run(f"declare <@{colleague['id']}>")
    assert slack.inputs["title"]["initial_value"] == f"unknown user ({colleague['id']})"


def test_lookups_stop_at_their_deadline(slack, colleague, monkeypatch):
    monkeypatch.setattr(modals, "NAME_LOOKUP_SHARE", 0)
    slack.run(f"declare <@{colleague['id']}>")
    assert slack.inputs["title"]["initial_value"] == f"unknown user ({colleague['id']})"
