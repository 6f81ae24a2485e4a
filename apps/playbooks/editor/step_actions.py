"""Changes to the list of steps. Each takes a playbook's YAML, and returns the new YAML and the step to open."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from itertools import chain
from typing import Any, NamedTuple

from django.urls import reverse

from apps.core.editing.matching import match_items
from apps.core.exceptions import ApplicationError, NotFoundError
from apps.playbooks.editor import step_order
from apps.playbooks.editor.edit_text import read_document, set_fields
from apps.playbooks.editor.new_steps import build_new_step
from apps.playbooks.file_format.fields import MAX_NAME_LENGTH

MOVE_OFFSETS = {"up": -1, "down": 1}
MAX_POSITION_DIGITS = 3


class StepChange(NamedTuple):
    content: str
    position: int


def get_step(content: str, position: int) -> dict[str, Any]:
    """Return the step at the 1-based `position` as it is written. Raises `NotFoundError`."""
    steps = read_document(content)["steps"]
    if not 1 <= position <= len(steps):
        raise NotFoundError("Step not found.")
    return dict(steps[position - 1])


def get_step_url(slug: str, content: str, position: int, saved_content: str) -> str:
    """Return the page of the step at `position` in `content`, wherever that step is in the saved draft."""
    return reverse("playbooks:step", args=[slug, find_saved_position(content, position, saved_content)])


def find_saved_position(content: str, position: int, saved_content: str) -> int:
    steps, saved_steps = (read_document(text)["steps"] for text in (content, saved_content))
    index = match_items(steps, saved_steps).get(position - 1, min(position, len(saved_steps)) - 1)
    return index + 1


def add(content: str, step_type: str) -> StepChange:
    """Append a step of the given type (see `new_steps`)."""
    names = _list_names(content)
    step = build_new_step(step_type)
    name = make_unique_name(str(step["name"]), names)
    step |= {field: name for field in ("name", "manual") if step.get(field) == step["name"]}
    position = len(names) + 1
    return StepChange(step_order.insert(content, position, step_order.render_step(step)), position)


def move(content: str, position: int, destination: str) -> StepChange:
    """Move a step `up`, `down` or to a numbered position, clamped to the list."""
    get_step(content, position)
    is_number = destination.isdecimal() and len(destination) <= MAX_POSITION_DIGITS
    requested = int(destination) if is_number else position + MOVE_OFFSETS.get(destination, 0)
    new_position = min(max(requested, 1), len(_list_names(content)))
    return StepChange(step_order.move(content, position, new_position), new_position)


def duplicate(content: str, position: int) -> StepChange:
    step = get_step(content, position)
    step["name"] = make_unique_name(str(step["name"]), _list_names(content))
    with_copy = step_order.insert(content, position + 1, step_order.get_lines(content, range(position, position + 1)))
    return StepChange(step_order.update(with_copy, position + 1, step), position + 1)


def remove(content: str, position: int) -> StepChange:
    """Remove a step, and open the previous one. Raises `ApplicationError` for the only step."""
    get_step(content, position)
    if len(_list_names(content)) < 2:
        raise ApplicationError("A playbook must have at least one step. Add another step before removing this one.")
    return StepChange(step_order.remove(content, position), max(position - 1, 1))


def rename_references(content: str, new_names: Mapping[str, str]) -> str:
    """Update the checklist items that renamed steps verify. `new_names` is keyed by the old names."""
    document = read_document(content)
    fields = {name: document[name] for name in ("checklists", "verification") if document.get(name)}
    for checklist in chain.from_iterable(fields.values()):
        for item in checklist.get("items") or ():
            if isinstance(item, dict) and item.get("proven_by") in new_names:
                item["proven_by"] = new_names[item["proven_by"]]
    return set_fields(content, fields)


def make_unique_name(name: str, other_names: Collection[str]) -> str:
    """Return `name`, with a suffix such as “ (2)” if it is in use, ignoring case."""
    used_names = {other.casefold() for other in other_names}
    candidate, number = name, 1
    while candidate.casefold() in used_names:
        number += 1
        suffix = f" ({number})"
        candidate = name[: MAX_NAME_LENGTH - len(suffix)] + suffix
    return candidate


def _list_names(content: str) -> list[str]:
    return [str(step["name"]) for step in read_document(content)["steps"]]
