"""Serialize simulated deployments, projects and aliases in the format of Vercel's API."""

from datetime import UTC, datetime

from rollback_portal.simulators.server.world import State
from rollback_portal.simulators.shared import traffic
from rollback_portal.simulators.shared.vercel_records import Alias, Deployment, Project


def _serialize_meta(deployment: Deployment) -> dict[str, object]:
    return {
        "githubCommitSha": deployment["commit"],
        "githubCommitRef": "main" if deployment["target"] else "feature",  # a preview has no target
        "githubCommitMessage": f"{deployment['version']}: {deployment['message']}",
        "githubCommitAuthorName": deployment["author"],
        "version": deployment["version"],
        **deployment["meta"],
    }


def _serialize_creator(deployment: Deployment) -> dict[str, str]:
    username = deployment["author"].lower().replace(" ", "-")
    return {"uid": f"user_{username}", "username": username, "email": f"{username}@example.com"}


def serialize_deployment_summary(state: State, deployment: Deployment) -> dict[str, object]:
    """Serialize a deployment for the list endpoint, where its ID is `uid`."""
    project = state["projects"][deployment["project"]]
    return {
        "uid": deployment["id"],
        "name": deployment["name"],
        "projectId": deployment["project"],
        "url": deployment["url"],
        "created": deployment["created"],
        "createdAt": deployment["created"],
        "buildingAt": deployment["created"] + 1000,
        "ready": deployment["ready"],
        "state": deployment["state"],
        "readyState": deployment["state"],
        "readySubstate": deployment["substate"],
        "target": deployment["target"],
        "type": "LAMBDAS",
        "source": "git",
        "isRollbackCandidate": is_rollback_candidate(project, deployment),
        "aliasAssigned": deployment["promoted_at"],
        "aliasError": None,
        "inspectorUrl": f"https://vercel.example/{project['name']}/{deployment['id'].removeprefix('dpl_')}",
        "creator": _serialize_creator(deployment),
        "meta": _serialize_meta(deployment),
    }


def serialize_deployment(state: State, deployment: Deployment) -> dict[str, object]:
    """Serialize a deployment for the detail endpoint, with its ID as `id`, its owner and its project."""
    team = state["teams"][deployment["team"]]
    summary = serialize_deployment_summary(state, deployment)
    list_only_fields = ("uid", "isRollbackCandidate", "created", "state")
    for name in list_only_fields:
        del summary[name]
    if not deployment["substate"]:
        del summary["readySubstate"]
    summary["creator"] = {name: value for name, value in _serialize_creator(deployment).items() if name != "email"}
    project = state["projects"][deployment["project"]]
    aliases = list_deployment_aliases(project, deployment["id"])
    return {
        **summary,
        "id": deployment["id"],
        "version": 2,
        "ownerId": team["id"],
        "team": {"id": team["id"], "name": team["name"], "slug": team["slug"]},
        "project": {"id": project["id"], "name": project["name"], "framework": "nextjs"},
        "alias": aliases,
        "automaticAliases": [],
        "userAliases": aliases,
        "aliasAssigned": bool(deployment["promoted_at"]),
        "aliasAssignedAt": deployment["promoted_at"],
        "autoAssignCustomDomains": deployment["substate"] != "STAGED",
        "status": deployment["state"],
        "errorMessage": 'Command "npm run build" exited with 1' if deployment["state"] == "ERROR" else None,
        "gitSource": {"type": "github", "ref": "main", "sha": deployment["commit"]},
        "regions": ["syd1"],
        "plan": state["simulation"]["plan"],
        "public": False,
        "env": [*deployment["env"], "VERCEL", "VERCEL_ENV", "VERCEL_URL"],
        "build": {"env": [*deployment["env"], "CI", "VERCEL", "VERCEL_ENV", "VERCEL_URL"]},
        "builds": [],
        "routes": [],
        "functions": None,
    }


def is_rollback_candidate(project: Project, deployment: Deployment) -> bool:
    """Return True if the deployment is ready, has served production and is not live now."""
    return (
        deployment["state"] == "READY"
        and deployment["target"] == "production"
        and deployment["substate"] == "PROMOTED"
        and not deployment["removed"]
        and traffic.get_converged_deployment_id(project) != deployment["id"]
    )


def list_deployment_aliases(project: Project, deployment_id: str) -> list[str]:
    """Return every alias of the project that points to the deployment."""
    all_aliases = {**project["aliases"], **project["others"]}
    return [alias for alias, entry in all_aliases.items() if entry["deployment"] == deployment_id]


