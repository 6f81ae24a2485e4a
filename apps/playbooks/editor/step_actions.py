"""Editor actions on the step list: add, move, duplicate, remove and restore. Each saves the draft immediately."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from django.db import transaction

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError, NotFoundError
from apps.playbooks.editor import drafts, step_order
from apps.playbooks.editor.edit_text import update_step
from apps.playbooks.editor.new_steps import build_new_step
from apps.playbooks.editor.sections import hash_value
from apps.playbooks.models import Playbook
from apps.playbooks.yaml_text import reader

MOVE_OFFSETS = {"up": -1, "down": 1}
MAX_POSITION_DIGITS = 3


def compute_steps_digest(content: str) -> str:
    """Return a hash of the steps and their order, for optimistic locking."""
    return hash_value(reader.parse_yaml(content).to_python()["steps"])


def add(playbook: Playbook, step_type: str, *, by: Person, expected_digest: str) -> int:
    """Append a step of the given type (see `new_steps`) and return its position."""
    lines = step_order.render_step(build_new_step(step_type))
    return apply_change(
        playbook,
        by=by,
        expected_digest=expected_digest,
        change=lambda text: step_order.insert(text, _count_steps(text) + 1, lines),
    )


def move(playbook: Playbook, position: int, destination: str, *, by: Person, expected_digest: str) -> int:
    """Move a step `up`, `down` or to a numbered position, clamped to the list. Return its new position."""
    content = drafts.get_editor_content(playbook).text
    if destination in MOVE_OFFSETS:
        requested_position = position + MOVE_OFFSETS[destination]
    elif destination.isdecimal() and len(destination) <= MAX_POSITION_DIGITS:
        requested_position = int(destination)
    else:
        requested_position = position
    new_position = min(max(requested_position, 1), _count_steps(content))
    apply_change(
        playbook,
        by=by,
        expected_digest=expected_digest,
        position=position,
        change=lambda text: step_order.move(text, position, new_position),
    )
    return new_position


def duplicate(playbook: Playbook, position: int, *, by: Person, expected_digest: str) -> int:
    """Insert a copy of a step after it, with a unique name. Return the copy's position."""

    def change(text: str) -> str:
        names = [step["name"] for step in reader.parse_yaml(text).to_python()["steps"]]
        original_name = names[position - 1]
        name = f"{original_name} (copy)"
        number = 2
        while name in names:
            name = f"{original_name} (copy {number})"
            number += 1
        with_copy = step_order.duplicate(text, position)
        return update_step(with_copy, position + 1, {"name": name})

    apply_change(playbook, by=by, expected_digest=expected_digest, position=position, change=change)
    return position + 1


def remove(playbook: Playbook, position: int, *, by: Person, expected_digest: str) -> str:
    """Remove a step and return its YAML lines for `restore`. Raises `ApplicationError` for the only step."""
    content = drafts.get_editor_content(playbook).text
    if _count_steps(content) < 2:
        raise ApplicationError("A playbook must have at least one step. Add another step before removing this one.")
    change = partial(step_order.remove, position=position)
    apply_change(playbook, by=by, expected_digest=expected_digest, position=position, change=change)
    return step_order.get_lines(content, range(position, position + 1))


def restore(playbook: Playbook, position: int, lines: str, *, by: Person) -> int:
    """Reinsert a removed step at its old position, regardless of later changes. Return its position."""
    content = drafts.get_editor_content(playbook).text
    new_position = min(position, _count_steps(content) + 1)
    apply_change(
        playbook, by=by, expected_digest=None, change=lambda text: step_order.insert(text, new_position, lines)
    )
    return new_position


@transaction.atomic
def apply_change(
    playbook: Playbook,
    *,
    by: Person,
    expected_digest: str | None,
    change: Callable[[str], str],
    position: int | None = None,
) -> int:
    """Apply `change` to the playbook's YAML, save it as a draft and return the new step count.

    If passed, `expected_digest` must match the current steps, and `position` must be that of an existing step.
    """
    content, version = drafts.get_editor_content(playbook)
    if expected_digest is not None:
        require_unchanged_steps(content, expected_digest)
    if position is not None and not 1 <= position <= _count_steps(content):
        raise NotFoundError("Step not found.")
    new_content = change(content)
    drafts.save(playbook, by=by, content=new_content, version=version)
    return _count_steps(new_content)


def require_unchanged_steps(content: str, expected_digest: str) -> None:
    """Raise `ApplicationError` if the steps differ from those that the user saw."""
    if expected_digest != compute_steps_digest(content):
        raise ApplicationError(
            "Someone else changed the steps. Nothing was changed. Review the current steps and try again."
        )


def _count_steps(content: str) -> int:
    return len(reader.parse_yaml(content).to_python()["steps"])
