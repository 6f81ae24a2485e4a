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
            is_toggle = change.position < step.position and planned[change.position].get("turns_on") == toggle
            if is_toggle and change.effect != Effect.UNCHANGED:
                changes[change.position] = Change(change.position, change.name, Effect.UNDONE, change.parts)
                changes.pop(step.position, None)
    return list(changes.values())


def group_by_effect(changes: Sequence[Change]) -> list[tuple[Effect, list[Change]]]:
    """Return the non-empty groups in display order."""
    groups = [(effect, [change for change in changes if change.effect == effect]) for effect in Effect]
    return [(effect, group) for effect, group in groups if group]


def summarize(changes: Sequence[Change]) -> str:
    """Return a sentence per effect that may outlast the run, or an empty string if there is none."""
    return " ".join(
        f"{effect.label}: {'; '.join(map(str, group))}."
        for effect, group in group_by_effect(changes)
        if effect not in {Effect.UNDONE, Effect.UNCHANGED}
    )


def describe_failure(steps: Sequence[Step], changes: Sequence[Change]) -> str:
    """Describe the action that failed a run after earlier changes; return an empty string in any other case.

    A provider's message covers one request and often says that nothing changed, so it cannot summarize such a run.
    """
    failed = next((step for step in steps if step.state == StepState.FAILED and not step.is_finished), None)
    if failed is None or failed.kind != "action":
        return ""
    has_changes = any(
        change.effect == Effect.PARTIAL if change.position == failed.position else change.effect != Effect.UNCHANGED
        for change in changes
    )
    if not has_changes:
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
    """Derive a step's effect from its state and attempts."""
    if step.kind == "human":
        return Change(step.position, step.name, _manual_effect(step))
    attempts = [attempt for attempt in step.attempts.all() if attempt.kind == "apply"]
    applied = {attempt.part for attempt in attempts if attempt.state in APPLIED_STATES}
    ambiguous = {attempt.part for attempt in attempts if attempt.state in POSSIBLY_APPLIED_STATES} - applied
    undo_sent = any(
        attempt.kind == "compensate" and attempt.state in POSSIBLY_APPLIED_STATES for attempt in step.attempts.all()
    )
    if step.compensated:
        effect = Effect.UNKNOWN if ambiguous else Effect.UNDONE
    elif undo_sent:
        effect = Effect.UNKNOWN
    elif is_marked_done(step):
        effect = Effect.MANUAL
    elif step.state == StepState.SUCCEEDED:
        nothing_to_do = not attempts and set(planned["parts"]) <= set(step.baseline.get("already", []))
        effect = Effect.UNCHANGED if nothing_to_do else Effect.CHANGED
    elif ambiguous or (applied and step.applied_at):  # every request was accepted, but verification did not pass
        effect = Effect.UNKNOWN
    else:
        effect = Effect.PARTIAL if applied or any(attempt.is_partial for attempt in attempts) else Effect.UNCHANGED
    return Change(step.position, step.name, effect, tuple(sorted(filter(None, applied | ambiguous))))


def _manual_effect(step: Step) -> Effect:
    if step.state == StepState.SUCCEEDED:
        return Effect.MANUAL
    # Once the instructions were shown, someone may have followed them without reporting back.
    return Effect.UNKNOWN if has_run(step) and step.state != StepState.SKIPPED else Effect.UNCHANGED