def serialize_project(state: State, project: Project, now_ms: int, *, rollback_info: bool) -> dict[str, object]:
    """Serialize a project. With `rollback_info`, include the status of its latest rollback or promotion."""
    live_id = traffic.get_current_deployment_id(project)
    live_deployment = None
    if live_id:
        live_deployment = _serialize_aliased_deployment(state, state["deployments"][live_id])
        live_deployment["alias"] = list_deployment_aliases(project, live_id)
    team = state["teams"][project["accountId"]]

    payload: dict[str, object] = {
        "id": project["id"],
        "name": project["name"],
        "accountId": project["accountId"],
        "createdAt": project["createdAt"],
        "updatedAt": project["createdAt"],
        "framework": "nextjs",
        "live": not project["paused"],
        "paused": project["paused"],
        "autoAssignCustomDomains": project["autoAssignCustomDomains"],
        "alias": [_serialize_project_alias(state, alias, entry) for alias, entry in project["aliases"].items()],
        "targets": {"production": live_deployment} if live_deployment else {},
        "latestDeployments": [live_deployment] if live_deployment else [],
        "env": [],
        "link": _serialize_git_link(team["slug"], project),
        "deploymentExpiration": {"expirationDays": 30},
        "defaultResourceConfig": {"functionDefaultRegions": ["syd1"]},
        "resourceConfig": {"functionDefaultRegions": ["syd1"]},
        "directoryListing": False,
        "nodeVersion": "22.x",
        "lastRollbackTarget": None,
        "permissions": serialize_permissions(state["simulation"]["rights"]),
        "rollingRelease": _serialize_rollout_config(state["simulation"].get("release_stages")),
    }
    payload |= {name: value for name, value in project.items() if name.startswith("skewProtection")}
    if cron_paths := state["simulation"].get("cron_paths"):
        payload["crons"] = {
            "disabledAt": None,
            "definitions": [{"path": path, "schedule": "0 * * * *"} for path in cron_paths],
        }
    if project["rollbackDescription"]:
        payload["rollbackDescription"] = project["rollbackDescription"]
    if rollback_info:
        payload["lastAliasRequest"] = serialize_last_alias_request(project, now_ms)
    return payload


def serialize_permissions(access_level: str) -> dict[str, list[str]]:
    """Return the token's allowed operations on each project resource."""
    if access_level == "read":
        return {"deployment": ["read", "list"], "project": ["read"]}
    all_operations = ["create", "read", "update", "delete", "list"]
    granted = {
        "deployment": all_operations,
        "project": ["read"],
        "deploymentRollback": ["create"],
        "deploymentPromote": ["create"],
        "projectRoutes": all_operations,
    }
    if access_level == "full":
        granted["projectEnvVarsProduction"] = all_operations
    return granted


def _serialize_rollout_config(stages: list[float] | None) -> dict[str, object] | None:
    return {"target": "production", "stages": [{"targetPercentage": percent} for percent in stages]} if stages else None


def serialize_last_alias_request(project: Project, now_ms: int) -> dict[str, object] | None:
    """Serialize the latest rollback or promote job, or return None if there has been none."""
    job = project["job"]
    if not job:
        return None
    return {
        "fromDeploymentId": job["fromDeploymentId"],
        "toDeploymentId": job["toDeploymentId"],
        "fromRollingReleaseId": None,
        "jobStatus": traffic.get_job_status(job, now_ms),
        "requestedAt": job["requestedAt"],
        "type": job["type"],
    }


def _serialize_project_alias(state: State, alias: str, entry: Alias) -> dict[str, object]:
    deployment = state["deployments"].get(entry["deployment"])
    return {
        "domain": alias,
        "environment": "production",
        "target": "PRODUCTION",
        "deployment": _serialize_aliased_deployment(state, deployment) if deployment else None,
        "redirect": None,
        "redirectStatusCode": None,
        "gitBranch": None,
        "configuredBy": "A",  # a DNS A record
    }


def _serialize_git_link(organisation: str, project: Project) -> dict[str, object]:
    return {
        "type": "github",
        "org": organisation,
        "repoOwnerId": 1,
        "repo": project["name"],
        "repoId": 1,
        "createdAt": project["createdAt"],
        "updatedAt": project["createdAt"],
        "deployHooks": [],
        "gitCredentialId": "cred_simulated",
        "productionBranch": "main",
        "sourceless": False,
    }


def _serialize_aliased_deployment(state: State, deployment: Deployment) -> dict[str, object]:
    """Serialize the deployment behind an alias, as embedded in a project."""
    return {
        "id": deployment["id"],
        "name": deployment["name"],
        "url": deployment["url"],
        "plan": state["simulation"]["plan"],
        "private": True,
        "type": "LAMBDAS",
        "target": deployment["target"],
        "readyState": deployment["state"],
        "readySubstate": deployment["substate"],
        "createdAt": deployment["created"],
        "createdIn": "syd1",
        "creator": _serialize_creator(deployment),
        "deploymentHostname": deployment["url"].partition(".")[0],
        "meta": _serialize_meta(deployment),
        "teamId": deployment["team"],
        "userId": _serialize_creator(deployment)["uid"],
    }


def serialize_alias(state: State, project: Project, name: str, entry: Alias) -> dict[str, object]:
    """Serialize an alias for the alias endpoints."""
    deployment = state["deployments"].get(entry["deployment"])
    return {
        "uid": entry["uid"],
        "alias": name,
        "created": datetime.fromtimestamp(entry["moved_at"] / 1000, UTC).isoformat(),
        "createdAt": entry["moved_at"],
        "updatedAt": entry["moved_at"],
        "deletedAt": None,
        "deploymentId": entry["deployment"],
        "deployment": {"id": deployment["id"], "url": deployment["url"]} if deployment else None,
        "projectId": project["id"],
        "redirect": None,
        "redirectStatusCode": None,
    }
