"""slack_sdk's WebClient and SocketModeClient work against the simulator's triggers and modals."""

from queue import Queue

import pytest
from slack_sdk import WebClient
from slack_sdk.errors import SlackApiError
from slack_sdk.socket_mode import SocketModeClient
from slack_sdk.socket_mode.response import SocketModeResponse

from rollback_portal.adapters.slack.modals import build_view
from rollback_portal.sdk.capabilities.chat import Message
from rollback_portal.sdk.capabilities.chat_forms import Form, FormField
from tests.adapters.support.slack_socket_mode import TEAM, get_socket_state
from tests.support.waiting import wait_until

FORM_VIEW = build_view(Form("test", "A title that is too long for a modal", "Save", (FormField("title", "Title"),)))


@pytest.fixture
def client(simulators):
    return WebClient(f"xoxb-simulated-{TEAM}", base_url=f"{simulators.get_url('slack')}/api/")


def get_workspace(simulators):
    return simulators.state("slack")["workspaces"][TEAM]


def issue_trigger(simulators):
    params = {"channel": "general", "user": next(iter(get_workspace(simulators)["users"])), "command": "/rollback"}
    return simulators.run_action("slack", "command", organisation=TEAM, **params)["trigger_id"]


def test_trigger_works_once_and_expires(client, simulators):
    trigger_id = issue_trigger(simulators)
    view_id = client.views_open(trigger_id=trigger_id, view=FORM_VIEW)["view"]["id"]
    assert client.views_update(view_id=view_id, view=build_view(Message("Saved")))["view"]["id"] == view_id
    stale_trigger_id = issue_trigger(simulators)
    simulators.advance(4)
    errors = {trigger_id: "exchanged_trigger_id", stale_trigger_id: "expired_trigger_id", "1": "invalid_trigger_id"}
    for rejected_trigger_id, error in errors.items():
        with pytest.raises(SlackApiError, match=error):
            client.views_open(trigger_id=rejected_trigger_id, view=FORM_VIEW)
    simulators.run_action("slack", "respond", organisation=TEAM, view=view_id)
    with pytest.raises(SlackApiError, match="not_found"):
        client.views_update(view_id=view_id, view=FORM_VIEW)


def test_socket_mode_acknowledgement_shows_errors_in_the_modal(client, simulators):
    view_id = client.views_open(trigger_id=issue_trigger(simulators), view=FORM_VIEW)["view"]["id"]
    requests = Queue()
    socket_client = SocketModeClient(f"xapp-simulated-{TEAM}", web_client=client, ping_interval=0.2)
    socket_client.socket_mode_request_listeners.append(lambda _, request: requests.put(request))
    socket_client.connect()
    try:
        wait_until(lambda: get_socket_state(simulators)["open"], timeout=10)
        simulators.run_action("slack", "submit", organisation=TEAM, view=view_id, values={"title": "x"}, over_line=True)
        request = requests.get(timeout=10)
        assert request.payload["view"]["state"]["values"]["title"]["title"]["value"] == "x"
        response = {"response_action": "errors", "errors": {"title": "Too short."}}
        socket_client.send_socket_mode_response(SocketModeResponse(request.envelope_id, response))
        assert (
            wait_until(lambda: get_workspace(simulators)["modals"][view_id]["errors"], timeout=10) == response["errors"]
        )
    finally:
        socket_client.close()
