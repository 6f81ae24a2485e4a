"""The project itself, its branches, tags, commits and files."""

import base64
from typing import Any

from apps.providers.simulation import git
from apps.providers.simulation.messages import Request, Response, answer, empty
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from . import runs, serializers
from .access import ROLES, Project, Refused, paged, project_of

ROUTES = Routes()
AT = "/api/v4/projects/{id_}"
CI = ".gitlab-ci.yml"
CI_TEXT = """deploy:
  script: ./deploy
  environment: production
  rules:
    - if: $CI_DEPLOY_FREEZE
      when: never
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
"""


@ROUTES.add("GET", "/api/v4/personal_access_tokens/self")
def token(world: World, request: Request) -> Response:
    """What the token may, and until when."""
    about = {"id": 1, "name": "Rollback Portal", "revoked": False, "active": True, "user_id": 7}
    return answer(200, {**about, "scopes": world.settings("gitlab")["scopes"], "expires_at": "2099-12-31"})


@ROUTES.add("GET", AT)
def show(world: World, request: Request, id_: str) -> Response:
    """The project with the role of the token's user in it."""
    project, habits = project_of(world, request, id_), world.settings("gitlab")
    level = {"access_level": ROLES[habits["role"]], "notification_level": 3}
    return answer(
        200,
        {
            **{name: project[name] for name in ("id", "name", "default_branch", "web_url")},
            "path": project["path"].rpartition("/")[2],
            "path_with_namespace": project["path"],
            "archived": False,
            "visibility": "private",
            "merge_method": "merge",
            "merge_trains_enabled": habits["merge_trains"],
            "only_allow_merge_if_pipeline_succeeds": False,
            "ci_config_path": "",
            "ci_pipeline_variables_minimum_override_role": habits["variables"],
            "permissions": {"project_access": level, "group_access": None},
        },
    )


@ROUTES.add("GET", f"{AT}/repository/branches")
def branches(world: World, request: Request, id_: str) -> Response:
    """Every branch."""
    project = project_of(world, request, id_)
    names = [ref.removeprefix("heads/") for ref in sorted(project["refs"]) if ref.startswith("heads/")]
    return paged(request, [serializers.branch(world, project, name) for name in names])


@ROUTES.add("POST", f"{AT}/repository/branches")
def create_branch(world: World, request: Request, id_: str) -> Response:
    """Makes a branch; one that is there is never moved."""
    project = project_of(world, request, id_, "developer")
    given = request.object()
    name, ref = str(given.get("branch") or request.first("branch")), str(given.get("ref") or request.first("ref"))
    if f"heads/{name}" in project["refs"]:
        raise Refused(400, "Branch already exists")
    if not (sha := git.resolve(project, ref)):
        raise Refused(400, f"Invalid reference name: {ref}")
    project["refs"][f"heads/{name}"] = sha
    request.effect("create_branch", project=project["path"], branch=name, sha=sha)
    return answer(201, serializers.branch(world, project, name))


@ROUTES.add("GET", f"{AT}/repository/branches/{{name}}")
def branch(world: World, request: Request, id_: str, name: str) -> Response:
    """One branch."""
    project = project_of(world, request, id_)
    _there(project, name)
    return answer(200, serializers.branch(world, project, name))


@ROUTES.add("DELETE", f"{AT}/repository/branches/{{name}}")
def delete_branch(world: World, request: Request, id_: str, name: str) -> Response:
    """Takes a branch away; the default one stays."""
    project = project_of(world, request, id_, "developer")
    _there(project, name)
    if name == project["default_branch"] or name in project["protected"]:
        raise Refused(403)
    request.effect("delete_branch", project=project["path"], branch=name, was=project["refs"].pop(f"heads/{name}"))
    return empty(204)


@ROUTES.add("GET", f"{AT}/repository/tags/{{name}}")
def tag(world: World, request: Request, id_: str, name: str) -> Response:
    """One tag with its commit."""
    project = project_of(world, request, id_)
    if f"tags/{name}" not in project["refs"]:
        raise Refused(404, "404 Tag Not Found")
    sha = git.peeled(project, project["refs"][f"tags/{name}"])
    about = {"name": name, "message": "", "target": sha, "protected": False}
    return answer(200, {**about, "commit": serializers.commit(project, sha)})


@ROUTES.add("GET", f"{AT}/repository/commits")
def commits(world: World, request: Request, id_: str) -> Response:
    """The commits of a branch, newest first."""
    project = project_of(world, request, id_)
    top = _commit(project, request.first("ref_name") or project["default_branch"])
    return paged(request, [serializers.commit(project, sha) for sha in git.ancestors(project, top)])


@ROUTES.add("POST", f"{AT}/repository/commits")
def create_commit(world: World, request: Request, id_: str) -> Response:
    """Writes files as one commit, on a new branch or by force on an old one where it is told where to start."""
    project, given = project_of(world, request, id_, "developer"), request.object()
    if missing := [name for name in ("branch", "commit_message", "actions") if not given.get(name)]:
        return answer(400, {"error": f"{missing[0]} is missing"})
    ref, begun = f"heads/{given['branch']}", given.get("start_sha") or given.get("start_branch")
    if begun and ref in project["refs"] and not given.get("force"):
        raise Refused(400, f"A branch called '{given['branch']}' already exists. Switch to that branch to make changes")
    rule = project["protected"].get(str(given["branch"]))
    if rule and (world.settings("gitlab")["role"] != "maintainer" or (given.get("force") and not rule["force"])):
        raise Refused(403, "403 Forbidden - You are not allowed to push into this branch")
    parent = _commit(project, str(begun or given["branch"]))
    changes = git.changes_of(project, parent)
    for action in given["actions"]:
        changes = _acted(changes, action)
    tree = git.tree(project, sorted(changes))
    sha = git.commit(project, tree_sha=tree, parents=[parent], message=given["commit_message"], at=world.now())
    project["refs"][ref] = sha
    request.effect("commit", project=project["path"], branch=given["branch"], sha=sha, force=bool(given.get("force")))
    runs.pushed(world, project, str(given["branch"]))
    return answer(201, serializers.commit(project, sha))


