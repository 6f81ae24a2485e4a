"""Who asks the Jira simulator, how it refuses, and the project that is meant."""

import base64
import binascii
from datetime import UTC, datetime
from typing import Any

from apps.providers.simulation import messages
from apps.providers.simulation.messages import Request, Response, answer
from apps.providers.simulation.world import Refusal, World

Project = dict[str, Any]


class Refused(messages.Refused):
    """A refusal in Jira's shape."""

    def __init__(self, status: int, *words: str, **fields: str) -> None:
        super().__init__(answer(status, {"errorMessages": list(words), "errors": fields}))


def refuse(refusal: Refusal) -> Response:
    """An error of the whole request."""
    extra = {"retry_after": refusal.retry_after} if refusal.retry_after else {}
    return answer(refusal.status, {"errorMessages": [refusal.message], "errors": {}}, **extra)


def signer(world: World, request: Request) -> dict[str, Any] | None:
    """Whose token was sent: with an e-mail address in the cloud (version 3), alone in a data center (version 2)."""
    scheme, _, given = request.headers.get("authorization", "").partition(" ")
    tokens = world.state("jira")["tokens"]
    if request.path.startswith("/rest/api/2/"):
        return tokens.get(given) if scheme == "Bearer" else None
    try:
        address, _, token = base64.b64decode(given, validate=True).decode().partition(":")
    except (binascii.Error, UnicodeDecodeError):
        return None
    known = tokens.get(token)
    return known if scheme == "Basic" and known and known["email"] == address else None


def guard(world: World, request: Request) -> Response | None:
    """Refuses whoever it does not know, and changes by who may only read."""
    if signer(world, request) is None:
        return answer(401, {"message": "Client must be authenticated to access this resource.", "status-code": 401})
    if request.method != "GET" and world.settings("jira")["rights"] == "read":
        return answer(403, {"errorMessages": ["You do not have the permission to do this."], "errors": {}})
    return None


def project_of(world: World, request: Request, key: str = "") -> Project:
    """The project of whoever asks; raises `Refused` for another one."""
    found: Project = world.state("jira")["projects"][(signer(world, request) or {})["project"]]
    if key and key.upper() not in (found["key"], found["id"]):
        raise Refused(404, f"No project could be found with key '{key}'.")
    return found


def issue_of(world: World, request: Request, name: str) -> tuple[Project, dict[str, Any]]:
    """An issue by its key; raises `Refused`."""
    project = project_of(world, request)
    key, _, number = name.rpartition("-")
    if key.upper() != project["key"] or number not in project["issues"]:
        raise Refused(404, "Issue does not exist or you do not have permission to see it.")
    return project, project["issues"][number]


def in_cloud(request: Request) -> bool:
    """Whether the version of the cloud was asked for: its texts are documents."""
    return request.path.startswith("/rest/api/3/")


def stamp(epoch: float | None) -> str | None:
    """A moment as Jira writes it."""
    return datetime.fromtimestamp(epoch, UTC).strftime("%Y-%m-%dT%H:%M:%S.000+0000") if epoch is not None else None
