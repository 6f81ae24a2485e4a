"""Pauses and resumes a deployment: a hard stop while data is repaired. Nothing is deleted.

Source: the Convex deployment API. The state comes from the system function that the Convex dashboard uses.
"""

from __future__ import annotations

from dataclasses import dataclass

from rollback_portal.adapters.convex import client
from rollback_portal.adapters.convex.client import API
from rollback_portal.sdk.contract import (
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ProviderError,
)
from rollback_portal.sdk.outcomes import classify_error_response, dig, sanitise_text

RUNNING, PAUSED = "running", "paused"
USAGE_LIMIT_ADVICE = (
    "Functions fail until the limit's day or month ends, or you raise it on the Convex dashboard's Usage Limits page."
)


@dataclass(frozen=True)
class DeploymentState:
    """`name` is running, paused, disabled or suspended. A usage limit stops functions independently of that."""

    name: str
    exceeds_usage_limit: bool = False

    @property
    def runs_functions(self) -> bool:
        return self.name == RUNNING and not self.exceeds_usage_limit

    def describe(self) -> str:
        if not self.exceeds_usage_limit:
            return f"The deployment is {sanitise_text(self.name)}."
        state = "not paused, but" if self.name == RUNNING else f"{sanitise_text(self.name)}, and"
        return f"The deployment is {state} has exceeded a usage limit. {USAGE_LIMIT_ADVICE}"


def get_state(access: ConnectionConfig) -> DeploymentState:
    """Return the deployment's state. Raises ProviderError, or FunctionFailedError if the backend has neither query."""
    try:
        payload = client.run_system_query(access, "_system/frontend/backendState:backendState")
    except client.FunctionFailedError:  # an older backend, which has no usage limits
        payload = client.run_system_query(access, "_system/frontend/deploymentState:deploymentState")
        name = dig(payload, "state") if isinstance(payload, dict) else payload  # the oldest return a bare string
    else:
        stops = (dig(payload, "system"), dig(payload, "user"))
        name = next((stop for stop in stops if stop != "none"), RUNNING)
    if not isinstance(name, str):
        raise ProviderError("Convex did not report whether the deployment is paused.")
    return DeploymentState(name, exceeds_usage_limit=dig(payload, "usage_limit") not in (None, "none"))


def observe_state(access: ConnectionConfig, desired_state: str) -> Observation:
    """Report whether the deployment is in the desired state. Raises ProviderError."""
    state = get_state(access)
    is_desired = state.runs_functions if desired_state == RUNNING else state.name == desired_state
    return Observation(
        ObservedState.DESIRED if is_desired else ObservedState.OTHER,
        state.describe(),
        identity={"state": state.name},
        readings={"state": state.name},
    )


def set_state(access: ConnectionConfig, attempt: AttemptContext, desired_state: str) -> Outcome:
    """Pause or resume the deployment. Raises NotSentError or ResponseLostError."""
    verb = "pause" if desired_state == PAUSED else "unpause"
    path = f"/api/v1/{verb}_deployment"
    response = API.mutate(access, attempt, "POST", path, base_url=client.get_deployment_url(access))
    if response.ok:
        message = f"Convex {'paused' if desired_state == PAUSED else 'resumed'} the deployment."
        return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status)
    # Convex refuses to resume a deployment that is not paused.
    if dig(response.json(), "code") == "UnpauseDeploymentFailed" and get_state(access).name == RUNNING:
        return Outcome(OutcomeKind.SUCCEEDED, "The deployment was not paused.", status=response.status)
    return classify_error_response(response, f"{verb} the deployment", API.extract_error_text(access, response))
