"""Voting with Slack buttons: linked accounts only, same checks as the web page, never for production."""

from __future__ import annotations

import json

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.accounts import lifecycle
from apps.accounts.models import Organisation
from apps.approvals.models import ApprovalRequest, Vote
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.handlers import DecisionHandlers, Fact
from apps.chat import accounts, buttons
from apps.chat.live_messages import build_request_card
from apps.communications.delivery import deliver_due
from apps.core.exceptions import ApplicationError
from apps.notifications.models import ChatAccount, Notification
from apps.notifications.people.chat_accounts import get_active_accounts
from apps.providers.connections.lifecycle import replace_credentials
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.adapters.slack.conversation_blocks import build_payload
from rollback_portal.sdk.capabilities.chat import MAX_MENTIONS, ChatInteraction, Message
from tests.accounts.factories import PersonFactory
from tests.communications.workspace import (
    MIA,
    Workspace,
    deliver,
    extract_path,
    get_text_with_urls,
    list_button_actions,
)
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.providers.factories import ConnectionFactory


@pytest.fixture
def staging(environment, chat):
    return create_production_environment(
        environment.organisation, slug="trial", kind="staging", connections={"chat": chat}
    )


@pytest.fixture
def request_approval(ian):
    """Return a function that requests the founders' approval."""

    def create_request(environment, by=ian, **overrides):
        incident = IncidentFactory(environment=environment)
        fields = {
            "title": "Roll back trial",
            "requester": by,
            "rule": {"all_of": ["founder"]},
            "due_minutes": 5,
            **overrides,
        }
        return questions.request_approval(
            organisation=environment.organisation,
            kind="test",
            url="/approvals/",
            subject=incident,
            content={"a": 1},
            incident=incident,
            environment=environment,
            **fields,
        )

    return create_request


@pytest.mark.django_db(transaction=True)
def test_user_links_slack_account_then_votes_by_button(slack, staging, request_approval, mia, browser_for, settings):
    settings.BASE_URL = "http://portal.example"
    approval_request = request_approval(staging)
    deliver()
    vote_message = slack.find_message("Pending approval")
    assert list_button_actions(vote_message) == ["approve", "reject"]
    # A click from an unlinked account only returns a link.
    assert slack.send(slack.press(vote_message, "approve", MIA)).status_code == 200
    deliver()
    assert "not linked to the portal" in slack.get_latest_ephemeral()
    assert not Vote.objects.exists()

    # Mia opens the link and links her account.
    browser, path = browser_for(mia), extract_path(slack.get_latest_ephemeral())
    html = browser.get(path).content.decode()
    assert "mia.castellano@motion-mavericks.example" in html
    assert browser.post(path).status_code == 422, "the email addresses differ, so she must confirm the account"
    assert browser.post(path, {"mine": "on"}).status_code == 302
    assert MIA in browser.get(reverse("people:profile")).content.decode()

    # Now the click counts, once, even if Slack delivers it twice.
    payload = slack.press(vote_message, "approve", MIA)
    assert slack.send(payload).content == slack.send(payload).content == b""
    deliver()
    assert slack.get_latest_ephemeral() == "You approved: Roll back trial"
    assert "now linked to Mia Castellano" in slack.find_message("now linked to", MIA)["text"]
    vote = Vote.objects.get()
    assert (vote.person, vote.decision, vote.role) == (mia, "approve", "founder")
    assert ApprovalRequest.objects.get(pk=approval_request.pk).state == "granted"

    # The original message shows the outcome.
    updated_message = next(message for message in slack.list_messages() if message["ts"] == vote_message["ts"])
    assert list_button_actions(updated_message) == []
    assert "Approved by" in json.dumps(updated_message["blocks"])
    assert len([message for message in slack.list_messages() if "Roll back trial" in json.dumps(message)]) == 1, (
        "the message is edited, not posted again"
    )


