"""Vercel: point production at another deployment, switch one address, build again, back or forward."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from apps.providers.adapters.vercel import (
    actions,
    alias_switch,
    maintenance,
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
from apps.providers.adapters.vercel import deployments as past_deployments
from apps.providers.adapters.vercel.action_kind import Way
from apps.providers.adapters.vercel.client import API
from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.capabilities.discovery import Place
from rollback_portal.sdk.capabilities.hosting import HostedDeployments, Live, Pinned
from rollback_portal.sdk.capabilities.variables import Variable
from rollback_portal.sdk.check_support import ends_in_a_check_result
from rollback_portal.sdk.contract import (
    Access,
    Call,
    CheckResult,
    Field,
    Finding,
    Observation,
    Outcome,
    Provider,
    Sending,
    Settled,
    Verification,
)
from rollback_portal.sdk.outcomes import ends_in_an_observation, ends_in_an_outcome
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, Hook

PAGES = {
    actions.PUT_VARIABLE_BACK.name: "settings/environment-variables",
    actions.MAINTENANCE_ON.name: "cdn",
    actions.MAINTENANCE_OFF.name: "cdn",
    actions.PAUSE.name: "settings",
    actions.UNPAUSE.name: "settings",
    actions.HOLD_RELEASES.name: "settings",
    actions.CUT_OFF_PAGES.name: "settings",
}
WAYS: Mapping[str, Way] = {
    actions.ROLLBACK.name: production_switch.WAY,
    actions.PROMOTE.name: production_switch.WAY,
    actions.SWITCH_ALIAS.name: alias_switch.WAY,
    actions.REDEPLOY.name: rebuild.WAY,
    actions.BUILD.name: rebuild.WAY,
    actions.PROMOTE_BUILD.name: rebuild.PROMOTION,
    actions.PUT_VARIABLE_BACK.name: variable_restore.WAY,
    actions.MAINTENANCE_ON.name: maintenance.WAY,
    actions.MAINTENANCE_OFF.name: maintenance.WAY,
    actions.PAUSE.name: pause.WAY,
    actions.UNPAUSE.name: pause.WAY,
    actions.HOLD_RELEASES.name: project_settings.RELEASES,
    actions.CUT_OFF_PAGES.name: project_settings.PAGES,
    actions.STOP_ROLLING_RELEASE.name: release_stages.WAY,
    actions.CONTINUE_ROLLING_RELEASE.name: release_stages.WAY,
    actions.FINISH_ROLLING_RELEASE.name: release_stages.WAY,
}


class Vercel(Provider):
    """Vercel projects. Implements `Hosting`, `TellingBoth`, `Variables` and `Discovering`."""

    slug = "vercel"
    name = "Vercel"
    default_base_url = API.default_base_url
    settings = (
        Field(
            "project_id",
            "Project id",
            help="From the project's settings; begins with prj_.",
            placeholder="prj_…",
        ),
        Field(
            "team_id",
            "Team id",
            required=False,
            help="Of the team that has the project. Only an older personal account has none.",
            placeholder="team_…",
        ),
    )
    credentials = (
        Field("token", "Access token", help="Its role needs “Full Production Deployment”."),
        WEBHOOK_SECRET,
    )
    hook = Hook("x-vercel-signature", "sha1", identity=("id",), event=("type",))
    actions = actions.ACTIONS
    checks = (variable_check.VARIABLES_UNCHANGED, replacement_check.REPLACED, visitors.VISITORS, visitors.PAGE_VIEWS)
    roles = ("hosting",)
    support = "https://vercel.com/help"

    def accounts(self, access: Access) -> tuple[Account, ...]:
        """Return the project: Vercel takes its id or its name, with its team or without."""
        project = str(access.settings.get("project_id", ""))
        sort = "id" if project.startswith("prj_") else "name"
        return (Account.of(self.slug, self.address_of(access), **{sort: project}),)

    def problems(self, call: Call) -> Sequence[str]:
        """Refuse a maintenance page that is no page, besides what every provider checks."""
        found = super().problems(call)
        if not found and call.action == actions.MAINTENANCE_ON.name and (text := maintenance.problem(call)):
            return (text,)
        return found

    def settle(self, access: Access, call: Call) -> Settled:
        """Say what a call leaves to Vercel's own knowledge. Raises ProviderError."""
        return WAYS[call.action].settle(access, call)

    def places(self, access: Access) -> Sequence[Place]:
        """Return the projects that the token reaches. Raises ProviderError."""
        return projects.places(access)

    def check(self, access: Access) -> list[Finding]:
        """Sign in and look at everything that could stop a rollback; change nothing."""
        return preflight.findings(access)

    def deployments(self, access: Access) -> HostedDeployments:
        """Return the newest production deployments that were built. Raises ProviderError."""
        return past_deployments.deployments(access)

    def live(self, access: Access) -> Live:
        """Return what production serves now. Raises ProviderError."""
        return self.live_and_pinned(access)[0]

    def pinned(self, access: Access) -> Pinned | None:
        """Return how production is pinned to an older release, or None. Raises ProviderError."""
        return production_state.production(access).pinned

    def live_and_pinned(self, access: Access) -> tuple[Live, Pinned | None]:
        """Return both, out of one look at the project. Raises ProviderError."""
        now = production_state.production(access)
        canary, shares = rolling_release.canary_and_shares(access)
        return replace(now.live, moving_to=now.live.moving_to or canary, shares=shares, by_hand=now.by_hand), now.pinned

    def variables(self, access: Access, key: bytes, deployment: str = "") -> Sequence[Variable]:
        """Return production's variables now, or those of a deployment, by name. Raises ProviderError."""
        return variables.snapshot(access, key, deployment)

    @ends_in_an_observation
    def observe(self, access: Access, call: Call, sending: Sending | None = None) -> Observation:
        """Read what the call is about."""
        return WAYS[call.action].observe(access, call, sending)

    @ends_in_an_outcome
    def apply(self, access: Access, call: Call, sending: Sending) -> Outcome:
        """Ask Vercel for it; its yes means accepted, not yet done."""
        return WAYS[call.action].apply(access, call, sending)

    def verify(self, access: Access, call: Call, sending: Sending) -> Verification:
        """Say whether the effect is seen, with a reading for each address or thing that has to change."""
        return WAYS[call.action].verify(access, call, self.observe(access, call, sending))

    @ends_in_a_check_result
    def examine(self, access: Access, call: Call) -> CheckResult:
        """Say whether the environment variables are those of a deployment, or how many visitors came."""
        if call.action in visitors.COUNTED:
            return visitors.examine(access, call)
        asked = replacement_check if call.action == replacement_check.REPLACED.name else variable_check
        return asked.examine(access, call)

    def inverse_of(self, call: Call, baseline: Observation) -> Call | None:
        """Return the call that puts the baseline back."""
        return WAYS[call.action].inverse(call, baseline)

    def link(self, access: Access, call: Call) -> str:
        """Return Vercel's page about it; Vercel asks which project, since its pages go by names and not by ids."""
        if access.base_url not in ("", self.default_base_url):
            return ""
        return f"https://vercel.com/d?to=%2F%5Bteam%5D%2F%5Bproject%5D%2F{PAGES.get(call.action, 'deployments')}"

    def what_stays(self, call: Call) -> Sequence[str]:
        """Say what the call does not bring back."""
        return WAYS[call.action].stays(call)