@ROUTES.add("GET", f"{AT}/repository/commits/{{sha}}")
def commit(world: World, request: Request, id_: str, sha: str) -> Response:
    """A commit by SHA, branch or tag."""
    project = project_of(world, request, id_)
    return answer(200, serializers.commit(project, _commit(project, sha)))


@ROUTES.add("POST", f"{AT}/repository/commits/{{sha}}/revert")
def revert(world: World, request: Request, id_: str, sha: str) -> Response:
    """Reverts a commit on a branch that is there."""
    project = project_of(world, request, id_, "developer")
    name, wanted = str(request.object().get("branch") or ""), _commit(project, sha)
    _there(project, name)
    if name in project["protected"] and world.settings("gitlab")["role"] != "maintainer":
        raise Refused(403, "403 Forbidden - You are not allowed to push into this branch")
    top = project["refs"][f"heads/{name}"]
    tree = git.reverted(project, top, wanted)
    if world.settings("gitlab")["revert_conflicts"] or tree == project["commits"][top]["tree"]:
        text = (
            "Sorry, we cannot revert this commit automatically. This commit may already have been reverted, or a more"
        )
        kind = "conflict" if world.settings("gitlab")["revert_conflicts"] else "empty"
        raise Refused(400, f"{text} recent commit may have updated some of its content.", error_code=kind)
    merged = next((one for one in project["requests"] if one["merge_commit_sha"] == wanted), None)
    about = f"merge request !{merged['iid']}" if merged else f"commit {wanted}"
    title = project["commits"][wanted]["message"].splitlines()[0]
    message = f'Revert "{title}"\n\nThis reverts {about}'
    made = git.commit(project, tree_sha=tree, parents=[top], message=message, at=world.now())
    project["refs"][f"heads/{name}"] = made
    request.effect("revert", project=project["path"], branch=name, sha=made)
    runs.pushed(world, project, name)
    return answer(201, serializers.commit(project, made))


@ROUTES.add("GET", f"{AT}/repository/compare")
def compare(world: World, request: Request, id_: str) -> Response:
    """What one commit has that the other has not; `straight` compares their files and not those since they parted."""
    project = project_of(world, request, id_)
    old, new = (_commit(project, request.first(name)) for name in ("from", "to"))
    before = set(git.ancestors(project, old))
    found = [serializers.commit(project, sha) for sha in git.ancestors(project, new) if sha not in before][::-1]
    begun = old if request.first("straight") == "true" else git.merge_base(project, old, new)
    flags = {"compare_timeout": False, "compare_same_ref": old == new, "commit": found[-1] if found else None}
    return answer(200, {**flags, "commits": found, "diffs": serializers.diffs(project, begun, new)})


@ROUTES.add("GET", f"{AT}/repository/tree")
def files(world: World, request: Request, id_: str) -> Response:
    """The files of a commit."""
    project = project_of(world, request, id_)
    paths = sorted({CI, *git.changes_of(project, _commit(project, request.first("ref") or project["default_branch"]))})
    return paged(
        request, [{"id": git.sha_of(one), "name": one, "type": "blob", "path": one, "mode": "100644"} for one in paths]
    )


@ROUTES.add("GET", f"{AT}/repository/files/{{path}}")
def file(world: World, request: Request, id_: str, path: str) -> Response:
    """A file in base64."""
    text = _file(world, request, id_, path)
    about = {"file_name": path.rpartition("/")[2], "file_path": path, "size": len(text), "encoding": "base64"}
    return answer(200, {**about, "content": base64.b64encode(text.encode()).decode(), "ref": request.first("ref")})


def _file(world: World, request: Request, id_: str, path: str) -> str:
    project = project_of(world, request, id_)
    if path == CI:
        return CI_TEXT if world.settings("gitlab")["respects_freeze"] else "deploy: {script: ./deploy}\n"
    if path not in git.changes_of(project, _commit(project, request.first("ref") or project["default_branch"])):
        raise Refused(404, "404 File Not Found")
    return f"{path}\n"


def _acted(changes: set[str], action: dict[str, Any]) -> set[str]:
    """The files after one action; what cannot be done is refused with the whole commit."""
    path, kind = str(action.get("file_path") or ""), action.get("action")
    known = changes | {CI}
    if kind == "create" and path in known:
        raise Refused(400, "A file with this name already exists")
    if kind in ("update", "delete", "chmod") and path not in known:
        raise Refused(400, "A file with this name doesn't exist")
    if kind == "delete":
        return changes - {path}
    return changes | {path} if path != CI else changes


def _commit(project: Project, name: str) -> str:
    if not (found := git.resolve(project, name)):
        raise Refused(404, "404 Commit Not Found")
    return found


def _there(project: Project, name: str) -> None:
    if f"heads/{name}" not in project["refs"]:
        raise Refused(404, "404 Branch Not Found")
