"""Simulated Linear mutations. Reusing a client-generated ID is an input error."""

import re
import uuid
from typing import Any

from rollback_portal.simulators.server.messages import Request
from rollback_portal.simulators.server.world import World

from . import serializers
from .access import Workspace, build_field_error
from .serializers import Arguments

UUID4_RE = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}\Z")


def create_issue(world: World, request: Request, workspace: Workspace, args: Arguments) -> dict[str, object]:
    fields = args["input"]
    issue_limit = world.settings("linear")["issue_limit"]
    if fields.get("teamId") != workspace["team"]["id"]:
        raise serializers.build_not_found_error("Team")
    if not fields.get("title"):
        raise build_field_error("invalid input", "Argument Validation Error", "title must not be empty")
    if issue_limit is not None and len(workspace["issues"]) >= issue_limit:
        raise build_field_error(
            "usage limit exceeded", "usage limit exceeded", "You've reached the issue limit of your plan."
        )

    default_state_id = next(iter(workspace["states"]))
    state = _require_record(workspace, "states", fields.get("stateId") or default_state_id)
    last_number = max((existing["number"] for existing in workspace["issues"].values()), default=0)
    issue = {
        "id": _allocate_id(workspace, "issues", fields),
        "number": last_number + 1,
        "title": str(fields["title"]),
        "description": fields.get("description"),
        "priority": int(fields.get("priority") or 0),
        "labels": list(fields.get("labelIds") or []),
        "assignee": fields.get("assigneeId"),
        "state": state["id"],
        "at": world.now(),
        "changed": world.now(),
        "archived": None,
    }
    workspace["issues"][issue["id"]] = issue
    request.record_effect("issue", id=issue["id"], number=issue["number"])
    return {"issue": serializers.serialize_issue(world, workspace, issue)}


def update_issue(world: World, request: Request, workspace: Workspace, args: Arguments) -> dict[str, object]:
    """Update an issue. Setting the same state again is harmless."""
    issue = serializers.require_issue(world, workspace, str(args["id"]))
    fields = args["input"]
    if "stateId" in fields:
        issue["state"] = _require_record(workspace, "states", fields["stateId"])["id"]
    stored_keys = {"title": "title", "description": "description", "priority": "priority", "assigneeId": "assignee"}
    for name, stored_key in stored_keys.items():
        if name in fields:
            issue[stored_key] = fields[name]
    issue["changed"] = world.now()
    request.record_effect("update", id=issue["id"], state=workspace["states"][issue["state"]]["name"])
    return {"issue": serializers.serialize_issue(world, workspace, issue)}


def archive_issue(world: World, request: Request, workspace: Workspace, args: Arguments) -> dict[str, object]:
    issue = serializers.require_issue(world, workspace, str(args["id"]))
    issue["archived"] = world.now()
    request.record_effect("archive", id=issue["id"])
    return {"entity": serializers.serialize_issue(world, workspace, issue)}


def create_comment(world: World, request: Request, workspace: Workspace, args: Arguments) -> dict[str, object]:
    fields = args["input"]
    issue = serializers.require_issue(world, workspace, str(fields.get("issueId")))
    if not fields.get("body"):
        raise build_field_error("invalid input", "Argument Validation Error", "body must not be empty")
    comment = {
        "id": _allocate_id(workspace, "comments", fields),
        "issue": issue["id"],
        "body": fields["body"],
        "at": world.now(),
    }
    workspace["comments"][comment["id"]] = comment
    request.record_effect("comment", id=comment["id"], issue=issue["id"])
    return {"comment": serializers.serialize_comment(world, workspace, comment)}


def delete_comment(world: World, request: Request, workspace: Workspace, args: Arguments) -> dict[str, object]:
    deleted = workspace["comments"].pop(str(args["id"]), None)
    if deleted is None:
        raise serializers.build_not_found_error("Comment")
    request.record_effect("delete_comment", id=args["id"])
    return {"entityId": args["id"]}


def create_attachment(world: World, request: Request, workspace: Workspace, args: Arguments) -> dict[str, object]:
    """Link an issue to a URL. An existing link is updated, or rejected if the `upserts_links` setting is off."""
    fields = args["input"]
    issue = serializers.require_issue(world, workspace, str(fields.get("issueId")))
    if not str(fields.get("url") or "").startswith(("https://", "http://")):
        raise build_field_error("invalid input", "Argument Validation Error", "url must be a URL address")

    issue_links = [link for link in workspace["attachments"].values() if link["issue"] == issue["id"]]
    attachment = next((link for link in issue_links if link["url"] == fields["url"]), None)
    if attachment is not None and not world.settings("linear")["upserts_links"]:
        raise build_field_error("invalid input", "Attachment already exists", "This link has been added already.")
    if attachment is None:
        attachment = {
            "id": _allocate_id(workspace, "attachments", fields),
            "issue": issue["id"],
            "url": fields["url"],
            "at": world.now(),
        }
        workspace["attachments"][attachment["id"]] = attachment

    attachment.update(title=fields.get("title"), subtitle=fields.get("subtitle"), metadata=fields.get("metadata") or {})
    request.record_effect("attachment", id=attachment["id"], issue=issue["id"], url=attachment["url"])
    return {"attachment": serializers.serialize_attachment(world, workspace, attachment)}


def link_url(world: World, request: Request, workspace: Workspace, args: Arguments) -> dict[str, object]:
    """Handle `attachmentLinkURL`, a shorthand for `attachmentCreate`."""
    fields = {"title": args.get("title") or args["url"], **args}
    return create_attachment(world, request, workspace, {"input": fields})


def delete_attachment(world: World, request: Request, workspace: Workspace, args: Arguments) -> dict[str, object]:
    deleted = workspace["attachments"].pop(str(args["id"]), None)
    if deleted is None:
        raise serializers.build_not_found_error("Attachment")
    request.record_effect("delete_attachment", id=args["id"])
    return {"entityId": args["id"]}


def _allocate_id(workspace: Workspace, collection: str, fields: Arguments) -> str:
    """Return the ID that the client supplied for a new record, after validating it, or else generate one."""
    entity_id = str(fields.get("id") or uuid.uuid4()).lower()
    if not UUID4_RE.match(entity_id):
        raise build_field_error("invalid input", "Argument Validation Error", "id must be a UUID")
    if entity_id in workspace[collection]:
        raise build_field_error("invalid input", f"Duplicate entry: {entity_id}", "This id is taken already.")
    return entity_id


def _require_record(workspace: Workspace, collection: str, entity_id: object) -> Any:
    if entity_id not in workspace[collection]:
        raise serializers.build_not_found_error(collection.removesuffix("s").capitalize())
    return workspace[collection][entity_id]
