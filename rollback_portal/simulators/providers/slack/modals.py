"""Simulated modals: triggers, the `views.*` methods, and the app's responses to submissions."""

import uuid
from typing import Any, TypeVar

from rollback_portal.simulators.server.messages import Request
from rollback_portal.simulators.server.world import World

from .messages import next_ts
from .records import Modal, Trigger, Workspace
from .workspace import Fields, api_error, register_method

TRIGGER_SECONDS = 3
MAX_STORED_ITEMS = 100  # triggers and modals per workspace
MAX_TITLE_LENGTH, MAX_BLOCKS, MAX_METADATA_LENGTH, MAX_OPTIONS = 24, 100, 3000, 100
T = TypeVar("T")


def issue_trigger(world: World, workspace: Workspace, user_id: str) -> str:
    """Return a trigger ID that opens one modal for the user within `trigger_seconds`."""
    trigger_id = f"{next_ts(world)}.{uuid.uuid4().hex}"
    expires_at = world.now() + world.settings("slack").get("trigger_seconds", TRIGGER_SECONDS)
    trigger: Trigger = {"user": user_id, "expires_at": expires_at, "is_used": False}
    _store(workspace.setdefault("triggers", {}), trigger_id, trigger)
    return trigger_id


@register_method("views.open", writes=True)
def open_view(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    """Open a modal, replacing the user's open one. Needs the single-use trigger ID of a recent user interaction."""
    trigger = workspace.get("triggers", {}).get(str(fields.get("trigger_id")))
    if trigger is None:
        raise api_error("invalid_trigger_id")
    if trigger["is_used"]:
        raise api_error("exchanged_trigger_id")
    if world.now() > trigger["expires_at"]:
        raise api_error("expired_trigger_id")
    view = _validate_view(fields.get("view"))
    trigger["is_used"] = True
    for open_modal in list_open_modals(workspace, trigger["user"]):
        open_modal["is_open"] = False
    modal = _add_modal(workspace, trigger["user"], view)
    request.record_effect("open_view", view=modal["id"], user=modal["user"])
    return {"view": {**view, "id": modal["id"]}}


@register_method("views.update", writes=True)
def update_view(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    """Replace the view of an open modal."""
    modal = workspace.get("modals", {}).get(str(fields.get("view_id")))
    if modal is None or not modal["is_open"]:
        raise api_error("not_found")
    modal.update({"view": _validate_view(fields.get("view")), "errors": {}, "values": {}})
    request.record_effect("update_view", view=modal["id"])
    return {"view": {**modal["view"], "id": modal["id"]}}


def list_open_modals(workspace: Workspace, user_id: str) -> list[Modal]:
    """Return the user's stack of open modals. The last one is on top."""
    return [modal for modal in workspace.get("modals", {}).values() if modal["is_open"] and modal["user"] == user_id]


def list_inputs(modal: Modal) -> list[dict[str, Any]]:
    return [block for block in modal["view"]["blocks"] if block["type"] == "input"]


def get_value(modal: Modal, block: dict[str, Any]) -> str:
    """Return what the user entered in an input block, or else its initial value."""
    element = block["element"]
    initial_option = element.get("initial_option") or {}
    if not initial_option and element.get("initial_options"):
        initial_option = element["initial_options"][0]
    initial_value = element.get("initial_value") or initial_option.get("value", "")
    return str(modal["values"].get(block["block_id"], initial_value))


def apply_response(workspace: Workspace, modal: Modal, response: dict[str, Any]) -> None:
    """Apply the app's response to a submission. An empty response closes the modal."""
    action = response.get("response_action")
    if action == "errors":
        input_ids = {block["block_id"] for block in list_inputs(modal)}
        if not input_ids.issuperset(response["errors"].keys()):
            raise ValueError("An error names a block that is not an input of the view.")
        modal["errors"] = response["errors"]
    elif action == "update":
        modal.update({"view": _validate_view(response["view"]), "errors": {}, "values": {}})
    elif action == "push":
        _add_modal(workspace, modal["user"], _validate_view(response["view"]))
    else:
        modal["is_open"] = False


def _add_modal(workspace: Workspace, user_id: str, view: dict[str, Any]) -> Modal:
    view_id = f"V{uuid.uuid4().hex[:10].upper()}"
    modal: Modal = {"id": view_id, "user": user_id, "view": view, "is_open": True, "errors": {}, "values": {}}
    _store(workspace.setdefault("modals", {}), view_id, modal)
    return modal


def _store(items: dict[str, T], key: str, item: T) -> None:
    """Add an item, and drop the oldest one if there are too many."""
    items[key] = item
    if len(items) > MAX_STORED_ITEMS:
        del items[next(iter(items))]


def _validate_view(view: object) -> dict[str, object]:
    """Return the view. Raises `invalid_arguments` if it breaks a rule that is relevant to the portal."""
    if not isinstance(view, dict) or view.get("type") != "modal" or not isinstance(view.get("title"), dict):
        raise api_error("invalid_arguments")
    blocks = view.get("blocks") or []
    inputs = [block for block in blocks if block.get("type") == "input"]
    option_lists = [block["element"].get("options") for block in inputs if block["element"]["type"] == "static_select"]
    input_ids = {block.get("block_id") for block in inputs}
    title = view["title"].get("text", "")

    errors = []
    if not 0 < len(title) <= MAX_TITLE_LENGTH:
        errors.append("invalid title length")
    if not 0 < len(blocks) <= MAX_BLOCKS:
        errors.append("invalid number of blocks")
    if len(view.get("private_metadata", "")) > MAX_METADATA_LENGTH:
        errors.append("private_metadata is too long")
    if inputs and "submit" not in view:
        errors.append("a view with inputs needs a submit button")
    if len(input_ids) != len(inputs):
        errors.append("duplicate block_id")
    if any(not options or len(options) > MAX_OPTIONS for options in option_lists):
        errors.append("invalid number of options")
    if errors:
        messages = [f"[ERROR] {error}" for error in errors]
        raise api_error("invalid_arguments", response_metadata={"messages": messages})
    return view
