"""Vercel project settings that determine which release visitors get.

- Auto-assignment: promoting a deployment also makes later releases go live automatically, even if the team had disabled
  that.
- Skew protection: an open page keeps using the deployment that served it. A boundary ends this for all deployments
  created before it.

Sources: the project fields in Vercel's REST reference (`PATCH /v9/projects/{id}`) and its skew protection page.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

from rollback_portal.adapters.vercel import client, outcomes, production_state
from rollback_portal.adapters.vercel.client import API
from rollback_portal.sdk.api_client import quote_path_segment
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ResolvedParameters,
)
from rollback_portal.sdk.outcomes import UNKNOWN_EFFECT_MESSAGE, ambiguous_outcome, dig
from rollback_portal.sdk.shared.action_handler import ActionHandler

AUTO_ASSIGN_FIELD, SKEW_BOUNDARY_FIELD = "autoAssignCustomDomains", "skewProtectionBoundaryAt"


def observe_auto_assignment(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Observe whether new releases require manual promotion."""
    project = production_state.fetch_project(access)
    auto_assigns = dig(project, AUTO_ASSIGN_FIELD)
    if not isinstance(auto_assigns, bool):
        return Observation(ObservedState.UNREADABLE, "Vercel did not report whether auto-promotion is on.")
    text = "New releases go live automatically." if auto_assigns else "New releases must be promoted manually."
    # The action turns auto-promotion off, so that is the desired state.
    state = ObservedState.OTHER if auto_assigns else ObservedState.DESIRED
    return Observation(state, text, _build_identity(project), {"goes live": auto_assigns}, datetime.now(UTC))


def hold_releases(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Disable auto-assignment of production domains."""
    return _update_setting(access, attempt, AUTO_ASSIGN_FIELD, False, "turn off auto-promotion")


def observe_skew_protection(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Observe whether skew protection still routes open browser sessions to the old deployment.

    The desired state is that it does not. Raises ProviderError.
    """
    project = production_state.fetch_project(access)
    old_deployment = call.parameters["deployment"]
    hours = production_state.get_skew_protection_hours(project)
    if not hours:
        text = "Skew protection is off, so it keeps no sessions on an old deployment."
        return Observation(ObservedState.DESIRED, text, _build_identity(project), as_of=datetime.now(UTC))

    # Deployments created before the boundary have no skew protection.
    boundary_ms = dig(project, SKEW_BOUNDARY_FIELD)
    created_ms = _fetch_created_ms(access, old_deployment)
    if isinstance(boundary_ms, int | float) and boundary_ms > created_ms:
        text = f"The skew protection threshold stops {old_deployment} and older deployments from serving open sessions."
        return Observation(ObservedState.DESIRED, text, _build_identity(project), as_of=datetime.now(UTC))
    text = f"Active sessions on {old_deployment} can keep using it for up to {hours:g} hours."
    return Observation(ObservedState.OTHER, text, _build_identity(project), as_of=datetime.now(UTC))


def warn_about_skew_boundary(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    """Tell approvers that the boundary also covers the deployment that a rollback restores. Raises ProviderError."""
    if not production_state.get_skew_protection_hours(production_state.fetch_project(access)):
        return ResolvedParameters()
    # A note and not a risk, which would need accepting and so stop every automatic rollback with this step.
    text = (
        f"This ends skew protection for {call.parameters['deployment']} and every older deployment, including one "
        "that a rollback restores. Sessions on the restored deployment are then unprotected when the fix goes live, "
        "and Vercel does not document the effect while it is live. To avoid this, use a playbook without this step, "
        "and set the threshold in Vercel after the fix."
    )
    return ResolvedParameters(notes=(("warning", text),))


def set_skew_boundary(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """End skew protection for the deployment and all older ones."""
    old_deployment = call.parameters["deployment"]
    boundary_ms = _fetch_created_ms(access, old_deployment) + 1  # the boundary is exclusive
    operation = f"move active sessions off {old_deployment}"
    return _update_setting(access, attempt, SKEW_BOUNDARY_FIELD, boundary_ms, operation)


def _build_identity(project: object) -> dict[str, object]:
    """Return the identity for drift detection: only the project ID, as earlier steps change its settings."""
    return {"project": dig(project, "id")}


def _update_setting(
    access: ConnectionConfig, attempt: AttemptContext, name: str, value: object, operation: str
) -> Outcome:
    path = f"/v9/projects/{client.get_project_segment(access)}"
    response = API.mutate(access, attempt, "PATCH", path, client.get_team_query(access), body={name: value})
    if not response.ok:
        return outcomes.classify_error(access, response, operation)
    if not isinstance(dig(response.json(), "id"), str):
        return ambiguous_outcome(
            f"Vercel returned {response.status}, but the response did not include the project. "
            f"{UNKNOWN_EFFECT_MESSAGE}",
            response,
        )
    return Outcome(OutcomeKind.SUCCEEDED, f"Vercel completed the request to {operation}.", status=response.status)


def _fetch_created_ms(access: ConnectionConfig, deployment: str) -> int:
    """Return a deployment's creation time in Unix milliseconds. Raises ProviderError."""
    response = API.read(
        access, f"/v13/deployments/{quote_path_segment(deployment, 'a deployment ID')}", client.get_team_query(access)
    )
    created_ms = dig(response.json(), "createdAt") if response.ok else None
    if not isinstance(created_ms, int | float):
        raise API.build_read_error(access, response, f"Deployment {deployment}")
    return int(created_ms)


def _list_hold_effects(call: ActionCall) -> Sequence[str]:
    return ("New releases are still built, but each must be promoted manually.",)


def _list_drain_effects(call: ActionCall) -> Sequence[str]:
    return ("Pages that are open on a drained deployment may fail until they are reloaded, and lose unsaved input.",)


HOLD_RELEASES_HANDLER = ActionHandler(observe_auto_assignment, hold_releases, list_lasting_effects=_list_hold_effects)
DRAIN_RELEASE_HANDLER = ActionHandler(
    observe_skew_protection,
    set_skew_boundary,
    resolve_parameters=warn_about_skew_boundary,
    list_lasting_effects=_list_drain_effects,
)
