"""Railway provider: restores an earlier deployment of one service, with its image, settings and variables."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from urllib.parse import quote

from rollback_portal.adapters.railway import client, deployments, discovery, variables
from rollback_portal.adapters.railway.deployments import ID_SETTINGS, Service
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource
from rollback_portal.sdk.contract import (
    ActionCall,
    ConnectionConfig,
    ErrorCategory,
    Field,
    Finding,
    Observation,
    Outcome,
    ProviderError,
    RateLimit,
    ResolvedParameters,
)
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shared.hosting import (
    ChangeSender,
    Consequence,
    Effect,
    Goal,
    HostingProvider,
    HostState,
    NextAction,
    declare_host_actions,
)

ROLLBACK_MUTATION = "mutation Rollback($id: String!) { deploymentRollback(id: $id) }"
MIN_SPARE_REQUESTS = 200  # enough to follow a rollout of a few minutes
PEAK_HOURS_WARNING = (
    "Railway's Free plan refuses deployments in peak hours, from 8:00 to 20:00 in the region's time. It is unknown "
    f"whether that includes rollbacks. {client.PEAK_HOURS_ADVICE}"
)
ID_HELP = "In Railway, open the command palette and choose “Copy {} ID”."


class Railway(HostingProvider[Service]):
    """One service in one environment of a Railway project."""

    slug = "railway"
    name = "Railway"
    api = client.API
    default_base_url = api.default_base_url
    support = "https://station.railway.com"
    settings = (
        Field(
            "token_type",
            "Token type",
            required=False,
            help="Defaults to a project token, which covers only one environment.",
            kind="choice",
            choices=(client.PROJECT_TOKEN, client.ACCOUNT_TOKEN),
        ),
        *(Field(name, f"{name.title()} ID", help=ID_HELP.format(name.title())) for name in ID_SETTINGS),
    )
    credentials = (
        Field(
            "token",
            "Token",
            source="Railway → your project → Settings → Tokens.",
            scope="A project token for the service's environment.",
        ),
    )
    account_settings = ("environment", "service")
    discovery_settings = ("token_type",)
    min_poll_seconds = 60.0
    rate_limit = RateLimit(requests=1000, seconds=3600, requests_per_poll=1)  # the Hobby plan, until a read reports it
    actions = declare_host_actions(
        usual_seconds=45,
        timeout_seconds=600,
        settle_seconds=15,
        manual_instructions="In Railway: service {service} → Deployments → {deployment} → “…” → Rollback.",
    )
    restores = "Railway deploys the release again with its image, settings and variables, including secrets."
    lasting_effects = (
        "Volumes and databases are not rolled back.",
        "The service's saved image, settings and variables do not change, so the next deployment uses them again.",
    )
    next_actions = (
        Consequence(NextAction.GIT_DEPLOY, Effect.REPLACES),
        Consequence(NextAction.CLI_DEPLOY, Effect.REPLACES),
        Consequence(NextAction.SECRET_CHANGE, Effect.UNKNOWN, "It redeploys the service, so check what goes live."),
        Consequence(NextAction.SCALE_UP, Effect.KEEPS),
    )

    def list_projects(self, access: ConnectionConfig) -> Sequence[DiscoveredResource]:
        """List the services that the token can access."""
        return discovery.list_services(access)

    def read_state(self, access: ConnectionConfig) -> HostState[Service]:
        """Read the deployments, and which of them are active."""
        return deployments.read_state(access)

    def switch(self, access: ConnectionConfig, state: HostState[Service], goal: Goal, changes: ChangeSender) -> None:
        """Ask Railway to redeploy the release in `goal`, unless it is already serving or being deployed."""
        if goal.is_requested(state):
            return
        deployment_id = state.resource.rollback_ids.get(goal.reference)  # the deployment to restore the release from
        if deployment_id is None:
            raise ProviderError(_describe_unavailable(goal))
        changes.send(
            "POST",
            client.GRAPHQL_PATH,
            body={"query": ROLLBACK_MUTATION, "variables": {"id": deployment_id}},
            operation=f"restore {goal.label}",
            done=f"Railway started a new deployment of {goal.label}.",
            confirms=lambda body: dig(body, "data", "deploymentRollback") is True,
        )

    def review(self, access: ConnectionConfig, state: HostState[Service], goal: Goal) -> ResolvedParameters:
        """Return the warnings for a rollback to `goal`, and any changed variables as a risk for approvers to accept."""
        service = state.resource
        rollout_seconds = service.rollout_seconds[goal.reference]
        if goal.is_requested(state):  # already serving or being deployed
            return ResolvedParameters(rollout_seconds=rollout_seconds)
        target_id = service.rollback_ids.get(goal.reference)  # the deployment to restore the release from
        if target_id is None:
            return ResolvedParameters(refusals=(_describe_unavailable(goal),))
        notes = [("warning", PEAK_HOURS_WARNING)] if service.is_on_free_plan else []
        if service.remaining_requests is not None and service.remaining_requests < MIN_SPARE_REQUESTS:
            message = f"Requests left in Railway's hourly rate limit: {service.remaining_requests}."
            notes.append(("warning", f"{message} The portal may be unable to verify the rollout."))
        if differences := _compare_variables(access, service.active_id, target_id):
            risk = f"Railway restores the variables of {goal.label}, including secrets that were rotated since."
            return ResolvedParameters(notes=notes, risks=(f"{risk} {differences}",), rollout_seconds=rollout_seconds)
        notes.append(("ok", "The variables that Railway reveals are the same as in the active deployment."))
        return ResolvedParameters(notes=notes, rollout_seconds=rollout_seconds)

    def check_access(self, access: ConnectionConfig, state: HostState[Service]) -> list[Finding]:
        """Also warn about peak hours, and a rate limit that one rollback can use up."""
        findings = super().check_access(access, state)
        if client.uses_project_token(access):
            findings = [
                replace(finding, message=f"{finding.message} {client.PROJECT_TOKEN_ADVICE}") for finding in findings
            ]
        limit = state.request_limit
        if limit is not None and limit < MIN_SPARE_REQUESTS:
            message = f"Your Railway plan allows {limit} requests an hour, which may be too few to verify a rollback."
            findings.append(Finding("warning", message, "rate_limit"))
        if state.resource.is_on_free_plan:
            findings.append(Finding("warning", PEAK_HOURS_WARNING, "peak_hours", category=ErrorCategory.QUOTA))
        return findings

    def classify_error(self, access: ConnectionConfig, response: Response, operation: str) -> Outcome | None:
        """Classify by the body as well as the status."""
        return client.classify_mutation_error(access, response, operation)

    def list_manual_steps(self, access: ConnectionConfig, call: ActionCall, release: str) -> list[str]:
        return [
            f"Open the service's Deployments tab, and find the deployment {release}.",
            "Select “Rollback” in its “…” menu, and confirm.",
        ]

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the URL of the service's deployments."""
        project, environment, service = (quote(access.settings.get(name, ""), safe="") for name in ID_SETTINGS)
        return f"https://railway.com/project/{project}/service/{service}?environmentId={environment}"

    def _compare(self, state: HostState[Service], call: ActionCall) -> Observation:
        """Also say if the deployment has exited, or may be a copy of the release that could not be matched."""
        observation = super()._compare(state, call)
        sentences = [observation.summary]
        if state.resource.has_exited and not state.problem:
            sentences.append("Its process has exited without an error.")
        reference = state.resolve(call.parameters.get("deployment", ""))
        if reference in state.resource.same_build_references:
            label = state.get_label(reference)
            sentences.append(f"The active deployment has the build of {label}, but its variables may differ.")
        return replace(observation, summary=" ".join(sentences))


def _describe_unavailable(goal: Goal) -> str:
    return f"Railway does not offer a rollback to {goal.label}. Redeploy it in Railway, which builds it again."


def _compare_variables(access: ConnectionConfig, active_id: str, target_id: str) -> str:
    """Describe how the variables differ, or why that is unknown. Return "" if they are the same."""
    unknown = "Which of them differ is unknown."
    if not active_id:
        return unknown
    try:
        snapshots = variables.fetch_variables(access, (active_id, target_id))
    except ProviderError as error:
        return f"{unknown} {error}"
    if active_id not in snapshots or target_id not in snapshots:
        return unknown
    return variables.describe_differences(snapshots[active_id], snapshots[target_id])
