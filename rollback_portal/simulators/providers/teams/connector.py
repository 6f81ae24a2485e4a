"""Simulated Bot Connector service and OAuth token endpoint."""

from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from .seed import get_bot_token
from .workflows import add_message, extract_card

ROUTES = Routes()
TOKEN_LIFETIME_SECONDS = 86_399
SCOPES = {"public": "https://api.botframework.com/.default", "us_government": "https://api.botframework.us/.default"}


@ROUTES.add("POST", "/{tenant}/oauth2/v2.0/token", mutates=False)
def issue_token(world: World, request: Request, tenant: str) -> Response:
    """Issue a token in exchange for valid client credentials and the scope of the tenant's cloud."""
    form = request.form()
    app = world.state("teams")["apps"].get(form.get("client_id", ""))
    has_valid_secret = app is not None and form.get("client_secret") == app["secret"]
    if not has_valid_secret or form.get("grant_type") != "client_credentials":
        text = "AADSTS7000215: Invalid client secret provided."
        return json_response(401, {"error": "invalid_client", "error_description": text, "error_codes": [7000215]})
    cloud = world.settings("teams").get("cloud", "public")
    if form.get("scope") != SCOPES[cloud]:
        text = "AADSTS500011: The resource principal was not found in the tenant."
        return json_response(400, {"error": "invalid_resource", "error_description": text, "error_codes": [500011]})
    token_fields = {
        "token_type": "Bearer",
        "expires_in": TOKEN_LIFETIME_SECONDS,
        "ext_expires_in": TOKEN_LIFETIME_SECONDS,
    }
    return json_response(200, {**token_fields, "access_token": get_bot_token(form["client_id"])})


@ROUTES.add("POST", "/v3/conversations")
def create_conversation(world: World, request: Request) -> Response:
    """Start a thread in a channel with its first message."""
    body = request.json_object()
    channel_data = body.get("channelData") or {}
    channel_info = channel_data.get("channel") or {}
    channel = str(channel_info.get("id"))
    _require_channel(world, request, channel)
    message = add_message(world, channel, _require_card(body.get("activity")))
    request.record_effect("post", channel=channel, id=message["id"])
    return json_response(201, {"id": f"{channel};messageid={message['id']}", "activityId": message["id"]})


@ROUTES.add("POST", "/v3/conversations/{conversation}/activities")
def reply_to_thread(world: World, request: Request, conversation: str) -> Response:
    channel, _, thread = conversation.partition(";messageid=")
    _require_channel(world, request, channel)
    _require_message(world, channel, thread)
    message = add_message(world, channel, _require_card(request.json_object()), thread)
    request.record_effect("reply", channel=channel, id=message["id"])
    return json_response(201, {"id": message["id"]})


@ROUTES.add("PUT", "/v3/conversations/{conversation}/activities/{activity}")
def update_activity(world: World, request: Request, conversation: str, activity: str) -> Response:
    """Replace a message's card."""
    channel, _, _thread = conversation.partition(";messageid=")
    _require_channel(world, request, channel)
    message = _require_message(world, channel, activity)
    message.update(card=_require_card(request.json_object()), edited=True)
    request.record_effect("update", channel=channel, id=activity)
    return json_response(200, {"id": activity})


@ROUTES.add("GET", "/v3/conversations/{conversation}/pagedmembers")
def list_members(world: World, request: Request, conversation: str) -> Response:
    _require_channel(world, request, conversation)
    return json_response(200, {"members": [{"id": "29:simulated", "name": "Mia Castellano", "userRole": "user"}]})


def _require_channel(world: World, request: Request, channel: str) -> None:
    """Raise an API error unless the request authenticates an app that is a member of the channel."""
    state = world.state("teams")
    apps_by_token = {get_bot_token(app_id): app for app_id, app in state["apps"].items()}
    app = apps_by_token.get(request.bearer_token())
    if app is None:
        raise _api_error(401, "Unauthorized", "Authorization has been denied for this request.")
    if channel not in state["channels"]:
        raise _api_error(404, "ConversationNotFound", "Conversation not found.")
    if channel != app["channel"]:
        raise _api_error(403, "BotNotInConversationRoster", "The bot is not part of the conversation roster.")


def _require_message(world: World, channel: str, message_id: str) -> dict[str, Any]:
    for candidate in world.state("teams")["channels"][channel]["messages"]:
        if candidate["id"] == message_id:
            return candidate
    raise _api_error(404, "ActivityNotFoundInConversation", "The message was not found.")


def _require_card(activity: object) -> dict[str, Any]:
    card = extract_card(activity or {})
    if card is None:
        raise _api_error(400, "BadSyntax", "Bad format of attachment, or a message that is too large.")
    return card


def _api_error(status: int, code: str, message: str) -> HttpError:
    return HttpError(json_response(status, {"error": {"code": code, "message": message}}))
