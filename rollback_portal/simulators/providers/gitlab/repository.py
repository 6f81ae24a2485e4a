"""Simulated GitLab endpoints for the project and its branches, tags, commits and files."""

import base64
from pathlib import PurePosixPath
from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, empty_response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared import git

from . import pipelines, serializers
from .access import ROLE_LEVELS, GitLabApiError, Project, paginated_response, require_project

ROUTES = Routes()
PROJECT_PATH = "/api/v4/projects/{id_}"
CI_CONFIG_PATH = ".gitlab-ci.yml"
LFS_SUFFIX = ".psd"
CI_CONFIG = """deploy:
  script: ./deploy
  environment: production
  rules:
    - if: $CI_DEPLOY_FREEZE
      when: never
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
"""


@ROUTES.add("GET", "/api/v4/personal_access_tokens/self")
def get_current_token(world: World, request: Request) -> Response:
    """Return the token's scopes and expiry date."""
    token = {"id": 1, "name": "Rollback Portal", "revoked": False, "active": True, "user_id": 7}
    return json_response(200, {**token, "scopes": world.settings("gitlab")["scopes"], "expires_at": "2099-12-31"})


@ROUTES.add("GET", PROJECT_PATH)
def get_project(world: World, request: Request, id_: str) -> Response:
    """Return the project, with the access level of the token's user. Only a Maintainer sees the CI/CD settings."""
    project = require_project(world, request, id_)
    settings = world.settings("gitlab")
    _, _, short_path = project["path"].rpartition("/")
    project_access = {"access_level": ROLE_LEVELS[settings["role"]], "notification_level": 3}
    ci_settings = {
        "ci_config_path": "",
        "ci_pipeline_variables_minimum_override_role": settings["variables"],
        "ci_forward_deployment_enabled": True,
        "ci_forward_deployment_rollback_allowed": settings.get("rollback_allowed", True),
    }
    visible_ci_settings = ci_settings if settings["role"] == "maintainer" else {}
    return json_response(
        200,
        {
            **{name: project[name] for name in ("id", "name", "default_branch", "web_url")},
            "path": short_path,
            "path_with_namespace": project["path"],
            "archived": False,
            "visibility": "private",
            "merge_method": "merge",
            "squash_option": settings.get("squash_option", "default_off"),
            "merge_trains_enabled": settings["merge_trains"],
            "only_allow_merge_if_pipeline_succeeds": False,
            **visible_ci_settings,
            "permissions": {"project_access": project_access, "group_access": None},
        },
    )


@ROUTES.add("GET", f"{PROJECT_PATH}/repository/branches")
def list_branches(world: World, request: Request, id_: str) -> Response:
    project = require_project(world, request, id_)
    names = [ref.removeprefix("heads/") for ref in sorted(project["refs"]) if ref.startswith("heads/")]
    return paginated_response(request, [serializers.serialize_branch(world, project, name) for name in names])


@ROUTES.add("POST", f"{PROJECT_PATH}/repository/branches")
def create_branch(world: World, request: Request, id_: str) -> Response:
    """Create a branch. An existing branch is never moved."""
    project = require_project(world, request, id_, "developer")
    payload = request.json_object()
    name = str(payload.get("branch") or request.query_param("branch"))
    ref = str(payload.get("ref") or request.query_param("ref"))
    if f"heads/{name}" in project["refs"]:
        raise GitLabApiError(400, "Branch already exists")
    if not (sha := git.resolve_ref(project, ref)):
        raise GitLabApiError(400, f"Invalid reference name: {ref}")
    project["refs"][f"heads/{name}"] = sha
    request.record_effect("create_branch", project=project["path"], branch=name, sha=sha)
    return json_response(201, serializers.serialize_branch(world, project, name))


@ROUTES.add("GET", f"{PROJECT_PATH}/repository/branches/{{name}}")
def get_branch(world: World, request: Request, id_: str, name: str) -> Response:
    project = require_project(world, request, id_)
    _require_branch(project, name)
    return json_response(200, serializers.serialize_branch(world, project, name))


@ROUTES.add("DELETE", f"{PROJECT_PATH}/repository/branches/{{name}}")
def delete_branch(world: World, request: Request, id_: str, name: str) -> Response:
    """Delete a branch, unless it is the default branch or protected."""
    project = require_project(world, request, id_, "developer")
    _require_branch(project, name)
    if name == project["default_branch"] or name in project["protected"]:
        raise GitLabApiError(403)
    old_sha = project["refs"].pop(f"heads/{name}")
    request.record_effect("delete_branch", project=project["path"], branch=name, was=old_sha)
    return empty_response(204)


@ROUTES.add("GET", f"{PROJECT_PATH}/repository/tags/{{name}}")
def get_tag(world: World, request: Request, id_: str, name: str) -> Response:
    project = require_project(world, request, id_)
    if f"tags/{name}" not in project["refs"]:
        raise GitLabApiError(404, "404 Tag Not Found")
    sha = git.peel_tag(project, project["refs"][f"tags/{name}"])
    tag = {"name": name, "message": "", "target": sha, "protected": False}
    return json_response(200, {**tag, "commit": serializers.serialize_commit(project, sha)})


