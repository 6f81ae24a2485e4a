"""What a run changed, derived from step and attempt state. Steps must have their attempts prefetched."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from http import HTTPStatus

from django.db.models import TextChoices

from apps.playbooks.definition import MESSAGE_ROLES
from apps.providers import registry
from apps.rollbacks.models import Attempt, Step
from apps.rollbacks.planning.plan_types import PlanDocument, StepSpec
from apps.rollbacks.states import APPLIED_STATES, POSSIBLY_APPLIED_STATES, AttemptState, StepKind, StepState

CHANGING_KINDS = (StepKind.ACTION, StepKind.MANUAL)


class Outcome(TextChoices):
    """The effect of a step on the systems it targets, in display order."""

    CHANGED = "changed", "Changed, left in place"
    PARTIAL = "partial", "Partially changed, left in place"
    MANUAL = "manual", "Marked as done, not verified"
    UNKNOWN = "unknown", "Outcome unknown"
    UNDONE = "undone", "Changed, then reverted"
    UNCHANGED = "unchanged", "Not changed"


@dataclass(frozen=True)
class Change:
    """The effect of a step. `parts` are the items it changed, such as flag names.

    With `is_accepted`, the effect is unknown only because the provider's accepted change was not verified.
    """

    position: int
    name: str
    effect: Outcome
    parts: tuple[str, ...] = ()
    is_accepted: bool = False

    def __str__(self) -> str:
        return f"{self.name} ({', '.join(self.parts)})" if self.parts else self.name


def get_changes(steps: Sequence[Step], plan: PlanDocument) -> list[Change]:
    """Return the effect of every step except checks, approval gates and messages."""
    planned = {entry["position"]: entry for entry in plan["steps"]}
    changes = {
        step.position: get_step_change(step, planned[step.position])
        for step in steps
        if step.kind in CHANGING_KINDS
        and step.role not in MESSAGE_ROLES
        and not planned[step.position].get("replaces_check")
    }

    for step in steps:
        if step.state == StepState.SUCCEEDED and planned[step.position].get("turns_off"):
            # The step reverted an earlier one, as in ending maintenance mode. Report the pair as one undone change.
            _collapse_toggle(changes, planned, off_position=step.position)
    return list(changes.values())


def _collapse_toggle(changes: dict[int, Change], planned: Mapping[int, StepSpec], off_position: int) -> None:
    """In `changes`, merge the step that turned off a setting, such as maintenance mode, into those that turned it on.

    Those steps become UNDONE, and the one at `off_position` is removed. Both mappings are keyed by step position.
    """
    toggle = planned[off_position].get("turns_off")
    for position, change in list(changes.items()):
        turned_it_on = position < off_position and planned[position].get("turns_on") == toggle
        if turned_it_on and change.effect != Outcome.UNCHANGED:
            changes[position] = Change(position, change.name, Outcome.UNDONE, change.parts)
            changes.pop(off_position, None)


def group_by_effect(changes: Sequence[Change]) -> list[tuple[Outcome, list[Change]]]:
    """Return the non-empty groups in display order."""
    groups = [(effect, [change for change in changes if change.effect == effect]) for effect in Outcome]
    return [(effect, group) for effect, group in groups if group]


def summarize(changes: Sequence[Change]) -> str:
    """Return a sentence per effect that may outlast the run, or an empty string if there is none."""
    names_by_label: dict[str, list[str]] = {}
    for effect, group in group_by_effect(changes):
        if effect not in {Outcome.UNDONE, Outcome.UNCHANGED}:
            for change in group:
                label = "Accepted and left in place, but not verified" if change.is_accepted else effect.label
                names_by_label.setdefault(label, []).append(str(change))
    return " ".join(f"{label}: {'; '.join(names)}." for label, names in names_by_label.items())


def describe_failure(steps: Sequence[Step], changes: Sequence[Change]) -> str:
    """Describe the automated step that stopped a run after it had made changes. Return "" for any other run.

    This replaces the provider's own error, whose "nothing was changed" would be untrue of the run as a whole.
    """
    # `is_finished` is True for a failed step with `on_failure: continue`, which did not stop the run.
    failed = next((step for step in steps if step.state == StepState.FAILED and not step.is_finished), None)
    if failed is None or failed.kind != StepKind.ACTION:
        return ""
    own_changes = [change for change in changes if change.position == failed.position]
    other_changes = [change for change in changes if change.position != failed.position]
    is_partly_applied = any(change.effect == Outcome.PARTIAL for change in own_changes)
    has_other_changes = any(change.effect != Outcome.UNCHANGED for change in other_changes)
    if not is_partly_applied and not has_other_changes:
        return ""

    description = f"Step {failed.position} failed: {failed.name}."
    if failed.applied_at:  # its requests were accepted, so the message is the verification's, and names the cause
        return f"{description} {failed.message}".strip()
    attempts = [attempt for attempt in failed.attempts.all() if attempt.kind == "apply"]
    last = max(attempts, key=lambda attempt: attempt.intended_at, default=None)
    if last is None or last.state != AttemptState.REJECTED:
        return description
    status = f" (HTTP {last.status})" if last.status and last.status >= HTTPStatus.MULTIPLE_CHOICES else ""
    return f"{description} {registry.get_provider(failed.provider).name} rejected the request{status}."


def has_run(step: Step) -> bool:
    """Return whether a step sent a request or, for other kinds than actions, was started."""
    return bool(step.attempts.all()) if step.kind == StepKind.ACTION else step.started_at is not None


def is_marked_done(step: Step) -> bool:
    """Return whether an action succeeded only because operators marked it as done, without verification."""
    is_verified = "serving" in step.indicators and step.indicators["serving"]["state"] == "done"
    return step.kind == StepKind.ACTION and step.state == StepState.SUCCEEDED and not is_verified


def get_step_change(step: Step, planned: StepSpec) -> Change:
    """Derive what a step has changed from its state and the requests (attempts) that it sent to the provider."""
    if step.kind == StepKind.MANUAL:
        return Change(step.position, step.name, _manual_effect(step))

    # A part is one of several items that a step changes, such as a feature flag.
    attempts = [attempt for attempt in step.attempts.all() if attempt.kind == "apply"]
    applied_parts = {attempt.part for attempt in attempts if attempt.state in APPLIED_STATES}
    possibly_applied_parts = {attempt.part for attempt in attempts if attempt.state in POSSIBLY_APPLIED_STATES}
    ambiguous_parts = possibly_applied_parts - applied_parts  # sent, but with an unknown outcome

    is_accepted = False
    if step.compensated:  # the step was undone, but an undo covers only the parts known to be applied
        effect = Outcome.UNKNOWN if ambiguous_parts else Outcome.UNDONE
    elif _may_have_been_undone(step):  # an undo was sent, but not verified
        effect = Outcome.UNKNOWN
    elif is_marked_done(step):  # by an operator, without verification
        effect = Outcome.MANUAL
    elif step.state == StepState.SUCCEEDED:
        had_nothing_to_do = not attempts and _was_already_in_place(step, planned)
        effect = Outcome.UNCHANGED if had_nothing_to_do else Outcome.CHANGED
    elif ambiguous_parts:
        effect = Outcome.UNKNOWN
    else:
        effect = _get_unverified_effect(step, attempts)
        is_accepted = effect == Outcome.UNKNOWN

    named_parts = sorted(part for part in applied_parts | ambiguous_parts if part)
    return Change(step.position, step.name, effect, tuple(named_parts), is_accepted)


def _may_have_been_undone(step: Step) -> bool:
    """Return True if a request to undo (compensate) the step may have taken effect."""
    undo_attempts = [attempt for attempt in step.attempts.all() if attempt.kind == "compensate"]
    return any(attempt.state in POSSIBLY_APPLIED_STATES for attempt in undo_attempts)


def _get_unverified_effect(step: Step, attempts: Sequence[Attempt]) -> Outcome:
    """Return the effect of a step that has not succeeded, from the provider's responses to its requests."""
    is_any_accepted = any(attempt.state in APPLIED_STATES for attempt in attempts)
    are_all_accepted = is_any_accepted and step.applied_at is not None  # set once the last request is accepted
    if are_all_accepted:
        return Outcome.UNKNOWN  # the change was not verified
    if is_any_accepted or any(attempt.is_partial for attempt in attempts):
        return Outcome.PARTIAL
    return Outcome.UNCHANGED


def _was_already_in_place(step: Step, planned: StepSpec) -> bool:
    """Return True if every planned part was in its target state before the step ran."""
    satisfied_parts = step.baseline.get("already", [])
    return all(part in satisfied_parts for part in planned["parts"])


def _manual_effect(step: Step) -> Outcome:
    if step.state == StepState.SUCCEEDED:
        return Outcome.MANUAL
    # Once the instructions were shown, someone may have followed them without reporting back.
    return Outcome.UNKNOWN if has_run(step) and step.state != StepState.SKIPPED else Outcome.UNCHANGED