def test_button_vote_gets_same_checks_as_web_vote(slack, staging, request_approval, mia, linked_account, ian, chat):
    approval_request = request_approval(staging)
    deliver()
    vote_message = slack.find_message("Pending approval")

    def press_approve(**overrides):
        payload = slack.press(vote_message, "approve", MIA)
        payload["actions"][0].update(overrides)
        assert slack.send(payload).status_code == 200
        deliver_due()  # only the reply, so that the card keeps its buttons
        return slack.get_latest_ephemeral()

    # A stale content hash, a malformed ID and an unknown ID.
    assert "does not show the current request" in press_approve(value=f"{approval_request.pk}:{'0' * 64}")
    assert "no longer exists" in press_approve(value="1:2")
    assert "no longer exists" in press_approve(value=f"{ian.pk}:{approval_request.content_hash}")
    # Missing two-factor authentication.
    Organisation.objects.update(mfa_required_since=timezone.now())
    assert "requires two-factor authentication" in press_approve()
    Organisation.objects.update(mfa_required_since=None)
    # Missing role.
    for role in mia.roles.all():
        lifecycle.revoke_role(mia, role, by=SYSTEM)
    assert "You do not have a required role" in press_approve()
    # A closed request, then Mia's own request.
    questions.void_request(approval_request, by=ian, reason="enough")
    assert "closed (withdrawn)" in press_approve()
    own_request = request_approval(staging, by=mia)
    own_button = build_request_card(own_request, chat).message.buttons[0]
    assert "You cannot approve your own request" in press_approve(value=own_button.value)
    assert not Vote.objects.exists()


@pytest.mark.parametrize(
    "overrides", [{"losses": ["A day of orders"]}, {"confirmation_text": "trial"}, {"environment": None}]
)
def test_high_risk_requests_cannot_be_approved_from_slack(
    overrides, slack, staging, environment, request_approval, linked_account
):
    """Production, data loss and typed confirmation get no button, and a forged press has no effect."""
    target_environment = overrides.pop("environment", staging) or environment
    approval_request = request_approval(target_environment, **overrides)
    deliver()
    vote_message = slack.find_message("Pending approval")
    assert list_button_actions(vote_message) == []
    payload = slack.press(vote_message, "read", MIA)
    payload["actions"][0].update(action_id="approve", value=f"{approval_request.pk}:{approval_request.content_hash}")
    slack.send(payload)
    deliver()
    assert "in the portal. Your decision was not recorded" in slack.get_latest_ephemeral()
    assert not Vote.objects.exists()


@pytest.mark.parametrize(
    ("text", "section", "title", "offers_vote"),
    [
        ("We are looking into it. " * 20, None, "Post", True),
        ("We are looking into it. " * 100, None, "Post", False),
        ("&" * 500, None, "Post", False),
        ("Short.", lambda request, viewer: {"template": "diff.html"}, "Post", False),
        ("Short.", None, "x" * 300, False),
    ],
    ids=["fits", "long", "long once escaped", "section", "cut title"],
)
def test_card_offers_a_vote_only_on_what_it_shows_in_full(
    text, section, title, offers_vote, slack, staging, request_approval, linked_account, monkeypatch
):
    facts = [Fact("Message", f"{text} Everyone gets a refund.")]
    handlers = DecisionHandlers(lambda request, by: None, facts=lambda request: facts, section=section)
    monkeypatch.setattr("apps.approvals.requests.handlers.DECISION_HANDLERS", {"test": handlers})
    approval_request = request_approval(staging, title=title)
    deliver()
    card = slack.find_message("Pending approval")
    assert ("approve" in list_button_actions(card)) == offers_vote
    assert ("gets a refund" in json.dumps(card["blocks"])) == offers_vote

    # A card from an earlier version showed only the title, and may still have its button.
    payload = slack.press(card, "read", MIA)
    payload["actions"][0].update(action_id="approve", value=f"{approval_request.pk}:{approval_request.content_hash}")
    slack.send(payload)
    deliver()
    assert "in the portal. Your decision was not recorded" in slack.get_latest_ephemeral()
    assert not Vote.objects.exists()


def test_slack_shows_the_largest_card_with_a_vote_in_full():
    text, fact = "t" * buttons.MAX_CARD_TEXT_LENGTH, "&" * buttons.MAX_CARD_FACT_LENGTH
    mentions = tuple(f"S{number:040}" for number in range(MAX_MENTIONS))
    message = Message(text, facts=(fact,) * buttons.MAX_CARD_FACTS, mentions=mentions)
    blocks = json.dumps(build_payload("C1", message, "marker")["blocks"])
    assert text in blocks
    assert blocks.count("&amp;") == len(fact) * len(message.facts)