@ROUTES.add("GET", f"{PROJECT_PATH}/repository/commits")
def list_commits(world: World, request: Request, id_: str) -> Response:
    """List a branch's commits, latest first."""
    project = require_project(world, request, id_)
    head_sha = _require_commit(project, request.query_param("ref_name") or project["default_branch"])
    return paginated_response(
        request, [serializers.serialize_commit(project, sha) for sha in git.list_ancestors(project, head_sha)]
    )


@ROUTES.add("POST", f"{PROJECT_PATH}/repository/commits")
def create_commit(world: World, request: Request, id_: str) -> Response:
    """Commit file actions. With a start ref, create the branch, or overwrite it if `force` is set."""
    project = require_project(world, request, id_, "developer")
    payload = request.json_object()
    if missing := [name for name in ("branch", "commit_message", "actions") if not payload.get(name)]:
        return json_response(400, {"error": f"{missing[0]} is missing"})
    ref = f"heads/{payload['branch']}"
    start_ref = payload.get("start_sha") or payload.get("start_branch")
    overwrites_branch = start_ref and ref in project["refs"]
    if overwrites_branch and not payload.get("force"):
        raise GitLabApiError(
            400, f"A branch called '{payload['branch']}' already exists. Switch to that branch to make changes"
        )
    _require_push_access(world, project, str(payload["branch"]), is_force_push=bool(payload.get("force")))

    parent = _require_commit(project, str(start_ref or payload["branch"]))
    files = git.get_changes(project, parent)  # every file path in the parent's tree
    for action in payload["actions"]:
        files = _apply_file_action(files, action)
    tree = git.write_tree(project, sorted(files))
    sha = git.write_commit(
        project, tree_sha=tree, parents=[parent], message=payload["commit_message"], timestamp=world.now()
    )
    project["refs"][ref] = sha
    request.record_effect(
        "commit", project=project["path"], branch=payload["branch"], sha=sha, force=bool(payload.get("force"))
    )
    pipelines.on_push(world, project, str(payload["branch"]))
    return json_response(201, serializers.serialize_commit(project, sha))


def _require_push_access(world: World, project: Project, branch: str, *, is_force_push: bool) -> None:
    """Raise a 403 if the branch is protected against this push. Only a Maintainer may push to a protected branch."""
    protection = project["protected"].get(branch)
    if not protection:
        return
    is_forbidden_force_push = is_force_push and not protection["force"]  # "force" allows force pushes
    if world.settings("gitlab")["role"] != "maintainer" or is_forbidden_force_push:
        raise GitLabApiError(403, "403 Forbidden - You are not allowed to push into this branch")


@ROUTES.add("GET", f"{PROJECT_PATH}/repository/commits/{{sha}}")
def get_commit(world: World, request: Request, id_: str, sha: str) -> Response:
    """Return a commit by SHA, branch or tag."""
    project = require_project(world, request, id_)
    return json_response(200, serializers.serialize_commit(project, _require_commit(project, sha)))


@ROUTES.add("POST", f"{PROJECT_PATH}/repository/commits/{{sha}}/revert")
def revert_commit(world: World, request: Request, id_: str, sha: str) -> Response:
    """Revert a commit on an existing branch."""
    project = require_project(world, request, id_, "developer")
    branch = str(request.json_object().get("branch") or "")
    target_sha = _require_commit(project, sha)
    _require_branch(project, branch)
    if branch in project["protected"] and world.settings("gitlab")["role"] != "maintainer":
        raise GitLabApiError(403, "403 Forbidden - You are not allowed to push into this branch")

    head_sha = project["refs"][f"heads/{branch}"]
    tree = git.write_revert_tree(project, head_sha, target_sha)
    has_conflict = world.settings("gitlab")["revert_conflicts"]
    is_empty = tree == project["commits"][head_sha]["tree"]
    if has_conflict or is_empty:
        error_text = (
            "Sorry, we cannot revert this commit automatically. This commit may already have been reverted, or a more"
            " recent commit may have updated some of its content."
        )
        raise GitLabApiError(400, error_text, error_code="conflict" if has_conflict else "empty")

    message = _build_revert_message(project, target_sha)
    revert_sha = git.write_commit(project, tree_sha=tree, parents=[head_sha], message=message, timestamp=world.now())
    project["refs"][f"heads/{branch}"] = revert_sha
    request.record_effect("revert", project=project["path"], branch=branch, sha=revert_sha)
    pipelines.on_push(world, project, branch)
    return json_response(201, serializers.serialize_commit(project, revert_sha))


def _build_revert_message(project: Project, sha: str) -> str:
    merge_request = next((candidate for candidate in project["requests"] if candidate["merge_commit_sha"] == sha), None)
    reference = f"merge request !{merge_request['iid']}" if merge_request else f"commit {sha}"
    title = project["commits"][sha]["message"].splitlines()[0]
    return f'Revert "{title}"\n\nThis reverts {reference}'


