"""Converts a manual step to an action in place, and undoes that. Each saves the draft immediately."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import count

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError, InvalidInputError, NotFoundError
from apps.playbooks.definition.playbook import HumanStep, Step
from apps.playbooks.editor import drafts, step_order
from apps.playbooks.editor.conversion_choices import (
    Replacement,
    build_remainder,
    find_replacement,
    get_surroundings,
    shares_safeguards,
)
from apps.playbooks.editor.edit_text import read_document, set_fields
from apps.playbooks.editor.new_steps import list_connections
from apps.playbooks.editor.step_actions import apply_change, require_unchanged_steps
from apps.playbooks.file_format.field_names import to_standard_names
from apps.playbooks.file_format.fields import MAX_NAME_LENGTH
from apps.playbooks.file_format.parser import parse
from apps.playbooks.models import Playbook
from rollback_portal.sdk.contract import Risk

MAX_ADJACENT_STEPS = 6  # on each side
# Which of the new steps inherit each field of the manual step. Its durations describe manual work and are dropped.
SHARED_FIELDS = ("only_if", "on_failure", "fallback_playbook")
FIRST_STEP_FIELDS = ("approvals", "enables")
LAST_STEP_FIELDS = ("disables",)
MANUAL_STEP_FIELDS = ("evidence", "risk", "restores_database")


@dataclass(frozen=True)
class Conversion:
    """What `undo` needs to revert a conversion. All values are JSON, so that it can be kept in the session."""

    action_position: int
    original_name: str
    original_lines: str
    original_instructions: str
    step_names: list[str]
    added_inputs: list[str]
    note: str

    def find_positions(self, steps: Sequence[Step]) -> range:
        """Return the current positions of the new steps, or an empty range if they were renamed or separated."""
        names, length = [step.name for step in steps], len(self.step_names)
        starts = (index + 1 for index in range(len(names)) if names[index : index + length] == self.step_names)
        return next((range(start, start + length) for start in starts), range(0))


def get_manual_step(steps: Sequence[Step], position: int) -> HumanStep:
    """Return the manual step at `position`. Raises `NotFoundError`, or `ApplicationError` for another kind of step."""
    if not 1 <= position <= len(steps):
        raise NotFoundError("Step not found.")
    step = steps[position - 1]
    if not isinstance(step, HumanStep):
        raise ApplicationError(f"Step {position} is not a manual step. Nothing was changed.", code="not_manual")
    return step


def list_absorbable(steps: Sequence[Step], position: int) -> list[int]:
    """Return the positions of the adjacent manual steps that the action can replace too."""
    step = get_manual_step(steps, position)

    def iter_run(direction: int) -> Iterator[int]:
        for other in range(position + direction, position + direction * (MAX_ADJACENT_STEPS + 1), direction):
            if not (1 <= other <= len(steps) and _can_absorb(step, steps[other - 1])):
                return
            yield other

    return sorted([*iter_run(-1), *iter_run(1)])


def _can_absorb(step: HumanStep, other: Step) -> bool:
    """Return True if `other` is manual, runs under the same conditions, and has no safeguard that would be lost."""
    if not isinstance(other, HumanStep) or other.restores or other.risk is Risk.DESTRUCTIVE:
        return False
    return shares_safeguards(step, other)


def convert(
    playbook: Playbook,
    position: int,
    key: str,
    *,
    by: Person,
    expected_digest: str,
    absorb: Collection[int] = (),
    name: str = "",
    accepted_keys: Collection[str] = (),
) -> Conversion:
    """Replace a manual step, and the adjacent steps at the positions `absorb`, with the replacement `key`.

    A replacement with a risk is applied only if its key is in `accepted_keys`. Raises `InvalidInputError` naming the
    field, `NotFoundError`, or `ApplicationError` if the steps changed since `expected_digest`.
    """
    content = drafts.get_editor_content(playbook).text
    require_unchanged_steps(content, expected_digest)
    steps = parse(content).steps
    step = get_manual_step(steps, position)
    connections = list_connections(playbook.organisation_id)
    replacement = find_replacement(step, key, connections, get_surroundings(steps, position))
    if replacement is None:
        raise InvalidInputError("Select an action. Nothing was changed.", field="action")
    absorbed = _get_replaced_positions(steps, position, absorb)
    if replacement.risk and key not in accepted_keys:
        raise InvalidInputError(
            f"{replacement.risk} Accept the risk to convert the step.", code="confirmation_required", field="confirm"
        )
    document = to_standard_names(read_document(content))
    new_steps = _build_steps(document["steps"][position - 1], replacement, name)
    action_index = _find_action(new_steps)
    affected = [*absorbed, *(position + covered.offset for covered in replacement.covered_steps)]
    positions = range(min(affected), max(affected) + 1)
    before = _keep_steps(document["steps"], range(positions.start, absorbed.start), position, replacement)
    after = _keep_steps(document["steps"], range(absorbed.stop, positions.stop), position, replacement)
    new_steps = [*before, *new_steps, *after]
    _make_names_unique(new_steps, [other.name for number, other in enumerate(steps, 1) if number not in positions])
    lines = "\n".join([*step_order.get_comments(content, positions), *map(step_order.render_step, new_steps)])
    declared_inputs = document.get("inputs") or {}
    added_inputs = {name: fields for name, fields in replacement.inputs.items() if name not in declared_inputs}

    def change(text: str) -> str:
        text = step_order.replace(text, positions, lines)
        return set_fields(text, {"inputs": (read_document(text).get("inputs") or {}) | added_inputs})

    apply_change(playbook, by=by, expected_digest=expected_digest, change=change)
    return Conversion(
        action_position=positions.start + len(before) + action_index,
        original_name=step.name,
        original_lines=step_order.get_lines(content, positions),
        original_instructions="\n\n".join(get_manual_step(steps, number).instructions for number in positions),
        step_names=[str(fields["name"]) for fields in new_steps],
        added_inputs=list(added_inputs),
        note=replacement.note if replacement.commands else "",
    )


def undo(playbook: Playbook, conversion: Conversion, *, by: Person, expected_digest: str) -> int:
    """Restore the manual steps exactly as they were written, and return the position of the first.

    Other changes to the draft are kept. Raises `ApplicationError` if the new steps can no longer be found.
    """
    content = drafts.get_editor_content(playbook).text
    require_unchanged_steps(content, expected_digest)
    positions = conversion.find_positions(parse(content).steps)
    if not positions:
        raise ApplicationError("The converted step has since been renamed or removed. Nothing was changed.")

    def change(text: str) -> str:
        text = step_order.replace(text, positions, conversion.original_lines)
        unused_inputs = {name for name in conversion.added_inputs if f"inputs.{name}" not in text}
        inputs = read_document(text).get("inputs") or {}
        return set_fields(text, {"inputs": {name: inputs[name] for name in inputs if name not in unused_inputs}})

    apply_change(playbook, by=by, expected_digest=expected_digest, change=change)
    return positions.start


def _get_replaced_positions(steps: Sequence[Step], position: int, absorb: Collection[int]) -> range:
    selected = {position, *absorb}
    positions = range(min(selected), max(selected) + 1)
    if not set(absorb) <= set(list_absorbable(steps, position)) or len(positions) != len(selected):
        raise InvalidInputError(
            "Select only steps that are directly before or after this one, without gaps. Nothing was changed.",
            field="absorb",
        )
    return positions


def _build_steps(original: Mapping[str, object], replacement: Replacement, name: str) -> list[dict[str, object]]:
    """Return the replacement's steps with the fields that they inherit from `original`."""

    def pick(names: Sequence[str]) -> dict[str, object]:
        return {field_name: original[field_name] for field_name in names if field_name in original}

    steps = [{**fields, **pick(SHARED_FIELDS)} for fields in replacement.steps]
    for fields in steps:
        if "manual" in fields:
            fields |= pick([field_name for field_name in MANUAL_STEP_FIELDS if field_name not in fields])
    steps[0] |= pick(FIRST_STEP_FIELDS)
    steps[-1] |= pick(LAST_STEP_FIELDS)
    steps[_find_action(steps)] |= pick(["data_loss"]) | ({"name": name} if name else {})
    return steps