def test_forged_stale_and_foreign_presses_are_ignored(
    slack, staging, request_approval, linked_account, chat, provider_simulators
):
    request_approval(staging)
    deliver()
    payload = slack.press(slack.find_message("Pending approval"), "approve", MIA)
    # A wrong signing secret, and timestamps outside the five-minute window.
    assert slack.send(payload, secret="another").status_code == 401
    assert slack.send(payload, age=301).status_code == 401
    assert slack.send(payload, age=-600).status_code == 401
    # The same user ID in another workspace.
    slack.send({**payload, "trigger_id": "1", "user": {**payload["user"], "team_id": "TELSEWHERE"}})
    credentials = {"bot_token": "xoxb-1", "signing_secret": "of-an-administrator"}
    other_connection = ConnectionFactory(
        organisation=staging.organisation, provider="slack", credentials=credentials, settings={"channel": "C1"}
    )
    assert (
        Workspace(provider_simulators, other_connection)
        .send({**payload, "trigger_id": "2"}, secret="of-an-administrator")
        .status_code
        == 200
    )
    assert not Vote.objects.exists(), "an account link must not apply to another connection"
    replace_credentials(chat, by=SYSTEM, credentials=credentials)
    slack.send({**payload, "trigger_id": "3"}, secret="of-an-administrator")
    assert not Vote.objects.exists(), "changing the signing secret invalidates account links"


def test_link_token_is_single_use_and_tenant_scoped(slack, chat, mia, mallory, linked_account, api_client_for):
    payload = slack.simulators.run_action(
        "slack",
        "command",
        organisation="motion-mavericks",
        channel="general",
        user=slack.user(MIA),
        command="/rollback",
    )
    assert "linked to Mia Castellano" in json.loads(slack.send(payload).content)["text"]
    api = api_client_for(mia, scopes=("read", "write", "approve"))
    (chat_account,) = api.get("/chat-accounts").json()["items"]
    assert api_client_for(mallory).get("/chat-accounts").json()["items"] == []
    # Unlink the account, so that the slash command returns a new link token.
    accounts.unlink_account(linked_account, by=mia)
    payload = {**payload, "trigger_id": "another"}
    response_body = json.loads(slack.send(payload).content)
    token = extract_path(get_text_with_urls(response_body)).rstrip("/").rpartition("/")[2]
    assert response_body["response_type"] == "ephemeral"
    # The token is rejected in another organisation, works once, and cannot be altered.
    assert api_client_for(mallory, scopes=("approve",)).post("/chat-accounts", {"ticket": token}).status_code == 422
    assert api.post("/chat-accounts", {"ticket": token}).status_code == 201
    assert api.post("/chat-accounts", {"ticket": token}).status_code == 409
    assert api.post("/chat-accounts", {"ticket": token + "x"}).status_code == 422
    assert ChatAccount.objects.filter(ended_at=None).count() == 1
    assert chat_account["id"] == str(linked_account.pk)
    assert Event.objects.filter(kind="chat_account.linked").count() == 2
    assert not Notification.objects.filter(text__contains=token).exists()


def test_admin_can_unlink_another_persons_chat_account(linked_account, mia, ian, environment, browser_for):
    amy = PersonFactory(organisation=environment.organisation, roles=["admin"])
    person_url, unlink_url = (
        reverse("people:person", args=[mia.pk]),
        reverse("chat:unlink_chat", args=[linked_account.pk]),
    )
    assert unlink_url not in browser_for(ian).get(person_url).content.decode()
    assert browser_for(ian).post(unlink_url).status_code == 403
    browser = browser_for(amy)
    assert unlink_url in browser.get(person_url).content.decode()
    assert browser.post(unlink_url).url == f"{person_url}#chat-accounts"
    assert unlink_url not in browser.get(person_url).content.decode()


def test_account_matches_any_workspace_id_and_links_to_one_person(linked_account, slack, chat, mia, ian):
    team, account = slack.state["team"]["id"], slack.user(MIA)
    # "E1" is an Enterprise Grid ID. The account was linked under the ID of its workspace.
    action = ChatInteraction("E1", account, "mia", "C1", teams=(team,))
    assert accounts.find_linked_person(chat, action) == mia
    token = extract_path(accounts.build_link_url(chat, action)).rstrip("/").rpartition("/")[2]
    with pytest.raises(ApplicationError, match="already linked to another user"):
        accounts.link_account(accounts.parse_link_token(token, ian.organisation_id), by=ian)
    accounts.link_account(accounts.parse_link_token(token, mia.organisation_id), by=mia)
    assert [chat_account.team for chat_account in get_active_accounts(chat)] == ["E1"]
