"""Roll back production or promote a deployment. A single Vercel job moves all production aliases."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from rollback_portal.adapters.vercel import (
    client,
    outcomes,
    production_state,
    project_settings,
    rolling_release,
    variable_changes,
)
from rollback_portal.adapters.vercel.actions import DRAIN_RELEASE, HOLD_RELEASES, PROMOTE, PROMOTE_BUILD, ROLLBACK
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
    ProviderError,
    ResolvedParameters,
)
from rollback_portal.sdk.next_actions import Consequence, Effect, NextAction
from rollback_portal.sdk.outcomes import continue_later_outcome
from rollback_portal.sdk.shared.action_handler import ActionHandler, PrerequisiteReadError, read_prerequisite
from rollback_portal.sdk.shared.hosting.actions import build_inverse
from rollback_portal.sdk.shared.hosting.state import RestorePoint
from rollback_portal.sdk.shared.partial_changes import continue_after_change

STAGE_START_WAIT_SECONDS = 2.0
MAX_REASON_LENGTH = 250  # Vercel's limit for the rollback description
SWITCHES = {action.name: action for action in (ROLLBACK, PROMOTE, PROMOTE_BUILD)}
NEXT_ACTIONS = (
    Consequence(NextAction.GIT_DEPLOY, Effect.HELD, "Roll forward to promote the build."),
    Consequence(NextAction.CLI_DEPLOY, Effect.HELD, "A pipeline that runs “vercel promote” does change it."),
    Consequence(NextAction.SECRET_CHANGE, Effect.KEEPS, "Only new deployments get the value."),
    Consequence(NextAction.SCALE_UP, Effect.NOT_APPLICABLE),
)


@dataclass(frozen=True)
class RolloutState:
    """Whether the project uses rolling releases, and the canary deployment of the active one."""

    has_stages: bool = False
    canary_id: str = ""


def resolve_parameters(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    """Warn about project settings that affect the switch. Raises ProviderError."""
    production = production_state.fetch_production(access)
    if call.action == ROLLBACK.name:
        notes = (
            *_warn_about_rollback(production).notes,
            *_warn_about_undo(access, production).notes,
            *variable_changes.list_rollback_notes(access, call.parameters["deployment"]),
        )
        return ResolvedParameters(notes=notes, next_actions=NEXT_ACTIONS)
    return _warn_about_promotion(production, call)


def _warn_about_rollback(production: production_state.ProductionState) -> ResolvedParameters:
    """Warn if skew protection would keep open browser sessions on the deployment that is rolled back."""
    if not production.skew_protection_hours:
        return ResolvedParameters()
    old_deployment = production.live.reference or "the old deployment"
    text = (
        f"Skew protection keeps active sessions on {old_deployment} "
        f"for up to {production.skew_protection_hours:g} hours. Add a “{DRAIN_RELEASE.name}” step to end "
        "that sooner."
    )
    return ResolvedParameters(notes=(("warning", text),))


def _warn_about_undo(access: ConnectionConfig, production: production_state.ProductionState) -> ResolvedParameters:
    """Warn if the rollback ends a rolling release, whose traffic split an undo cannot restore."""
    canary_id = rolling_release.fetch_traffic(access).canary_id if production.stages else ""
    if not canary_id:
        return ResolvedParameters()
    text = f"This step ends the rolling release of {canary_id}. Undo cannot restore the traffic split."
    return ResolvedParameters(notes=(("warning", text),))


def _warn_about_promotion(production: production_state.ProductionState, call: ActionCall) -> ResolvedParameters:
    """Warn that promoting a deployment skips any rolling release stages and turns auto-promotion back on."""
    warnings = []
    if production.stages:
        stage_list = ", ".join(f"{percent:g}%" for percent in production.stages)
        text = (
            f"This project uses rolling releases ({stage_list}). This step skips the stages and sends all "
            "traffic to the deployment immediately."
        )
        warnings.append(("warning", text))
    # Auto-promotion is off either because of an earlier rollback (`pinned`) or by the team's choice.
    if call.action == PROMOTE_BUILD.name and production.pinned:
        text = "Releases have been blocked since the last rollback. This step unblocks them."
        warnings.append(("warning", text))
    elif production.auto_assigns is False:  # None means unknown
        text = (
            "Auto-promotion is off, and this step turns it on. If your team promotes releases manually, add a "
            f"“{HOLD_RELEASES.name}” step afterwards."
        )
        warnings.append(("warning", text))
    return ResolvedParameters(notes=tuple(warnings))


def observe(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Observe which deployment production serves and, for an undo, whether auto-promotion is off again.

    Undoing a rollback turns auto-promotion on. If the team had it off, the rollback's observation records that as
    `RestorePoint.is_held`, which the undo receives in its parameters.
    """
    production = production_state.fetch_production(access)
    observation = _observe_traffic(access, call, production)
    if call.action == ROLLBACK.name and production.manual_promotion:
        restore_point = RestorePoint(is_held=True)
        return replace(observation, readings={**observation.readings, **restore_point.serialize()})
    wants_auto_promotion_off = RestorePoint.load(call.parameters).is_held
    may_auto_promote = production.auto_assigns is not False  # None means unknown
    if wants_auto_promotion_off and may_auto_promote and observation.state is ObservedState.DESIRED:
        summary = f"{observation.summary} Auto-promotion has not been turned off again."
        return replace(observation, state=ObservedState.OTHER, summary=summary, is_partial=True)
    return observation


