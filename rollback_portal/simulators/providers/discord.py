"""Discord simulator: one webhook per organisation."""

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import (
    ConnectionDetails,
    Simulator,
    State,
    World,
    default_settings,
)
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation

ROUTES = Routes()
MAX_CONTENT_LENGTH = 2000
WEBHOOK_IDS = {organisation.slug: str(10**18 + index) for index, organisation in enumerate(ORGANISATIONS)}
TOKENS = {webhook_id: f"simulated-webhook-token-{slug}" for slug, webhook_id in WEBHOOK_IDS.items()}


@ROUTES.add("GET", "/webhooks/{webhook_id}/{token}")
def get_webhook(world: World, request: Request, webhook_id: str, token: str) -> Response:
    _authenticate(webhook_id, token)
    webhook = {"id": webhook_id, "type": 1, "name": "Incidents", "channel_id": f"1{webhook_id}", "token": token}
    return json_response(200, webhook)


@ROUTES.add("POST", "/webhooks/{webhook_id}/{token}")
def execute_webhook(world: World, request: Request, webhook_id: str, token: str) -> Response:
    _authenticate(webhook_id, token)
    body = request.json_object()
    if not 0 < len(body.get("content", "")) <= MAX_CONTENT_LENGTH:
        return json_response(400, {"code": 50035, "message": "Invalid Form Body"})
    messages = world.state("discord")["messages"]
    messages.append({**body, "thread_id": request.query_param("thread_id")})
    request.record_effect("post", webhook=webhook_id)
    if request.query_param("wait") != "true":
        return Response(204)
    return json_response(200, {"id": str(len(messages)), "content": body["content"]})


def _authenticate(webhook_id: str, token: str) -> None:
    if webhook_id not in TOKENS:
        raise HttpError(json_response(404, {"code": 10015, "message": "Unknown Webhook"}))
    if token != TOKENS[webhook_id]:
        raise HttpError(json_response(401, {"code": 50027, "message": "Invalid Webhook Token"}))


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    webhook_id = WEBHOOK_IDS[organisation.slug]
    url = f"https://discord.com/api/webhooks/{webhook_id}/{TOKENS[webhook_id]}"
    return {"settings": {}, "credentials": {"webhook_url": url}, "objects": {}}


SIMULATOR = Simulator(
    slug="discord",
    routes=ROUTES,
    build_initial_state=lambda epoch: {"simulation": default_settings(), "messages": []},
    describe_connection=describe_connection,
    error_response=lambda error: error.to_response({"code": 0, "message": error.message}),
)
