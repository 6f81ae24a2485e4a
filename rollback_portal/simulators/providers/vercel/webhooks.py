"""Simulated team webhooks: registration, and deliveries signed as Vercel signs them.

Nothing is sent automatically. The `deliveries` control action returns the events since the webhook was created, newest
first because Vercel does not guarantee ordering.
"""

import hashlib
import hmac
import json
from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, empty_response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.vercel_records import Project

from .access import VercelApiError, get_authenticated_team

ROUTES = Routes()
JsonObject = dict[str, Any]


@ROUTES.add("GET", "/webhooks")
def list_webhooks(world: World, request: Request) -> Response:
    """List the team's webhooks, optionally for one project. Secrets are only returned on creation."""
    team = get_authenticated_team(world, request)
    hooks = [hook for hook in world.state("vercel")["webhooks"] if hook["ownerId"] == team["id"]]
    if project_id := request.query_param("projectId"):
        hooks = [hook for hook in hooks if _covers_project(hook, project_id)]
    return json_response(200, [_serialize_webhook(hook) for hook in hooks])


@ROUTES.add("POST", "/webhooks")
def create_webhook(world: World, request: Request) -> Response:
    """Create a webhook and return it with its secret. Not available on the Hobby plan."""
    if world.settings("vercel")["plan"] == "hobby":
        raise VercelApiError(402, "payment_required", "Webhooks are available on the Pro and Enterprise plans.")
    body = request.json_object()
    state = world.state("vercel")
    team = get_authenticated_team(world, request)
    if not str(body.get("url", "")).startswith("http") or not body.get("events"):
        raise VercelApiError(400, "bad_request", "Invalid request: `url` and `events` are required.")
    number = len(state["webhooks"]) + 1
    hook = {
        "id": f"account_hook_{team['id']}{number}",
        "url": body["url"],
        "events": list(body["events"]),
        "ownerId": team["id"],
        "projectIds": body.get("projectIds"),
        "createdAt": world.now_ms(),
        "updatedAt": world.now_ms(),
        "secret": hashlib.sha256(f"{team['id']}{number}".encode()).hexdigest()[:32],
    }
    state["webhooks"].append(hook)
    request.record_effect("create_webhook", webhook=hook["id"])
    return json_response(200, {**_serialize_webhook(hook), "secret": hook["secret"]})


@ROUTES.add("GET", "/webhooks/{name}")
def get_webhook(world: World, request: Request, name: str) -> Response:
    """Return a webhook without its secret."""
    return json_response(200, _serialize_webhook(_require_webhook(world, request, name)))


@ROUTES.add("DELETE", "/webhooks/{name}")
def delete_webhook(world: World, request: Request, name: str) -> Response:
    world.state("vercel")["webhooks"].remove(_require_webhook(world, request, name))
    request.record_effect("delete_webhook", webhook=name)
    return empty_response(204)


def record_webhook_event(world: World, event_type: str, project: Project, **payload: object) -> None:
    """Store an event for subscribed webhooks. A rollback is reported on acceptance, not on completion."""
    state = world.state("vercel")
    event = {
        "id": f"evt_{len(state['events']) + 1:06d}",
        "type": event_type,
        "createdAt": world.now_ms(),
        "region": "sfo1",
        "payload": {
            "team": {"id": project["accountId"]},
            "user": {"id": state["teams"][project["accountId"]]["user"]},
            "project": {"id": project["id"]},
            "plan": state["simulation"]["plan"],
            **payload,
        },
    }
    state["events"].append(event)


def list_deliveries(world: World, params: dict[str, object]) -> list[dict[str, object]]:
    """Control action: return a webhook's deliveries with signed headers, newest first."""
    hook = next(candidate for candidate in world.state("vercel")["webhooks"] if candidate["id"] == params["webhook"])
    matching_events = [event for event in world.state("vercel")["events"] if _is_subscribed(hook, event)]
    return [_build_signed_delivery(hook, event) for event in reversed(matching_events)]


def _is_subscribed(hook: JsonObject, event: JsonObject) -> bool:
    payload = event["payload"]
    return (
        event["type"] in hook["events"]
        and event["createdAt"] >= hook["createdAt"]
        and payload["team"]["id"] == hook["ownerId"]
        and _covers_project(hook, payload["project"]["id"])
    )


def _covers_project(hook: JsonObject, project_id: str) -> bool:
    """Return True if the webhook lists the project, or lists none and so applies to all."""
    return not hook["projectIds"] or project_id in hook["projectIds"]


def _build_signed_delivery(hook: JsonObject, event: JsonObject) -> dict[str, object]:
    body = json.dumps(event, separators=(",", ":"))
    signature = hmac.new(hook["secret"].encode(), body.encode(), "sha1").hexdigest()
    return {"headers": {"x-vercel-signature": signature, "content-type": "application/json"}, "body": body}


def _require_webhook(world: World, request: Request, webhook_id: str) -> JsonObject:
    team = get_authenticated_team(world, request)
    for hook in world.state("vercel")["webhooks"]:
        if hook["id"] == webhook_id and hook["ownerId"] == team["id"]:
            return hook
    raise VercelApiError(404, "not_found", "The webhook was not found.")


def _serialize_webhook(hook: JsonObject) -> JsonObject:
    return {name: value for name, value in hook.items() if name != "secret" and value is not None}
