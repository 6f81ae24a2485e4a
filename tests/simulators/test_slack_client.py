"""slack_sdk's WebClient works against the Slack simulator, including its automatic retries."""

from urllib.parse import urlencode

import pytest
from slack_sdk import WebClient
from slack_sdk.errors import SlackApiError
from slack_sdk.http_retry.builtin_handlers import RateLimitErrorRetryHandler

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import send_request

MARKER = {"event_type": "rollback_step", "event_payload": {"step_id": "step-5"}}


@pytest.fixture
def client(simulators: Simulators) -> WebClient:
    token = simulators.account("slack")["credentials"]["bot_token"]
    return WebClient(token, base_url=f"{simulators.get_url('slack')}/api/")


@pytest.fixture
def incidents_channel(simulators: Simulators) -> str:
    channel: str = simulators.account("slack")["objects"]["channels"]["incidents"]
    return channel


def test_auth_test_identifies_bot(client: WebClient) -> None:
    identity = client.auth_test()
    assert (identity["ok"], identity["team"]) == (True, "Motion Mavericks")
    assert client.users_info(user=identity["user_id"])["user"]["is_bot"] is True


def test_post_by_channel_name_stores_metadata(client: WebClient, incidents_channel: str) -> None:
    posted = client.chat_postMessage(channel="#incidents", text="Rollback initiated", metadata=MARKER)
    assert posted["channel"] == incidents_channel
    with_metadata = client.conversations_history(channel=incidents_channel, include_all_metadata=True)["messages"]
    assert [(m["ts"], m["metadata"]) for m in with_metadata] == [(posted["ts"], MARKER)]
    assert "metadata" not in client.conversations_history(channel=incidents_channel)["messages"][0]


def test_chat_update_edits_message_in_place(client: WebClient, incidents_channel: str) -> None:
    posted = client.chat_postMessage(channel=incidents_channel, text="Waiting for approval")
    blocks = [{"type": "section", "text": {"type": "mrkdwn", "text": "*Approved*"}}]
    client.chat_update(channel=incidents_channel, ts=posted["ts"], text="Approved", blocks=blocks)
    (message,) = client.conversations_history(channel=incidents_channel)["messages"]
    assert (message["text"], message["blocks"]) == ("Approved", blocks)
    assert "edited" in message


def test_history_is_newest_first_and_paged(client: WebClient, incidents_channel: str) -> None:
    for number in range(5):
        client.chat_postMessage(channel=incidents_channel, text=str(number))
    texts = [
        m["text"] for page in client.conversations_history(channel=incidents_channel, limit=2) for m in page["messages"]
    ]
    assert texts == ["4", "3", "2", "1", "0"]


def test_replies_appear_only_in_thread(client: WebClient, incidents_channel: str) -> None:
    parent = client.chat_postMessage(channel=incidents_channel, text="Incident")
    client.chat_postMessage(channel=incidents_channel, text="Update", thread_ts=parent["ts"])
    assert len(client.conversations_history(channel=incidents_channel)["messages"]) == 1
    replies = client.conversations_replies(channel=incidents_channel, ts=parent["ts"])["messages"]
    assert [m["text"] for m in replies] == ["Incident", "Update"]


@pytest.mark.parametrize(
    ("channel", "text", "error"),
    [
        ("nowhere", "hi", "channel_not_found"),
        ("random", "hi", "not_in_channel"),
        ("incidents", "", "no_text"),
    ],
)
def test_api_error_is_http_200_with_ok_false(client: WebClient, channel: str, text: str, error: str) -> None:
    with pytest.raises(SlackApiError) as exc_info:
        client.chat_postMessage(channel=channel, text=text)
    assert (exc_info.value.response.status_code, exc_info.value.response["error"]) == (200, error)


def test_post_fails_for_archived_channel_or_missing_scope(client: WebClient, simulators: Simulators) -> None:
    simulators.run_action("slack", "archive", organisation="motion-mavericks", channel="incidents")
    with pytest.raises(SlackApiError, match="is_archived"):
        client.chat_postMessage(channel="incidents", text="hi")
    simulators.update_settings("slack", scopes=["channels:read"])
    with pytest.raises(SlackApiError) as exc_info:
        client.chat_postMessage(channel="portal-release", text="hi")
    assert exc_info.value.response["needed"] == "chat:write"


def test_bot_can_post_after_joining_channel(client: WebClient, simulators: Simulators) -> None:
    simulators.update_settings("slack", scopes=["chat:write", "channels:read", "channels:join"])
    channels = {c["name"]: c for c in client.conversations_list()["channels"]}
    client.conversations_join(channel=channels["random"]["id"])
    assert client.conversations_info(channel=channels["random"]["id"])["channel"]["is_member"] is True
    assert client.chat_postMessage(channel="random", text="hi")["ok"] is True


def test_rate_limit_is_429_and_client_can_retry(client: WebClient, simulators: Simulators) -> None:
    simulators.inject_fault("status", slug="slack", status=429, retry_after=0)
    with pytest.raises(SlackApiError) as exc_info:
        client.chat_postMessage(channel="incidents", text="hi")
    assert exc_info.value.response.status_code == 429
    assert exc_info.value.response["error"] == "ratelimited"
    client.retry_handlers.append(RateLimitErrorRetryHandler(max_retry_count=1))
    simulators.inject_fault("status", slug="slack", status=429, retry_after=0)
    assert client.chat_postMessage(channel="incidents", text="hi")["ok"] is True


def test_client_retry_after_connection_reset_posts_twice(
    client: WebClient, incidents_channel: str, simulators: Simulators
) -> None:
    simulators.inject_fault("reset_after", slug="slack", path="chat.postMessage")
    assert client.chat_postMessage(channel=incidents_channel, text="Rollback initiated")["ok"] is True
    assert len(client.conversations_history(channel=incidents_channel)["messages"]) == 2
    assert len(simulators.effects("slack")) == 2


def test_form_encoded_body_is_accepted(client: WebClient, simulators: Simulators) -> None:
    form = urlencode({"token": client.token, "channel": "incidents", "text": "hi", "blocks": "[]"}).encode()
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    url = f"{simulators.get_url('slack')}/api/chat.postMessage"
    assert send_request(url, "POST", headers=headers, body=form).json()["ok"] is True


def test_ephemeral_message_is_not_in_history(client: WebClient, incidents_channel: str) -> None:
    member = client.conversations_members(channel=incidents_channel)["members"][0]
    assert client.chat_postEphemeral(channel=incidents_channel, user=member, text="only you")["message_ts"]
    assert client.conversations_history(channel=incidents_channel)["messages"] == []


def test_channel_view_renders_blocks_and_escapes_html(client: WebClient, simulators: Simulators) -> None:
    link = {
        "type": "button",
        "text": {"type": "plain_text", "text": "Open"},
        "url": "https://portal.example/r/1",
    }
    blocks = [
        {"type": "header", "text": {"type": "plain_text", "text": "Approve?"}},
        {
            "type": "section",
            "text": {"type": "mrkdwn", "text": "*Roll back* <https://x.example|portal> <script>"},
        },
        {"type": "actions", "elements": [link]},
    ]
    client.chat_postMessage(channel="incidents", text="Approve?", blocks=blocks)
    page = send_request(f"{simulators.get_url('slack')}/view/motion-mavericks/incidents").body.decode()
    assert "<h3>Approve?</h3>" in page
    assert '<b>Roll back</b> <a href="https://x.example">portal</a> &lt;script&gt;' in page
    assert '<a href="https://portal.example/r/1">[Open]</a>' in page
    assert 'http-equiv="refresh"' in page
