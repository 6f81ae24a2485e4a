"""Slack's markup becomes readable text that mentions no one when it is posted again."""

import random
import re

import pytest

from apps.chat.role_mentions import ROLE_MENTION_RE
from rollback_portal.adapters.slack import blocks, conversation_blocks
from rollback_portal.adapters.slack.markup import list_unresolved_mentions, to_plain_text
from rollback_portal.sdk.capabilities.chat import MENTION_HERE, Message

TEXT_BY_TOKEN = {
    "<@U123>": "unknown user (U123)",
    "<@W123|admin>": "admin",
    "<#C123|ops>": "#ops",
    "<#C123|>": "unknown channel (C123)",
    "<!subteam^S123|@founder>": "founder",
    "<!subteam^S123>": "unknown group (S123)",
    "<!here|@here>": "@here",
    "<!channel>": "@channel",
    "<!date^1392734382^{date_short} at {time}^https://a.example|Today>": "2014-02-18 14:39:42 UTC",
    "<!date^99999999999999999^{date}|Later>": "Later",
    "<https://a.example/?b=1&amp;c=2|Q&amp;A>": "Q&A (https://a.example/?b=1&c=2)",
    "<https://a.example|b.example>": "b.example (https://a.example)",
    "<http://a.example|a.example>": "a.example",
    "<mailto:mia@a.example|mia@a.example>": "mia@a.example",
    "<slack://open>": "slack://open",
}
FRAGMENTS = (*"<>&|^@#!_ é\n", "&lt;", "&amp;", "<@U999>", "<!here>", "<!date^", "<!subteam^", "1", "https://")


@pytest.mark.parametrize("seed", range(3))
def test_tokens_are_converted_and_typed_text_is_preserved(seed):
    generator = random.Random(seed)
    for _ in range(300):
        markup = ""
        expected = ""
        for token in generator.sample(list(TEXT_BY_TOKEN), k=4):
            typed_text = "".join(generator.choices(FRAGMENTS, k=generator.randrange(6)))
            markup += blocks.escape_text(typed_text) + token
            expected += typed_text + TEXT_BY_TOKEN[token]
        assert to_plain_text(markup) == expected
        assert all(mention.placeholder in expected for mention in list_unresolved_mentions(markup))


@pytest.mark.parametrize("seed", range(3))
def test_malformed_markup_mentions_no_one_when_posted_again(seed):
    generator = random.Random(seed)
    for _ in range(100):
        markup = "".join(generator.choices([*FRAGMENTS, *TEXT_BY_TOKEN], k=12))
        text = to_plain_text(f"_<!here>_ {markup}")
        step_payload = blocks.build_content({"text": text, "facts": [text]})
        chat_payload = conversation_blocks.build_payload("C1", Message(text, facts=(text,)), "marker")
        for payload in (step_payload, chat_payload):
            section, facts = payload["blocks"]
            assert not re.search("<(?!https?://)", str(payload))
            assert section["text"]["verbatim"]
            assert facts["fields"][0]["verbatim"]


def test_names_do_not_become_role_mentions():
    assert not ROLE_MENTION_RE.search(to_plain_text("<@U123|admin> <!subteam^S123|@founder>"))


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("https://a.example/pages/a:b-c_", "<https://a.example/pages/a:b-c_>"),
        ("(https://a.example/?b=1&c=2).", "(<https://a.example/?b=1&amp;c=2>)."),
        ("https://a.example/A_(b), http://b.example/@c", "<https://a.example/A_(b)>, <http://b.example/@c>"),
        ("<https://a.example/|Portal>", "&lt;<https://a.example/%7CPortal>&gt;"),
    ],
)
def test_links_and_intended_mentions_survive_a_bare_mention(text, expected):
    text = f"@channel {text}"
    mentions = ("U123", "S123", MENTION_HERE)
    step_payload = blocks.build_content({"text": text, "facts": [text], "mentions": mentions})
    chat_payload = conversation_blocks.build_payload("C1", Message(text, facts=(text,), mentions=mentions), "marker")
    for payload in (step_payload, chat_payload):
        *sections, facts = payload["blocks"]
        lines = [section["text"]["text"] for section in sections]
        assert "\n".join(lines) == f"<@U123> <!subteam^S123> <!here>\n@channel {expected}"
        assert facts["fields"][0]["text"] == f"@channel {expected}"


def test_link_markup_stays_within_slack_limits():
    text = "@here https://a.example https://b.example"
    parameters = {"text": text.rjust(blocks.MAX_SECTION_LENGTH - 2), "facts": [text.rjust(blocks.MAX_FACT_LENGTH)]}
    section, facts = blocks.build_blocks(parameters)
    assert section["text"]["text"].endswith(" https://a.example <https://b.example>")
    assert len(facts["fields"][0]["text"]) == blocks.MAX_FACT_LENGTH
