"""Groups the steps of a run by outcome: applied, not applied, unknown or in flight."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple

from apps.providers import registry
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.rollbacks.planning.plan_types import PlanDocument, StepSpec, load_plan
from apps.rollbacks.states import (
    APPLIED_STATES,
    OPEN_ATTEMPT_STATES,
    POSSIBLY_APPLIED_STATES,
    STEP_IN_PROGRESS_STATES,
    AttemptState,
    StepState,
)
from rollback_portal.text import pluralise


@dataclass(frozen=True)
class InFlightRequest:
    """A request whose outcome is not yet known. `until` is its deadline, or None while it is being reconciled."""

    position: int
    until: datetime | None


class OutcomeFact(NamedTuple):
    """An outcome and the steps that have it, such as "skipped" and "steps 1, 3–5"."""

    label: str
    steps: str
    deadline: datetime | None = None


@dataclass(frozen=True)
class OutcomeSummary:
    """The positions of a plan's steps, grouped by outcome. Every step is in exactly one group.

    `unverified` is the subset of `applied` that was accepted by the provider but has not been verified.
    """

    applied: Sequence[int]
    partially_applied: Sequence[int]
    unclear: Sequence[int]
    in_flight: Sequence[InFlightRequest]
    skipped: Sequence[int]
    undo_unverified: Sequence[int]
    undone: Sequence[int]
    not_applied: Sequence[int]
    unverified: Sequence[int] = ()

    @property
    def facts(self) -> list[OutcomeFact]:
        """The step numbers grouped by outcome, such as "completed" or "skipped", for a one-line summary."""
        running_facts = []
        reconciling = []
        for request in self.in_flight:
            deadline = request.until  # set only while the request is being sent
            if deadline:
                running_facts.append(OutcomeFact("still running", format_steps([request.position]), deadline))
            else:  # the portal is checking with the provider whether the request took effect
                reconciling.append(request.position)

        groups = (
            ("sent, not yet verified", self.unverified),
            ("partially completed", self.partially_applied),
            ("outcome unknown", self.unclear),
            ("checking outcome", reconciling),
            ("skipped", self.skipped),
            ("undo requested, not yet verified", self.undo_unverified),
            ("undone", self.undone),
            ("not completed", self.not_applied),
        )
        group_facts = [OutcomeFact(label, format_steps(positions)) for label, positions in groups if positions]
        verified = [position for position in self.applied if position not in self.unverified]
        completed_fact = OutcomeFact("completed", format_steps(verified) if verified else "none")
        return [completed_fact, *group_facts, *running_facts]


GROUPS = ("applied", "partially_applied", "unclear", "skipped", "undo_unverified", "undone", "not_applied")


def summarise_outcomes(steps: Iterable[Step]) -> OutcomeSummary:
    """Group a run's steps by outcome. Runs no queries if the attempts are prefetched."""
    positions_by_group: dict[str, list[int]] = {name: [] for name in GROUPS}
    in_flight = []
    unverified = []
    for step in steps:
        attempts = [attempt for attempt in step.attempts.all() if attempt.kind == "apply"]
        open_attempts = [attempt for attempt in attempts if attempt.state in OPEN_ATTEMPT_STATES]
        if open_attempts:
            in_flight.append(InFlightRequest(step.position, _get_deadline(open_attempts[0])))
            continue
        group = _classify_step(step, attempts)
        positions_by_group[group].append(step.position)
        if group == "applied" and step.state != StepState.SUCCEEDED:  # a step succeeds once its change is verified
            unverified.append(step.position)
    return OutcomeSummary(in_flight=in_flight, unverified=unverified, **positions_by_group)


def format_ranges(positions: Sequence[int]) -> str:
    """Format positions compactly, with three or more consecutive ones as a range: "1, 3–5"."""
    sequences: list[list[int]] = []
    for position in positions:
        continues_sequence = bool(sequences) and sequences[-1][-1] == position - 1
        if continues_sequence:
            sequences[-1].append(position)
        else:
            sequences.append([position])

    labels = []
    for sequence in sequences:
        if len(sequence) >= 3:
            labels.append(f"{sequence[0]}–{sequence[-1]}")
        else:
            labels.extend(str(position) for position in sequence)
    return ", ".join(labels)


def format_steps(positions: Sequence[int]) -> str:
    """Format positions with their noun: "step 2" or "steps 1, 3–5"."""
    return f"{pluralise(len(positions), 'step')} {format_ranges(positions)}"


def _get_deadline(attempt: Attempt) -> datetime | None:
    return attempt.send_before if attempt.state == AttemptState.IN_FLIGHT else None


