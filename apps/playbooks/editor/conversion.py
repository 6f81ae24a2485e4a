"""Converts a manual step to an action in place, and undoes that. Each saves the draft immediately."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError, InvalidInputError, NotFoundError
from apps.playbooks.definition.field_names import to_standard_names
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
from apps.playbooks.editor.step_actions import make_unique_name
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
        names = [step.name for step in steps]
        length = len(self.step_names)
        for index in range(len(names)):
            if names[index : index + length] == self.step_names:
                first_position = index + 1
                return range(first_position, first_position + length)
        return range(0)


def get_manual_step(steps: Sequence[Step], position: int) -> HumanStep:
    """Return the manual step at `position`. Raises `NotFoundError`, or `ApplicationError` for another kind of step."""
    if not 1 <= position <= len(steps):
        raise NotFoundError("Step not found.")
    step = steps[position - 1]
    if not isinstance(step, HumanStep):
        raise ApplicationError(f"Step {position} is not a manual step. Nothing was changed.", code="not_manual")
    return step


def list_absorbable(steps: Sequence[Step], position: int) -> list[int]:
    """Return the 1-based positions of the adjacent manual steps that can be replaced together with this one."""
    step = get_manual_step(steps, position)
    positions = []
    for direction in (-1, 1):  # backwards, then forwards
        for distance in range(1, MAX_ADJACENT_STEPS + 1):
            other_position = position + direction * distance
            is_in_range = 1 <= other_position <= len(steps)
            if not is_in_range or not _can_absorb(step, steps[other_position - 1]):
                break
            positions.append(other_position)
    return sorted(positions)


def _can_absorb(step: HumanStep, other: Step) -> bool:
    """Return True if `other` is manual, runs under the same conditions, and has no safeguard that would be lost."""
    if not isinstance(other, HumanStep):
        return False
    if other.restores_database or other.reverses_migrations or other.risk is Risk.DESTRUCTIVE:
        return False
    return shares_safeguards(step, other)


def convert(
    playbook: Playbook,
    position: int,
    key: str,
    *,
    by: Person,
    base: str,
    absorb: Collection[int] = (),
    name: str = "",
    accepted_keys: Collection[str] = (),
) -> Conversion:
    """Automate the manual step at `position` in the playbook's draft, and return what is needed to undo that.

    `key` selects the automated replacement. `absorb` has the positions of adjacent manual steps that it replaces too.
    A replacement with a risk is applied only if its key is in `accepted_keys`. Raises `InvalidInputError` naming the
    field, `NotFoundError`, or `EditConflictError` if these steps changed since the YAML in `base`.
    """
    steps = parse(base).steps
    step = get_manual_step(steps, position)
    connections = list_connections(playbook.organisation_id)
    replacement = find_replacement(step, key, connections, get_surroundings(steps, position))
    if replacement is None:
        raise InvalidInputError("Select an action. Nothing was changed.", field="action")
    replaced = _get_replaced_positions(steps, position, absorb)
    if replacement.risk and key not in accepted_keys:
        raise InvalidInputError(
            f"{replacement.risk} Accept the risk to convert the step.", code="confirmation_required", field="confirm"
        )

    # Rewrite the replaced steps, and also any neighbours with commands that the new action makes redundant.
    rewritten = _get_rewritten_positions(position, replaced, replacement)
    document = to_standard_names(read_document(base))
    converted_steps = _build_steps(document["steps"][position - 1], replacement, name)
    action_index = _find_action(converted_steps)
    earlier_steps = _trim_steps(document["steps"], range(rewritten.start, replaced.start), position, replacement)
    later_steps = _trim_steps(document["steps"], range(replaced.stop, rewritten.stop), position, replacement)
    new_steps = [*earlier_steps, *converted_steps, *later_steps]
    used_names = [other.name for number, other in enumerate(steps, 1) if number not in rewritten]
    for fields in new_steps:
        fields["name"] = make_unique_name(str(fields["name"]), used_names)
        used_names.append(str(fields["name"]))

    preserved_comments = step_order.get_comments(base, rewritten)
    new_yaml = "\n".join([*preserved_comments, *map(step_order.render_step, new_steps)])
    declared_inputs = document.get("inputs") or {}
    added_inputs = {slug: fields for slug, fields in replacement.inputs.items() if slug not in declared_inputs}
    content = set_fields(step_order.replace(base, rewritten, new_yaml), {"inputs": declared_inputs | added_inputs})
    drafts.save(playbook, by=by, base=base, content=content)
    return Conversion(
        action_position=rewritten.start + len(earlier_steps) + action_index,
        original_name=step.name,
        original_lines=step_order.get_lines(base, rewritten),
        original_instructions="\n\n".join(get_manual_step(steps, number).instructions for number in rewritten),
        step_names=[str(fields["name"]) for fields in new_steps],
        added_inputs=list(added_inputs),
        note=replacement.note if replacement.commands else "",  # how the action differs from the commands it replaces
    )


def _get_rewritten_positions(position: int, replaced: range, replacement: Replacement) -> range:
    """Extend the range of `replaced` steps to the neighbours of `position` that lose only some of their commands."""
    shortened_positions = [position + neighbour.offset for neighbour in replacement.covered_steps]
    affected = [*replaced, *shortened_positions]
    return range(min(affected), max(affected) + 1)


def undo(playbook: Playbook, conversion: Conversion, *, by: Person) -> int:
    """Restore the manual steps exactly as they were written, and return the position of the first.

    Other changes to the draft are kept. Raises `ApplicationError` if the new steps can no longer be found.
    """
    base = drafts.get_content(playbook)
    positions = conversion.find_positions(parse(base).steps)
    if not positions:
        raise ApplicationError("The converted step has since been renamed or removed. Nothing was changed.")

    content = step_order.replace(base, positions, conversion.original_lines)
    # Also remove the inputs that the conversion declared, unless the draft still refers to them.
    unused_inputs = {name for name in conversion.added_inputs if f"inputs.{name}" not in content}
    inputs = read_document(content).get("inputs") or {}
    content = set_fields(content, {"inputs": {name: inputs[name] for name in inputs if name not in unused_inputs}})
    drafts.save(playbook, by=by, base=base, content=content)
    return positions.start


def _get_replaced_positions(steps: Sequence[Step], position: int, absorb: Collection[int]) -> range:
    """Return `position` and the adjacent positions in `absorb` as one range. Raises `InvalidInputError`."""
    selected = {position, *absorb}
    positions = range(min(selected), max(selected) + 1)
    absorbable = list_absorbable(steps, position)
    has_gaps = len(positions) != len(selected)
    if has_gaps or any(other not in absorbable for other in absorb):
        raise InvalidInputError(
            "Select only steps that are directly before or after this one, without gaps. Nothing was changed.",
            field="absorb",
        )
    return positions


def _build_steps(original: Mapping[str, object], replacement: Replacement, name: str) -> list[dict[str, object]]:
    """Return the steps that replace the manual step `original`, each inheriting the settings that apply to it.

    Some of the new steps may still be manual. The first automated one is renamed to `name`, if that is given.
    """

    def inherit(names: Sequence[str]) -> dict[str, object]:
        return {field_name: original[field_name] for field_name in names if field_name in original}

    steps = [{**fields, **inherit(SHARED_FIELDS)} for fields in replacement.steps]  # condition and failure handling
    for fields in steps:
        if "manual" in fields:  # a manual step also inherits settings such as `risk`, unless it has its own
            unset_names = [field_name for field_name in MANUAL_STEP_FIELDS if field_name not in fields]
            fields |= inherit(unset_names)
    steps[0] |= inherit(FIRST_STEP_FIELDS)  # what must happen beforehand, such as approvals
    steps[-1] |= inherit(LAST_STEP_FIELDS)  # what must happen afterwards

    first_automated_step = steps[_find_action(steps)]
    first_automated_step.update(inherit(["data_loss", "reverses_migrations"]))
    if name:
        first_automated_step["name"] = name
    return steps


def _find_action(steps: Sequence[Mapping[str, object]]) -> int:
    """Return the index of the first step that is not manual."""
    return next(index for index, fields in enumerate(steps) if "manual" not in fields)


def _trim_steps(
    steps: Sequence[Mapping[str, object]], positions: range, converted_position: int, replacement: Replacement
) -> list[dict[str, object]]:
    """Return the steps at the 1-based `positions`, without the commands that `replacement` makes redundant.

    For example, automating a rollback at `converted_position` can make a `docker pull` in the step before redundant.
    """
    covered_steps = {converted_position + covered.offset: covered for covered in replacement.covered_steps}
    kept_steps: list[dict[str, object]] = []
    for position in positions:
        original = dict(steps[position - 1])
        if position in covered_steps:
            for remainder in build_remainder(covered_steps[position]):  # one step, or none if no instructions remain
                trimmed_step = {**remainder, **original}
                trimmed_step["manual"] = remainder["manual"]  # the shortened instructions
                kept_steps.append(trimmed_step)
        else:
            kept_steps.append(original)
    return kept_steps
