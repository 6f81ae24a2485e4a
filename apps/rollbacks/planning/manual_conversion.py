"""Converts unavailable steps to manual steps.

A converted action keeps its role, connection, parameters, risk and losses, so that the same approval rules and freezes
apply. It is a manual step, so the engine sends nothing and claims no verification.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

from apps.playbooks.definition import DEFAULT_MANUAL_SECONDS, OnFailure
from apps.rollbacks.models import Finding
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.planning.availability import UnavailableStep, call_adapter
from apps.rollbacks.planning.formatting import describe_step
from apps.rollbacks.planning.manual_instructions import (
    Instructions,
    build_action_instructions,
    build_check_instructions,
)
from apps.rollbacks.planning.plan_types import StepSpec
from apps.rollbacks.planning.provider_state import PartReading
from apps.rollbacks.states import StepKind
from rollback_portal.sdk.aliases import match_keys
from rollback_portal.sdk.contract import Risk

MANUAL_FINDING_CODE = "step_unavailable"


def convert_steps(
    steps: Sequence[StepSpec], readings: Sequence[PartReading], unavailable: Mapping[int, UnavailableStep]
) -> list[Finding]:
    """Make the unavailable steps manual, and adapt the later ones. Return a warning for each converted step.

    Call `add_action_instructions` once the providers have resolved the parameters.
    """
    for spec in steps:
        unavailable_step = unavailable.get(spec["position"])
        if spec["kind"] == StepKind.CHECK and unavailable_step:
            _convert_check(spec, unavailable_step)
        elif spec["kind"] == StepKind.ACTION:
            dependency_reason = _adapt_to_manual_steps(spec, readings)
            if reason := unavailable_step.reason if unavailable_step else dependency_reason:
                _make_manual(spec, reason)
                spec["interruptible"] = True
                if PlannedStep(spec).action.inverse:
                    spec["undo"] = "Manually. The run does not undo a manual step."
    return [
        {
            "level": "warning",
            "code": MANUAL_FINDING_CODE,
            "text": f"Step {spec['position']} ({spec['name']}) must be done manually. {spec['unavailable_reason']}",
        }
        for spec in steps
        if "unavailable_reason" in spec
    ]


def add_action_instructions(steps: Sequence[StepSpec], readings: Sequence[PartReading]) -> None:
    """Write the instructions of the converted actions. They cover every part, even one that is available."""
    for spec in steps:
        parts = [reading for reading in readings if reading.spec is spec]
        if spec["kind"] != StepKind.MANUAL or not parts:
            continue
        _set_instructions(spec, build_action_instructions(PlannedStep(spec), parts[0].access))
        for preview in spec["airlock"].values():
            preview["safety_copy"] += " This step is manual, so the portal neither takes nor checks a copy in it."


def find_manual_safeguard(steps: Sequence[StepSpec]) -> StepSpec | None:
    """Return a converted check or safety copy after which the portal makes its first change, or a major one."""
    safeguard = None
    is_first_change = True
    for step in map(PlannedStep, steps):
        spec = step.spec
        if spec.get("replaces_check") or (step.is_manual_action and step.action.keeps_copy):
            safeguard = spec
        elif step.mutating_connection_id and "turns_off" not in spec:
            is_major = spec["changes_release"] or spec["risk"] == Risk.DESTRUCTIVE or "losses" in spec
            if safeguard and step.kind == StepKind.ACTION and (is_first_change or is_major):
                return safeguard
            is_first_change = False
    return None


def find_blocking_manual_step(steps: Sequence[StepSpec]) -> StepSpec | None:
    """Return the first converted step, unless the run completes all its changes and cleanup before it."""
    for index, spec in enumerate(steps):
        if "unavailable_reason" in spec and any(
            PlannedStep(later).mutating_connection_id or "turns_off" in later for later in steps[index:]
        ):
            return spec
    return None


def _make_manual(spec: StepSpec, reason: str) -> None:
    spec["kind"] = StepKind.MANUAL
    spec["unavailable_reason"] = reason
    spec["evidence"] = True
    spec.setdefault("instructions", "")  # a dry run lists the step even if planning ends early
    spec["usual_seconds"] = max(spec["usual_seconds"], DEFAULT_MANUAL_SECONDS)
    spec["gives_up_seconds"] = 0
    spec.pop("runner", None)
    if spec["on_failure"] == OnFailure.CONTINUE:
        spec["on_failure"] = str(OnFailure.HALT)


def _adapt_to_manual_steps(spec: StepSpec, readings: Sequence[PartReading]) -> str:
    """Adapt an action to the earlier manual steps on its connection. Return why it must be manual too, or ""."""
    earlier = [
        reading
        for reading in readings
        if reading.spec["kind"] == StepKind.MANUAL and reading.spec["connection"] == spec["connection"]
    ]
    parts = [reading for reading in readings if reading.spec is spec]
    reason = ""
    for manual in earlier:
        if spec["risk"] == Risk.DESTRUCTIVE and PlannedStep(manual.spec).action.keeps_copy:
            manual.spec.setdefault("required_by", spec["position"])
        for part in parts:
            call = call_adapter(part.provider, partial(part.provider.adapt_to_manual_step, part.call, manual.call))
            if call is None:
                reason = f"It needs the result of step {manual.spec['position']}, which is manual."
            elif match_keys(call.parameters, part.call.parameters) != part.call.parameters:  # ignoring aliases
                manual.spec.setdefault("required_by", spec["position"])
                part.call = replace(part.call, parameters=call.parameters)
                spec["parameters"] = dict(call.parameters)
    return reason


def _convert_check(spec: StepSpec, unavailable_step: UnavailableStep) -> None:
    planned_step = PlannedStep(spec)
    spec["expect"] = describe_step(spec)
    spec["replaces_check"] = True
    _set_instructions(spec, build_check_instructions(planned_step, unavailable_step.access))
    _make_manual(spec, unavailable_step.reason)
    if planned_step.compares_row_counts:
        spec["unavailable_reason"] += " Note the row counts before the run starts."
    del spec["check"], spec["role"], spec["provider"], spec["connection"]
    spec.pop("holds_seconds", None)


def _set_instructions(spec: StepSpec, instructions: Instructions) -> None:
    spec["instructions"] = instructions.markdown
    if instructions.url:
        spec["url"] = instructions.url
