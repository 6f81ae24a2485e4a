"""What the Jira simulator answers: issues, comments, links, ways between statuses, and what a project wants."""

from typing import Any

from apps.providers.simulation.messages import Request, Response, answer, empty
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from . import serializers
from .access import Refused, in_cloud, issue_of, project_of, signer
from .seed import RESOLUTIONS, STATUSES

ROUTES = Routes()
AT = "/rest/api/{version}"


@ROUTES.add("GET", f"{AT}/myself")
def myself(world: World, request: Request, version: str) -> Response:
    """Whose token this is."""
    address = (signer(world, request) or {})["email"]
    return answer(
        200, {"accountId": "557058:1", "displayName": "Rollback Portal", "emailAddress": address, "active": True}
    )


@ROUTES.add("GET", f"{AT}/serverInfo")
def about(world: World, request: Request, version: str) -> Response:
    """About this Jira."""
    kind = "Cloud" if in_cloud(request) else "Server"
    return answer(
        200, {"baseUrl": request.address, "version": "10.3.0", "versionNumbers": [10, 3, 0], "deploymentType": kind}
    )


@ROUTES.add("GET", f"{AT}/field")
def every_field(world: World, request: Request, version: str) -> Response:
    """Every field that issues have."""
    told = [{"id": one["fieldId"], "name": one["name"], "schema": one["schema"]} for one in serializers.fields(world)]
    return answer(
        200, [{**one, "custom": one["id"].startswith("customfield"), "clauseNames": [one["id"]]} for one in told]
    )


@ROUTES.add("GET", f"{AT}/mypermissions")
def permissions(world: World, request: Request, version: str) -> Response:
    """What the token's user may do in the project. The cloud wants to know which rights are meant."""
    wanted = request.first("permissions")
    if in_cloud(request) and not wanted:
        raise Refused(400, "The 'permissions' query parameter is required.")
    names = wanted.split(",") if wanted else ["CREATE_ISSUES", "ADD_COMMENTS", "LINK_ISSUES", "TRANSITION_ISSUES"]
    may = world.settings("jira")["rights"] == "write"
    return answer(200, {"permissions": {one: {"id": "1", "key": one, "havePermission": may} for one in names}})


@ROUTES.add("GET", f"{AT}/project/{{key}}")
def project(world: World, request: Request, version: str, key: str) -> Response:
    """The project."""
    found = project_of(world, request, key)
    return answer(
        200, {**{name: found[name] for name in ("id", "key", "name")}, "issueTypes": serializers.kinds(request)}
    )


@ROUTES.add("GET", f"{AT}/project/{{key}}/statuses")
def statuses(world: World, request: Request, version: str, key: str) -> Response:
    """The statuses of each kind of issue."""
    project_of(world, request, key)
    every = [serializers.status(world, id_) for id_, _, _ in STATUSES]
    return answer(200, [{**kind, "statuses": every} for kind in serializers.kinds(request)])


@ROUTES.add("GET", f"{AT}/issue/createmeta/{{key}}/issuetypes")
def kinds(world: World, request: Request, version: str, key: str) -> Response:
    """The kinds of issues that can be made."""
    project_of(world, request, key)
    return _page(request, serializers.kinds(request), "issueTypes")


@ROUTES.add("GET", f"{AT}/issue/createmeta/{{key}}/issuetypes/{{kind}}")
def fields(world: World, request: Request, version: str, key: str, kind: str) -> Response:
    """What can be entered for an issue of that kind."""
    project_of(world, request, key)
    return _page(request, serializers.fields(world), "fields")


@ROUTES.add("GET", f"{AT}/user/assignable/search")
def people(world: World, request: Request, version: str) -> Response:
    """To whom issues can be given; the cloud hides their addresses, but finds them by these."""
    word = request.first("query" if in_cloud(request) else "username").lower()
    lead = {"accountId": "557058:2", "name": "lead", "displayName": "Technical Lead", "active": True}
    address = f"technical-lead@{(signer(world, request) or {})['email'].partition('@')[2]}"
    shown = lead if in_cloud(request) else {**lead, "emailAddress": address}
    return answer(200, [shown] if word and (word in address or word in "technical lead") else [])


