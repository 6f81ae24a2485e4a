"""Discord and Telegram: literal text, length and rate limits, and tokens that stay out of logs."""

import json
import re

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from apps.providers.registry import get_provider
from rollback_portal.adapters.discord.provider import API as DISCORD_API
from rollback_portal.sdk.capabilities.chat import Button, Message
from rollback_portal.sdk.contract import ActionCall, ErrorCategory, OutcomeKind

pytestmark = pytest.mark.core

DISCORD, TELEGRAM = get_provider("discord"), get_provider("telegram")
each_chat = pytest.mark.parametrize("chat", [DISCORD, TELEGRAM], ids=lambda chat: chat.slug)
LINK = "https://portal.example/-/a_b_c?next=/r#use-1"
# The rules of `match_mentions` and `match_bot_commands` in Telegram's TDLib.
TELEGRAM_ENTITY_RE = re.compile(r"(?<!\w)@[A-Za-z0-9_]{2,}|(?<![\w/<>])/[A-Za-z0-9_]+(?![\w/<>])")


@pytest.mark.parametrize(
    ("text", "escaped"),
    [
        ("@everyone <@&1> </ban:1>", r"\@everyone \<\@&1\> \</ban:1\>"),
        (r"*a* _b_ ~c~ |d| `e` \ :x:", r"\*a\* \_b\_ \~c\~ \|d\| \`e\` \\ \:x:"),
        ("[Approve](https://other.example)", r"\[Approve\](<https://other.example>)"),
        ("# a\n -# b\n> c\n12. d", "\\# a\n \\-# b\n\\> c\n12\\. d"),
        (f"2.30.4 fails in INC-1: {LINK}.", f"2.30.4 fails in INC-1: <{LINK}>."),
    ],
)
def test_discord_markup_is_escaped(text, escaped):
    assert DISCORD.render(Message(text)) == escaped


@settings(deadline=None, derandomize=True, max_examples=300)
@given(st.lists(st.sampled_from(["@", "/", "ada", " ", "é", "\r", "\u202e", "<", "\n"]), max_size=8).map("".join))
def test_telegram_finds_no_mention_or_command(text):
    rendered = TELEGRAM.render(Message(text))
    assert not TELEGRAM_ENTITY_RE.search(re.sub("[\r\u202e]", "", rendered))
    assert rendered.replace("\u2060", "") == text.strip()


def test_telegram_keeps_addresses_paths_and_links_usable():
    text = f"ada@shop.example ran /usr/bin/true <b>*1/2*</b/> {LINK}"
    assert TELEGRAM.render(Message(text)) == text
    assert TELEGRAM.render(Message("http://intranet/@ada")) == "http://intranet/%40ada"


@each_chat
@pytest.mark.parametrize("filler", ["a", "@", "🔥"])
def test_long_message_is_cut_and_keeps_its_link(chat, filler):
    text = filler * 5000
    for message in (Message(f"{text}\n{LINK}"), Message(text, buttons=(Button("Review", "read", url=LINK),))):
        rendered = chat.render(message)
        assert chat.max_message_length - len(rendered.encode("utf-16-le")) // 2 in (0, 1)
        assert LINK in rendered
    assert len(chat.render(Message(LINK + text))) <= chat.max_message_length


def test_discord_request_disables_mentions_and_previews(connect, simulators, attempt_context):
    url = connect("discord").credentials["webhook_url"].replace("discord.com", "discordapp.com")
    access = connect("discord", credentials={"webhook_url": f"{url}?thread_id=42"})
    DISCORD.post_message(access, Message("Down", mentions=("channel",)), attempt_context)
    assert simulators.state("discord")["messages"] == [
        {"content": "Down", "allowed_mentions": {"parse": []}, "flags": 4, "thread_id": "42"}
    ]


def test_discord_requests_have_the_required_user_agent(connect):
    request = DISCORD_API.build_request(connect("discord"), "GET", "/webhooks/1/token")
    assert re.fullmatch(r"DiscordBot \(\S+, [0-9.]+\)", request.headers["User-Agent"])