def _classify_step(step: Step, apply_attempts: Sequence[Attempt]) -> str:
    """Return the outcome of a step with no request in flight."""
    if step.state == StepState.SKIPPED:
        return "skipped"
    if step.compensated:
        return "undone"
    undo_attempts = [attempt for attempt in step.attempts.all() if attempt.kind == "compensate"]
    if any(attempt.state in POSSIBLY_APPLIED_STATES for attempt in undo_attempts):
        return "undo_unverified"
    if step.state == StepState.SUCCEEDED or step.applied_at:
        return "applied"

    # A step may change several parts, such as feature flags, and each part has its own attempts.
    applied_parts = {attempt.part for attempt in apply_attempts if attempt.state in APPLIED_STATES}
    # CONFLICT is the state of an attempt whose outcome could not be determined.
    parts_with_unknown_outcome = {attempt.part for attempt in apply_attempts if attempt.state == AttemptState.CONFLICT}
    if any(part not in applied_parts for part in parts_with_unknown_outcome):
        return "unclear"
    if applied_parts or any(attempt.is_partial for attempt in apply_attempts):
        return "partially_applied"
    return "not_applied"


NOT_APPLIED_STATES = frozenset({AttemptState.NOT_SENT, AttemptState.REJECTED, AttemptState.RECONCILED_NOT_APPLIED})


def describe_uninterruptible_step(step: Step, spec: StepSpec) -> str:
    """Return a notice if the step is running at its provider and cannot be interrupted, otherwise "".

    The step's attempts should be prefetched.
    """
    if spec.get("interruptible", True) or step.state not in STEP_IN_PROGRESS_STATES:
        return ""
    may_be_applied = any(attempt.state not in NOT_APPLIED_STATES for attempt in step.attempts.all())
    has_reached_provider = step.state == StepState.VERIFYING or may_be_applied
    if not has_reached_provider:
        return ""
    provider_name = registry.get_provider(spec["provider"]).name
    return (
        f"This step is running at {provider_name} and cannot be interrupted. A pause or cancellation takes effect "
        "after it finishes."
    )


def get_uninterruptible_notice(steps: Iterable[Step], plan: PlanDocument) -> str:
    """Return a sentence naming the step that cannot be interrupted now, or ""."""
    specs = {spec["position"]: spec for spec in plan["steps"]}
    for step in steps:
        if notice := describe_uninterruptible_step(step, specs[step.position]):
            return f"Step {step.position}: {notice}"
    return ""


def load_uninterruptible_notice(rollback: Rollback) -> str:
    """Load the run's plan and steps, then call `get_uninterruptible_notice`. Three queries."""
    return get_uninterruptible_notice(rollback.steps.prefetch_related("attempts"), load_plan(rollback))


ATTEMPT_DISPLAY_STATES: dict[str, str] = {
    AttemptState.REJECTED: "failed",
    AttemptState.NOT_SENT: "failed",
    AttemptState.RECONCILED_NOT_APPLIED: "failed",
    AttemptState.IN_FLIGHT: "running",
}


def list_part_results(step: Step, spec: StepSpec) -> list[dict[str, str]]:
    """Return a result line for each part of a multi-part step, such as each feature flag that it changes.

    Return nothing if the step has a single part or has sent no request. The step's attempts should be prefetched.
    """
    parts = [part for part in spec.get("parts", []) if part]
    latest_attempts = _get_latest_attempts_by_part(step)
    if len(parts) < 2 or not latest_attempts:
        return []
    return [_build_part_result(part, latest_attempts.get(part)) for part in parts]


def _get_latest_attempts_by_part(step: Step) -> dict[str, Attempt]:
    apply_attempts = [attempt for attempt in step.attempts.all() if attempt.kind == "apply"]
    oldest_first = sorted(apply_attempts, key=lambda attempt: (attempt.intended_at, attempt.number))
    return {attempt.part: attempt for attempt in oldest_first}  # later attempts overwrite earlier ones


def _build_part_result(part: str, attempt: Attempt | None) -> dict[str, str]:
    """Return the display state, label ("fact") and text for one target of a step, such as a feature flag."""
    if attempt is None:
        return {"state": "pending", "fact": part, "text": "no request sent"}
    if attempt.state in APPLIED_STATES:
        return {"state": "passed", "fact": part, "text": attempt.reconciliation_message or attempt.message}
    return {"state": ATTEMPT_DISPLAY_STATES.get(attempt.state, "unknown"), "fact": part, "text": attempt.message}
