"""Derives the time limits of a step and its undo from the host's configured rollout time."""

from __future__ import annotations

from apps.playbooks.file_format import MAX_STEP_SECONDS
from apps.rollbacks.models import Finding
from apps.rollbacks.planning.plan_types import StepSpec
from rollback_portal.sdk.contract import Action, ResolvedParameters
from rollback_portal.sdk.durations import format_duration


def get_timeout_seconds(action: Action, rollout_seconds: float) -> float:
    """Return the action's own time limit plus the rollout time, up to the maximum for any step."""
    return min(action.timeout_seconds + rollout_seconds, MAX_STEP_SECONDS)


def get_undo_timeout_seconds(spec: StepSpec, undo_action: Action) -> float:
    """Return the time limit of a step's undo. Switching traffic back gets at least as long as the step itself."""
    timeout_seconds = get_timeout_seconds(undo_action, spec.get("rollout_seconds", 0))
    if undo_action.serves_traffic:
        return max(timeout_seconds, spec["gives_up_seconds"])
    return timeout_seconds


def add_rollout_time(
    spec: StepSpec, action: Action, resolved: ResolvedParameters, *, has_explicit_timeout: bool
) -> list[Finding]:
    """Add the host's rollout time to a step's timings, and return a note for approvers about the delay."""
    # The timeout ("gives_up_seconds") allows for the longest rollout. The estimate uses only the expected rollout time.
    max_rollout_seconds = resolved.extra_timeout_seconds
    spec["rollout_seconds"] = max_rollout_seconds  # stored for the timeout of the step's undo
    if not has_explicit_timeout:
        spec["gives_up_seconds"] = get_timeout_seconds(action, max_rollout_seconds)
    if not resolved.rollout_seconds:  # no delay is expected
        return []

    expected_seconds = action.usual_seconds + resolved.rollout_seconds
    spec["usual_seconds"] = max(spec["usual_seconds"], expected_seconds)
    timeout = format_duration(spec["gives_up_seconds"])
    summary = f"Step {spec['position']}: The host's rollout settings add {format_duration(resolved.rollout_seconds)}"
    if spec["gives_up_seconds"] >= expected_seconds:
        return [{"level": "ok", "code": "rollout_time", "text": f"{summary}. The step times out after {timeout}."}]
    advice = "Raise or remove its timeout in the playbook." if has_explicit_timeout else "Shorten the rollout."
    text = f"{summary}, so the step may time out after {timeout} while the rollout continues. {advice}"
    return [{"level": "warning", "code": "rollout_time", "text": text}]