@ROUTES.add("GET", f"{AT}/search", f"{AT}/search/jql")
def search(world: World, request: Request, version: str) -> Response:
    """The newest issues of the project; the cloud has no `/search` any more. What is new is found a little later."""
    if in_cloud(request) != request.path.endswith("/jql"):
        raise Refused(
            410 if in_cloud(request) else 404, "The requested API has been removed. Use /rest/api/3/search/jql."
        )
    found, until = project_of(world, request), world.now() - world.settings("jira")["search_delay_seconds"]
    if f'"{found["key"]}"' not in request.first("jql"):
        raise Refused(400, "The value does not exist for the field 'project'.")
    every = [one for one in reversed(found["issues"].values()) if one["at"] <= until]
    told = [serializers.issue(world, request, found, one) for one in every[: request.number("maxResults", 50)]]
    return answer(200, {"issues": told, **({"isLast": True} if in_cloud(request) else {"total": len(every)})})


@ROUTES.add("POST", f"{AT}/issue")
def create(world: World, request: Request, version: str) -> Response:
    """Makes an issue, each time a new one."""
    given = request.object().get("fields") or {}
    found = project_of(world, request, str((given.get("project") or {}).get("key") or ""))
    known = {one["fieldId"]: one for one in serializers.fields(world)}
    wrong = {
        name: f"Field '{name}' cannot be set. It is not on the appropriate screen." for name in {*given} - {*known}
    }
    wrong |= {
        name: f"{one['name']} is required." for name, one in known.items() if one["required"] and not given.get(name)
    }
    if given.get("description") and not _fits(request, given["description"]):
        wrong["description"] = (
            "Operation value must be an Atlassian Document" if in_cloud(request) else "must be a string"
        )
    if any(" " in one for one in given.get("labels") or []):
        wrong["labels"] = "The label contains spaces which is invalid."
    if len(str(given.get("summary") or "")) > 255 or "\n" in str(given.get("summary") or ""):
        wrong["summary"] = "Summary must be less than 255 characters, on one line."
    if wrong:
        raise Refused(400, **wrong)
    number = max(map(int, found["issues"]), default=0) + 1
    made = {"number": number, "id": f"{found['id']}{number}", "status": "1", "at": world.now(), "ended": None}
    names = {"summary": given["summary"], "description": given.get("description"), "labels": given.get("labels") or []}
    person, level = (given.get("assignee") or {}), (given.get("priority") or {})
    more = {"assignee": person.get("accountId") or person.get("name"), "priority": level.get("id") or "3"}
    found["issues"][str(number)] = {**made, **names, **more, "resolution": None, "comments": [], "links": []}
    key = f"{found['key']}-{number}"
    request.effect("issue", key=key)
    return answer(201, {"id": made["id"], "key": key, "self": f"{request.address}/rest/api/3/issue/{made['id']}"})


@ROUTES.add("GET", f"{AT}/issue/{{name}}")
def show(world: World, request: Request, version: str, name: str) -> Response:
    """One issue."""
    return answer(200, serializers.issue(world, request, *issue_of(world, request, name)))


@ROUTES.add("GET", f"{AT}/issue/{{name}}/comment")
def comments(world: World, request: Request, version: str, name: str) -> Response:
    """The comments on an issue."""
    _, one = issue_of(world, request, name)
    found = one["comments"][::-1] if request.first("orderBy") == "-created" else one["comments"]
    return _page(request, found, "comments")


@ROUTES.add("POST", f"{AT}/issue/{{name}}/comment")
def comment(world: World, request: Request, version: str, name: str) -> Response:
    """Comments on an issue."""
    _, one = issue_of(world, request, name)
    body = request.object().get("body")
    if not body or not _fits(request, body):
        raise Refused(400, comment="Comment body is not valid!")
    made = {"id": str(len(one["comments"]) + 10_000), "body": body}
    one["comments"].append(made)
    request.effect("comment", issue=name)
    return answer(201, made)


