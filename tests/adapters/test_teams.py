"""Teams adapter: schema-valid Adaptive Cards, user text kept literal, and actionable errors."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any
from urllib.parse import urlsplit

import jsonschema
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from apps.getting_started.discovery import get_token_field
from apps.providers import registry
from rollback_portal.adapters.teams import cards
from rollback_portal.sdk import http_client
from rollback_portal.sdk.capabilities.chat import Message
from rollback_portal.sdk.contract import ActionCall, AttemptContext, OutcomeKind, ProviderError
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.providers.teams.seed import INVOKE_PATH
from tests.adapters.conftest import Connect
from tests.adapters.interfaces.excerpt import EXCERPT_DIR

TEAMS = registry.get_provider("teams")
SCHEMA = jsonschema.Draft6Validator(json.loads((EXCERPT_DIR / "adaptive_card.json").read_text()))
APP_CREDENTIALS = {"app_secret": "simulated-app-secret-motion-mavericks"}
MARKUP_TEXT = "**All** <at>everyone</at> [here](https://evil.example), see https://status.example/a."


def list_messages(simulators: Simulators) -> list[dict[str, Any]]:
    """Return the messages of the first organisation's channel, without the greeting."""
    return next(iter(simulators.state("teams")["channels"].values()))["messages"][1:]


def get_card_lines(card: dict[str, Any]) -> list[str]:
    """Return each line of a card as displayed."""
    return ["".join(run["text"] for run in element.get("inlines", [element])) for element in card["body"]]


def validate_card(card: dict[str, Any]) -> None:
    """Validate a card against the published schema, which lacks the `msteams` extension."""
    SCHEMA.validate({name: value for name, value in card.items() if name != "msteams"})


text_strategy = st.text(max_size=300)


@settings(max_examples=50, deadline=None)
@given(
    st.builds(
        Message,
        text_strategy,
        text_strategy,
        st.lists(text_strategy, max_size=4).map(tuple),
        mentions=st.lists(text_strategy).map(tuple),
    )
)
def test_any_message_yields_valid_card_without_injected_mentions(message: Message) -> None:
    card = cards.build_card(message)
    validate_card(card)
    # Only TextBlock elements can render mentions, so at most one may exist, listing exactly the real mentions.
    mention_lines = [element["text"] for element in card["body"] if element["type"] == "TextBlock"]
    assert mention_lines == (
        [", ".join(entity["text"] for entity in card["msteams"]["entities"])] if mention_lines else []
    )