def _observe_traffic(
    access: ConnectionConfig, call: ActionCall, production: production_state.ProductionState
) -> Observation:
    """Observe whether all production traffic goes to the call's deployment.

    An observation's `identity` is compared with earlier ones to detect outside changes. `readings` are for display.
    """
    live = production.live
    target_id = call.parameters["deployment"]
    if not live.reference and not live.addresses:
        return Observation(ObservedState.UNREADABLE, "Vercel did not report which deployment is live.")
    readings = dict(live.addresses) or {"production": live.reference}  # the deployment ID that each domain serves
    now = datetime.now(UTC)
    if live.moving_to:
        readings["moving to"] = live.moving_to
        summary = f"Vercel is switching production to {live.moving_to}."
        identity = {"live": f"moving to {live.moving_to}"}
        is_moving_to_target = live.moving_to == target_id
        return Observation(ObservedState.OTHER, summary, identity, readings, now, in_progress=is_moving_to_target)

    live_id = live.reference
    domains_disagree = not live_id
    if domains_disagree:
        served_ids = sorted(set(live.addresses.values()))
        live_id = f"mixed: {', '.join(served_ids)}"
    summary = f"Production is serving {live_id} (source: {live.source})."
    if live_id != target_id:
        is_converging = domains_disagree and production.is_converging_on(target_id)
        return Observation(ObservedState.OTHER, summary, {"live": live_id}, readings, now, in_progress=is_converging)

    # The target is live. After a rollback, Vercel blocks new releases (`pinned`), which a promotion must also undo.
    if call.action == PROMOTE.name and production.pinned:
        summary = f"Production is serving {live_id}, but releases are blocked (auto-promotion is off)."
        identity = {"live": live_id, "pinned": production.pinned.reference}
        return Observation(ObservedState.OTHER, summary, identity, readings, now)
    if call.action == ROLLBACK.name:
        # During a rolling release, the domains stay on the old deployment while visitors get the new one. A rollback
        # to the old one is therefore complete only when no rolling release is active.
        release = rolling_release.fetch_active(access)
        if release:
            return _observe_active_rollout(live_id, release, readings)
    return Observation(ObservedState.DESIRED, summary, {"live": live_id}, readings, now)


def apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Request the switch. An undo also turns auto-promotion off again if the team had it off."""
    wants_auto_promotion_off = RestorePoint.load(call.parameters).is_held
    if not wants_auto_promotion_off:
        return _request_switch(access, call, attempt)
    try:
        observation = read_prerequisite(lambda: observe(access, call, attempt))
    except PrerequisiteReadError as error:
        return Outcome(OutcomeKind.NOT_SENT, str(error), retryable=True)
    # A partial observation means that the target is live, but auto-promotion is still on.
    is_target_live = observation.is_partial or observation.state is ObservedState.DESIRED
    if observation.in_progress or is_target_live:  # do not request the switch again
        return project_settings.hold_releases(access, call, attempt)  # turns auto-promotion off
    outcome = _request_switch(access, call, attempt)
    if outcome.kind is not OutcomeKind.SUCCEEDED:
        return outcome
    return continue_after_change(outcome.message, lambda: project_settings.hold_releases(access, call, attempt))


def _request_switch(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Request the switch. Success means that Vercel accepted it, not that the aliases have moved."""
    project_id = client.get_project_segment(access)
    target = quote_path_segment(call.parameters["deployment"], "a deployment ID")
    if call.action == ROLLBACK.name:
        query = {"description": attempt.reason[:MAX_REASON_LENGTH], **client.get_team_query(access)}
        response = API.mutate(access, attempt, "POST", f"/v1/projects/{project_id}/rollback/{target}", query)
        return outcomes.classify_switch_response(response, API.extract_error_text(access, response), call)

    # Any other action is a promotion. With rolling releases, that takes two requests: start it, then complete it.
    rollout = _fetch_rollout_state(access)
    if rollout.canary_id == target:  # the target is already being rolled out
        return rolling_release.complete(access, attempt, target)
    path = f"/v10/projects/{project_id}/promote/{target}"
    response = API.mutate(access, attempt, "POST", path, client.get_team_query(access), body={})
    outcome = outcomes.classify_switch_response(response, API.extract_error_text(access, response), call)
    started_rolling_release = rollout.has_stages and response.status == 201  # a 202 would mean that it is only queued
    if not started_rolling_release:
        return outcome
    text = f"{outcome.message} This starts a rolling release, which the next attempt completes."
    return continue_later_outcome(text, response, STAGE_START_WAIT_SECONDS)


def inverse(call: ActionCall, baseline: Observation) -> ActionCall | None:
    """Return the call that makes the baseline deployment live again."""
    # A value with a space ("moving to …", "mixed: …") describes a state and is not a deployment ID.
    if " " in baseline.identity.get("live", ""):
        return None
    return build_inverse(SWITCHES[call.action], call, baseline)


def list_lasting_effects(call: ActionCall) -> Sequence[str]:
    caveats = [
        "The deployment keeps the environment variables it was built with. The next build uses the project's.",
        "Databases, queues and files are not affected. Vercel only reassigns domains.",
    ]
    if call.action == ROLLBACK.name:
        caveats.append("New releases do not go live until a deployment is promoted.")
        caveats.append("Cron jobs revert to those of the restored deployment.")
    elif not RestorePoint.load(call.parameters).is_held:
        caveats.append("Auto-promotion is turned on, even if it was off before.")
    return tuple(caveats)


def _fetch_rollout_state(access: ConnectionConfig) -> RolloutState:
    """Return the project's rolling release state. If it cannot be read, assume that there are no stages."""
    try:
        if not production_state.fetch_production(access).stages:
            return RolloutState()
        release = rolling_release.fetch_active(access)
        return RolloutState(has_stages=True, canary_id=rolling_release.get_canary_id(release))
    except ProviderError:
        return RolloutState()  # if the promotion does start a rolling release, a later observation will show it


def _observe_active_rollout(live_id: str, release: object, readings: dict[str, str]) -> Observation:
    """Report that a rollback is incomplete, because a rolling release still sends traffic to a canary deployment."""
    canary_id = rolling_release.get_canary_id(release)
    readings["rolling release"] = canary_id or "in progress"
    canary_label = canary_id or "another deployment"
    text = f"Production is serving {live_id}, but a rolling release to {canary_label} is in progress."
    # Report the canary as the live deployment, because it is the one that the rollback takes out of service.
    unknown_canary = f"more than {live_id}"  # a placeholder that cannot be mistaken for `live_id`
    identity = {"live": canary_id or unknown_canary}
    return Observation(ObservedState.OTHER, text, identity, readings, datetime.now(UTC))


HANDLER = ActionHandler(observe, apply, outcomes.verify_switch, resolve_parameters, inverse, list_lasting_effects)
