"""Merge requests: list, open, merge, at once or when their pipeline has passed, and the merge train."""

from typing import Any

from apps.providers.simulation import git
from apps.providers.simulation.messages import Request, Response, answer
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from . import runs, serializers
from .access import Project, Refused, paged, project_of

ROUTES = Routes()
AT = "/api/v4/projects/{id_}/merge_requests"
TRAIN = "/api/v4/projects/{id_}/merge_trains/merge_requests/{number}"


@ROUTES.add("GET", AT)
def index(world: World, request: Request, id_: str) -> Response:
    """Merge requests by state and source branch, newest first unless told otherwise."""
    project = project_of(world, request, id_)
    settle(world, project)
    state, source = request.first("state", "all"), request.first("source_branch")
    found = [one for one in project["requests"] if state in ("all", one["state"]) and source in ("", one["source"])]
    found.sort(key=lambda one: one["iid"], reverse=request.first("sort", "desc") == "desc")
    return paged(request, [serializers.request(world, project, one) for one in found])


@ROUTES.add("POST", AT)
def create(world: World, request: Request, id_: str) -> Response:
    """Opens a merge request; there may be no other open one for the same branch."""
    project, given = project_of(world, request, id_, "developer"), request.object()
    if missing := [name for name in ("source_branch", "target_branch", "title") if not given.get(name)]:
        return answer(400, {"error": f"{missing[0]} is missing"})
    source, target = str(given["source_branch"]), str(given["target_branch"])
    if f"heads/{source}" not in project["refs"]:
        raise Refused(422, {"source_branch": ["does not exist"]})
    if other := next((one for one in project["requests"] if (one["source"], one["state"]) == (source, "opened")), None):
        raise Refused(409, [f"Another open merge request already exists for this source branch: !{other['iid']}"])
    made = open_request(world, project, source, target, str(given["title"]), given.get("description"))
    request.effect("open_merge_request", project=project["path"], number=made["iid"])
    return answer(201, serializers.request(world, project, made, whole=True))


def open_request(
    world: World, project: Project, source: str, target: str, title: str, description: Any
) -> dict[str, Any]:
    """Adds an open merge request with the pipeline of its branch, where that has one."""
    sha = project["refs"][f"heads/{source}"]
    run = next((one["id"] for one in reversed(project["pipelines"]) if one["ref"] == source), None)
    about = {"title": title, "description": description, "source": source, "target": target, "sha": sha, "run": run}
    state = {"state": "opened", "created": world.now(), "merged": None, "merge_commit_sha": None, "waits": False}
    made = {"iid": max((one["iid"] for one in project["requests"]), default=0) + 1, **about, **state}
    project["requests"].append(made)
    return made


@ROUTES.add("GET", f"{AT}/{{number}}")
def show(world: World, request: Request, id_: str, number: str) -> Response:
    """One merge request, with its pipeline."""
    project = project_of(world, request, id_)
    settle(world, project)
    return answer(200, serializers.request(world, project, _find(project, number), whole=True))


@ROUTES.add("GET", f"{AT}/{{number}}/commits")
def commits(world: World, request: Request, id_: str, number: str) -> Response:
    """The commits of a merge request."""
    project = project_of(world, request, id_)
    one = _find(project, number)
    target = (
        set(git.ancestors(project, project["refs"][f"heads/{one['target']}"])) if one["state"] == "opened" else set()
    )
    found = [sha for sha in git.ancestors(project, one["sha"]) if sha not in target][:1]
    return paged(request, [serializers.commit(project, sha) for sha in found])


@ROUTES.add("PUT", f"{AT}/{{number}}/merge")
def merge(world: World, request: Request, id_: str, number: str) -> Response:
    """Merges, if the newest commit is the one that the caller has seen; or as soon as the pipeline has passed."""
    project, given = project_of(world, request, id_), request.object()
    one = _mergeable(world, project, number, given)
    status = serializers.request(world, project, one, whole=True)["detailed_merge_status"]
    waits = bool(given.get("merge_when_pipeline_succeeds") or given.get("auto_merge"))
    if waits and status == "ci_still_running":
        one["waits"] = True
    elif status != "mergeable":
        raise Refused(405)
    else:
        _carry_out(world, project, one)
    request.effect("merge", project=project["path"], number=one["iid"], waits=one["waits"])
    return answer(200, serializers.request(world, project, one, whole=True))


@ROUTES.add("POST", TRAIN)
def board(world: World, request: Request, id_: str, number: str) -> Response:
    """Puts a merge request on the merge train, which merges it when its checks have passed."""
    project, given = project_of(world, request, id_), request.object()
    if not world.settings("gitlab")["merge_trains"]:
        raise Refused(404)
    one = _mergeable(world, project, number, given)
    one["waits"], run = (
        True,
        runs.start(world, project, ref=one["source"], sha=one["sha"], source="merge_request_event"),
    )
    one["run"] = run["id"]
    request.effect("merge_train", project=project["path"], number=one["iid"])
    car = {"id": 1, "status": "fresh", "merge_request": {"iid": one["iid"]}, "pipeline": None}
    return answer(201, [car])


def settle(world: World, project: Project) -> None:
    """Merges what has waited for a pipeline that has passed, and gives up what has waited for another one."""
    for one in project["requests"]:
        run = next((each for each in project["pipelines"] if each["id"] == one.get("run")), None)
        if one["waits"] and run and (ended := serializers.status(run, world.now())) in ("success", "failed"):
            one["waits"] = False
            if ended == "success":
                _carry_out(world, project, one)


def _mergeable(world: World, project: Project, number: str, given: dict[str, Any]) -> dict[str, Any]:
    one = _find(project, number)
    if world.settings("gitlab")["role"] == "reporter":
        raise Refused(401)
    tip = project["refs"].get(f"heads/{one['source']}", one["sha"])
    if given.get("sha") not in (None, tip):
        raise Refused(409, f"SHA does not match HEAD of source branch: {tip}")
    return one


def _carry_out(world: World, project: Project, one: dict[str, Any]) -> None:
    ref, head = f"heads/{one['target']}", project["refs"].get(f"heads/{one['source']}", one["sha"])
    base = project["refs"][ref]
    message = f"Merge branch '{one['source']}' into '{one['target']}'\n\n{one['title']}"
    tree = git.merged(project, base, head)
    sha = git.commit(project, tree_sha=tree, parents=[base, head], message=message, at=world.now())
    project["refs"][ref] = sha
    one.update({"state": "merged", "merged": world.now(), "merge_commit_sha": sha, "sha": head})
    runs.pushed(world, project, one["target"])


def _find(project: Project, number: str) -> dict[str, Any]:
    for one in project["requests"]:
        if str(one["iid"]) == number:
            found: dict[str, Any] = one
            return found
    raise Refused(404)