def test_telegram_step_posts_plain_text_only_to_the_configured_chat(connect, simulators, attempt_context):
    access = connect("telegram", settings={"topic_id": "42"})
    call = ActionCall("post", {"text": "Down", "title": "INC-1", "channel": "@public", "mentions": ["ada"]})
    assert [level for level, _ in TELEGRAM.resolve_parameters(access, call).notes] == ["warning"] * 2
    TELEGRAM.apply(access, call, attempt_context)
    assert simulators.state("telegram")["messages"] == [
        {
            "chat_id": access.settings["chat_id"],
            "message_thread_id": 42,
            "text": "INC-1\nDown",
            "link_preview_options": {"is_disabled": True},
        }
    ]


@each_chat
def test_echoed_token_is_redacted(chat, connect, simulators, attempt_context, log):
    access = connect(chat.slug)
    [credential] = access.credentials.values()
    token = re.split("[/:]", credential)[-1]
    body = json.dumps({"message": f"echo {token}", "description": f"echo {token}"})
    simulators.inject_fault("status", slug=chat.slug, status=400, body=body, reads=None, times=2)
    output = repr([chat.post_message(access, Message("Down"), attempt_context), chat.check_connection(access), log])
    assert "echo" in output
    assert token not in output


@each_chat
def test_malformed_credential_is_neither_sent_nor_shown(chat, connect, attempt_context, log):
    access = connect(chat.slug, credentials={chat.credentials[0].name: "1:canary/../other"})
    outcome = chat.post_message(access, Message("Down"), attempt_context)
    assert (outcome.kind, log) == (OutcomeKind.NOT_SENT, [])
    assert "canary" not in outcome.message


@each_chat
def test_success_status_alone_confirms_nothing(chat, connect, simulators, attempt_context):
    simulators.inject_fault("status", slug=chat.slug, status=200, body="{}", reads=None, times=2)
    assert chat.post_message(connect(chat.slug), Message("Down"), attempt_context).kind is OutcomeKind.AMBIGUOUS
    assert [finding.level for finding in chat.check_connection(connect(chat.slug))] == ["error"]


@pytest.mark.parametrize(
    ("chat", "body"), [(DISCORD, {"retry_after": 37.0}), (TELEGRAM, {"parameters": {"retry_after": 37}})]
)
def test_rate_limit_delay_is_read_from_the_body(chat, body, connect, simulators, attempt_context):
    simulators.inject_fault("status", slug=chat.slug, status=429, body=json.dumps(body))
    outcome = chat.post_message(connect(chat.slug), Message("Down"), attempt_context)
    assert (outcome.kind, outcome.retry_after_seconds) == (OutcomeKind.RETRY_LATER, 37)


def test_deleted_webhook_needs_new_credentials(connect, attempt_context):
    access = connect("discord", credentials={"webhook_url": "https://discord.com/api/webhooks/1/deleted"})
    outcome = DISCORD.post_message(access, Message("Down"), attempt_context)
    assert (outcome.kind, outcome.cause.category) == (OutcomeKind.REJECTED, ErrorCategory.CREDENTIALS)


def test_upgraded_group_names_its_new_id(connect, simulators, attempt_context):
    body = json.dumps({"description": "Bad Request", "parameters": {"migrate_to_chat_id": -1009}})
    simulators.inject_fault("status", slug="telegram", status=400, body=body)
    assert "-1009" in TELEGRAM.post_message(connect("telegram"), Message("Down"), attempt_context).message


@pytest.mark.parametrize(
    ("chat_and_member", "level"),
    [
        ({"type": "private"}, "ok"),
        ({"type": "group", "status": "administrator"}, "ok"),
        ({"type": "group", "status": "left"}, "error"),
        ({"type": "group", "status": "member", "permissions": {"can_send_messages": False}}, "error"),
        ({"type": "supergroup", "status": "restricted", "is_member": True, "can_send_messages": True}, "ok"),
        ({"type": "channel", "status": "administrator", "can_post_messages": True}, "ok"),
        ({"type": "channel", "status": "administrator", "can_post_messages": False}, "error"),
    ],
)
def test_telegram_check_needs_permission_to_post(chat_and_member, level, connect, simulators):
    body = json.dumps({"ok": True, "result": chat_and_member})
    simulators.inject_fault("status", slug="telegram", status=200, body=body, reads=True, times=2)
    assert [finding.level for finding in TELEGRAM.check_connection(connect("telegram"))] == [level]
