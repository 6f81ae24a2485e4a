"""Instructions for performing Vercel's actions in its dashboard."""

from __future__ import annotations

from rollback_portal.adapters.vercel import actions
from rollback_portal.adapters.vercel.variable_check import VARIABLES_UNCHANGED
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig, ManualProcedure

DASHBOARD_PAGES = {
    actions.RESTORE_VARIABLE.name: "settings/environment-variables",
    VARIABLES_UNCHANGED.name: "settings/environment-variables",
    actions.MAINTENANCE_ON.name: "cdn",
    actions.MAINTENANCE_OFF.name: "cdn",
    actions.PAUSE.name: "settings",
    actions.UNPAUSE.name: "settings",
    actions.HOLD_RELEASES.name: "settings",
}


def get_dashboard_url(action: str) -> str:
    """Return the action's page. The URL has placeholders, so Vercel asks for the team and the project."""
    page = DASHBOARD_PAGES.get(action, "deployments")
    return f"https://vercel.com/d?to=%2F%5Bteam%5D%2F%5Bproject%5D%2F{page}"  # /[team]/[project]/<page>


def get_procedure(access: ConnectionConfig, call: ActionCall) -> ManualProcedure | None:
    """Return the procedure for a call, or None if the action's general instructions are enough."""
    project = access.settings.get("project_id")
    deployment = call.parameters.get("deployment")
    instructions: tuple[str, ...]
    if call.action == actions.RESTORE_VARIABLE.name:
        name = call.parameters["variable"]
        period = f"when {deployment} was built" if deployment else "before the change"
        instructions = (
            f"Find the value that {name} had {period}, in your own records or at the service that issued it.",
            f"In the Vercel project {project}, open Settings → Environment Variables.",
            f"Edit {name} for Production, enter that value and save. If it was deleted, add it again. If it did not "
            "exist then, delete it.",
            "Decline Vercel's offer to redeploy. The value takes effect with the next build.",
            "Do not enter the value in the portal.",
        )
    elif call.action == VARIABLES_UNCHANGED.name:
        deployment = deployment or "the live deployment"
        instructions = (
            f"In the Vercel project {project}, open Settings → Environment Variables and sort by Last Updated.",
            f"For each Production variable updated after {deployment} was built, confirm from your own records that "
            "it has its earlier value again.",
            "Confirm that no variable has been added or deleted since. One that the project does not list must be set, "
            "unchanged, in vercel.json, with --env or in the team's shared variables.",
        )
        if call.parameters.get("compared_with") == "live":
            instructions = (
                f"In the Vercel project {project}, open Deployments. If {deployment} is live, nothing more is needed.",
                *instructions,
                "Confirm that the live deployment was built after the last update.",
            )
    elif call.action == actions.ROLLBACK.name:
        instructions = (
            f"In the Vercel project {project}, open Deployments and find {deployment}.",
            "Choose “…” → Instant Rollback. If your plan does not allow that, choose Promote, or run "
            f"“vercel promote {deployment}”.",
            "Wait until the production domains serve that deployment.",
            "If you promoted it, block new releases: in Settings → Environments → Production, turn off “Auto-assign "
            "Custom Production Domains” until the fix is live.",
        )
    else:
        return None
    return ManualProcedure(instructions, get_dashboard_url(call.action))
