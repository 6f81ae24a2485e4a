"""Jira API representations of issues, statuses, fields and issue types."""

from typing import Any

from rollback_portal.simulators.server.messages import Request
from rollback_portal.simulators.server.world import World

from .access import Project, format_timestamp
from .seed import ISSUE_TYPES, PRIORITIES, RESOLUTIONS, STATUSES

CATEGORY_IDS_AND_COLOURS = {"new": ("2", "blue-gray"), "indeterminate": ("4", "yellow"), "done": ("3", "green")}


def serialize_status(world: World, id_: str) -> dict[str, Any]:
    """Serialize a status with its category, named in the configured language."""
    names, category = next((names, category) for status_id, names, category in STATUSES if status_id == id_)
    category_id, colour = CATEGORY_IDS_AND_COLOURS[category]
    status_category = {"id": int(category_id), "key": category, "colorName": colour, "name": category.capitalize()}
    language = world.settings("jira")["language"]
    return {"id": id_, "name": names[language], "statusCategory": status_category}


def serialize_issue(world: World, request: Request, project: Project, issue: dict[str, Any]) -> dict[str, object]:
    """Serialize an issue with the requested fields, or with all of them."""
    assignee = {"accountId": issue["assignee"], "displayName": "Technical Lead"} if issue["assignee"] else None
    resolution = _serialize_choice(issue["resolution"], RESOLUTIONS) if issue["resolution"] else None
    fields = {
        "summary": issue["summary"],
        "description": issue["description"],
        "status": serialize_status(world, issue["status"]),
        "project": {"id": project["id"], "key": project["key"], "name": project["name"]},
        "issuetype": {"id": "12", "name": "Task", "subtask": False},
        "priority": _serialize_choice(issue["priority"], PRIORITIES),
        "labels": issue["labels"],
        "assignee": assignee,
        "created": format_timestamp(issue["at"]),
        "resolution": resolution,
        "resolutiondate": format_timestamp(issue["ended"]),
    }
    requested = [name for name in request.query_param("fields").split(",") if name]
    if requested and "*all" not in requested:
        fields = {name: value for name, value in fields.items() if name in requested}
    key = f"{project['key']}-{issue['number']}"
    return {
        "id": issue["id"],
        "key": key,
        "self": f"{request.base_url}/rest/api/3/issue/{issue['id']}",
        "fields": fields,
    }


def _serialize_choice(choice_id: str, names: tuple[str, ...]) -> dict[str, str]:
    """Serialize a priority or resolution, whose ID is its 1-based position in `names`."""
    return {"id": choice_id, "name": names[int(choice_id) - 1]}


def serialize_issue_types(request: Request) -> list[dict[str, object]]:
    base_url = f"{request.base_url}/rest/api/3/issuetype"
    return [
        {"self": f"{base_url}/{id_}", "id": id_, "name": name, "subtask": name == "Subtask"}
        for id_, name in ISSUE_TYPES
    ]
