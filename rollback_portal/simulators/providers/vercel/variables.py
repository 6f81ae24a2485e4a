"""Simulated project environment variables. Changes take effect on the next build."""

from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.pagination import Page
from rollback_portal.simulators.shared.vercel_records import Deployment, Project

from . import webhooks
from .access import VercelApiError, require_deployment, require_project

ROUTES = Routes()


CIPHERTEXT = "eyJ2IjoidjIiLCJzaW11bGF0ZWQiOnRydWV9"


@ROUTES.add("GET", "/projects/{project}/env")
def list_variables(world: World, request: Request, project: str) -> Response:
    """List variables by target and branch. Encrypted values need `decrypt=true`; sensitive ones stay hidden."""
    project_state = require_project(world, request, project)
    matches = project_state["env"]
    if target := request.query_param("target"):
        matches = [variable for variable in matches if target in get_targets(variable)]
    if branch := request.query_param("gitBranch"):
        matches = [variable for variable in matches if variable.get("gitBranch") in (None, branch)]

    hidden = []
    if world.settings("vercel").get("hides_production_env"):
        hidden = [variable for variable in matches if "production" in get_targets(variable)]
        matches = [variable for variable in matches if variable not in hidden]

    offset = request.int_query_param("until", 0)  # the simulator's cursor is an offset
    page = Page(matches, offset, int(world.settings("vercel")["env_page"]))
    next_offset = page.next_offset if page.has_next else None
    decrypt = request.query_param("decrypt") == "true"
    envs = [_serialize_variable(variable, decrypt=decrypt) for variable in page.items]
    if hidden:
        return json_response(200, {"envs": envs, "hiddenProductionEnvCount": len(hidden)})
    return json_response(200, {"envs": envs, "pagination": {"count": len(envs), "next": next_offset, "prev": None}})


@ROUTES.add("GET", "/projects/{project}/env/{name}")
def get_variable(world: World, request: Request, project: str, name: str) -> Response:
    """Return a variable with its plaintext value, unless it is sensitive."""
    project_state = require_project(world, request, project)
    variable = _require_variable(project_state, name)
    return json_response(200, _serialize_variable(variable, decrypt=True))


@ROUTES.add("GET", "/env/pull/{name}", "/env/pull/{name}/{target}", "/env/pull/{name}/{target}/{branch:path}")
def pull_env(world: World, request: Request, name: str, target: str = "development", branch: str = "") -> Response:
    """Return the variables of the project or deployment whose ID is `name`, plus Vercel's system variables."""
    settings = world.settings("vercel")
    is_deployment_id = name.startswith("dpl_")
    if is_deployment_id:
        deployment = require_deployment(world, request, name)
        if not settings["tells_deployment_env"]:
            message = f"Deployment is in {deployment['state']} state, expected INITIALIZING."
            raise VercelApiError(400, "bad_request", message)
        project_state = require_project(world, request, deployment["project"])
        env = dict(deployment["env"])
        target = "production" if deployment["target"] else "preview"  # a preview deployment has no target
        deleted_sensitive_keys = deployment.get("untold", [])
    else:
        project_state = require_project(world, request, name)
        env = get_current_values(project_state, target)
        deleted_sensitive_keys = []

    # Sensitive values are never revealed. A setting chooses between omitting and blanking them.
    for key in [*_list_sensitive_keys(project_state), *deleted_sensitive_keys]:
        if key not in env:
            continue
        if settings["sensitive_in_pull"] == "absent":
            del env[key]
        else:
            env[key] = ""

    system_env = {
        "VERCEL": "1",
        "VERCEL_ENV": target,
        "VERCEL_OIDC_TOKEN": f"oidc.{world.now_ms()}",
        "NX_DAEMON": "false",
    }
    return json_response(200, {"env": {**env, **system_env}, "buildEnv": {"TURBO_REMOTE_ONLY": "true"}})


@ROUTES.add("POST", "/projects/{project}/env")
def create_variables(world: World, request: Request, project: str) -> Response:
    """Create variables. Returns 201 even if some fail; those are listed under `failed`."""
    project_state = require_project(world, request, project)
    body = request.json()
    created_variables = []
    failures = []
    is_batch = isinstance(body, list)
    payloads = body if is_batch else [body]
    for payload in payloads:
        if world.settings("vercel")["sensitive_policy"] == "on" and payload.get("type") != "sensitive":
            raise VercelApiError(400, "bad_request", "Your team only allows sensitive Environment Variables.")
        existing = next((variable for variable in project_state["env"] if _conflicts_with(variable, payload)), None)
        if existing and request.query_param("upsert") != "true":
            message = f"A variable with the name `{existing['key']}` already exists for the target."
            failures.append({"error": {"code": "ENV_CONFLICT", "message": message, "envVarKey": existing["key"]}})
            continue
        created_variable = _upsert_variable(world, project_state, existing, payload)
        created_variables.append(created_variable)
        request.record_effect("set_env", project=project_state["id"], key=payload.get("key"))
        webhooks.record_webhook_event(world, "project.env-variable.created", project_state)

    if created_variables and not is_batch:  # a single variable is returned as an object, not a list
        return json_response(201, {"created": created_variables[0], "failed": failures})
    return json_response(201, {"created": created_variables, "failed": failures})


