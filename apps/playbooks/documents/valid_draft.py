"""Build a valid playbook from extracted fields.

Invalid parts are dropped and reported instead of failing the import.
"""

from __future__ import annotations

import re
from copy import deepcopy
from typing import Any

from apps.playbooks.definition.placeholders import escape_braces
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.file_format.fields import MAX_ENTRIES, MAX_NAME_LENGTH, MAX_TEXT_LENGTH
from apps.playbooks.file_format.parser import parse_json
from apps.playbooks.file_format.writer import to_yaml
from apps.playbooks.yaml_text.nodes import MAX_PLAYBOOK_BYTES
from apps.playbooks.yaml_text.problems import InvalidPlaybookError, Problem

Fields = dict[str, Any]
FIELD_PATH_RE = re.compile(r"([a-z_]+)(?:\[([0-9]+)\])?")
FALLBACK_STEP = {
    "name": "Follow the document",
    "human": "Follow the instructions in the document, then mark this step as done.",
}
REQUIRED_FIELDS = ("version", "slug", "name", "steps")
FALLBACK_IDENTITY = {"slug": "imported-procedure", "name": "Imported procedure"}
MAX_ATTEMPTS = 60


def build_valid_definition(fields: Fields) -> tuple[Definition, tuple[str, ...]]:
    """Return a valid definition for `fields`, and a message for each part that had to be dropped."""
    fields = deepcopy(fields)
    omissions: list[str] = []
    _truncate(fields, omissions)
    for _ in range(MAX_ATTEMPTS):
        try:
            definition = parse_json(fields)
        except InvalidPlaybookError as error:
            _drop_invalid_fields(fields, error.problems, omissions)
            continue
        if len(to_yaml(definition).encode()) <= MAX_PLAYBOOK_BYTES:
            return definition, tuple(omissions)
        _drop_invalid_fields(fields, (Problem("The playbook exceeds the size limit."),), omissions)
    identity = {name: fields[name] for name in ("version", "slug", "name")}
    return parse_json(identity | {"steps": [FALLBACK_STEP]}), (*omissions, "all steps")


def _truncate(fields: Fields, omissions: list[str]) -> None:
    """Cut lists and texts that exceed their limit, which would otherwise be dropped whole."""
    for name, value in fields.items():
        limit, unit = (MAX_ENTRIES, "entries") if isinstance(value, list) else (MAX_TEXT_LENGTH, "characters")
        if isinstance(value, list | str) and len(value) > limit:
            omissions.append(f"“{name}” is limited to {limit:,} {unit}. The rest is kept in the source document.")
            fields[name] = value[:limit]


def _drop_invalid_fields(fields: Fields, problems: tuple[Problem, ...], omissions: list[str]) -> None:
    """Remove the entries that `problems` refer to, last first. An invalid step becomes a manual step."""
    problems_by_field = {
        (match[1], int(match[2]) if match[2] else -1): problem
        for problem in problems
        if (match := FIELD_PATH_RE.match(problem.path))
    }
    if not problems_by_field:
        largest_field = max(
            (name for name in fields if name not in REQUIRED_FIELDS),
            key=lambda name: len(str(fields[name])),
            default="",
        )
        problems_by_field = {(largest_field or "steps", -1): problems[0]}
    for (name, index), problem in sorted(problems_by_field.items(), reverse=True):
        value = fields.get(name)
        if name in FALLBACK_IDENTITY:
            fields[name] = FALLBACK_IDENTITY[name]
        elif name == "steps":
            fields["steps"] = _make_step_manual(value, index)
        elif isinstance(value, list) and 0 <= index < len(value):
            del value[index]
        else:
            fields.pop(name, None)
        omissions.append(f"{problem.path[:80] or name}: {problem.message} It is kept in the source document.")


def _make_step_manual(steps: object, index: int) -> list[Fields]:
    """Replace the step at `index` with a manual step. If that cannot help, return only the fallback step."""
    if not isinstance(steps, list) or not 0 <= index < len(steps) or steps[index].keys() == {"name", "human"}:
        return [FALLBACK_STEP]
    step = steps[index]
    name = " ".join(str(step.get("name", "")).split())[:MAX_NAME_LENGTH] or FALLBACK_STEP["name"]
    steps[index] = {"name": name, "human": escape_braces(str(step.get("human") or name))[:MAX_TEXT_LENGTH]}
    return steps
