"""Teams gets cards that its own schema takes, in which typed text stays text, and its refusals say what to do."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import jsonschema
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from apps.getting_started.discovery import secret_of
from apps.providers import registry
from apps.providers.adapters.teams import cards
from apps.providers.adapters.teams.simulator.seed import INVOKE
from apps.providers.simulation import Simulators
from rollback_portal.sdk.capabilities.chat import Message
from rollback_portal.sdk.contract import Call, OutcomeKind, ProviderError, Sending
from tests.providers.conftest import Connect
from tests.providers.interfaces.excerpt import HERE

TEAMS = registry.provider("teams")
SCHEMA = jsonschema.Draft6Validator(json.loads((HERE / "adaptive_card.json").read_text()))
APP = {"app_secret": "simulated-app-secret-motion-mavericks"}
SHOUTED = "**All** <at>everyone</at> [here](https://evil.example), see https://status.example/a."


def shown(simulators: Simulators) -> list[dict[str, Any]]:
    """Return the messages of the first organisation's channel, without the greeting."""
    return next(iter(simulators.state("teams")["channels"].values()))["messages"][1:]


def texts(card: dict[str, Any]) -> list[str]:
    """Return each line of a card as people read it."""
    return ["".join(run["text"] for run in one.get("inlines", [one])) for one in card["body"]]


def held(card: dict[str, Any]) -> None:
    """Hold a card against the published schema, which does not know what Teams adds to it."""
    SCHEMA.validate({name: value for name, value in card.items() if name != "msteams"})


words = st.text(max_size=300)


@settings(max_examples=50, deadline=None)
@given(st.builds(Message, words, words, st.lists(words, max_size=4).map(tuple), mentions=st.lists(words).map(tuple)))
def test_whatever_is_said_is_a_card_that_the_schema_takes_and_calls_nobody_by_its_text(message: Message) -> None:
    card = cards.card(message)
    held(card)
    calling = [one["text"] for one in card["body"] if one["type"] == "TextBlock"]
    assert calling == ([", ".join(one["text"] for one in card["msteams"]["entities"])] if calling else [])


def test_what_people_typed_stays_text_and_addresses_lead_where_they_say(
    connect: Connect, simulators: Simulators, sending: Sending
) -> None:
    link = "https://portal.example/r/7"
    call = Call(
        "post", {"text": SHOUTED, "title": "RB-7", "facts": ["Severity: P1", "Founder by 14:05 UTC"], "link": link}
    )
    assert TEAMS.apply(connect("teams"), call, sending).kind is OutcomeKind.SUCCEEDED
    (message,) = shown(simulators)
    card = message["card"]
    held(card)
    assert texts(card) == ["RB-7", SHOUTED, "Severity: P1", "Founder by 14:05 UTC"]
    assert [len(one["inlines"]) for one in card["body"]][2:] == [2, 1], "only a name stands out"
    leading = [run["selectAction"]["url"] for run in card["body"][1]["inlines"] if "selectAction" in run]
    assert leading == ["https://evil.example", "https://status.example/a"]
    assert [one["url"] for one in card["actions"]] == [link]


def test_people_are_called_by_the_address_they_sign_in_with() -> None:
    card = cards.card(Message("Vote", mentions=("Mia *C* <mia@motion.example>", "U123", "josh@motion.example")))
    assert texts(card)[0] == "<at>Mia C</at>, <at>josh</at>"
    assert [one["mentioned"]["id"] for one in card["msteams"]["entities"]] == [
        "mia@motion.example",
        "josh@motion.example",
    ]


def test_a_message_that_is_too_large_is_refused_to_playbooks_and_cut_where_the_portal_speaks() -> None:
    (problem,) = TEAMS.problems(Call("post", {"text": 'ä"' * 10_000}))
    assert "too long" in problem
    assert cards.size(cards.fitting(Message('ä"' * 10_000, title="Kept"))) <= cards.LARGEST