@ROUTES.add("GET", f"{PROJECT_PATH}/repository/compare")
def compare(world: World, request: Request, id_: str) -> Response:
    """Compare two commits. `straight` diffs them directly instead of from their merge base."""
    project = require_project(world, request, id_)
    from_sha = _require_commit(project, request.query_param("from"))
    to_sha = _require_commit(project, request.query_param("to"))
    commits = [serializers.serialize_commit(project, sha) for sha in git.list_range(project, from_sha, to_sha)]
    diff_base = (
        from_sha if request.query_param("straight") == "true" else git.find_merge_base(project, from_sha, to_sha)
    )
    diffs = serializers.serialize_diffs(project, diff_base, to_sha)
    max_files = world.settings("gitlab").get("max_diff_files", 1000)
    summary = {
        "compare_timeout": len(diffs) > max_files,  # GitLab's flag for a truncated diff
        "compare_same_ref": from_sha == to_sha,
        "commit": commits[-1] if commits else None,
        "web_url": f"{project['web_url']}/-/compare/{from_sha}...{to_sha}",
    }
    return json_response(200, {**summary, "commits": commits, "diffs": diffs[:max_files]})


@ROUTES.add("GET", f"{PROJECT_PATH}/repository/tree")
def list_files(world: World, request: Request, id_: str) -> Response:
    """List a directory. All directories come before the first file, also in a recursive listing."""
    project = require_project(world, request, id_)
    sha = _require_commit(project, request.query_param("ref") or project["default_branch"])
    files = {PurePosixPath(path) for path in (CI_CONFIG_PATH, *git.get_changes(project, sha))}
    directories = {directory for file in files for directory in file.parents}
    root = PurePosixPath(request.query_param("path"))
    is_recursive = request.query_param("recursive") == "true"

    def is_listed(path: PurePosixPath) -> bool:
        is_below_root = root in path.parents
        return is_below_root and (is_recursive or path.parent == root)

    entries = [_serialize_tree_entry(path, "tree", mode="040000") for path in sorted(directories) if is_listed(path)]
    entries += [_serialize_tree_entry(path, "blob", mode="100644") for path in sorted(files) if is_listed(path)]
    return paginated_response(request, entries)


def _serialize_tree_entry(path: PurePosixPath, kind: str, *, mode: str) -> dict[str, str]:
    return {"id": git.compute_sha(str(path)), "name": path.name, "type": kind, "path": str(path), "mode": mode}


@ROUTES.add("GET", f"{PROJECT_PATH}/repository/files/{{path}}")
def get_file(world: World, request: Request, id_: str, path: str) -> Response:
    """Return a file with base64-encoded content."""
    content = _read_file(world, request, id_, path)
    metadata = {"file_name": path.rpartition("/")[2], "file_path": path, "size": len(content), "encoding": "base64"}
    return json_response(
        200, {**metadata, "content": base64.b64encode(content.encode()).decode(), "ref": request.query_param("ref")}
    )


def _read_file(world: World, request: Request, id_: str, path: str) -> str:
    """Return a file's simulated content: the CI configuration, a Git LFS pointer, or else the file's own path."""
    project = require_project(world, request, id_)
    if path == CI_CONFIG_PATH:
        return CI_CONFIG if world.settings("gitlab")["respects_freeze"] else "deploy: {script: ./deploy}\n"
    sha = _require_commit(project, request.query_param("ref") or project["default_branch"])
    if path not in git.get_changes(project, sha):  # every file path in the commit's tree
        raise GitLabApiError(404, "404 File Not Found")
    if path.endswith(LFS_SUFFIX):
        object_id = git.compute_sha(path).ljust(64, "0")  # padded to the length of a SHA-256
        return f"version https://git-lfs.github.com/spec/v1\noid sha256:{object_id}\nsize 4096\n"
    return f"{path}\n"


def _apply_file_action(files: set[str], action: dict[str, Any]) -> set[str]:
    """Return the files after one commit action. An invalid action rejects the whole commit."""
    path = str(action.get("file_path") or "")
    kind = action.get("action")
    existing_files = files | {CI_CONFIG_PATH}  # the simulated CI config always exists, but is not stored in trees
    if kind == "create" and path in existing_files:
        raise GitLabApiError(400, "A file with this name already exists")
    if kind in ("update", "delete", "chmod") and path not in existing_files:
        raise GitLabApiError(400, "A file with this name doesn't exist")
    if kind == "create" and path.endswith(LFS_SUFFIX):
        # GitLab stores the upload as a new LFS object. Simulated files have no content, so the name records that.
        return files | {f"{path} (new LFS object)"}
    if kind == "delete":
        return files - {path}
    if path == CI_CONFIG_PATH:
        return files
    return files | {path}


def _require_commit(project: Project, ref: str) -> str:
    if not (sha := git.resolve_ref(project, ref)):
        raise GitLabApiError(404, "404 Commit Not Found")
    return sha


def _require_branch(project: Project, name: str) -> None:
    if f"heads/{name}" not in project["refs"]:
        raise GitLabApiError(404, "404 Branch Not Found")
