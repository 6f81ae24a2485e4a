"""Commits, branches, merge requests, pipelines and deployments as GitLab shows them."""

from typing import Any

from apps.providers.simulation import git
from apps.providers.simulation.world import World

from .access import Project, stamp

USER = {"id": 7, "username": "rollback-portal", "name": "Rollback Portal", "state": "active", "avatar_url": None}
SHARES = ((0.1, "pending"), (1.0, "running"))
DEPLOYING = {"pending": "created", "manual": "blocked"}  # what a deployment is while its pipeline is so


def commit(project: Project, sha: str) -> dict[str, Any]:
    """A commit."""
    one = project["commits"][sha]
    who, at = one["author"], stamp(one["at"])
    names = {f"{role}_{part}": who[part] for role in ("author", "committer") for part in ("name", "email")}
    return {
        "id": sha,
        "short_id": sha[:8],
        "title": one["message"].splitlines()[0],
        "message": one["message"],
        "parent_ids": one["parents"],
        "created_at": at,
        "authored_date": at,
        "committed_date": at,
        **names,
        "web_url": f"{project['web_url']}/-/commit/{sha}",
    }


def branch(world: World, project: Project, name: str) -> dict[str, Any]:
    """A branch with its newest commit, and what the token's user may do to it."""
    rule = project["protected"].get(name)
    may = rule is None or world.settings("gitlab")["role"] == "maintainer"
    return {
        "name": name,
        "commit": commit(project, project["refs"][f"heads/{name}"]),
        "merged": False,
        "protected": rule is not None,
        "developers_can_push": False,
        "developers_can_merge": False,
        "can_push": may,
        "default": name == project["default_branch"],
        "web_url": f"{project['web_url']}/-/tree/{name}",
    }


def status(run: dict[str, Any], now: float) -> str:
    """How a pipeline stands: pending, running, or what it was to end with."""
    if run["waits"]:
        return "manual"
    share = (now - run["created"]) / max(run["ends"] - run["created"], 0.001)
    return next((word for until, word in SHARES if share < until), run["will"])


def pipeline(world: World, project: Project, run: dict[str, Any]) -> dict[str, Any]:
    """A pipeline as lists show it."""
    return {
        "id": run["id"],
        "iid": run["iid"],
        "project_id": project["id"],
        "sha": run["sha"],
        "ref": run["ref"],
        "status": status(run, world.now()),
        "source": run["source"],
        "created_at": stamp(run["created"]),
        "updated_at": stamp(min(world.now(), run["ends"])),
        "web_url": f"{project['web_url']}/-/pipelines/{run['id']}",
    }


def request(world: World, project: Project, one: dict[str, Any], *, whole: bool = False) -> dict[str, Any]:
    """A merge request; only one by itself tells its pipeline."""
    tip = project["refs"].get(f"heads/{one['source']}", one["sha"]) if one["state"] == "opened" else one["sha"]
    number, checked = one["iid"], one.get("run")
    run = next((each for each in project["pipelines"] if each["id"] == checked), None)
    told = {
        "id": project["id"] * 1000 + number,
        "iid": number,
        "project_id": project["id"],
        "title": one["title"],
        "description": one["description"],
        "state": one["state"],
        "created_at": stamp(one["created"]),
        "updated_at": stamp(one["merged"] or one["created"]),
        "merged_at": stamp(one["merged"]),
        "source_branch": one["source"],
        "target_branch": one["target"],
        "author": USER,
        "sha": tip,
        "merge_commit_sha": one["merge_commit_sha"],
        "squash_commit_sha": None,
        "draft": one["title"].startswith("Draft:"),
        "merge_when_pipeline_succeeds": one["waits"],
        "detailed_merge_status": standing(world, one, run and status(run, world.now())),
        "references": {"short": f"!{number}", "relative": f"!{number}", "full": f"{project['path']}!{number}"},
        "web_url": f"{project['web_url']}/-/merge_requests/{number}",
    }
    return {**told, "merge_error": None, "head_pipeline": run and pipeline(world, project, run)} if whole else told


def standing(world: World, one: dict[str, Any], checked: str | None) -> str:
    """Why a merge request can be merged, or not."""
    if one["state"] != "opened":
        return "not_open"
    if one["title"].startswith("Draft:"):
        return "draft_status"
    if world.settings("gitlab")["approvals"]:
        return "not_approved"
    if checked in ("pending", "running"):
        return "ci_still_running"
    return "ci_must_pass" if checked in ("failed", "canceled") else "mergeable"


def deployment(world: World, project: Project, one: dict[str, Any]) -> dict[str, Any]:
    """A deployment with the job that made it; one over the API has none."""
    run = next((each for each in project["pipelines"] if each["id"] == one["run"]), None)
    told = {
        "id": one["id"],
        "iid": one["id"],
        "ref": one["ref"],
        "sha": one["sha"],
        "created_at": stamp(one["at"]),
        "updated_at": stamp(one["at"]),
        "status": DEPLOYING.get(ended := status(run, world.now()), ended) if run else one["status"],
        "user": USER,
        "environment": {"id": 1, "name": one["environment"], "slug": one["environment"], "external_url": None},
    }
    return {**told, "deployable": job(world, project, run) if run else None}


def job(world: World, project: Project, run: dict[str, Any]) -> dict[str, Any]:
    """The job of a pipeline that deploys."""
    told = pipeline(world, project, run)
    same = {name: told[name] for name in ("status", "ref", "created_at")}
    about = {"id": run["id"] + 50_000, "name": "deploy", "stage": "deploy", "tag": False, "allow_failure": False}
    page = f"{project['web_url']}/-/jobs/{run['id'] + 50_000}"
    return {**about, **same, "commit": commit(project, run["sha"]), "pipeline": told, "web_url": page}


def mode(path: str, changes: set[str]) -> str:
    """The mode of a file, or what stands for none."""
    return "100644" if path in changes else "0"


def diffs(project: Project, old: str, new: str) -> list[dict[str, Any]]:
    """Which files two commits differ in: each change of the simulated trees is a file that is there or not."""
    before, after = git.changes_of(project, old), git.changes_of(project, new)
    return [
        {
            "old_path": path,
            "new_path": path,
            "a_mode": mode(path, before),
            "b_mode": mode(path, after),
            "new_file": path not in before,
            "renamed_file": False,
            "deleted_file": path not in after,
            "diff": "",
        }
        for path in sorted(before ^ after)
    ]
