"""The Bot Connector service, and the sign-in that gives apps their tokens."""

from typing import Any

from apps.providers.simulation.messages import Refused, Request, Response, answer
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from .seed import token
from .workflows import card_of, post

ROUTES = Routes()
LASTS_SECONDS = 86_399


@ROUTES.add("POST", "/{tenant}/oauth2/v2.0/token", mutates=False)
def sign_in(world: World, request: Request, tenant: str) -> Response:
    """A token for an app that knows its secret."""
    form = request.form()
    app = world.state("teams")["apps"].get(form.get("client_id", ""))
    if app is None or form.get("client_secret") != app["secret"] or form.get("grant_type") != "client_credentials":
        text = "AADSTS7000215: Invalid client secret provided."
        return answer(401, {"error": "invalid_client", "error_description": text, "error_codes": [7000215]})
    given = {"token_type": "Bearer", "expires_in": LASTS_SECONDS, "ext_expires_in": LASTS_SECONDS}
    return answer(200, {**given, "access_token": token(form["client_id"])})


@ROUTES.add("POST", "/v3/conversations")
def create(world: World, request: Request) -> Response:
    """A new thread in a channel, with its first message."""
    body = request.object()
    channel = str(((body.get("channelData") or {}).get("channel") or {}).get("id"))
    message = post(world, _channel(world, request, channel), _card(body.get("activity")))
    request.effect("post", channel=channel, id=message["id"])
    return answer(201, {"id": f"{channel};messageid={message['id']}", "activityId": message["id"]})


@ROUTES.add("POST", "/v3/conversations/{conversation}/activities")
def reply(world: World, request: Request, conversation: str) -> Response:
    """A message below another one."""
    channel, _, thread = conversation.partition(";messageid=")
    _message(world, _channel(world, request, channel), thread)
    message = post(world, channel, _card(request.object()), thread)
    request.effect("reply", channel=channel, id=message["id"])
    return answer(201, {"id": message["id"]})


@ROUTES.add("PUT", "/v3/conversations/{conversation}/activities/{activity}")
def update(world: World, request: Request, conversation: str, activity: str) -> Response:
    """Another card in the place of a message's own."""
    channel = _channel(world, request, conversation.partition(";messageid=")[0])
    message = _message(world, channel, activity)
    message.update(card=_card(request.object()), edited=True)
    request.effect("update", channel=channel, id=activity)
    return answer(200, {"id": activity})


@ROUTES.add("GET", "/v3/conversations/{conversation}/pagedmembers")
def members(world: World, request: Request, conversation: str) -> Response:
    """Who is in a channel."""
    _channel(world, request, conversation)
    return answer(200, {"members": [{"id": "29:simulated", "name": "Mia Castellano", "userRole": "user"}]})


def _channel(world: World, request: Request, channel: str) -> str:
    """The channel, if the app that signed in is there."""
    state = world.state("teams")
    app = next((one for name, one in state["apps"].items() if request.bearer() == token(name)), None)
    if app is None:
        raise _refused(401, "Unauthorized", "Authorization has been denied for this request.")
    if channel not in state["channels"]:
        raise _refused(404, "ConversationNotFound", "Conversation not found.")
    if channel != app["channel"]:
        raise _refused(403, "BotNotInConversationRoster", "The bot is not part of the conversation roster.")
    return channel


def _message(world: World, channel: str, name: str) -> dict[str, Any]:
    for one in world.state("teams")["channels"][channel]["messages"]:
        if one["id"] == name:
            found: dict[str, Any] = one
            return found
    raise _refused(404, "ActivityNotFoundInConversation", "The message was not found.")


def _card(activity: Any) -> dict[str, Any]:
    card = card_of(activity or {})
    if card is None:
        raise _refused(400, "BadSyntax", "Bad format of attachment, or a message that is too large.")
    return card


def _refused(status: int, code: str, message: str) -> Refused:
    return Refused(answer(status, {"error": {"code": code, "message": message}}))