def test_user_text_stays_literal_and_links_match_their_text(
    connect: Connect, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    link = "https://portal.example/r/7"
    call = ActionCall(
        "post", {"text": MARKUP_TEXT, "title": "RB-7", "facts": ["Severity: P1", "Founder by 14:05 UTC"], "link": link}
    )
    assert TEAMS.apply(connect("teams"), call, attempt_context).kind is OutcomeKind.SUCCEEDED
    (message,) = list_messages(simulators)
    card = message["card"]
    validate_card(card)
    assert get_card_lines(card) == ["RB-7", MARKUP_TEXT, "Severity: P1", "Founder by 14:05 UTC"]
    assert [len(element["inlines"]) for element in card["body"]][2:] == [2, 1], (
        "only a “name: value” fact is split, to show its name in bold"
    )
    link_targets = [run["selectAction"]["url"] for run in card["body"][1]["inlines"] if "selectAction" in run]
    assert link_targets == ["https://evil.example", "https://status.example/a"]
    assert [action["url"] for action in card["actions"]] == [link]


def test_mentions_use_sign_in_email() -> None:
    # "U123" is a Slack ID without an email address, so it is dropped.
    card = cards.build_card(Message("Vote", mentions=("Mia *C* <mia@motion.example>", "U123", "josh@motion.example")))
    assert get_card_lines(card)[0] == "<at>Mia C</at>, <at>josh</at>"
    assert [entity["mentioned"]["id"] for entity in card["msteams"]["entities"]] == [
        "mia@motion.example",
        "josh@motion.example",
    ]


def test_oversized_message_is_rejected_in_playbooks_and_truncated_in_notifications() -> None:
    (problem,) = TEAMS.validate_action(ActionCall("post", {"text": 'ä"' * 10_000}))
    assert "too long" in problem
    assert (
        cards.get_size_bytes(cards.build_truncated_card(Message('ä"' * 10_000, title="Kept"))) <= cards.MAX_CARD_BYTES
    )


@pytest.mark.parametrize(
    ("webhook_url", "expected_text"),
    [
        ("http://a.example/workflows/1?sig=secret", "must be a full URL that starts with https://"),
        (f"https://a.example{INVOKE_PATH.format(workflow=1)}?sig=secret", "Workflow not found."),
        ("https://motion.webhook.office.com/webhookb2/1", "has retired"),
    ],
)
def test_invalid_webhook_url_is_explained(
    webhook_url: str, expected_text: str, connect: Connect, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    access = connect("teams", credentials={"webhook_url": webhook_url})
    outcome = TEAMS.apply(access, ActionCall("post", {"text": "Hello"}), attempt_context)
    (finding,) = TEAMS.check_connection(access)
    assert (outcome.kind, finding.level) == (OutcomeKind.REJECTED, "error")
    assert expected_text in f"{outcome.message} {finding.message}"
    assert list_messages(simulators) == []


def test_disabled_workflow_or_bad_signature_gives_advice(
    connect: Connect, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    access, call = connect("teams"), ActionCall("post", {"text": "Hello"})
    unsigned_access = connect(
        "teams", credentials={"webhook_url": access.credentials["webhook_url"].partition("&sig=")[0]}
    )
    assert "The URL has no signature" in TEAMS.apply(unsigned_access, call, attempt_context).message
    missigned_access = connect("teams", credentials={"webhook_url": access.credentials["webhook_url"] + "0"})
    assert "is invalid. Copy the URL again" in TEAMS.check_connection(missigned_access)[0].message
    simulators.update_settings("teams", switched_on=False)
    assert "Turn it on in Power Automate" in TEAMS.apply(access, call, attempt_context).message
    assert "Turn it on in Power Automate" in TEAMS.check_connection(access)[0].message


def test_app_can_reply_in_thread_and_update_messages(
    connect: Connect, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    access = connect("teams", credentials=APP_CREDENTIALS)
    post_id = TEAMS.apply(access, ActionCall("post", {"text": "Rolling back"}), attempt_context).evidence["id"]
    reply_id = TEAMS.apply(
        access, ActionCall("reply", {"thread": post_id, "text": "Half way"}), attempt_context
    ).evidence["id"]
    for message_id, text in ((post_id, "Rolled back"), (reply_id, "All the way")):
        assert (
            TEAMS.apply(access, ActionCall("update", {"message": message_id, "text": text}), attempt_context).kind
            is OutcomeKind.SUCCEEDED
        )
    parent, child = list_messages(simulators)
    assert (get_card_lines(parent["card"]), get_card_lines(child["card"])) == (["Rolled back"], ["All the way"])
    assert child["thread"] == parent["id"]


def test_workflow_limitations_are_reported_at_plan_time(connect: Connect, attempt_context: AttemptContext) -> None:
    access = connect("teams", settings={"channel": "incidents"})
    # settle() returns (level, text) notes at plan time. A workflow can post only to its own channel.
    assert TEAMS.resolve_parameters(access, ActionCall("post", {"text": "Hello", "channel": "#incidents"})).notes == ()
    ((_, channel_warning),) = TEAMS.resolve_parameters(
        access, ActionCall("post", {"text": "Hello", "channel": "#releases"})
    ).notes
    assert "goes to incidents instead of #releases" in channel_warning
    update = ActionCall("update", {"message": "1", "text": "Hello"})
    ((_, update_warning),) = TEAMS.resolve_parameters(access, update).notes
    assert "can only post new messages" in update_warning
    assert TEAMS.apply(access, update, attempt_context).kind is OutcomeKind.REJECTED


def test_channel_is_discovered_from_webhook_url_alone(connect: Connect) -> None:
    url = connect("teams").credentials["webhook_url"]
    assert get_token_field(TEAMS).name == "webhook_url"
    # places() lists the resources that the credentials can reach.
    (resource,) = TEAMS.discover_resources(replace(connect("teams"), settings={}, credentials={"webhook_url": url}))
    assert (resource.name, resource.settings) == ("channel", {})
    with pytest.raises(ProviderError, match="Copy the URL again"):
        TEAMS.discover_resources(connect("teams", credentials={"webhook_url": f"{url}0"}))


def test_preflight_distinguishes_wrong_secret_from_wrong_team(connect: Connect) -> None:
    bad_secret = connect("teams", credentials={"app_secret": "not-the-secret"})
    assert "rejected the app's credentials" in TEAMS.check_connection(bad_secret)[0].message
    other_team = connect("teams", settings={"channel": "19:other@thread.tacv2"}, credentials=APP_CREDENTIALS)
    # The credentials are accepted, but the channel belongs to another team.
    assert [finding.level for finding in TEAMS.check_connection(other_team)] == ["ok", "error"]


@pytest.mark.parametrize(
    ("host", "cloud", "login_url"),
    [
        ("smba.trafficmanager.net", "public", "login.microsoftonline.com/botframework.com"),
        ("smba.infra.gcc.teams.microsoft.com", "public", "login.microsoftonline.com/botframework.com"),
        ("smba.infra.gov.teams.microsoft.us", "us_government", "login.microsoftonline.us/MicrosoftServices"),
        ("SMBA.infra.dod.teams.microsoft.US:443", "us_government", "login.microsoftonline.us/MicrosoftServices"),
    ],
)
def test_app_authenticates_in_the_cloud_of_its_url(
    host: str, cloud: str, login_url: str, connect: Connect, simulators: Simulators, monkeypatch: pytest.MonkeyPatch
) -> None:
    access = connect("teams", credentials={**APP_CREDENTIALS, "tenant": ""})
    requested_urls, send = [], http_client.send

    def send_to_simulator(request: http_client.Request, *args: Any, **kwargs: Any) -> http_client.Response:
        requested_urls.append(request.url)
        return send(replace(request, url=access.base_url + urlsplit(request.url).path), *args, **kwargs)

    monkeypatch.setattr(http_client, "send", send_to_simulator)
    monkeypatch.setattr("rollback_portal.sdk.shared.oauth_tokens._token_cache", {})
    simulators.update_settings("teams", cloud=cloud)
    assert [finding.level for finding in TEAMS.check_connection(replace(access, base_url=f"https://{host}"))] == [
        "ok",
        "ok",
    ]
    assert requested_urls[0].startswith(f"https://{login_url}")
