"""Alias routing state, shared by the hosting simulator and the simulated sites.

A project's aliases point to deployments. Reassigning them is a job that starts pending, moves one alias at a time and
then finishes. Progress is derived from the clock, so a restart during a job has no effect.
"""

import re
from collections.abc import Iterable
from typing import NamedTuple

from rollback_portal.simulators.server.world import State, World

from .vercel_records import AliasJob, AliasMove, Deployment, Project

PENDING_FRACTION = 0.1  # of the propagation time, before any alias moves


class Redirect(NamedTuple):
    """The response of a routing rule."""

    status: int
    destination: str


def apply_due_moves(project: Project, now_ms: int) -> None:
    """Move each domain (alias) whose time has come to the deployment of the project's rollback or promotion job."""
    job = project.get("job")
    if not job:
        return
    for move in job["moves"]:
        if move["status"] != "pending":
            continue
        due_ms = move["at"]  # None if the move never happens
        if due_ms is None or due_ms > now_ms:
            continue
        if move["fails"]:
            move["status"] = "failed"
        else:
            assign_alias(project, move["alias"], job["toDeploymentId"], due_ms)
            move["status"] = "completed"


def finish_builds(state: State, now_ms: int) -> None:
    """Mark finished builds as READY. Production builds go live, unless a rollback has pinned the project."""
    for deployment in state["deployments"].values():
        if deployment["state"] not in ("QUEUED", "BUILDING"):
            continue
        ready_at = deployment.get("ready_at")
        if ready_at is None or ready_at > now_ms:
            continue
        deployment.update({"state": "READY", "ready": ready_at})
        if deployment["target"] == "production":
            go_live(state["projects"][deployment["project"]], deployment, ready_at)


def go_live(project: Project, deployment: Deployment, at_ms: int) -> None:
    """Point the production aliases at a new deployment, unless the project or the build keeps it STAGED."""
    auto_promotes = project["autoAssignCustomDomains"] and not project["pinned"]
    if not auto_promotes or deployment.get("stays_staged"):
        deployment["substate"] = "STAGED"
        return
    deployment.update({"substate": "PROMOTED", "promoted_at": at_ms})
    for alias in project["aliases"]:
        assign_alias(project, alias, deployment["id"], at_ms)


def start_job(
    project: Project,
    kind: str,
    deployment_id: str,
    *,
    now_ms: int,
    seconds: float,
    failing_aliases: Iterable[str] = (),
    completes: bool,
) -> AliasJob:
    """Start a job that moves the project's domains (aliases) to the deployment, one by one over `seconds`.

    The moves of `failing_aliases` fail. Unless `completes`, the last one never happens, which simulates a stuck job.
    """
    aliases = list(project["aliases"])
    moves: list[AliasMove] = []
    for number, alias in enumerate(aliases, start=1):
        is_last = number == len(aliases)
        due_ms: int | None = now_ms + int(seconds * 1000 * number / len(aliases))  # evenly spaced
        if is_last and not completes:
            due_ms = None  # never due
        moves.append({"alias": alias, "at": due_ms, "fails": alias in failing_aliases, "status": "pending"})

    job: AliasJob = {
        "type": kind,
        "fromDeploymentId": get_current_deployment_id(project),
        "toDeploymentId": deployment_id,
        "requestedAt": now_ms,
        "pending_until": now_ms + int(seconds * 1000 * PENDING_FRACTION),
        "moves": moves,
        "skipped": False,
    }
    project["job"] = job
    apply_due_moves(project, now_ms)
    return job


def complete_job(project: Project, now_ms: int) -> None:
    """Finish the project's rollback or promotion now, by moving each remaining domain (alias) to its deployment."""
    if project["job"] is None:
        return
    for move in project["job"]["moves"]:
        if move["status"] == "pending":
            move["at"] = now_ms
    apply_due_moves(project, now_ms)


def get_job_status(job: AliasJob, now_ms: int) -> str:
    """Return pending, in-progress, succeeded, failed or skipped."""
    if job["skipped"]:
        return "skipped"
    move_statuses = {move["status"] for move in job["moves"]}
    if "pending" in move_statuses:
        return "pending" if now_ms < job["pending_until"] else "in-progress"
    return "failed" if "failed" in move_statuses else "succeeded"


def has_running_job(project: Project, now_ms: int) -> bool:
    """Return True if a job is still moving aliases."""
    job = project.get("job")
    return job is not None and get_job_status(job, now_ms) in ("pending", "in-progress")


def assign_alias(project: Project, alias: str, deployment_id: str, at_ms: int) -> str | None:
    """Point an alias at a deployment and return the previous deployment id."""
    record = project["aliases"].setdefault(alias, {"deployment": None, "before": None, "moved_at": 0, "uid": alias})
    previous_id = record["deployment"]
    if previous_id != deployment_id:
        record.update({"deployment": deployment_id, "before": previous_id, "moved_at": at_ms})
    return previous_id


def get_current_deployment_id(project: Project) -> str | None:
    """Return the id of the deployment behind the project's first production alias."""
    aliases = list(project["aliases"].values())
    return aliases[0]["deployment"] if aliases else None


def get_converged_deployment_id(project: Project) -> str | None:
    """Return the id of the deployment behind all production aliases, or None if they differ."""
    deployment_ids = {record["deployment"] for record in project["aliases"].values()}
    return deployment_ids.pop() if len(deployment_ids) == 1 else None


def find_redirect(project: Project, path: str) -> Redirect | None:
    """Return the redirect of the first live routing rule that matches `path`, or None."""
    live_version = next((version for version in project["routes"] if version["isLive"]), None)
    if live_version is None:
        return None
    for rule in live_version["rules"]:
        if not rule["enabled"]:
            continue
        route = rule["route"]
        status = route.get("status") or 0
        is_redirect = 300 <= status < 400
        if is_redirect and re.search(route["src"], path):
            return Redirect(int(route["status"]), str(route["dest"]))
    return None


def get_served_deployment(world: World, project_id: str, alias_index: int) -> Deployment:
    """Return the deployment that visitors to the project's domain (alias) number `alias_index` currently get.

    The CDN keeps serving the previous deployment for `edge_delay_seconds` after the API reports a move.
    """
    state = world.state("vercel")
    project = state["projects"][project_id]
    now_ms = world.now_ms()
    finish_builds(state, now_ms)
    apply_due_moves(project, now_ms)
    aliases = list(project["aliases"].values())
    alias = aliases[min(alias_index, len(aliases) - 1)]  # a project with fewer aliases uses its last one

    edge_delay_ms = state["simulation"]["edge_delay_seconds"] * 1000
    is_propagating = now_ms < alias["moved_at"] + edge_delay_ms
    previous_id = alias["before"]
    # An alias that never moved has no previous deployment, but can seem to be propagating if the clock went back.
    deployment_id = previous_id if is_propagating and previous_id else alias["deployment"]
    return state["deployments"][deployment_id]