@pytest.mark.parametrize(
    ("webhook_url", "says"),
    [
        ("http://a.example/workflows/1?sig=secret", "begins with https://"),
        (f"https://a.example{INVOKE.format(workflow=1)}?sig=secret", "There is no such workflow any more."),
        ("https://motion.webhook.office.com/webhookb2/1", "has retired"),
    ],
)
def test_an_address_that_leads_to_no_workflow_is_named(
    webhook_url: str, says: str, connect: Connect, simulators: Simulators, sending: Sending
) -> None:
    access = connect("teams", credentials={"webhook_url": webhook_url})
    outcome = TEAMS.apply(access, Call("post", {"text": "Hello"}), sending)
    (finding,) = TEAMS.check(access)
    assert (outcome.kind, finding.level) == (OutcomeKind.REJECTED, "error")
    assert says in f"{outcome.message} {finding.message}"
    assert shown(simulators) == []


def test_a_workflow_that_is_off_or_wants_another_signature_says_what_to_do(
    connect: Connect, simulators: Simulators, sending: Sending
) -> None:
    access, call = connect("teams"), Call("post", {"text": "Hello"})
    bare = connect("teams", credentials={"webhook_url": access.credentials["webhook_url"].partition("&sig=")[0]})
    assert "lacks its signature" in TEAMS.apply(bare, call, sending).message
    wrong = connect("teams", credentials={"webhook_url": access.credentials["webhook_url"] + "0"})
    assert "Copy the address again" in TEAMS.check(wrong)[0].message
    simulators.settings("teams", switched_on=False)
    assert "Turn it on in Power Automate" in TEAMS.apply(access, call, sending).message
    assert "Turn it on in Power Automate" in TEAMS.check(access)[0].message


def test_an_app_answers_in_the_thread_and_changes_its_message(
    connect: Connect, simulators: Simulators, sending: Sending
) -> None:
    access = connect("teams", credentials=APP)
    posted = TEAMS.apply(access, Call("post", {"text": "Rolling back"}), sending).evidence["id"]
    reply = TEAMS.apply(access, Call("reply", {"thread": posted, "text": "Half way"}), sending).evidence["id"]
    for name, text in ((posted, "Rolled back"), (reply, "All the way")):
        assert (
            TEAMS.apply(access, Call("update", {"message": name, "text": text}), sending).kind is OutcomeKind.SUCCEEDED
        )
    first, second = shown(simulators)
    assert (texts(first["card"]), texts(second["card"])) == (["Rolled back"], ["All the way"])
    assert second["thread"] == first["id"]


def test_what_a_workflow_cannot_do_is_said_while_the_plan_is_made(connect: Connect, sending: Sending) -> None:
    access = connect("teams", settings={"channel": "incidents"})
    assert TEAMS.settle(access, Call("post", {"text": "Hello", "channel": "#incidents"})).told == ()
    ((_, elsewhere),) = TEAMS.settle(access, Call("post", {"text": "Hello", "channel": "#releases"})).told
    assert "goes to incidents and not to #releases" in elsewhere
    update = Call("update", {"message": "1", "text": "Hello"})
    ((_, refusal),) = TEAMS.settle(access, update).told
    assert "not changed" in refusal
    assert TEAMS.apply(access, update, sending).kind is OutcomeKind.REJECTED


def test_a_new_team_connects_its_channel_by_the_address_alone(connect: Connect) -> None:
    address = connect("teams").credentials["webhook_url"]
    assert secret_of(TEAMS) == "webhook_url"
    (place,) = TEAMS.places(replace(connect("teams"), settings={}, credentials={"webhook_url": address}))
    assert (place.name, place.settings) == ("channel", {})
    with pytest.raises(ProviderError, match="Copy the address again"):
        TEAMS.places(connect("teams", credentials={"webhook_url": f"{address}0"}))


def test_an_app_with_a_wrong_secret_or_in_another_team_is_told_apart(connect: Connect) -> None:
    wrong = connect("teams", credentials={"app_secret": "not-the-secret"})
    assert "does not let the app sign in" in TEAMS.check(wrong)[0].message
    elsewhere = connect("teams", settings={"channel": "19:other@thread.tacv2"}, credentials=APP)
    assert [one.level for one in TEAMS.check(elsewhere)] == ["ok", "error"]