@ROUTES.add("GET", f"{AT}/issue/{{name}}/remotelink")
def links(world: World, request: Request, version: str, name: str) -> Response:
    """The links of an issue to addresses."""
    return answer(200, issue_of(world, request, name)[1]["links"])


@ROUTES.add("POST", f"{AT}/issue/{{name}}/remotelink")
def link(world: World, request: Request, version: str, name: str) -> Response:
    """Links an issue, or changes the link that has the same global id."""
    _, one = issue_of(world, request, name)
    given = request.object()
    if not {"url", "title"} <= set(given.get("object") or {}):
        raise Refused(400, title="'title' is required.")
    same = next((each for each in one["links"] if each["globalId"] == given.get("globalId")), None)
    made = same or {"id": len(one["links"]) + 10_000, "globalId": given.get("globalId")}
    made["object"] = given["object"]
    if same is None:
        one["links"].append(made)
    request.effect("link", issue=name, url=given["object"]["url"])
    return answer(
        201 if same is None else 200, {"id": made["id"], "self": f"{request.address}{request.path}/{made['id']}"}
    )


@ROUTES.add("GET", f"{AT}/issue/{{name}}/transitions")
def ways(world: World, request: Request, version: str, name: str) -> Response:
    """The ways on from where an issue is: to every other status."""
    _, one = issue_of(world, request, name)
    return answer(200, {"transitions": _ways(world, one)})


@ROUTES.add("POST", f"{AT}/issue/{{name}}/transitions")
def move(world: World, request: Request, version: str, name: str) -> Response:
    """Takes one of the ways."""
    _, one = issue_of(world, request, name)
    given = request.object()
    wanted = str((given.get("transition") or {}).get("id"))
    way = next((each for each in _ways(world, one) if each["id"] == wanted), None)
    if way is None:
        raise Refused(400, "It seems that you have tried to perform a workflow operation that is not valid.")
    chosen = ((given.get("fields") or {}).get("resolution") or {}).get("id")
    if way["fields"] and not chosen:
        raise Refused(400, resolution="Resolution is required.")
    end(world, one, way["to"]["id"], chosen)
    request.effect("move", issue=name, status=way["to"]["name"])
    return empty(204)


def end(world: World, one: dict[str, Any], status: str, resolution: str | None = None) -> None:
    """Gives an issue a status; one that ends the work has a resolution."""
    over = serializers.status(world, status)["statusCategory"]["key"] == "done"
    one.update(status=status, ended=world.now() if over else None, resolution=(resolution or "2") if over else None)


def _ways(world: World, one: dict[str, Any]) -> list[dict[str, Any]]:
    asks = world.settings("jira")["asks_resolution"]
    values = [{"id": str(number), "name": name} for number, name in enumerate(RESOLUTIONS, start=1)]
    screen = {"resolution": {"required": True, "name": "Resolution", "hasDefaultValue": False, "allowedValues": values}}
    return [
        {
            "id": f"{id_}1",
            "name": f"Go to {id_}",
            "to": serializers.status(world, id_),
            "fields": screen if asks and category == "done" else {},
        }
        for id_, _, category in STATUSES
        if id_ != one["status"]
    ]


def _fits(request: Request, text: Any) -> bool:
    """Whether a text is written as this version wants it."""
    if in_cloud(request):
        return isinstance(text, dict) and (text.get("type"), text.get("version")) == ("doc", 1)
    return isinstance(text, str)


def _page(request: Request, items: list[Any], name: str) -> Response:
    begin, size = request.number("startAt", 0), min(request.number("maxResults", 50), 100)
    name = name if in_cloud(request) or name == "comments" else "values"
    return answer(200, {"startAt": begin, "maxResults": size, "total": len(items), name: items[begin : begin + size]})
