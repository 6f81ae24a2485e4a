"""Workflows that post what comes to their address: a request is taken first and judged by a run afterwards."""

import json
from typing import Any

from apps.providers.simulation.messages import Refused, Request, Response, answer
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from .seed import INVOKE

ROUTES = Routes()
LARGEST = 28 * 1024  # of a card as JSON within JSON
CARD = "application/vnd.microsoft.card.adaptive"
ELEMENTS = {"TextBlock", "RichTextBlock", "FactSet", "ColumnSet", "Container", "ActionSet", "Image", "Table"}


@ROUTES.add("GET", INVOKE)
def look(world: World, request: Request, workflow: str) -> Response:
    """A GET starts no run; who may start one is judged before."""
    _found(world, request, workflow)
    raise _refused(
        400, "TriggerRequestMethodNotValid", "The method of the trigger 'manual' is expected 'POST' and actual 'GET'."
    )


@ROUTES.add("POST", INVOKE)
def invoke(world: World, request: Request, workflow: str) -> Response:
    """Take a message; whether it can be posted shows only in the run."""
    found, body = _found(world, request, workflow), request.object()
    if card := card_of(body):
        message = post(world, found["channel"], card)
        request.effect("post", channel=found["channel"], id=message["id"])
    return Response(202)


def card_of(activity: Any) -> dict[str, Any] | None:
    """The card of a message, or None where Teams cannot show it."""
    attachments = activity.get("attachments") if isinstance(activity, dict) else None
    if activity.get("type") != "message" or not isinstance(attachments, list) or len(attachments) != 1:
        return None
    card = attachments[0].get("content")
    drawn = isinstance(card, dict) and card.get("type") == "AdaptiveCard" and attachments[0].get("contentType") == CARD
    if not drawn or len(json.dumps(json.dumps(card, ensure_ascii=False), ensure_ascii=False).encode()) > LARGEST:
        return None
    return card if all(one.get("type") in ELEMENTS for one in card.get("body") or []) else None


def post(world: World, channel: str, card: dict[str, Any], thread: str = "") -> dict[str, Any]:
    """Add a message to a channel; its id is the millisecond at which it came."""
    state = world.state("teams")
    state["last"] = max(world.now_ms(), state["last"] + 1)
    message = {"id": str(state["last"]), "card": card, "thread": thread, "edited": False}
    state["channels"][channel]["messages"].append(message)
    return message


def _found(world: World, request: Request, workflow: str) -> dict[str, Any]:
    found: dict[str, Any] | None = world.state("teams")["workflows"].get(workflow)
    if not request.first("sig"):
        text = "The request must be authenticated only by Shared Access scheme."
        raise _refused(401, "DirectApiAuthorizationRequired", text)
    if found is None:
        raise _refused(404, "WorkflowNotFound", f"The workflow '{workflow}' could not be found.")
    if request.first("sig") != found["signature"]:
        raise _refused(401, "AuthorizationFailed", "The authentication credentials are not valid.")
    if not world.settings("teams")["switched_on"]:
        text = (
            f"Could not execute workflow '{workflow}' trigger 'manual' with state 'Disabled': trigger is not enabled."
        )
        raise _refused(400, "WorkflowTriggerIsNotEnabled", text)
    return found


def _refused(status: int, code: str, message: str) -> Refused:
    return Refused(answer(status, {"error": {"code": code, "message": message}}))