@ROUTES.add("PATCH", "/projects/{project}/env/{name}")
def update_variable(world: World, request: Request, project: str, name: str) -> Response:
    """Update the variable whose ID is `name`. Unlike the other responses, this one has no `securityIssues`."""
    project_state = require_project(world, request, project)
    variable = _require_variable(project_state, name)
    request.record_effect("set_env", project=project_state["id"], key=variable["key"])
    webhooks.record_webhook_event(world, "project.env-variable.updated", project_state)
    updated_variable = _upsert_variable(world, project_state, variable, request.json_object())
    del updated_variable["securityIssues"]
    return json_response(200, updated_variable)


@ROUTES.add("DELETE", "/projects/{project}/env/{name}")
def delete_variable(world: World, request: Request, project: str, name: str) -> Response:
    """Delete a variable and return it."""
    project_state = require_project(world, request, project)
    variable = _require_variable(project_state, name)
    if variable["type"] == "sensitive":
        # Existing deployments must keep hiding its value. "untold" lists the keys that a deployment hides.
        for deployment in world.state("vercel")["deployments"].values():
            if deployment["project"] == project_state["id"]:
                deployment["untold"] = [*deployment.get("untold", []), variable["key"]]
    project_state["env"].remove(variable)
    request.record_effect("delete_env", project=project_state["id"], key=variable["key"])
    webhooks.record_webhook_event(world, "project.env-variable.deleted", project_state)
    return json_response(200, _serialize_variable(variable))


def capture_variables(world: World, project: Project, deployment: Deployment) -> None:
    """Give a new deployment the current variables, and do not let its backdated creation precede their last edit."""
    deployment["env"] = get_current_values(project, deployment["target"])
    edited_ms = max((variable["updatedAt"] for variable in project["env"]), default=0)
    if edited_ms > deployment["created"]:
        builds = world.state("vercel")["deployments"].values()
        previous_ms = max((build["created"] for build in builds if build["project"] == project["id"]), default=0)
        deployment["created"] = max(edited_ms, previous_ms + 1)


def get_current_values(project: Project, target: str | None) -> dict[str, str]:
    """Return the values that a build for this target would get now. A target of None means preview."""
    environment = target or "preview"
    return {variable["key"]: variable["value"] for variable in project["env"] if environment in get_targets(variable)}


def get_targets(variable: dict[str, Any]) -> list[str]:
    """Return a variable's target environments. Vercel also accepts a single target as a string."""
    raw_targets = variable.get("target") or []
    return [raw_targets] if isinstance(raw_targets, str) else list(raw_targets)


def _list_sensitive_keys(project: Project) -> list[str]:
    return [variable["key"] for variable in project["env"] if variable["type"] == "sensitive"]


def _conflicts_with(variable: dict[str, Any], payload: dict[str, object]) -> bool:
    """Return True if the payload has the variable's name and branch, and either no target or an overlapping one."""
    if variable["key"] != payload.get("key") or variable.get("gitBranch") != payload.get("gitBranch"):
        return False
    if not payload.get("target"):
        return True
    shared_targets = set(get_targets(variable)) & set(get_targets(payload))
    return bool(shared_targets)


def _require_variable(project: Project, variable_id: str) -> dict[str, Any]:
    for variable in project["env"]:
        if variable["id"] == variable_id:
            return variable
    raise VercelApiError(404, "not_found", "The environment variable was not found.")


def _upsert_variable(
    world: World, project: Project, existing: dict[str, Any] | None, payload: dict[str, object]
) -> dict[str, object]:
    variable = existing
    if variable is None:
        project_suffix = project["id"].removeprefix("prj_")
        number = len(project["env"]) + 1
        variable = {
            "id": f"env_{project_suffix}{world.now_ms()}{number}",
            "gitBranch": None,
            "createdAt": world.now_ms(),
            "type": "plain",
        }
        project["env"].append(variable)
    for name in ("key", "value", "type", "target", "gitBranch", "comment"):
        if name in payload:
            variable[name] = payload[name]
    variable["updatedAt"] = world.now_ms()
    return _serialize_variable(variable)


def _serialize_variable(variable: dict[str, Any], *, decrypt: bool = True) -> dict[str, object]:
    """Serialize a variable. A sensitive value is always hidden, and an encrypted one unless `decrypt` is set."""
    payload = {**variable, "securityIssues": [], "decrypted": True}
    if payload.get("gitBranch") is None:
        payload.pop("gitBranch", None)
    if variable.get("type") == "sensitive":
        return {**payload, "value": "", "decrypted": False}
    if variable.get("type") == "encrypted" and not decrypt:
        return {**payload, "value": CIPHERTEXT, "decrypted": False}
    return payload
