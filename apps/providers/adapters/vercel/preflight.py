"""Read-only connection check for anything at Vercel that could block a rollback."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from typing import Any

from apps.providers.adapters.vercel import client, deployments, maintenance, production_state, routing_rules, variables
from apps.providers.adapters.vercel.client import API
from rollback_portal.sdk.api_client import quote_path_segment
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig

DAY_SECONDS = 86_400
REQUIRED_PERMISSIONS = {  # keys of the project's `permissions` object
    "deploymentRollback": "roll production back",
    "deploymentPromote": "promote",
    "projectEnvVarsProduction": "change environment variables",
    "projectRoutes": "switch maintenance",
}
EXPIRY_WARNING_DAYS = 14
DEPLOY_PERMISSION, ENV_PERMISSION = "FullProductionDeployment", "EnvVariableManager"  # team permissions on top of roles
FULL_ACCESS_ROLES = ("OWNER", "MEMBER")
READ_ONLY_ROLES = ("VIEWER", "BILLING", "VIEWER_FOR_PLUS")


def run_checks(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Never raises."""
    try:
        production = production_state.fetch_production(access)
    except ProviderError as error:
        return [Finding("error", f"{error} Look at the token, the project id and the team id.", "project")]
    project_names = {"id": production.project_id, "name": production.name} if production.project_id else {}
    results = [Finding("ok", f"Signed in; the project {production.name} is there.", "project", project_names)]
    checks: tuple[Callable[[], list[Finding]], ...] = (
        lambda: _check_permissions(access, production.permissions),
        lambda: _check_token_expiry(access),
        lambda: _check_live_deployment(production),
        lambda: _check_rollback_targets(access, production.live.reference),
        lambda: _check_plan(access),
        lambda: _check_rolling_release(access),
        lambda: _check_variables(access, production.live.reference),
        lambda: _check_routing_rules(access),
    )
    return results + [finding for check in checks for finding in check()]


def _check_permissions(access: ConnectionConfig, permissions: Mapping[str, Any]) -> list[Finding]:
    """Check the token's project permissions, falling back to its team role if Vercel omits them.

    It is undocumented whether a denied permission appears as an empty list or is left out.
    """
    if "deploymentRollback" not in permissions:
        return _check_team_role(access)
    missing_permissions = [label for name, label in REQUIRED_PERMISSIONS.items() if not permissions.get(name)]
    if not missing_permissions:
        return [Finding("ok", "The token may do everything that the steps need.", "rights")]
    level = "error" if not permissions.get("deploymentRollback") else "warning"
    return [
        Finding(
            level,
            f"The token may not: {', '.join(missing_permissions)}. Give its role or the token that right.",
            "rights",
        )
    ]


def _check_team_role(access: ConnectionConfig) -> list[Finding]:
    team_id = access.settings.get("team_id", "")
    if not team_id:
        return [Finding("ok", "A personal account: its owner may do everything the portal asks for.", "rights")]
    membership = dig(_fetch_team(access), "membership")
    role, team_permissions = str(dig(membership, "role") or ""), dig(membership, "teamPermissions") or []
    if role in FULL_ACCESS_ROLES or DEPLOY_PERMISSION in team_permissions:
        results = [Finding("ok", f"The token's role in the team ({role}) may move production.", "rights")]
        if role not in FULL_ACCESS_ROLES and ENV_PERMISSION not in team_permissions:
            text = f"The role {role} may not change environment variables: it needs “Environment Variable Manager”."
            results.append(Finding("warning", text, "rights"))
        return results
    if role in READ_ONLY_ROLES:
        text = f"The token's role in the team ({role}) may only look. It needs “Full Production Deployment”."
        return [Finding("error", text, "rights")]
    prefix = f"The role is {role}; whether" if role else "Whether"
    text = f"{prefix} it may move production shows only when it is used. It needs “Full Production Deployment”."
    return [Finding("warning" if role else "ok", text, "rights")]


def _check_token_expiry(access: ConnectionConfig) -> list[Finding]:
    token = dig(_fetch_optional(access, "/v5/user/tokens/current"), "token")
    if not isinstance(token, dict):
        return [
            Finding("ok", "Vercel does not tell this token when it expires; look at the account's tokens.", "expiry")
        ]
    expires_at = client.parse_timestamp_ms(token.get("expiresAt"))
    if expires_at is None:
        return [Finding("ok", "The token does not expire.", "expiry")]
    days_remaining = (expires_at.timestamp() - time.time()) / DAY_SECONDS
    if days_remaining < EXPIRY_WARNING_DAYS:
        text = (
            f"The token expires on {expires_at:%Y-%m-%d}, in {max(days_remaining, 0):.0f} days. Make a new one in time."
        )
        return [Finding("warning", text, "expiry")]
    return [Finding("ok", f"The token is good until {expires_at:%Y-%m-%d}.", "expiry")]


