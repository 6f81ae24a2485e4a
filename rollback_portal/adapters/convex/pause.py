"""Pauses and resumes a deployment: a hard stop while data is repaired. Nothing is deleted.

Source: the Convex deployment API. The state comes from the system function that the Convex dashboard uses.
"""

from __future__ import annotations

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


def get_state(access: ConnectionConfig) -> str:
    """Return the deployment's state: running, paused, disabled or suspended. Raises ProviderError."""
    payload = client.run_system_query(access, "_system/frontend/deploymentState:deploymentState")
    state = dig(payload, "state") if isinstance(payload, dict) else payload  # older versions return a bare string
    if not isinstance(state, str):
        raise ProviderError("Convex did not report whether the deployment is paused.")
    return state


def observe_state(access: ConnectionConfig, desired_state: str) -> Observation:
    """Report whether the deployment is in the desired state. Raises ProviderError."""
    current_state = get_state(access)
    observed_state = ObservedState.DESIRED if current_state == desired_state else ObservedState.OTHER
    return Observation(
        observed_state,
        f"The deployment is {sanitise_text(current_state)}.",
        identity={"state": current_state},
        readings={"state": current_state},
    )


def set_state(access: ConnectionConfig, attempt: AttemptContext, desired_state: str) -> Outcome:
    """Pause or resume the deployment. Raises NotSentError or ResponseLostError."""
    verb = "pause" if desired_state == PAUSED else "unpause"
    path = f"/api/v1/{verb}_deployment"
    response = API.mutate(access, attempt, "POST", path, base_url=client.get_deployment_url(access))
    if not response.ok:
        return classify_error_response(response, f"{verb} the deployment", API.extract_error_text(access, response))
    message = (
        "Convex paused the deployment. Functions are stopped."
        if desired_state == PAUSED
        else "Convex resumed the deployment. Functions can run again."
    )
    return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status)
