"""Telegram simulator: one bot and one group per organisation."""

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import (
    ConnectionDetails,
    ErrorDetails,
    Simulator,
    State,
    World,
    default_settings,
)
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation

ROUTES = Routes()
MAX_TEXT_LENGTH = 4096
TOKENS = {organisation.slug: f"7294018365:simulated-bot-token-{organisation.slug}" for organisation in ORGANISATIONS}
CHAT_IDS = {token: -1001234567890 - index for index, token in enumerate(TOKENS.values())}


@ROUTES.add("GET", "/bot{token}/getChat")
def get_chat(world: World, request: Request, token: str) -> Response:
    return json_response(200, {"ok": True, "result": _require_chat(token, request.query_param("chat_id"))})


@ROUTES.add("GET", "/bot{token}/getChatMember")
def get_chat_member(world: World, request: Request, token: str) -> Response:
    _require_chat(token, request.query_param("chat_id"))
    is_bot = token.startswith(f"{request.query_param('user_id')}:")
    return json_response(200, {"ok": True, "result": {"status": "member" if is_bot else "left"}})


@ROUTES.add("POST", "/bot{token}/sendMessage")
def send_message(world: World, request: Request, token: str) -> Response:
    body = request.json_object()
    chat = _require_chat(token, body.get("chat_id"))
    if not body.get("text"):
        return error_response(ErrorDetails(400, "Bad Request: message text is empty"))
    if len(body["text"]) > MAX_TEXT_LENGTH:
        return error_response(ErrorDetails(400, "Bad Request: message is too long"))
    messages = world.state("telegram")["messages"]
    messages.append(body)
    request.record_effect("post", chat=chat["id"])
    return json_response(200, {"ok": True, "result": {"message_id": len(messages), "chat": chat, "text": body["text"]}})


def _require_chat(token: str, chat_id: object) -> dict[str, object]:
    if token not in CHAT_IDS:
        raise HttpError(error_response(ErrorDetails(401, "Unauthorized")))
    if str(chat_id) != str(CHAT_IDS[token]):
        raise HttpError(error_response(ErrorDetails(400, "Bad Request: chat not found")))
    return {"id": CHAT_IDS[token], "type": "supergroup", "title": "Incidents"}


def error_response(error: ErrorDetails) -> Response:
    return error.to_response({"ok": False, "error_code": error.status, "description": error.message})


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    token = TOKENS[organisation.slug]
    return {"settings": {"chat_id": str(CHAT_IDS[token])}, "credentials": {"bot_token": token}, "objects": {}}


SIMULATOR = Simulator(
    slug="telegram",
    routes=ROUTES,
    build_initial_state=lambda epoch: {"simulation": default_settings(), "messages": []},
    describe_connection=describe_connection,
    error_response=error_response,
)
