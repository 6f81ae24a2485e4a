"""PostHog feature flags: looked up by key and toggled by numeric id, one flag per request.

Source: PostHog/terraform-provider-posthog, internal/httpclient/feature_flags.go.
"""

from __future__ import annotations

from rollback_portal.adapters.posthog import dependencies
from rollback_portal.adapters.posthog.client import API, paginate, project_path
from rollback_portal.sdk.capabilities.choices import Choice
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Parameter,
    ProviderError,
    ResolvedParameters,
    ResourceKind,
    Reversibility,
    Risk,
)
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import (
    UNKNOWN_EFFECT_MESSAGE,
    ambiguous_outcome,
    classify_error_response,
    dig,
    rejected_outcome,
    sanitise_text,
)
from rollback_portal.text import join_names

FLAGS_OFF = Action(
    name="flags_off",
    title="Turn off feature flags",
    parameters=(
        Parameter(
            "flags", "Flags", kind="list", help="Flag keys. An empty list changes nothing.", resource=ResourceKind.FLAG
        ),
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Turn the flags back on.",
    usual_seconds=2,
    timeout_seconds=30,
    settle_seconds=1,
    parts_of="flags",
    inverse="flags_on",
    reversibility=Reversibility.AUTOMATIC,
    manual_instructions="In PostHog: Feature flags. Turn off {flags}.",
)
FLAGS_ON = Action(
    name="flags_on",
    title="Turn on feature flags",
    parameters=FLAGS_OFF.parameters,
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Turn the flags back off.",
    usual_seconds=2,
    timeout_seconds=30,
    settle_seconds=1,
    parts_of="flags",
    inverse="flags_off",
    reversibility=Reversibility.AUTOMATIC,
    manual_instructions="In PostHog: Feature flags. Turn on {flags}.",
)
TOGGLE_ACTIONS = (FLAGS_OFF.name, FLAGS_ON.name)


def observe_flags(access: ConnectionConfig, call: ActionCall) -> Observation:
    """Observe whether all named flags are in the action's target state. Raises ProviderError."""
    flag_keys = _get_flag_keys(call)
    if not flag_keys:
        return Observation(ObservedState.DESIRED, "No flags specified. Nothing to change.")
    flags_by_key = _fetch_flags_by_key(access)
    states = {}
    for flag_key in flag_keys:
        is_on = dig(_require_flag(flags_by_key, flag_key), "active")
        if not isinstance(is_on, bool):
            message = f"PostHog did not return the state of flag {sanitise_text(flag_key)}."
            return Observation(ObservedState.UNREADABLE, message)
        states[flag_key] = is_on

    target_state = _get_target_state(call)
    all_match = all(is_on == target_state for is_on in states.values())
    summary = "; ".join(f"{flag_key} is {'on' if is_on else 'off'}" for flag_key, is_on in states.items())
    return Observation(ObservedState.DESIRED if all_match else ObservedState.OTHER, f"In PostHog: {summary}.", states)


def resolve_order(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    """Order the step's flags as PostHog requires, and warn about others that block them. Raises ProviderError."""
    step_keys = list(dict.fromkeys(call.parameters.get("flags") or ()))
    flags_by_key = _fetch_flags_by_key(access)
    turns_on = _get_target_state(call)
    predecessors = dependencies.get_predecessors(flags_by_key, turns_on=turns_on)
    pending_keys = {key for key, flag in flags_by_key.items() if dig(flag, "active") is not turns_on}
    omitted_keys = pending_keys.difference(step_keys)

    notes = []
    for flag_key in _get_flag_keys(call):
        blockers = [key for key in dependencies.list_in_order([flag_key], predecessors) if key in omitted_keys]
        if blockers and flag_key in pending_keys:
            reason = (
                "on, because it depends on inactive flags" if turns_on else "off, because active flags depend on it"
            )
            message = (
                f"PostHog will refuse to turn {sanitise_text(flag_key)} {reason}: "
                f"{join_names(map(sanitise_text, blockers))}. Add them, unless an earlier step changes them."
            )
            notes.append(("warning", message))  # not a refusal, because the adapter cannot see the earlier steps
    ordered_keys = [key for key in dependencies.list_in_order(step_keys, predecessors) if key in step_keys]
    return ResolvedParameters({"flags": ordered_keys} if ordered_keys != step_keys else {}, notes=notes)


def list_flags(access: ConnectionConfig) -> list[Choice]:
    return [
        Choice(key, detail=dig(flag, "name") or "", is_on=dig(flag, "active"))
        for key, flag in _fetch_flags_by_key(access).items()
    ]


def toggle_flag(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Turn the call's single flag on or off. Raises ProviderError only before the write is sent."""
    flag_keys = _get_flag_keys(call)
    if not flag_keys:
        message = "No flags specified. Nothing was sent."
        return Outcome(OutcomeKind.SUCCEEDED, message)
    if len(flag_keys) > 1:
        return rejected_outcome("Only one flag can be changed per request. Nothing was sent.", needs_operator=True)

    flag_key = flag_keys[0]
    flag = _require_flag(_fetch_flags_by_key(access), flag_key)
    flag_id = dig(flag, "id")
    if not isinstance(flag_id, int):
        return rejected_outcome(f"PostHog did not return the ID of flag {sanitise_text(flag_key)}. Nothing was sent.")

    target_state = _get_target_state(call)
    path = f"{project_path(access)}/feature_flags/{flag_id}/"
    response = API.mutate(access, attempt, "PATCH", path, body={"active": target_state})
    return _classify_response(response, API.extract_error_text(access, response), flag_key, target_state)


def inverse_of(call: ActionCall, baseline: Observation) -> ActionCall | None:
    """Return the call that undoes `call`, or None if it changed no flag. `baseline` was observed before the call."""
    turns_on = _get_target_state(call)
    opposite_state = not turns_on
    previous_states = baseline.identity  # whether each flag was on, by key
    changed_keys = [key for key in reversed(_get_flag_keys(call)) if previous_states.get(key) is opposite_state]
    inverse_action = FLAGS_OFF.name if turns_on else FLAGS_ON.name
    return ActionCall(inverse_action, {"flags": changed_keys}) if changed_keys else None


def _classify_response(response: Response, error_text: str, flag_key: str, target_state: bool) -> Outcome:
    state_label = "on" if target_state else "off"
    if not response.ok:
        return classify_error_response(response, f"turn {sanitise_text(flag_key)} {state_label}", error_text)
    body = response.json()
    if dig(body, "key") != flag_key or dig(body, "active") is not target_state:
        return ambiguous_outcome(
            (
                f"PostHog returned {response.status}, but the response does not show "
                f"{sanitise_text(flag_key)} as {state_label}. {UNKNOWN_EFFECT_MESSAGE}"
            ),
            response,
        )
    return Outcome(
        OutcomeKind.SUCCEEDED, f"Turned {state_label} {sanitise_text(flag_key)} in PostHog.", status=response.status
    )


def _fetch_flags_by_key(access: ConnectionConfig) -> dict[str, object]:
    """Return all flags that are not deleted, indexed by key."""
    flags = paginate(access, f"{project_path(access)}/feature_flags/", {}, "The feature flag list")
    return {str(dig(flag_record, "key")): flag_record for flag_record in flags if not dig(flag_record, "deleted")}


def _require_flag(flags_by_key: dict[str, object], flag_key: str) -> object:
    if flag_key not in flags_by_key:
        raise ProviderError(
            f"Feature flag {sanitise_text(flag_key)} not found in this PostHog project. Check the flag keys."
        )
    return flags_by_key[flag_key]


def _get_target_state(call: ActionCall) -> bool:
    return call.action == FLAGS_ON.name


def _get_flag_keys(call: ActionCall) -> list[str]:
    return [call.part] if call.part else list(dict.fromkeys(call.parameters.get("flags") or ()))