def _check_live_deployment(production: production_state.ProductionState) -> list[Finding]:
    if production.paused:
        return [Finding("warning", "The project is paused: visitors get a page of Vercel's.", "live")]
    if production.live.moving_to:
        return [Finding("warning", f"Vercel is moving production to {production.live.moving_to} just now.", "live")]
    if production.live.addresses and not production.live.reference:
        return [Finding("warning", "The production addresses do not all serve the same deployment.", "live")]
    if not production.live.reference:
        return [Finding("warning", "Vercel does not say which deployment is live.", "live")]
    results = [Finding("ok", f"Production serves {production.live.reference}.", "live")]
    if production.pinned:
        text = "Production is pinned after a rollback: new releases do not go live until somebody promotes one."
        results.append(Finding("warning", text, "pinned"))
    elif production.auto_assigns is False:
        text = "New releases do not go live automatically: automatic assignment of production domains is off."
        results.append(Finding("warning", text, "pinned"))
    return results


def _check_rollback_targets(access: ConnectionConfig, live_id: str) -> list[Finding]:
    """Count the rollback targets, and warn if the latest one is about to be deleted."""
    try:
        production_deployments = [
            deployment
            for deployment in deployments.list_ready_deployments(access).deployments
            if deployment.served_production
        ]
        candidates = [
            deployment
            for deployment in production_deployments
            if deployment.reference != live_id and deployment.is_candidate is not False
        ]
    except ProviderError as error:
        return [Finding("warning", f"{error} Targets have to be given by their id.", "deployments")]
    if not candidates:
        return [Finding("warning", "There is no earlier production deployment to go back to.", "deployments")]
    results = [Finding("ok", f"Production can go back to {len(candidates)} earlier deployments.", "deployments")]
    warning_cutoff, latest = time.time() + EXPIRY_WARNING_DAYS * DAY_SECONDS, candidates[0]
    if latest.expires_at and latest.expires_at.timestamp() < warning_cutoff:
        text = (
            f"{latest.reference}, the newest one to go back to, is deleted on {latest.expires_at:%Y-%m-%d}. "
            "Keep it longer "
        )
        results.append(Finding("warning", f"{text}in the project's deployment retention.", "deployments"))
    return results


def _check_plan(access: ConnectionConfig) -> list[Finding]:
    body = _fetch_team(access) if access.settings.get("team_id") else _fetch_optional(access, "/v2/user")
    plan = dig(body, "billing", "plan") or dig(body, "user", "billing", "plan")
    if plan == "hobby":
        text = (
            "On the Hobby plan Vercel goes back only to the deployment right before the live one; no webhooks either."
        )
        return [Finding("warning", text, "plan")]
    return [Finding("ok", f"The plan ({plan}) allows any earlier production deployment.", "plan")] if plan else []


def _check_variables(access: ConnectionConfig, live_id: str) -> list[Finding]:
    try:
        project_variables = variables.list_production_variables(access)
        variables.fetch_project_values(access, project_variables)
    except ProviderError as error:
        return [Finding("warning", f"{error} Changed environment variables cannot be told or put back.", "variables")]
    sensitive_names = [variable.name for variable in project_variables if not variable.readable]
    text = f"{len(project_variables)} environment variables of production can be read."
    if sensitive_names:
        text = (
            f"Of {len(project_variables)} environment variables, {len(sensitive_names)} are sensitive: "
            "people have to put those back."
        )
    results = [Finding("ok", text, "variables")]
    try:
        if live_id:
            variables.fetch_deployment_values(access, live_id)
    except ProviderError as error:
        text = "Variables are compared by the times of their changes alone, and cannot be put back by the portal."
        results.append(Finding("warning", f"{error} {text}", "variables"))
    return results


def _check_routing_rules(access: ConnectionConfig) -> list[Finding]:
    try:
        rules = routing_rules.fetch_rules(access)
    except ProviderError as error:
        return [Finding("warning", f"{error} Maintenance cannot be switched; pausing the project may do.", "routes")]
    if (page := maintenance.get_redirect_target(rules.live)) != maintenance.OFF:
        return [Finding("warning", f"Maintenance is on: every visitor is sent to {page}.", "routes")]
    if rules.draft is not None:
        text = "Somebody has prepared routing rules and not published them: maintenance waits until that is settled."
        return [Finding("warning", text, "routes")]
    return [Finding("ok", "Maintenance can be switched by a routing rule; it is off.", "routes")]


def _check_rolling_release(access: ConnectionConfig) -> list[Finding]:
    path = f"/v1/projects/{client.get_project_segment(access)}/rolling-release"
    if dig(_fetch_optional(access, path, {"state": "ACTIVE", **client.get_team_query(access)}), "rollingRelease"):
        text = "A rolling release is under way: a rollback ends it, a promotion waits for it."
        return [Finding("warning", text, "rolling-release")]
    return []


def _fetch_team(access: ConnectionConfig) -> Any:
    try:
        return _fetch_optional(
            access, f"/v2/teams/{quote_path_segment(access.settings.get('team_id'), 'a Vercel team id')}"
        )
    except ProviderError:
        return None  # malformed team ID; the project request succeeded anyway


def _fetch_optional(access: ConnectionConfig, path: str, query: dict[str, str] | None = None) -> Any:
    """Return a JSON body, or None on any failure. Adds no team scope, as account endpoints take none."""
    try:
        response = API.read(access, path, query)
        return response.json() if response.ok else None
    except ProviderError:
        return None  # only used for advice
