"""Issues, statuses and fields as Jira shows them."""

from typing import Any

from apps.providers.simulation.messages import Request
from apps.providers.simulation.world import World

from .access import Project, stamp
from .seed import KINDS, PRIORITIES, RESOLUTIONS, STATUSES

COLOURS = {"new": ("2", "blue-gray"), "indeterminate": ("4", "yellow"), "done": ("3", "green")}


def status(world: World, id_: str) -> dict[str, Any]:
    """A status with its category, named in the language of the project."""
    number, names, category = next(one for one in STATUSES if one[0] == id_)
    colour = COLOURS[category]
    kind = {"id": int(colour[0]), "key": category, "colorName": colour[1], "name": category.capitalize()}
    return {"id": number, "name": names[world.settings("jira")["language"]], "statusCategory": kind}


def issue(world: World, request: Request, project: Project, one: dict[str, Any]) -> dict[str, Any]:
    """An issue with the fields that were asked for, or all."""
    person = {"accountId": one["assignee"], "displayName": "Technical Lead"} if one["assignee"] else None
    told = {
        "summary": one["summary"],
        "description": one["description"],
        "status": status(world, one["status"]),
        "project": {"id": project["id"], "key": project["key"], "name": project["name"]},
        "issuetype": {"id": "12", "name": "Task", "subtask": False},
        "priority": {"id": one["priority"], "name": PRIORITIES[int(one["priority"]) - 1]},
        "labels": one["labels"],
        "assignee": person,
        "created": stamp(one["at"]),
        "resolution": {"id": one["resolution"], "name": RESOLUTIONS[int(one["resolution"]) - 1]}
        if one["resolution"]
        else None,
        "resolutiondate": stamp(one["ended"]),
    }
    wanted = [name for name in request.first("fields").split(",") if name]
    fields = {name: value for name, value in told.items() if not wanted or name in wanted or "*all" in wanted}
    key = f"{project['key']}-{one['number']}"
    return {"id": one["id"], "key": key, "self": f"{request.address}/rest/api/3/issue/{one['id']}", "fields": fields}


def fields(world: World) -> list[dict[str, Any]]:
    """What can be entered for a new issue."""

    def one(name: str, title: str, kind: str, *, required: bool = False, **more: Any) -> dict[str, Any]:
        about = {"fieldId": name, "key": name, "name": title, "required": required, "hasDefaultValue": False}
        return {**about, "operations": ["set"], "schema": {"type": kind, **more.pop("schema", {})}, **more}

    levels = [{"id": str(number), "name": name} for number, name in enumerate(PRIORITIES, start=1)]
    found = [
        one("summary", "Summary", "string", required=True),
        one("issuetype", "Issue Type", "issuetype", required=True),
        one("project", "Project", "project", required=True),
        one("description", "Description", "string"),
        one("priority", "Priority", "priority", allowedValues=levels),
        one("labels", "Labels", "array", schema={"items": "string"}),
        one("assignee", "Assignee", "user"),
    ]
    teams = [{"id": "1", "value": "Portal"}, {"id": "2", "value": "Apps"}]
    if world.settings("jira")["wants_team"]:
        found.append(one("customfield_10001", "Team", "option", required=True, allowedValues=teams))
    return found


def kinds(request: Request) -> list[dict[str, Any]]:
    """The kinds of issues."""
    root = f"{request.address}/rest/api/3/issuetype"
    return [{"self": f"{root}/{id_}", "id": id_, "name": name, "subtask": name == "Subtask"} for id_, name in KINDS]
