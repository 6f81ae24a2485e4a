"""Which actions a Vercel account's plan, role and permissions allow."""

from __future__ import annotations

from dataclasses import dataclass

from rollback_portal.adapters.vercel import (
    actions,
    client,
    deployments,
    production_state,
    routing_rules,
    variable_restore,
)
from rollback_portal.adapters.vercel.production_state import ProductionState
from rollback_portal.sdk.api_client import quote_path_segment
from rollback_portal.sdk.contract import (
    ActionCall,
    Availability,
    AvailabilityResult,
    ConnectionConfig,
    ErrorCategory,
    ProviderError,
)
from rollback_portal.sdk.outcomes import dig

HOBBY_PLAN = "hobby"
FULL_ACCESS_ROLES = ("OWNER", "MEMBER")
READ_ONLY_ROLES = ("VIEWER", "BILLING", "VIEWER_FOR_PLUS")
PERMISSION_BY_ACTION = {  # keys of the project's `permissions` object
    actions.ROLLBACK.name: "deploymentRollback",
    actions.PROMOTE.name: "deploymentPromote",
    actions.PROMOTE_BUILD.name: "deploymentPromote",
    actions.RESTORE_VARIABLE.name: "projectEnvVarsProduction",
    actions.MAINTENANCE_ON.name: "projectRoutes",
    actions.MAINTENANCE_OFF.name: "projectRoutes",
}
PRO_ACTIONS = (actions.CONTINUE_ROLLING_RELEASE.name, actions.FINISH_ROLLING_RELEASE.name)
UNCONFIRMED_HOBBY_ACTIONS = (actions.PAUSE.name, actions.UNPAUSE.name)
MAINTENANCE_ACTIONS = (actions.MAINTENANCE_ON.name, actions.MAINTENANCE_OFF.name)


@dataclass(frozen=True)
class Membership:
    """The account's plan and the token's team role. Each is empty if Vercel does not report it."""

    plan: str = ""
    role: str = ""
    team_permissions: tuple[str, ...] = ()


def fetch_membership(access: ConnectionConfig) -> Membership:
    """Return what is known about the token's team or personal account. Never raises."""
    team_id = access.settings.get("team_id")
    if not team_id:
        return Membership(str(dig(client.fetch_optional(access, "/v2/user"), "user", "billing", "plan") or ""))
    try:
        team = client.fetch_optional(access, f"/v2/teams/{quote_path_segment(team_id, 'a Vercel team ID')}")
    except ProviderError:
        return Membership()  # the team ID is malformed
    return Membership(
        plan=str(dig(team, "billing", "plan") or ""),
        role=str(dig(team, "membership", "role") or ""),
        team_permissions=tuple(dig(team, "membership", "teamPermissions") or ()),
    )


def get_account_availability(action: str, production: ProductionState, membership: Membership) -> AvailabilityResult:
    """Return whether the plan and the token allow an action, whatever its parameters."""
    if action == actions.DRAIN_RELEASE.name and not production.skew_protection_hours:
        return AvailabilityResult(Availability.AVAILABLE)  # it succeeds without a request
    if membership.plan == HOBBY_PLAN and action in PRO_ACTIONS:
        return AvailabilityResult(Availability.UNAVAILABLE, "Rolling releases need Vercel's Pro or Enterprise plan.")

    # Vercel does not document what an absent permission means, so only an empty one is a refusal.
    operations = production.permissions.get(PERMISSION_BY_ACTION.get(action, ""))
    is_read_only = membership.role in READ_ONLY_ROLES and not membership.team_permissions
    if operations == [] or (operations is None and is_read_only):
        reason = "The Vercel token is not permitted to do this. Use the token of an Owner or a Member."
        return AvailabilityResult(Availability.UNAVAILABLE, reason)
    if membership.plan == HOBBY_PLAN and action in UNCONFIRMED_HOBBY_ACTIONS:
        return AvailabilityResult()
    if operations or membership.role in FULL_ACCESS_ROLES:
        return AvailabilityResult(Availability.AVAILABLE)
    return AvailabilityResult()


def check_action(access: ConnectionConfig, call: ActionCall) -> AvailabilityResult:
    """Return whether the account can run this call now. Raises ProviderError."""
    production = production_state.fetch_production(access)
    membership = fetch_membership(access)
    result = get_account_availability(call.action, production, membership)
    if result.status is Availability.UNAVAILABLE:
        return result
    if call.action == actions.ROLLBACK.name and membership.plan == HOBBY_PLAN:
        reason = _find_hobby_limit(access, production, call.parameters["deployment"])
    elif call.action == actions.RESTORE_VARIABLE.name:
        reason = variable_restore.find_manual_reason(access, call)
    elif call.action in MAINTENANCE_ACTIONS:
        reason = _find_routing_refusal(access)
    else:
        return result
    return AvailabilityResult(Availability.UNAVAILABLE, reason) if reason else result


def is_refusal(error: ProviderError) -> bool:
    """Return True if a read failed because of the plan or a permission."""
    return error.category in (ErrorCategory.QUOTA, ErrorCategory.PERMISSION)


def _find_routing_refusal(access: ConnectionConfig) -> str:
    try:
        routing_rules.fetch_rules(access)
    except ProviderError as error:
        if not is_refusal(error):
            raise
        return str(error)
    return ""


def _find_hobby_limit(access: ConnectionConfig, production: ProductionState, target_id: str) -> str:
    """Return why Hobby cannot roll back to the target, or "" if the target may be the previous deployment."""
    if target_id == production.live.reference or _may_be_previous(access, production, target_id):
        return ""
    return (
        f"Vercel's Hobby plan can roll back only to the previous deployment, and {target_id} was not the last one "
        "live. Promote it instead, or upgrade to Pro."
    )


def _may_be_previous(access: ConnectionConfig, production: ProductionState, target_id: str) -> bool:
    """Return False if Vercel's records show that another deployment served production just before the live one."""
    live_id, job = production.live.reference, production.job
    if job and job.status == "succeeded" and job.target == live_id and job.source not in ("", live_id):
        return target_id == job.source
    if job and target_id in (job.source, job.target):
        return True
    hosted = deployments.list_ready_deployments(access).deployments
    served_ids = [deployment.reference for deployment in hosted if deployment.served_production]  # newest first
    if live_id not in served_ids or target_id not in served_ids:
        return True
    # If a newer deployment has served, production was moved back from it. Otherwise the next older one was replaced.
    return served_ids.index(target_id) < served_ids.index(live_id) or served_ids[:2] == [live_id, target_id]
