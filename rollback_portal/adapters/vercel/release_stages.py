"""Control a rolling release: stop it, advance it to the next stage, or complete it.

A release moves through stages such as 10%, 50% and 100%. The Vercel CLI stops one by rolling back to the previous
deployment, which also blocks new releases until one is promoted.

Sources: Vercel's REST reference and documentation for rolling releases.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

from rollback_portal.adapters.vercel import client, outcomes, production_state, production_switch, rolling_release
from rollback_portal.adapters.vercel.actions import (
    CONTINUE_ROLLING_RELEASE,
    FINISH_ROLLING_RELEASE,
    ROLLBACK,
    STOP_ROLLING_RELEASE,
)
from rollback_portal.adapters.vercel.client import API
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ProviderError,
    ResolvedParameters,
)
from rollback_portal.sdk.outcomes import dig, rejected_outcome
from rollback_portal.sdk.shared.action_handler import ActionHandler


def resolve_parameters(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    """Fill in the ID of the deployment being rolled out (the canary), so that approval applies to exactly that one.

    A step that advances the release also gets the next stage's traffic percentage. Raises ProviderError.
    """
    release = rolling_release.fetch_active(access)
    canary_id = rolling_release.get_canary_id(release)
    if not canary_id:
        if call.action == STOP_ROLLING_RELEASE.name:
            text = "No rolling release is in progress, so there is nothing to stop."
            return ResolvedParameters(notes=(("ok", text),))
        raise ProviderError("No rolling release is in progress.")
    if _targets_other_deployment(call, canary_id):
        raise ProviderError(f"The active rolling release is for {canary_id}, not {call.parameters['deployment']}.")

    percent = rolling_release.get_canary_percent(release)
    if call.action != CONTINUE_ROLLING_RELEASE.name:
        text = f"{canary_id} currently receives {percent:g}% of traffic."
        return ResolvedParameters({"deployment": canary_id}, notes=(("ok", text),))
    next_percent = dig(release, "nextStage", "targetPercentage")
    if not isinstance(next_percent, int | float):
        raise ProviderError(f"{canary_id} is in the final stage. Use “{FINISH_ROLLING_RELEASE.name}”.")
    notes = (("ok", f"This step increases traffic to {canary_id} from {percent:g}% to {next_percent:g}%."),)
    return ResolvedParameters({"deployment": canary_id, "percent": next_percent}, notes)


def _targets_other_deployment(call: ActionCall, canary_id: str) -> bool:
    """Return True if the call names a deployment and it is not the canary."""
    return call.parameters.get("deployment") not in (None, "", canary_id)


def observe(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Observe whether the rolling release has been advanced, finished or stopped, as the call requests.

    The canary is the new deployment that gradually receives traffic. Raises ProviderError.
    """
    target_id = call.parameters.get("deployment") or ""
    release = rolling_release.fetch_active(access)
    canary_id = rolling_release.get_canary_id(release)
    is_requested_release = not target_id or target_id == canary_id  # a call without a deployment means any release
    if not release or not is_requested_release:
        return _observe_ended_release(access, call, target_id)

    # The release is still in progress, so only a call to advance it can have taken effect.
    percent = rolling_release.get_canary_percent(release)
    text = f"A rolling release is sending {percent:g}% of traffic to {canary_id or 'the new deployment'}."
    state = ObservedState.DESIRED if _is_stage_reached(call, percent) else ObservedState.OTHER
    identity = {"brings": canary_id}  # compared between observations, to detect a release of another deployment
    return Observation(state, text, identity, readings={"percent": percent}, as_of=datetime.now(UTC))


def _observe_ended_release(access: ConnectionConfig, call: ActionCall, target_id: str) -> Observation:
    """Observe whether a rolling release that is over ended as the call requests. `target_id` is "" for any release."""
    live_id = production_state.fetch_production(access).live.reference
    text = f"No rolling release to {target_id or 'another deployment'} is in progress. Production is serving {live_id}."
    was_completed = live_id == target_id
    was_stopped = not target_id or not was_completed
    is_done = was_stopped if call.action == STOP_ROLLING_RELEASE.name else was_completed
    state = ObservedState.DESIRED if is_done else ObservedState.OTHER
    identity = {"brings": target_id}  # compared between observations, to detect a release of another deployment
    return Observation(state, text, identity, as_of=datetime.now(UTC))


def _is_stage_reached(call: ActionCall, percent: float) -> bool:
    target_percent = call.parameters.get("percent")
    if call.action != CONTINUE_ROLLING_RELEASE.name or not target_percent:
        return False
    return percent >= float(target_percent)


def apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Stop, complete or advance the rolling release with one request, if it is for the approved deployment."""
    release = rolling_release.fetch_active(access)
    canary_id = rolling_release.get_canary_id(release)
    if not canary_id or _targets_other_deployment(call, canary_id):
        return rejected_outcome("The approved rolling release is no longer in progress. Nothing was sent.")

    if call.action == STOP_ROLLING_RELEASE.name:
        # A rolling release is stopped by rolling back to the deployment that was live before it.
        previous_id = client.get_deployment_id(dig(release, "currentDeployment"))
        if not previous_id:
            return rejected_outcome(
                "Vercel did not report which deployment was live before the release. Nothing was sent."
            )
        return production_switch.apply(access, ActionCall(ROLLBACK.name, {"deployment": previous_id}), attempt)
    if call.action == FINISH_ROLLING_RELEASE.name:
        return rolling_release.complete(access, attempt, canary_id)
    return _advance_stage(access, attempt, release, canary_id)


def _advance_stage(access: ConnectionConfig, attempt: AttemptContext, release: object, canary_id: str) -> Outcome:
    """Approve the rolling release's next stage, which sends more traffic to the new deployment."""
    next_index = dig(release, "nextStage", "index")
    if not isinstance(next_index, int):
        return rejected_outcome(
            f"{canary_id} is in the final stage. Nothing was sent. Use “{FINISH_ROLLING_RELEASE.name}”."
        )
    path = f"/v1/projects/{client.get_project_segment(access)}/rolling-release/approve-stage"
    body = {"nextStageIndex": next_index, "canaryDeploymentId": canary_id}
    response = API.mutate(access, attempt, "POST", path, client.get_team_query(access), body=body)
    if not response.ok:
        return outcomes.classify_error(access, response, f"advance {canary_id} to the next stage")
    return Outcome(OutcomeKind.SUCCEEDED, f"Advanced {canary_id} to the next stage.", status=response.status)


def list_lasting_effects(call: ActionCall) -> Sequence[str]:
    if call.action != STOP_ROLLING_RELEASE.name:
        return ("Databases, queues and files are not affected. Vercel only shifts traffic.",)
    return (
        "New releases do not go live until a deployment is promoted.",
        "Data written through the new deployment is not reverted.",
    )


HANDLER = ActionHandler(
    observe, apply, list_lasting_effects=list_lasting_effects, resolve_parameters=resolve_parameters
)
