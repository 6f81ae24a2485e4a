"""Roll back production or promote a deployment. A single Vercel job moves all production aliases."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any

from apps.providers.adapters.vercel import client, outcomes, production_state, rolling_release
from apps.providers.adapters.vercel.action_handler import ActionHandler
from apps.providers.adapters.vercel.actions import CUT_OFF_PAGES, HOLD_RELEASES, PROMOTE, PROMOTE_BUILD, ROLLBACK
from apps.providers.adapters.vercel.client import API
from rollback_portal.sdk.api_client import quote_path_segment
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    ProviderError,
    ResolvedParameters,
)
from rollback_portal.sdk.outcomes import retry_later_outcome

STAGE_START_WAIT_SECONDS = 2.0
MAX_REASON_LENGTH = 250  # Vercel's limit for the rollback description
INVERSE_ACTIONS = {action.name: action.inverse for action in (ROLLBACK, PROMOTE, PROMOTE_BUILD)}


def settle(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    """Warn about project settings that affect the switch. Raises ProviderError."""
    production = production_state.fetch_production(access)
    if call.action == ROLLBACK.name:
        if not production.skew_protection_hours:
            return ResolvedParameters()
        text = (
            f"Pages that are open now go on using {production.live.reference or 'the old server'} for up to "
            f"{production.skew_protection_hours:g} hours (skew protection), "
            f"until a step with “{CUT_OFF_PAGES.name}” ends that."
        )
        return ResolvedParameters(notes=(("warning", text),))
    warnings = []
    if production.stages:
        stage_list = ", ".join(f"{percent:g} %" for percent in production.stages)
        text = (
            f"Releases of this project go through stages ({stage_list}). This step skips them: "
            "everybody gets it at once."
        )
        warnings.append(("warning", text))
    if call.action == PROMOTE_BUILD.name and production.pinned:
        text = (
            f"Production was rolled back to {production.pinned.reference} and holds new releases back. "
            "This step ends that."
        )
        return ResolvedParameters(notes=(*warnings, ("warning", text)))
    if production.auto_assigns is not False:
        return ResolvedParameters(notes=tuple(warnings))
    text = (
        "New releases do not go live automatically now; after this step they do. If your team promotes each release by "
        f"hand, let a step with “{HOLD_RELEASES.name}” follow."
    )
    return ResolvedParameters(notes=(*warnings, ("warning", text)))


def observe(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Observe which deployment production serves and whether a switch is in progress.

    During a rolling release the aliases stay on the old deployment while visitors get the new one, so a rollback to the
    old one is complete only when no rolling release is active.
    """
    production, wanted_id = production_state.fetch_production(access), call.parameters["deployment"]
    readings = dict(production.live.addresses) or {"production": production.live.reference}
    if not production.live.reference and not production.live.addresses:
        return Observation(ObservedState.UNREADABLE, "Vercel does not say which deployment is live.")
    if moving_to := production.live.moving_to:
        readings["moving to"] = moving_to
        return Observation(
            ObservedState.OTHER,
            f"Vercel is moving production to {moving_to} just now.",
            {"live": f"moving to {moving_to}"},
            readings,
            datetime.now(UTC),
            in_progress=moving_to == wanted_id,
        )
    live_id = production.live.reference or f"mixed: {', '.join(sorted(set(production.live.addresses.values())))}"
    state = ObservedState.DESIRED if live_id == wanted_id else ObservedState.OTHER
    summary = f"Production serves {live_id} (according to {production.live.source})."
    if call.action == PROMOTE.name and live_id == wanted_id and production.pinned:
        text = f"Production serves {live_id}, but new releases are blocked: they do not go live automatically."
        return Observation(
            ObservedState.OTHER,
            text,
            {"live": live_id, "pinned": production.pinned.reference},
            readings,
            datetime.now(UTC),
        )
    if call.action == ROLLBACK.name and live_id == wanted_id and (release := rolling_release.fetch_active(access)):
        return _observe_active_rollout(live_id, release, readings)
    is_converging = not production.live.reference and production.is_converging_on(wanted_id)
    return Observation(state, summary, {"live": live_id}, readings, datetime.now(UTC), in_progress=is_converging)


def apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Request the switch. Success means that Vercel accepted it, not that the aliases have moved."""
    project_id, target = (
        client.get_project_segment(access),
        quote_path_segment(call.parameters["deployment"], "a deployment id"),
    )
    if call.action == ROLLBACK.name:
        query = {"description": attempt.reason[:MAX_REASON_LENGTH], **client.get_team_query(access)}
        response = API.mutate(access, attempt, "POST", f"/v1/projects/{project_id}/rollback/{target}", query)
        return outcomes.classify_switch_response(response, API.extract_error_text(access, response), call)
    has_stages, canary_id = _get_rollout_state(access)
    if canary_id == target:
        return rolling_release.complete(access, attempt, target)
    path = f"/v10/projects/{project_id}/promote/{target}"
    response = API.mutate(access, attempt, "POST", path, client.get_team_query(access), body={})
    outcome = outcomes.classify_switch_response(response, API.extract_error_text(access, response), call)
    if not has_stages or response.status != 201:
        return outcome
    text = f"{outcome.message} It begins with the first stage of a rolling release, which the next request skips."
    return retry_later_outcome(text, response, STAGE_START_WAIT_SECONDS)


def inverse(call: ActionCall, baseline: Observation) -> ActionCall | None:
    """Return the call that makes the baseline deployment live again."""
    previous_id = str(baseline.identity.get("live", ""))
    if not previous_id or " " in previous_id or previous_id == call.parameters.get("deployment"):
        return None
    return ActionCall(INVERSE_ACTIONS[call.action], {"deployment": previous_id})


def list_caveats(call: ActionCall) -> Sequence[str]:
    """List what switching production does not revert."""
    caveats = [
        "Environment variables: the deployment keeps those it was built with.",
        "Databases, queues and files: Vercel moves only addresses.",
    ]
    if call.action == ROLLBACK.name:
        caveats.append("New releases: Vercel does not make them live until somebody promotes one.")
        caveats.append("Cron jobs: they are those of the deployment that goes live.")
    else:
        caveats.append("New releases: they go live automatically afterwards, also where that was switched off before.")
    return tuple(caveats)


def _get_rollout_state(access: ConnectionConfig) -> tuple[bool, str]:
    """Return whether the project uses staged releases, and the current canary deployment ID."""
    try:
        if not production_state.fetch_production(access).stages:
            return False, ""
        return True, rolling_release.get_canary_id(rolling_release.fetch_active(access))
    except ProviderError:
        return False, ""  # a rollout started by the promotion is observed later


def _observe_active_rollout(live_id: str, release: Any, readings: dict[str, str]) -> Observation:
    """Build the observation for a rolling release that is replacing the target deployment.

    The canary counts as live, because it is what the rollback reverts regardless of the release's progress.
    """
    canary_id = rolling_release.get_canary_id(release)
    readings["rolling release"] = canary_id or "under way"
    text = f"Production serves {live_id}, but a rolling release to {canary_id or 'another deployment'} is under way."
    return Observation(
        ObservedState.OTHER, text, {"live": canary_id or f"more than {live_id}"}, readings, datetime.now(UTC)
    )


HANDLER = ActionHandler(observe, apply, list_caveats, outcomes.verify_switch, inverse, settle)
