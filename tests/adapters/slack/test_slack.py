"""Slack adapter: messages are identified by a marker and never reposted after an ambiguous outcome."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from apps.providers.registry import get_provider
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ObservedState,
    OutcomeKind,
    Provider,
    VerificationStatus,
)
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import respond_by_route, respond_with

POST = ActionCall("post", {"text": "Rolled back <!channel> & done"})


@pytest.fixture
def slack() -> Provider:
    """The adapter."""
    return get_provider("slack")


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Connection config for the simulator."""
    return connect("slack")


def serve_slack_methods(serve: Serve, **responses: Any) -> Any:
    """Start a stub server for these API methods; any other method is unknown."""
    routes = {
        f"{verb} /api/{name.replace('_', '.')}": respond_with(200, body)
        for name, body in responses.items()
        for verb in ("GET", "POST")
    }
    return serve(respond_by_route(routes))


def build_access(server: Any, channel: str = "C0123456") -> ConnectionConfig:
    """Return the connection config for a stub server."""
    return ConnectionConfig(server.url, {"channel": channel}, {"bot_token": "xoxb-123456"})


def test_post_sends_escaped_text_with_marker_metadata(
    slack: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    server = serve_slack_methods(serve, chat_postMessage={"ok": True, "channel": "C0123456", "ts": "1.2"})
    outcome = slack.apply(build_access(server), POST, attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED
    assert outcome.evidence == {"channel": "C0123456", "ts": "1.2"}
    (request,) = server.requests
    assert request.headers["authorization"] == "Bearer xoxb-123456"
    assert request.json() == {
        "channel": "C0123456",
        "text": "Rolled back &lt;!channel&gt; &amp; done",
        "metadata": {"event_type": "rollback_portal", "event_payload": {"marker": attempt_context.marker}},
        "unfurl_links": False,
        "unfurl_media": False,
    }


def test_channel_can_be_overridden(
    slack: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    call = ActionCall("post", {"text": "Hello", "channel": "#portal-release"})
    assert slack.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert slack.observe(access, call, attempt_context).state is ObservedState.DESIRED
    assert slack.observe(access, ActionCall("post", {"text": "Hello"}), attempt_context).state is ObservedState.OTHER


def test_same_text_with_different_marker_is_not_matched(
    slack: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    slack.apply(access, POST, attempt_context)
    assert slack.observe(access, POST, replace(attempt_context, marker="rp-other")).state is ObservedState.OTHER


@pytest.mark.parametrize(
    ("error", "kind"),
    [
        ("channel_not_found", OutcomeKind.REJECTED),
        ("not_in_channel", OutcomeKind.REJECTED),
        ("is_archived", OutcomeKind.REJECTED),
        ("invalid_auth", OutcomeKind.REJECTED),
        ("something_new", OutcomeKind.REJECTED),
        ("ratelimited", OutcomeKind.RETRY_LATER),
        ("rate_limited", OutcomeKind.RETRY_LATER),
        ("fatal_error", OutcomeKind.AMBIGUOUS),
        ("internal_error", OutcomeKind.AMBIGUOUS),
        (None, OutcomeKind.AMBIGUOUS),
    ],
)
def test_error_code_in_200_response_determines_outcome(
    error: str | None, kind: OutcomeKind, slack: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    server = serve_slack_methods(serve, chat_postMessage={"ok": False, "error": error})
    assert slack.apply(build_access(server), POST, attempt_context).kind is kind


def test_missing_history_scope_makes_post_unreadable(
    slack: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("slack", scopes=["chat:write", "channels:read"])
    observation = slack.observe(access, POST, attempt_context)
    assert observation.state is ObservedState.UNREADABLE
    assert "history" in observation.summary
    assert "history" in {finding.code for finding in slack.check_connection(access) if finding.level == "warning"}
    assert slack.apply(access, POST, attempt_context).kind is OutcomeKind.SUCCEEDED
    verification = slack.verify(access, POST, attempt_context)
    assert verification.status is VerificationStatus.SATISFIED
    assert "could not be verified" in verification.message


def test_matching_message_without_metadata_is_unreadable(
    slack: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    """Without metadata, the same text may or may not be this step's post, so it must not be posted again."""
    message_with_same_text = {"ts": "1.2", "text": "Rolled back &lt;!channel&gt; &amp; done"}
    server = serve_slack_methods(serve, conversations_history={"ok": True, "messages": [message_with_same_text]})
    assert slack.observe(build_access(server), POST, attempt_context).state is ObservedState.UNREADABLE
    assert slack.verify(build_access(server), POST, attempt_context).status is VerificationStatus.SATISFIED


def test_older_pages_are_searched_too(
    slack: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    slack.apply(access, POST, attempt_context)
    # Enough newer messages to push the post off the first page of history.
    for number in range(210):
        simulators.run_action(
            "slack", "say", organisation="motion-mavericks", channel="incidents", text=f"Noise {number}"
        )
    assert slack.observe(access, POST, attempt_context).state is ObservedState.DESIRED


@pytest.mark.parametrize(
    ("call", "cursor", "page_age_hours", "state"),
    [
        (POST, "more", 0, ObservedState.UNREADABLE),
        (POST, "", 0, ObservedState.UNREADABLE),
        (POST, "more", 2, ObservedState.OTHER),
        (ActionCall("reply", {"thread": "1.2", "text": "Done"}), "more", 2, ObservedState.UNREADABLE),
    ],
)
def test_message_is_absent_only_if_the_search_covered_the_whole_run(
    call: ActionCall,
    cursor: str,
    page_age_hours: int,
    state: ObservedState,
    slack: Provider,
    serve: Serve,
    attempt_context: AttemptContext,
) -> None:
    started_at = datetime(2026, 8, 18, tzinfo=UTC)
    message = {"ts": f"{(started_at - timedelta(hours=page_age_hours)).timestamp():.6f}", "text": "Noise"}
    page = {"ok": True, "messages": [message], "has_more": True, "response_metadata": {"next_cursor": cursor}}
    server = serve_slack_methods(serve, conversations_history=page, conversations_replies=page)
    assert slack.observe(build_access(server), call, replace(attempt_context, run_started_at=started_at)).state is state


def test_post_only_endpoint_is_sufficient(slack: Provider, serve: Serve, attempt_context: AttemptContext) -> None:
    server = serve_slack_methods(serve, chat_postMessage={"ok": True, "ts": "1.2"}, auth_test={"ok": True})
    config = build_access(server, "incidents")
    assert slack.observe(config, POST, attempt_context).state is ObservedState.UNREADABLE
    assert slack.apply(config, POST, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert slack.verify(config, POST, attempt_context).status is VerificationStatus.SATISFIED
    assert "error" not in {finding.level for finding in slack.check_connection(config)}


def test_preflight_reports_token_and_channel_errors(
    slack: Provider, access: ConnectionConfig, connect: Connect, simulators: Simulators
) -> None:
    def errors(config: ConnectionConfig) -> set[str]:
        return {finding.code for finding in slack.check_connection(config) if finding.level == "error"}

    assert errors(access) == set()
    assert errors(connect("slack", credentials={"bot_token": "xoxb-wrong"})) == {"sign-in"}
    assert errors(connect("slack", settings={"channel": "CNOTTHERE"})) == {"channel"}
    simulators.run_action("slack", "leave", organisation="motion-mavericks", channel="incidents")
    assert errors(access) == {"channel"}
    assert simulators.journal("slack") == []


def test_overlong_text_is_rejected(slack: Provider, access: ConnectionConfig, attempt_context: AttemptContext) -> None:
    assert slack.apply(access, ActionCall("post", {"text": "x" * 40_001}), attempt_context).kind is OutcomeKind.REJECTED


# A message that the simulator seeds in #general.
GREETING_TS = "1700000000.000100"
REPLY = ActionCall("reply", {"thread": GREETING_TS, "channel": "general", "text": "See https://status.example & wait"})
UPDATE = ActionCall(
    "update", {"message": GREETING_TS, "channel": "general", "text": "See https://status.example & wait"}
)


def list_messages(simulators: Simulators, channel: str = "general") -> list[dict[str, Any]]:
    """Return the messages that the simulator stores for a channel."""
    channels = simulators.state("slack")["workspaces"]["motion-mavericks"]["channels"].values()
    return next(stored_channel["messages"] for stored_channel in channels if stored_channel["name"] == channel)


def test_reply_is_found_only_in_its_thread(
    slack: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    assert slack.apply(access, REPLY, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert [message.get("thread_ts") for message in list_messages(simulators)] == [None, GREETING_TS]
    assert slack.observe(access, REPLY, attempt_context).state is ObservedState.DESIRED
    in_channel = ActionCall("post", {"text": "See https://status.example & wait", "channel": "general"})
    assert slack.observe(access, in_channel, attempt_context).state is ObservedState.OTHER


def test_reply_lookup_follows_pagination(
    slack: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators, log: list[str]
) -> None:
    # 210 earlier replies push the step's reply onto the second page.
    noise = {"organisation": "motion-mavericks", "channel": "general", "thread": GREETING_TS}
    for number in range(210):
        simulators.run_action("slack", "say", text=f"Noise {number}", **noise)
    slack.apply(access, REPLY, attempt_context)
    log.clear()
    assert slack.observe(access, REPLY, attempt_context).state is ObservedState.DESIRED
    assert sum("conversations.replies" in line for line in log) == 2


def test_missing_thread_is_unreadable(
    slack: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    orphan_reply = replace(REPLY, parameters={**REPLY.parameters, "thread": "1600000000.000100"})
    observation = slack.observe(access, orphan_reply, attempt_context)
    assert (observation.state, "thread_not_found" in observation.summary) == (ObservedState.UNREADABLE, True)


def test_update_is_idempotent(
    slack: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    second_attempt: AttemptContext,
    simulators: Simulators,
) -> None:
    before = slack.observe(access, UPDATE)
    assert before.state is ObservedState.OTHER
    for attempt in (attempt_context, second_attempt):
        assert slack.apply(access, UPDATE, attempt).kind is OutcomeKind.SUCCEEDED
        assert slack.verify(access, UPDATE, attempt).status is VerificationStatus.SATISFIED
    (message,) = list_messages(simulators)
    assert (message["text"], message["blocks"]) == ("See https://status.example &amp; wait", [])
    assert slack.observe(access, UPDATE).identity != before.identity


def test_update_compares_title_and_keeps_post_marker(
    slack: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    posted = slack.apply(access, POST, attempt_context)
    change = ActionCall("update", {"message": posted.evidence["ts"], "text": POST.parameters["text"], "title": "Over"})
    assert slack.observe(access, change).state is ObservedState.OTHER
    slack.apply(access, change, replace(attempt_context, marker="rp-update"))
    assert slack.observe(access, change).state is ObservedState.DESIRED
    assert (
        slack.observe(access, replace(change, parameters={**change.parameters, "title": "On"})).state
        is ObservedState.OTHER
    )
    assert slack.observe(access, POST, attempt_context).state is ObservedState.DESIRED
    assert len(list_messages(simulators, "incidents")) == 1


def test_update_is_recognised_despite_slack_url_formatting(
    slack: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    stored = {"ts": GREETING_TS, "text": "See <https://status.example> &amp; wait"}
    server = serve_slack_methods(serve, conversations_history={"ok": True, "messages": [stored]})
    call = replace(UPDATE, parameters={**UPDATE.parameters, "channel": "C0123456"})
    assert slack.observe(build_access(server), call).state is ObservedState.DESIRED
    # For a post, matching text without the marker is inconclusive.
    post_with_same_text = ActionCall("post", {"text": "See https://status.example & wait"})
    assert slack.observe(build_access(server), post_with_same_text, attempt_context).state is ObservedState.UNREADABLE


@pytest.mark.parametrize("error", ["message_not_found", "cant_update_message", "edit_window_closed"])
def test_uneditable_message_is_rejected_with_explanation(
    error: str, slack: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    server = serve_slack_methods(serve, chat_update={"ok": False, "error": error})
    outcome = slack.apply(
        build_access(server), ActionCall("update", {"message": GREETING_TS, "text": "x"}), attempt_context
    )
    assert outcome.kind is OutcomeKind.REJECTED
    assert error in outcome.message
    assert "Nothing was updated." in outcome.message


def test_title_facts_and_link_become_blocks_with_escaped_mentions(
    slack: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    parameters = {
        "text": "Back <!here>",
        "title": "Rolled back",
        "facts": ["Severity: P1", "By: <@U123>"],
        "link": "https://portal.example/rollbacks/7",
    }
    assert slack.apply(access, ActionCall("post", parameters), attempt_context).kind is OutcomeKind.SUCCEEDED
    (message,) = list_messages(simulators, "incidents")
    header, section, facts, button = message["blocks"]
    assert header["text"]["text"] == "Rolled back"
    assert section["text"] == {"type": "mrkdwn", "text": "Back &lt;!here&gt;"}
    assert [field["text"] for field in facts["fields"]] == ["*Severity*\nP1", "*By*\n&lt;@U123&gt;"]
    assert button["elements"][0]["url"] == "https://portal.example/rollbacks/7"


@pytest.mark.parametrize(
    "overrides",
    [
        {"title": "x" * 151},
        {"facts": ["a: b"] * 11},
        {"facts": ["a: " + "b" * 2000]},
        {"link": "javascript:alert(1)"},
        {"link": "https://a.example/\nb"},
        {"title": "x", "text": "&" * 700},  # exceeds the section limit once escaped
        {"link": "https://a.example/" + "x" * 3000},
    ],
)
def test_invalid_blocks_are_rejected_before_sending(
    overrides: dict[str, Any],
    slack: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
) -> None:
    call = ActionCall("post", {"text": "Hello", **overrides})
    assert slack.validate_action(call)
    assert slack.apply(access, call, attempt_context).kind is OutcomeKind.REJECTED
    assert simulators.journal("slack") == []


@pytest.mark.parametrize("ts", ["yesterday", "1712", "1712.1'", "1712.0001 ", "p1712000100"])
def test_malformed_message_timestamp_is_rejected(ts: str, slack: Provider) -> None:
    assert slack.validate_action(ActionCall("update", {"message": ts, "text": "x"}))
    assert slack.validate_action(ActionCall("reply", {"thread": ts, "text": "x"}))


def test_preflight_reports_scopes_token_type_and_missing_secret(
    slack: Provider, access: ConnectionConfig, connect: Connect, simulators: Simulators, serve: Serve
) -> None:
    def get_finding_codes(config: ConnectionConfig, level: str) -> set[str]:
        return {finding.code for finding in slack.check_connection(config) if finding.level == level}

    assert get_finding_codes(access, "warning") == set()
    assert "rights" in get_finding_codes(access, "ok")
    assert get_finding_codes(connect("slack", credentials={"signing_secret": ""}), "warning") == {"signing-secret"}
    simulators.update_settings("slack", scopes=["channels:read", "channels:history"])
    assert get_finding_codes(access, "error") == {"rights"}
    server = serve_slack_methods(serve, auth_test={"ok": True})
    rotating = replace(build_access(server), credentials={"bot_token": "xoxe.xoxb-123456", "signing_secret": "s"})
    assert "expiry" in get_finding_codes(rotating, "warning")


def test_socket_mode_needs_no_signing_secret(slack: Provider, connect: Connect) -> None:
    access = connect("slack", credentials={"signing_secret": "", "app_token": "xapp-simulated"})
    assert {finding.level for finding in slack.check_connection(access)} == {"ok"}