def _find_action(steps: Sequence[Mapping[str, object]]) -> int:
    """Return the index of the first step that is not manual."""
    return next(index for index, fields in enumerate(steps) if "manual" not in fields)


def _keep_steps(
    steps: Sequence[Mapping[str, object]], positions: range, converted_position: int, replacement: Replacement
) -> list[dict[str, object]]:
    """Return the steps at `positions` without the commands that the replacement covers."""
    covered_steps = {converted_position + covered.offset: covered for covered in replacement.covered_steps}
    kept_steps: list[dict[str, object]] = []
    for position in positions:
        original = dict(steps[position - 1])
        if position in covered_steps:
            kept_steps += [
                fields | original | {"manual": fields["manual"]} for fields in build_remainder(covered_steps[position])
            ]
        else:
            kept_steps.append(original)
    return kept_steps


def _make_names_unique(new_steps: Sequence[dict[str, object]], other_names: Collection[str]) -> None:
    used_names = {name.casefold() for name in other_names}
    for fields in new_steps:
        name = original_name = str(fields["name"])
        numbers = count(2)
        while name.casefold() in used_names:
            suffix = f" ({next(numbers)})"
            name = original_name[: MAX_NAME_LENGTH - len(suffix)] + suffix
        fields["name"] = name
        used_names.add(name.casefold())
