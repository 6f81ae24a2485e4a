"""Simulated Power Automate workflows. Requests are accepted first; the card is validated by the run."""

import json
from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from .seed import INVOKE_PATH

ROUTES = Routes()
MAX_CARD_BYTES = 28 * 1024  # measured as JSON inside JSON
CARD_CONTENT_TYPE = "application/vnd.microsoft.card.adaptive"
SUPPORTED_ELEMENTS = {"TextBlock", "RichTextBlock", "FactSet", "ColumnSet", "Container", "ActionSet", "Image", "Table"}


@ROUTES.add("GET", INVOKE_PATH)
def reject_get(world: World, request: Request, workflow: str) -> Response:
    """Authenticate the request, then reject it: a GET never starts a run."""
    _require_workflow(world, request, workflow)
    raise _api_error(
        400, "TriggerRequestMethodNotValid", "The method of the trigger 'manual' is expected 'POST' and actual 'GET'."
    )


@ROUTES.add("POST", INVOKE_PATH)
def invoke_workflow(world: World, request: Request, workflow: str) -> Response:
    """Accept a message with a 202, even if its card is invalid and is never posted."""
    workflow_config = _require_workflow(world, request, workflow)
    if card := extract_card(request.json_object()):
        message = add_message(world, workflow_config["channel"], card)
        request.record_effect("post", channel=workflow_config["channel"], id=message["id"])
    return Response(202)


def extract_card(activity: Any) -> dict[str, object] | None:
    """Return the activity's card, or None if Teams could not render it."""
    if activity.get("type") != "message":
        return None
    attachments = activity.get("attachments")
    if not isinstance(attachments, list) or len(attachments) != 1:
        return None
    attachment = attachments[0]
    if attachment.get("contentType") != CARD_CONTENT_TYPE:
        return None
    card = attachment.get("content")
    if not isinstance(card, dict) or card.get("type") != "AdaptiveCard":
        return None

    # Teams measures a card as a JSON string embedded in other JSON.
    card_json = json.dumps(card, ensure_ascii=False)
    embedded_json = json.dumps(card_json, ensure_ascii=False)
    if len(embedded_json.encode()) > MAX_CARD_BYTES:
        return None
    elements = card.get("body") or []
    if any(element.get("type") not in SUPPORTED_ELEMENTS for element in elements):
        return None
    return card


def add_message(world: World, channel: str, card: dict[str, Any], thread: str = "") -> dict[str, object]:
    """Add a message to a channel. Its ID is its arrival time in milliseconds."""
    state = world.state("teams")
    message_id = max(world.now_ms(), state["last"] + 1)  # always greater than the last ID
    state["last"] = message_id
    message = {"id": str(message_id), "card": card, "thread": thread, "edited": False}
    state["channels"][channel]["messages"].append(message)
    return message


def _require_workflow(world: World, request: Request, workflow_id: str) -> dict[str, Any]:
    workflow_config: dict[str, Any] | None = world.state("teams")["workflows"].get(workflow_id)
    if not request.query_param("sig"):
        text = "The request must be authenticated only by Shared Access scheme."
        raise _api_error(401, "DirectApiAuthorizationRequired", text)
    if workflow_config is None:
        raise _api_error(404, "WorkflowNotFound", f"The workflow '{workflow_id}' could not be found.")
    if request.query_param("sig") != workflow_config["signature"]:
        raise _api_error(401, "AuthorizationFailed", "The authentication credentials are not valid.")
    if not world.settings("teams")["switched_on"]:
        text = (
            f"Could not execute workflow '{workflow_id}' trigger 'manual' with state 'Disabled': "
            "trigger is not enabled."
        )
        raise _api_error(400, "WorkflowTriggerIsNotEnabled", text)
    return workflow_config


def _api_error(status: int, code: str, message: str) -> HttpError:
    return HttpError(json_response(status, {"error": {"code": code, "message": message}}))
