"""Vercel adapter: rolls back or promotes production, switches aliases and rebuilds deployments."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from rollback_portal.adapters.vercel import (
    actions,
    alias_switch,
    availability,
    maintenance,
    manual_procedures,
    pause,
    preflight,
    production_state,
    production_switch,
    project_settings,
    projects,
    rebuild,
    release_stages,
    replacement_check,
    rolling_release,
    variable_check,
    variable_restore,
    variables,
    visitors,
)
from rollback_portal.adapters.vercel import deployments as past_deployments
from rollback_portal.adapters.vercel.client import API
from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource
from rollback_portal.sdk.capabilities.hosting import HostedDeployments, LiveRelease, ProductionPin
from rollback_portal.sdk.capabilities.variables import Variable
from rollback_portal.sdk.check_support import always_returns_check_result
from rollback_portal.sdk.contract import (
    ActionCall,
    AvailabilityResult,
    CheckResult,
    ConnectionConfig,
    Field,
    Finding,
    ManualProcedure,
)
from rollback_portal.sdk.shared.action_handler import ActionHandler
from rollback_portal.sdk.shared.hosting.base import BaseHostingProvider
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, WebhookScheme

HANDLERS: Mapping[str, ActionHandler] = {
    actions.ROLLBACK.name: production_switch.HANDLER,
    actions.PROMOTE.name: production_switch.HANDLER,
    actions.SWITCH_ALIAS.name: alias_switch.HANDLER,
    actions.REDEPLOY.name: rebuild.HANDLER,
    actions.BUILD.name: rebuild.HANDLER,
    actions.PROMOTE_BUILD.name: rebuild.PROMOTION_HANDLER,
    actions.RESTORE_VARIABLE.name: variable_restore.HANDLER,
    actions.MAINTENANCE_ON.name: maintenance.HANDLER,
    actions.MAINTENANCE_OFF.name: maintenance.HANDLER,
    actions.PAUSE.name: pause.HANDLER,
    actions.UNPAUSE.name: pause.HANDLER,
    actions.HOLD_RELEASES.name: project_settings.HOLD_RELEASES_HANDLER,
    actions.DRAIN_RELEASE.name: project_settings.DRAIN_RELEASE_HANDLER,
    actions.STOP_ROLLING_RELEASE.name: release_stages.HANDLER,
    actions.CONTINUE_ROLLING_RELEASE.name: release_stages.HANDLER,
    actions.FINISH_ROLLING_RELEASE.name: release_stages.HANDLER,
}


class Vercel(BaseHostingProvider):
    """Adapter for Vercel projects. Also provides hosting, pin, environment variable and discovery support."""

    slug = "vercel"
    name = "Vercel"
    default_base_url = API.default_base_url
    settings = (
        Field(
            "project_id",
            "Project ID",
            help="Shown in the Vercel project settings. Starts with prj_.",
            placeholder="prj_…",
        ),
        Field(
            "team_id",
            "Team ID",
            required=False,
            help="The team that owns the project. Leave empty only for a legacy personal account.",
            placeholder="team_…",
        ),
    )
    credentials = (
        Field(
            "token",
            "Access token",
            source="Vercel → Account settings → Tokens.",
            scope="The project or its team, with the “Full Production Deployment” permission. Owners and members have"
            " it.",
        ),
        WEBHOOK_SECRET,
    )
    hook = WebhookScheme("x-vercel-signature", "sha1", identity=("id",), event=("type",))
    actions = actions.ACTIONS
    builds_while_pinned = True
    checks = (variable_check.VARIABLES_UNCHANGED, replacement_check.REPLACED, visitors.VISITORS, visitors.PAGE_VIEWS)
    support = "https://vercel.com/help"

    def accounts(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Identify the project. Vercel accepts its ID or name, with or without the team."""
        project = str(access.settings.get("project_id", ""))
        key_kind = "id" if project.startswith("prj_") else "name"
        return (Account.from_names(self.slug, self.address_of(access), **{key_kind: project}),)

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        errors = super().validate_action(call)
        if errors or call.action != actions.MAINTENANCE_ON.name:
            return errors
        if error := maintenance.validate_call(call):
            return (error,)
        return errors

    def get_handler(self, action: str) -> ActionHandler:
        return HANDLERS[action]

    def discover_resources(self, access: ConnectionConfig) -> Sequence[DiscoveredResource]:
        """Return the projects that the token can access. Raises ProviderError."""
        return projects.discover_projects(access)

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        return preflight.run_checks(access)

    def check_availability(self, access: ConnectionConfig, call: ActionCall) -> AvailabilityResult:
        if call.action == variable_check.VARIABLES_UNCHANGED.name:
            return variable_check.check_availability(access, call)
        return availability.check_action(access, call) if call.action in HANDLERS else AvailabilityResult()

    def get_manual_procedure(self, access: ConnectionConfig, call: ActionCall) -> ManualProcedure | None:
        return manual_procedures.get_procedure(access, call)

    def adapt_to_manual_step(self, call: ActionCall, manual_call: ActionCall) -> ActionCall | None:
        """Make the promotion of a manual build manual too, because that build does not carry the run's marker."""
        is_manual_build = manual_call.action in (actions.BUILD.name, actions.REDEPLOY.name)
        return None if is_manual_build and call.action == actions.PROMOTE_BUILD.name else call

    def has_deployment_urls(self, settings: Mapping[str, str]) -> bool:
        return True

    def deployments(self, access: ConnectionConfig) -> HostedDeployments:
        """Return the latest successfully built production deployments. Raises ProviderError."""
        return past_deployments.list_ready_deployments(access)

    def live_and_pinned(self, access: ConnectionConfig) -> tuple[LiveRelease, ProductionPin | None]:
        """Return the live deployment, and the pin that blocks new releases after a rollback. Raises ProviderError."""
        production = production_state.fetch_production(access)
        traffic = rolling_release.fetch_traffic(access)
        live = replace(
            production.live,
            moving_to=production.live.moving_to or traffic.canary_id,  # the deployment that is rolling out
            shares=traffic.shares,  # the traffic split between deployments
            by_hand=production.manual_promotion,
        )
        return live, production.pinned

    def variables(self, access: ConnectionConfig, key: bytes, deployment: str = "") -> Sequence[Variable]:
        """Return the current production variables, or a deployment's, sorted by name. Raises ProviderError."""
        return variables.fetch_snapshot(access, key, variables.list_production_variables(access), deployment)

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        if call.action in visitors.METRICS_BY_CHECK:
            return visitors.run_check(access, call)
        check_module = replacement_check if call.action == replacement_check.REPLACED.name else variable_check
        return check_module.run_check(access, call)

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the dashboard URL for the action."""
        if access.base_url not in ("", self.default_base_url):
            return ""
        return manual_procedures.get_dashboard_url(call.action)
