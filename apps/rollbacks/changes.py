"""What a run changed, derived from step and attempt state. Steps must have their attempts prefetched."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from django.db.models import TextChoices

from apps.playbooks.definition.playbook import MESSAGE_ROLES
from apps.providers import registry
from apps.rollbacks.models import Step
from apps.rollbacks.planning.plan_types import PlanDocument, StepSpec
from apps.rollbacks.states import APPLIED_STATES, POSSIBLY_APPLIED_STATES, AttemptState, StepState

CHANGING_KINDS = ("action", "human")


class Effect(TextChoices):
    """The effect of a step on the systems it targets, in display order."""

    CHANGED = "changed", "Changed, left in place"
    PARTIAL = "partial", "Partially changed, left in place"
    MANUAL = "manual", "Marked as done, not verified"
    UNKNOWN = "unknown", "Outcome unknown"
    UNDONE = "undone", "Changed, then reverted"
    UNCHANGED = "unchanged", "Not changed"


@dataclass(frozen=True)
class Change:
    """The effect of a step. `parts` are the items it changed, such as flag names."""

    position: int
    name: str
    effect: Effect
    parts: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"{self.name} ({', '.join(self.parts)})" if self.parts else self.name


def get_changes(steps: Sequence[Step], plan: PlanDocument) -> list[Change]:
    """Return the effect of every step except checks, approval gates and messages."""
    planned = {entry["position"]: entry for entry in plan["steps"]}
    changes = {
        step.position: get_step_change(step, planned[step.position])
        for step in steps
        if step.kind in CHANGING_KINDS and step.role not in MESSAGE_ROLES
    }

    # A toggle that the run switched on and off again, such as a maintenance page, leaves nothing behind.
    for step in steps:
        toggle = planned[step.position].get("turns_off")
        if not toggle or step.state != StepState.SUCCEEDED:
            continue
        for change in list(changes.values()):
            turned_it_on = change.position < step.position and planned[change.position].get("turns_on") == toggle
            if turned_it_on and change.effect != Effect.UNCHANGED:
                # Report the pair as one reverted change, without the step that turned the toggle off.
                changes[change.position] = Change(change.position, change.name, Effect.UNDONE, change.parts)
                changes.pop(step.position, None)
    return list(changes.values())


def group_by_effect(changes: Sequence[Change]) -> list[tuple[Effect, list[Change]]]:
    """Return the non-empty groups in display order."""
    groups = [(effect, [change for change in changes if change.effect == effect]) for effect in Effect]
    return [(effect, group) for effect, group in groups if group]


def summarize(changes: Sequence[Change]) -> str:
    """Return a sentence per effect that may outlast the run, or an empty string if there is none."""
    sentences = []
    for effect, group in group_by_effect(changes):
        if effect not in {Effect.UNDONE, Effect.UNCHANGED}:
            names = "; ".join(str(change) for change in group)
            sentences.append(f"{effect.label}: {names}.")
    return " ".join(sentences)


def describe_failure(steps: Sequence[Step], changes: Sequence[Change]) -> str:
    """Describe the action that failed a run after earlier changes; return an empty string in any other case.

    A provider's message covers one request and often says that nothing changed, so it cannot summarize such a run.
    """
    # A failed step counts as finished if the run may continue past it.
    failed = next((step for step in steps if step.state == StepState.FAILED and not step.is_finished), None)
    if failed is None or failed.kind != "action":
        return ""
    own_changes = [change for change in changes if change.position == failed.position]
    other_changes = [change for change in changes if change.position != failed.position]
    is_partly_applied = any(change.effect == Effect.PARTIAL for change in own_changes)
    has_other_changes = any(change.effect != Effect.UNCHANGED for change in other_changes)
    if not is_partly_applied and not has_other_changes:
        return ""

    description = f"Step {failed.position} failed: {failed.name}."
    attempts = [attempt for attempt in failed.attempts.all() if attempt.kind == "apply"]
    last = max(attempts, key=lambda attempt: attempt.intended_at, default=None)
    if last is None or last.state != AttemptState.REJECTED:
        return description
    status = f" (HTTP {last.status})" if last.status else ""
    return f"{description} {registry.get_provider(failed.provider).name} rejected the request{status}."


def has_run(step: Step) -> bool:
    """Return whether a step sent a request or, for other kinds than actions, was started."""
    return bool(step.attempts.all()) if step.kind == "action" else step.started_at is not None


def is_marked_done(step: Step) -> bool:
    """Return whether an action succeeded only because operators marked it as done, without verification."""
    is_verified = "serving" in step.indicators and step.indicators["serving"]["state"] == "done"
    return step.kind == "action" and step.state == StepState.SUCCEEDED and not is_verified


def get_step_change(step: Step, planned: StepSpec) -> Change:
    """Derive what a step has changed from its state and its attempts, which are its requests to the provider.

    A part is one item that the step changes, such as a flag. To compensate a step is to undo it.
    """
    if step.kind == "human":
        return Change(step.position, step.name, _manual_effect(step))
    attempts = [attempt for attempt in step.attempts.all() if attempt.kind == "apply"]
    applied_parts = {attempt.part for attempt in attempts if attempt.state in APPLIED_STATES}
    possibly_applied_parts = {attempt.part for attempt in attempts if attempt.state in POSSIBLY_APPLIED_STATES}
    ambiguous_parts = possibly_applied_parts - applied_parts
    was_fully_accepted = bool(applied_parts) and step.applied_at is not None
    undo_sent = any(
        attempt.kind == "compensate" and attempt.state in POSSIBLY_APPLIED_STATES for attempt in step.attempts.all()
    )

    if step.compensated:
        effect = Effect.UNKNOWN if ambiguous_parts else Effect.UNDONE
    elif undo_sent:  # but not verified
        effect = Effect.UNKNOWN
    elif is_marked_done(step):  # by an operator, without verification
        effect = Effect.MANUAL
    elif step.state == StepState.SUCCEEDED:
        effect = Effect.UNCHANGED if not attempts and _was_already_in_place(step, planned) else Effect.CHANGED
    elif ambiguous_parts or was_fully_accepted:  # even if every request was accepted, verification did not pass
        effect = Effect.UNKNOWN
    elif applied_parts or any(attempt.is_partial for attempt in attempts):
        effect = Effect.PARTIAL
    else:
        effect = Effect.UNCHANGED

    named_parts = sorted(part for part in applied_parts | ambiguous_parts if part)
    return Change(step.position, step.name, effect, tuple(named_parts))


def _was_already_in_place(step: Step, planned: StepSpec) -> bool:
    """Return True if every planned part was in its target state before the step ran."""
    satisfied_parts = step.baseline.get("already", [])
    return all(part in satisfied_parts for part in planned["parts"])


def _manual_effect(step: Step) -> Effect:
    if step.state == StepState.SUCCEEDED:
        return Effect.MANUAL
    # Once the instructions were shown, someone may have followed them without reporting back.
    return Effect.UNKNOWN if has_run(step) and step.state != StepState.SKIPPED else Effect.UNCHANGED
