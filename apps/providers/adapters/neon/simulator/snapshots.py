"""Snapshots: a branch's content kept under a name, and put back as a new branch or in its place."""

from typing import Any

from apps.providers.simulation.messages import Request, Response, answer
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from . import serializers
from .account import Branch, Project, branch_of, project_of, refused, room
from .branches import BRANCHES, add, point
from .operations import begin, shown, unlocked

ROUTES = Routes()


@ROUTES.add("POST", BRANCHES + "/{branch}/snapshot")
def create(world: World, request: Request, project: str, branch: str) -> Response:
    """Takes a snapshot; what is asked for stands in the query."""
    record = project_of(world, request, project)
    source = branch_of(record, branch)
    unlocked(world, record)
    if len(record["snapshots"]) >= world.settings("neon")["snapshots_limit"]:
        raise refused(422, "snapshots limit exceeded", "SNAPSHOTS_LIMIT_EXCEEDED")
    at = point(world, record, source, request.first("timestamp"), request.first("lsn"))
    made = take(world, record, source, at, request.first("name"), request.first("expires_at"))
    chain = begin(world, record, ("create_timeline", branch, ""))
    request.effect("create_snapshot", snapshot=made["id"], name=made["name"])
    operations = [shown(record, one, world.now_ms()) for one in chain]
    return answer(200, {"snapshot": serializers.snapshot(record, made), "operations": operations})


@ROUTES.add("GET", "/projects/{project}/snapshots")
def index(world: World, request: Request, project: str) -> Response:
    """Every snapshot of the project."""
    record = project_of(world, request, project)
    return answer(200, {"snapshots": [serializers.snapshot(record, one) for one in record["snapshots"].values()]})


@ROUTES.add("PATCH", "/projects/{project}/snapshots/{snapshot}")
def change(world: World, request: Request, project: str, snapshot: str) -> Response:
    """Renames a snapshot."""
    record = project_of(world, request, project)
    one = _found(record, snapshot)
    one["name"] = (request.object().get("snapshot") or {}).get("name") or one["name"]
    request.effect("update_snapshot", snapshot=snapshot)
    return answer(200, {"snapshot": serializers.snapshot(record, one)})


@ROUTES.add("DELETE", "/projects/{project}/snapshots/{snapshot}")
def delete(world: World, request: Request, project: str, snapshot: str) -> Response:
    """Deletes a snapshot."""
    record = project_of(world, request, project)
    one = _found(record, snapshot)
    unlocked(world, record)
    del record["snapshots"][snapshot]
    chain = begin(world, record, ("delete_timeline", one["branch"], ""))
    request.effect("delete_snapshot", snapshot=snapshot)
    return answer(202, {"operations": [shown(record, each, world.now_ms()) for each in chain]})


@ROUTES.add("POST", "/projects/{project}/snapshots/{snapshot}/restore")
def restore(world: World, request: Request, project: str, snapshot: str) -> Response:
    """Makes a branch of a snapshot; `finalize_restore` gives it the name and the computes of the target at once."""
    record = project_of(world, request, project)
    one, body = _found(record, snapshot), request.object()
    target = branch_of(record, body.get("target_branch_id") or one["branch"])
    unlocked(world, record)
    room(world, record)
    made = branch_from(world, record, one, target, body.get("name") or f"{target['name']}_restored")
    if body.get("finalize_restore"):
        _swap(record, made, target, "")
    chain = begin(world, record, ("create_branch", made["id"], ""))
    made["waits_for"] = [each["id"] for each in chain]
    request.effect("restore_snapshot", snapshot=snapshot, branch=made["id"])
    operations = [shown(record, each, world.now_ms()) for each in chain]
    return answer(200, {"branch": serializers.branch(world, record, made), "operations": operations})


@ROUTES.add("POST", BRANCHES + "/{branch}/finalize_restore")
def finalize(world: World, request: Request, project: str, branch: str) -> Response:
    """Puts a branch that was made of a snapshot in the place of the one it was taken of."""
    record = project_of(world, request, project)
    made = branch_of(record, branch)
    if made.get("restores") not in record["branches"] or made["finalized"]:
        raise refused(400, "the branch is not a restored one that waits to be finalized")
    unlocked(world, record)
    _swap(record, made, record["branches"][made["restores"]], str(request.object().get("name") or ""))
    endpoint = next((one["id"] for one in record["endpoints"].values() if one["branch"] == branch), "")
    chain = begin(world, record, ("suspend_compute", branch, endpoint), ("start_compute", branch, endpoint))
    request.effect("finalize_restore", branch=branch)
    return answer(200, {"operations": [shown(record, each, world.now_ms()) for each in chain]})


def take(world: World, project: Project, source: Branch, at: int, name: str = "", expires: str = "") -> dict[str, Any]:
    """Keeps a branch's content of a moment as a snapshot."""
    project["serial"] += 1
    made = {
        "id": f"snap-{project['organisation']}-{project['serial']:04d}", "branch": source["id"], "at": at,
        "name": name or f"snapshot-{project['serial']}", "created": world.now_ms(),
        "expires": expires, "history": [entry for entry in source["history"] if entry["at"] <= at],
    }  # fmt: skip
    project["snapshots"][made["id"]] = made
    return made


def branch_from(world: World, project: Project, snapshot: dict[str, Any], target: Branch, name: str) -> Branch:
    """Makes a branch of a snapshot, which can take the target's place."""
    made = add(world, project, name, target, snapshot["at"], by_time=True)
    made.update(
        history=snapshot["history"], parent=None, snapshot=snapshot["id"], restores=target["id"], finalized=False
    )
    return made


def _swap(project: Project, made: Branch, target: Branch, old: str) -> None:
    """Gives a branch the name, the place and the computes of another, which goes on as `old`."""
    made["finalized"] = True
    made["name"], target["name"] = target["name"], old or f"{target['name']} (old)"
    made["default"], target["default"] = target["default"], False
    for endpoint in project["endpoints"].values():
        if endpoint["branch"] == target["id"]:
            endpoint["branch"] = made["id"]
            project["connections_dropped"] += 1


def _found(project: dict[str, Any], snapshot: str) -> dict[str, Any]:
    found: dict[str, Any] | None = project["snapshots"].get(snapshot)
    if found is None:
        raise refused(404, "snapshot not found")
    return found
