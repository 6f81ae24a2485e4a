"""Build a valid playbook from extracted fields.

Invalid parts are dropped and reported instead of failing the import.
"""

from __future__ import annotations

import re
from copy import deepcopy
from typing import Any, NamedTuple

from apps.playbooks.definition import Definition, escape_braces
from apps.playbooks.file_format import MAX_ENTRIES, MAX_NAME_LENGTH, MAX_TEXT_LENGTH, parse_json, to_yaml
from apps.playbooks.yaml_text import MAX_PLAYBOOK_BYTES, InvalidPlaybookError, Problem

FIELD_PATH_RE = re.compile(r"([a-z_]+)(?:\[([0-9]+)\])?")
FALLBACK_STEP = {
    "name": "Follow the document",
    "human": "Follow the instructions in the document, then mark this step as done.",
}
REQUIRED_FIELDS = ("version", "slug", "name", "steps")
FALLBACK_IDENTITY = {"slug": "imported-procedure", "name": "Imported procedure"}
MAX_ATTEMPTS = 60
WHOLE_FIELD = -1  # in place of a list index


def build_valid_definition(fields: dict[str, Any]) -> tuple[Definition, tuple[str, ...]]:
    """Return a valid definition for `fields`, and a message for each part that had to be dropped."""
    fields = deepcopy(fields)
    omissions: list[str] = []
    _truncate(fields, omissions)
    for _ in range(MAX_ATTEMPTS):  # each attempt drops the parts that made the previous one invalid
        try:
            definition = parse_json(fields)
        except InvalidPlaybookError as error:
            _drop_invalid_fields(fields, error.problems, omissions)
            continue
        if len(to_yaml(definition).encode()) <= MAX_PLAYBOOK_BYTES:
            return definition, tuple(omissions)
        _drop_invalid_fields(fields, (Problem("The playbook exceeds the size limit."),), omissions)

    # No attempt succeeded, so fall back to one step that refers to the document.
    identity = {name: fields[name] for name in ("version", "slug", "name")}
    return parse_json(identity | {"steps": [FALLBACK_STEP]}), (*omissions, "all steps")


def _truncate(fields: dict[str, Any], omissions: list[str]) -> None:
    """Cut lists and texts that exceed their limit, which would otherwise be dropped whole."""
    for name, value in fields.items():
        limit = MAX_ENTRIES if isinstance(value, list) else MAX_TEXT_LENGTH
        unit = "entries" if isinstance(value, list) else "characters"
        if isinstance(value, list | str) and len(value) > limit:
            omissions.append(f"“{name}” is limited to {limit:,} {unit}. The rest is kept in the source document.")
            fields[name] = value[:limit]


def _drop_invalid_fields(fields: dict[str, Any], problems: tuple[Problem, ...], omissions: list[str]) -> None:
    """Remove what `problems` refer to from `fields`, and note it in `omissions`. An invalid step becomes manual."""
    problems_by_field = _locate_problems(fields, problems)
    # Go backwards, so that deleting an entry does not shift the remaining indexes.
    for (name, index), problem in sorted(problems_by_field.items(), reverse=True):
        value = fields.get(name)
        if name in FALLBACK_IDENTITY:  # the slug and the name are required, so use a default
            fields[name] = FALLBACK_IDENTITY[name]
        elif name == "steps":
            fields["steps"] = _make_step_manual(value, index)
        elif isinstance(value, list) and 0 <= index < len(value):
            del value[index]
        else:
            fields.pop(name, None)
        location = problem.path[:80] or name
        omissions.append(f"{location}: {problem.message} It is kept in the source document.")


class _FieldLocation(NamedTuple):
    name: str
    list_index: int  # WHOLE_FIELD unless it is one entry of a list


def _locate_problems(fields: dict[str, Any], problems: tuple[Problem, ...]) -> dict[_FieldLocation, Problem]:
    """Map each field or list entry that must be dropped to its validation problem."""
    problems_by_field = {}
    for problem in problems:
        if match := FIELD_PATH_RE.match(problem.path):  # such as `summary` or `steps[2]`
            name, index_text = match.groups()
            index = int(index_text) if index_text else WHOLE_FIELD
            problems_by_field[_FieldLocation(name, index)] = problem
    if problems_by_field:
        return problems_by_field
    # A problem such as the size limit names no field. Drop the largest optional one, else the steps.
    optional_names = [key for key in fields if key not in REQUIRED_FIELDS]
    largest_field = max(optional_names, key=lambda key: len(str(fields[key])), default="steps")
    return {_FieldLocation(largest_field, WHOLE_FIELD): problems[0]}


def _make_step_manual(steps: object, index: int) -> list[dict[str, Any]]:
    """Return `steps`, with the invalid step at `index` replaced in place by a plain manual step.

    If no single step can be repaired this way, return just `FALLBACK_STEP`, which says to follow the document.
    """
    if not isinstance(steps, list) or not 0 <= index < len(steps):
        return [FALLBACK_STEP]
    step = steps[index]
    is_already_manual = step.keys() == {"name", "human"}  # "human" holds a manual step's instructions
    if is_already_manual:  # and still invalid, so there is nothing left to simplify
        return [FALLBACK_STEP]

    name_words = str(step.get("name", "")).split()
    name = " ".join(name_words)[:MAX_NAME_LENGTH] or FALLBACK_STEP["name"]
    instructions = escape_braces(str(step.get("human") or name))
    steps[index] = {"name": name, "human": instructions[:MAX_TEXT_LENGTH]}
    return steps
