"""Make a playbook out of what was read: what cannot be kept as it is is left out by name, and never stops the rest."""

from __future__ import annotations

import re
from typing import Any

from apps.playbooks.definition.playbook import Definition
from apps.playbooks.documents.placeholders import literal
from apps.playbooks.file_format.fields import MOST_ENTRIES
from apps.playbooks.file_format.parser import parse_json
from apps.playbooks.file_format.writer import to_yaml
from apps.playbooks.yaml_text.nodes import LARGEST_BYTES, UNREADABLE
from apps.playbooks.yaml_text.problems import Invalid, Problem

Fields = dict[str, Any]
PLACE = re.compile(r"([a-z_]+)(?:\[([0-9]+)\])?")
FOLLOW = {"name": "Follow the document", "human": "Do what the document tells, and say here when it is done."}
NEEDED = ("version", "slug", "name", "steps")
UNNAMED = {"slug": "imported-procedure", "name": "Imported procedure"}
MOST_TRIES = 60


def fit(fields: Fields) -> tuple[Definition, tuple[str, ...]]:
    """Return the playbook of these fields, and a sentence for everything that had to be left out of it."""
    fields = _readable(fields)
    left_out: list[str] = []
    for _ in range(MOST_TRIES):
        _shorten(fields, left_out)
        try:
            definition = parse_json(fields)
        except Invalid as invalid:
            _leave_out(fields, invalid.problems, left_out)
            continue
        if len(to_yaml(definition).encode()) <= LARGEST_BYTES:
            return definition, tuple(left_out)
        _leave_out(fields, (Problem("is too long"),), left_out)
    return parse_json({name: fields[name] for name in NEEDED[:3]} | {"steps": [FOLLOW]}), (
        *left_out,
        "all of its steps",
    )


def _readable(value: Any) -> Any:
    """Return the value without characters that nobody sees."""
    if isinstance(value, str):
        return UNREADABLE.sub("", value)
    if isinstance(value, dict):
        return {name: _readable(child) for name, child in value.items()}
    return [_readable(child) for child in value] if isinstance(value, (list, tuple)) else value


def _shorten(fields: Fields, left_out: list[str]) -> None:
    for name, value in fields.items():
        if isinstance(value, list) and len(value) > MOST_ENTRIES:
            left_out.append(f"{len(value) - MOST_ENTRIES} entries of “{name}”")
            fields[name] = value[:MOST_ENTRIES]


def _leave_out(fields: Fields, problems: tuple[Problem, ...], left_out: list[str]) -> None:
    """Take out the entries that the problems name, the last first; a step becomes something a person does."""
    places = {
        (found[1], int(found[2]) if found[2] else -1): one for one in problems if (found := PLACE.match(one.path))
    }
    if not places:
        longest = max(
            (name for name in fields if name not in NEEDED), key=lambda name: len(str(fields[name])), default=""
        )
        places = {(longest or "steps", -1): problems[0]}
    for (name, at), problem in sorted(places.items(), reverse=True):
        value = fields.get(name)
        if name in UNNAMED:
            fields[name] = UNNAMED[name]
        elif name == "steps":
            fields["steps"] = _by_hand(value, at)
        elif isinstance(value, list) and 0 <= at < len(value):
            del value[at]
        else:
            fields.pop(name, None)
        left_out.append(f"{problem.path[:80] or name}: {problem.message}")


def _by_hand(steps: Any, at: int) -> list[Fields]:
    """Return the steps with one of them as words; or a single one where that cannot help."""
    if not isinstance(steps, list) or not 0 <= at < len(steps) or steps[at].keys() == {"name", "human"}:
        return [FOLLOW]
    step = steps[at]
    name = " ".join(str(step.get("name", "")).split())[:120] or FOLLOW["name"]
    steps[at] = {"name": name, "human": literal(str(step.get("human") or name))[:5_000]}
    return steps
