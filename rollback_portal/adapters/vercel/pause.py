"""Pause and unpause a project. Pausing is a hard stop that shows Vercel's page instead of a custom one.

Per Vercel's documentation, pausing also disables auto-assignment of production domains and unpausing enables it. A pin
from an earlier rollback may therefore be lost and needs checking.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

from rollback_portal.adapters.vercel import client, outcomes, production_state
from rollback_portal.adapters.vercel.actions import PAUSE, UNPAUSE
from rollback_portal.adapters.vercel.client import API
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
)
from rollback_portal.sdk.outcomes import UNKNOWN_EFFECT_MESSAGE, ambiguous_outcome, dig
from rollback_portal.sdk.shared.action_handler import ActionHandler

INVERSE_ACTIONS = {PAUSE.name: UNPAUSE.name, UNPAUSE.name: PAUSE.name}


def observe(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Observe whether the project is paused. A missing `paused` field means that it is not."""
    body = production_state.fetch_project(access)
    if not isinstance(dig(body, "id"), str):  # the response does not describe a project
        return Observation(ObservedState.UNREADABLE, "Vercel did not report whether the project is paused.")
    paused = dig(body, "paused") is True
    text = "The project is paused. Visitors see a Vercel error page." if paused else "The project is not paused."
    should_be_paused = call.action == PAUSE.name
    state = ObservedState.DESIRED if paused == should_be_paused else ObservedState.OTHER
    # A change to these values between planning and execution is reported as drift. Resuming ignores the paused state,
    # because an earlier step of the same plan may have paused the project.
    drift_values = {"paused": paused} if should_be_paused else {"project": dig(body, "id")}
    return Observation(state, text, identity=drift_values, readings={"paused": paused}, as_of=datetime.now(UTC))


def apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    path = f"/v1/projects/{client.get_project_segment(access)}/{call.action}"
    response = API.mutate(access, attempt, "POST", path, client.get_team_query(access), body={})
    operation = "pause the project" if call.action == PAUSE.name else "resume the project"
    if not response.ok:
        return outcomes.classify_error(access, response, operation)
    if outcomes.has_error_body(response):
        return ambiguous_outcome(f"Vercel returned {response.status} with an error. {UNKNOWN_EFFECT_MESSAGE}", response)
    return Outcome(OutcomeKind.SUCCEEDED, f"Vercel completed the request to {operation}.", status=response.status)


def inverse(call: ActionCall, baseline: Observation) -> ActionCall | None:
    """Return the call that restores the previous paused state, or None if that is unknown or unchanged."""
    was_paused = baseline.readings.get("paused")
    is_paused = call.action == PAUSE.name
    if not isinstance(was_paused, bool) or was_paused == is_paused:
        return None
    return ActionCall(INVERSE_ACTIONS[call.action], {})


def list_lasting_effects(call: ActionCall) -> Sequence[str]:
    """Describe how pausing or unpausing affects new releases."""
    if call.action == PAUSE.name:
        return ("While the project is paused, new releases are built but do not go live.",)
    return ("Resuming turns auto-promotion on, even if a rollback or a setting had turned it off before the pause.",)


HANDLER = ActionHandler(observe, apply, list_lasting_effects=list_lasting_effects, inverse_of=inverse)
