"""Jira API representations of issues, statuses, fields and issue types."""

from typing import Any

from apps.providers.simulation.messages import Request
from apps.providers.simulation.world import World

from .access import Project, format_timestamp
from .seed import ISSUE_TYPES, PRIORITIES, RESOLUTIONS, STATUSES

CATEGORY_IDS_AND_COLOURS = {"new": ("2", "blue-gray"), "indeterminate": ("4", "yellow"), "done": ("3", "green")}


def serialize_status(world: World, id_: str) -> dict[str, Any]:
    """Serialize a status with its category, named in the configured language."""
    status_id, names, category = next(entry for entry in STATUSES if entry[0] == id_)
    id_and_colour = CATEGORY_IDS_AND_COLOURS[category]
    status_category = {
        "id": int(id_and_colour[0]),
        "key": category,
        "colorName": id_and_colour[1],
        "name": category.capitalize(),
    }
    return {"id": status_id, "name": names[world.settings("jira")["language"]], "statusCategory": status_category}


def serialize_issue(world: World, request: Request, project: Project, issue: dict[str, Any]) -> dict[str, object]:
    """Serialize an issue with the requested fields, or with all of them."""
    assignee = {"accountId": issue["assignee"], "displayName": "Technical Lead"} if issue["assignee"] else None
    all_fields = {
        "summary": issue["summary"],
        "description": issue["description"],
        "status": serialize_status(world, issue["status"]),
        "project": {"id": project["id"], "key": project["key"], "name": project["name"]},
        "issuetype": {"id": "12", "name": "Task", "subtask": False},
        "priority": {"id": issue["priority"], "name": PRIORITIES[int(issue["priority"]) - 1]},
        "labels": issue["labels"],
        "assignee": assignee,
        "created": format_timestamp(issue["at"]),
        "resolution": {"id": issue["resolution"], "name": RESOLUTIONS[int(issue["resolution"]) - 1]}
        if issue["resolution"]
        else None,
        "resolutiondate": format_timestamp(issue["ended"]),
    }
    requested = [name for name in request.query_param("fields").split(",") if name]
    fields = {
        name: value for name, value in all_fields.items() if not requested or name in requested or "*all" in requested
    }
    key = f"{project['key']}-{issue['number']}"
    return {
        "id": issue["id"],
        "key": key,
        "self": f"{request.base_url}/rest/api/3/issue/{issue['id']}",
        "fields": fields,
    }


def serialize_issue_types(request: Request) -> list[dict[str, object]]:
    base_url = f"{request.base_url}/rest/api/3/issuetype"
    return [
        {"self": f"{base_url}/{id_}", "id": id_, "name": name, "subtask": name == "Subtask"}
        for id_, name in ISSUE_TYPES
    ]
