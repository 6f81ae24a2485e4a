"""Sets a status on the latest GitHub deployment of an environment."""

from __future__ import annotations

from functools import partial

from rollback_portal.adapters.github import outcomes, refs
from rollback_portal.adapters.github.client import API, get_repository_path, paginate
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    ProviderError,
)
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite

MAX_DESCRIPTION_LENGTH = 140


def get_latest_deployment(access: ConnectionConfig, environment: str, commit: str = "") -> object:
    """Return the latest deployment to an environment, optionally of one commit. Raises ProviderError.

    GitHub does not document the list order, so the highest ID wins. The commit filter is applied locally.
    """
    deployments = list(paginate(access, "/deployments", {"environment": environment}, subject="The deployment list"))
    matches = [deployment for deployment in deployments if not commit or str(dig(deployment, "sha")).startswith(commit)]
    if any(not isinstance(dig(deployment, "id"), int) for deployment in deployments):
        raise ProviderError("Unexpected response from GitHub: expected a list of deployments.")
    if not matches:
        commit_note = f" of {commit[:7]}" if commit else ""
        # AccessDeniedError marks any permanent failure, which the caller must not retry.
        raise AccessDeniedError(f"No deployment{commit_note} to {environment} found on GitHub.")
    return max(matches, key=lambda deployment: dig(deployment, "id"))


def get_latest_state(access: ConnectionConfig, deployment: object) -> str:
    """Return the state of a deployment's latest status, or “none”. Raises ProviderError."""
    path = f"/deployments/{dig(deployment, 'id')}/statuses"
    statuses = list(paginate(access, path, {}, subject="The deployment statuses"))
    if not statuses:
        return "none"
    latest_status = max(statuses, key=lambda status: dig(status, "id") or 0)
    return refs.require_text(latest_status, "state", expected="a deployment status")


def _observe_status(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    deployment = get_latest_deployment(access, call.parameters["environment"], call.parameters.get("commit") or "")
    state = get_latest_state(access, deployment)
    observed_state = ObservedState.DESIRED if state == call.parameters["state"] else ObservedState.OTHER
    short_sha = str(dig(deployment, "sha"))[:7]
    message = f"Deployment of {short_sha} to {call.parameters['environment']} has status “{state}”."
    return Observation(observed_state, message, {"deployment": dig(deployment, "id"), "state": state})


def _set_status(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    environment = call.parameters["environment"]
    state = call.parameters["state"]
    commit = call.parameters.get("commit") or ""
    deployment = read_prerequisite(partial(get_latest_deployment, access, environment, commit))
    description = str(call.parameters.get("text") or attempt.reason)[:MAX_DESCRIPTION_LENGTH]
    # Without `auto_inactive: false`, a success status would also mark the earlier deployments as inactive.
    body = {"state": state, "description": description, "auto_inactive": False}
    path = f"{get_repository_path(access)}/deployments/{dig(deployment, 'id')}/statuses"
    response = API.mutate(access, attempt, "POST", path, body=body)
    if not response.ok:
        return outcomes.classify_failure(access, response, f"set the {environment} deployment status to “{state}”")
    if dig(response.json(), "state") != state:
        return outcomes.unconfirmed(response, f"the status “{state}”")
    short_sha = str(dig(deployment, "sha"))[:7]
    message = f"Marked the deployment of {short_sha} to {environment} as “{state}” on GitHub."
    return outcomes.confirmed(response, message, evidence={"deployment": dig(deployment, "id")})


STATUS_HANDLER = ActionHandler(_observe_status, _set_status)
