"""Who asks the GitLab simulator, which project is meant, and how it refuses and numbers its pages."""

from datetime import UTC, datetime
from typing import Any

from apps.providers.simulation import messages
from apps.providers.simulation.messages import Request, Response, answer
from apps.providers.simulation.world import World

Project = dict[str, Any]
ROLES = {"reporter": 20, "developer": 30, "maintainer": 40}
WORDS = {401: "401 Unauthorized", 403: "403 Forbidden", 404: "404 Not Found", 405: "405 Method Not Allowed"}


class Refused(messages.Refused):
    """A refusal in GitLab's shape."""

    def __init__(self, status: int, message: Any = "", **more: Any) -> None:
        super().__init__(answer(status, {"message": message or WORDS[status], **more}))


def token_of(request: Request) -> str:
    """The token, from either header that GitLab knows."""
    return request.headers.get("private-token") or request.bearer()


def guard(world: World, request: Request) -> Response | None:
    """Refuses a missing or unknown token, and one that may only read where something is changed."""
    known = world.state("gitlab")["tokens"].get(token_of(request))
    if known is None or not world.settings("gitlab")["token_lives"]:
        return answer(401, {"message": "401 Unauthorized"})
    if world.settings("gitlab")["scopes"] != ["api"] and request.method != "GET":
        text = "The request requires higher privileges than provided by the access token."
        return answer(403, {"error": "insufficient_scope", "error_description": text, "scope": "api"})
    return None


def project_of(world: World, request: Request, id_: str, role: str = "") -> Project:
    """The project by its path or number, if the token's organisation owns it and its user has the role.

    Raises `Refused`: 404 for what the token may not see. One that was renamed answers to its number, and to a change
    under its old path as well.
    """
    state = world.state("gitlab")
    holder = state["tokens"][token_of(request)]["organisation"]
    number = state["renamed"].get(id_.lower())
    if number is not None and request.method == "GET":
        there = request.path.split("/")
        there[there.index("projects") + 1] = str(number)
        raise messages.Refused(Response(301, b"", {"location": request.address + "/".join(there)}))
    every = state["projects"].values()
    found = next((one for one in every if id_.lower() in (str(one["id"]), one["path"].lower())), None)
    found = found or next((one for one in every if one["id"] == number), None)
    if found is None or found["organisation"] != holder:
        raise Refused(404, "404 Project Not Found")
    if role and ROLES[world.settings("gitlab")["role"]] < ROLES[role]:
        raise Refused(403)
    project: Project = found
    return project


def paged(request: Request, items: list[Any]) -> Response:
    """One page of a list, with the number of the next one in a header."""
    size = max(1, min(request.number("per_page", 20), 100))
    page = max(1, request.number("page", 1))
    more = page * size < len(items)
    told = {"x_page": str(page), "x_per_page": str(size), "x_next_page": str(page + 1) if more else ""}
    return answer(200, items[(page - 1) * size : page * size], **told)


def stamp(epoch: float | None) -> str | None:
    """A moment as GitLab writes it."""
    return None if epoch is None else datetime.fromtimestamp(epoch, UTC).isoformat(timespec="milliseconds")
