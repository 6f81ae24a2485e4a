"""What people do with the order of steps: add, move, repeat, remove and take back. Each saves the draft at once."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from django.db import transaction

from apps.playbooks.editor import drafts, step_order
from apps.playbooks.editor.edit_text import change_step
from apps.playbooks.editor.new_steps import new_step
from apps.playbooks.editor.sections import digest_of
from apps.playbooks.models import Playbook
from apps.playbooks.yaml_text import reader
from apps.timeline.exceptions import Missing, Refused

MOVES = {"up": -1, "down": 1}


def digest_of_steps(content: str) -> str:
    """Return a short text that changes when a step, or their order, does."""
    return digest_of(reader.read(content).plain()["steps"])


def add(playbook: Playbook, what: str, *, by: Any, seen: str) -> int:
    """Add a step that does `what` (see `new_steps`) behind the last one; return its position."""
    lines = step_order.lines_of(new_step(what))
    return _change(playbook, by=by, seen=seen, change=lambda text: step_order.insert(text, _count(text) + 1, lines))


def move(playbook: Playbook, position: int, to: str, *, by: Any, seen: str) -> int:
    """Move a step `up`, `down` or to a place by its number; return where it is then. At the ends it stays."""
    content, _ = drafts.starting_text(playbook)
    wanted = position + MOVES.get(to, 0) if to in MOVES else int(to) if to.isdecimal() and len(to) < 4 else position
    place = min(max(wanted, 1), _count(content))
    _change(playbook, by=by, seen=seen, position=position, change=lambda text: step_order.move(text, position, place))
    return place


def repeat(playbook: Playbook, position: int, *, by: Any, seen: str) -> int:
    """Put a copy of a step behind it, under a name of its own; return where the copy is."""

    def change(text: str) -> str:
        names = [step["name"] for step in reader.read(text).plain()["steps"]]
        name, number = f"{names[position - 1]}, again", 2
        while name in names:
            name, number = f"{names[position - 1]}, again {number}", number + 1
        return change_step(step_order.repeat(text, position), position + 1, {"name": name})

    _change(playbook, by=by, seen=seen, position=position, change=change)
    return position + 1


def remove(playbook: Playbook, position: int, *, by: Any, seen: str) -> str:
    """Remove a step; return its lines, with which `put_back` undoes it. The last one stays: a playbook has steps."""
    content, _ = drafts.starting_text(playbook)
    if _count(content) < 2:
        raise Refused("A playbook needs at least one step. Add another one first, then remove this one.")
    removed: list[str] = []

    def change(text: str) -> str:
        rest, lines = step_order.remove(text, position)
        removed.append(lines)
        return rest

    _change(playbook, by=by, seen=seen, position=position, change=change)
    return removed[0]


def put_back(playbook: Playbook, position: int, lines: str, *, by: Any) -> int:
    """Put a removed step back where it was, whatever happened to the others since; return its position."""
    content, _ = drafts.starting_text(playbook)
    place = min(position, _count(content) + 1)
    _change(playbook, by=by, seen=None, change=lambda text: step_order.insert(text, place, lines))
    return place


@transaction.atomic
def _change(
    playbook: Playbook, *, by: Any, seen: str | None, change: Callable[[str], str], position: int | None = None
) -> int:
    """Save the changed text; return how many steps it has. Refuses an order that is not the one that was seen."""
    content, draft = drafts.starting_text(playbook)
    if seen is not None and seen != digest_of_steps(content):
        raise Refused("Somebody changed the steps meanwhile, so nothing was changed. Look at them, then do it again.")
    if position is not None and not 1 <= position <= _count(content):
        raise Missing("This playbook has no such step.")
    text = change(content)
    drafts.save(playbook, by=by, content=text, **drafts.seen_in(playbook, draft))
    return _count(text)


def _count(content: str) -> int:
    return len(reader.read(content).plain()["steps"])
