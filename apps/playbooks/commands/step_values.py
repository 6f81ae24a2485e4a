"""Turns the values in a matched command into a step's title, parameters and inputs."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from apps.playbooks.commands.invocations import BLANK_RE
from apps.playbooks.commands.matching import Match
from apps.playbooks.definition.placeholders import PLACEHOLDER_TYPES
from rollback_portal.sdk.command_lines import FIELD_RE
from rollback_portal.sdk.contract import Parameter

Fields = dict[str, object]
TARGET_PARAMETER = "deployment"
TARGET_WORDS = frozenset({"previous", "prev", "good", "stable", "target", "rollback", "old"})
TARGET_PLACEHOLDERS = {"version": "{target.version}", "commit": "{target.commit}", "sha": "{target.commit}"}
EXAMPLE_REVISION_RE = re.compile(
    r"v?[\dxX]{1,9}\.[\dyYxX]{1,9}\.[\dzZxX]{1,9}[\w.+-]*|(?=[a-f]*\d)(?=\d*[a-f])[\da-f]{6,40}"
)
OPTIONAL_TITLE_RE = re.compile(r"\[([^\[\]]*)\]")
MAX_TITLE_VALUE_LENGTH = 60


def get_known_value(match: Match, name: str) -> str:
    """Return a field's value as the command gives it, or "" if it is absent or contains a blank."""
    value = ", ".join(match.values.get(name, ()))
    is_plain = len(value) <= MAX_TITLE_VALUE_LENGTH and value.isprintable() and set(value).isdisjoint("{}")
    return value if is_plain and not BLANK_RE.search(value) else ""


def format_title(match: Match) -> str:
    """Fill in the declaration's title, without the optional parts whose values are unknown."""
    title = OPTIONAL_TITLE_RE.sub(
        lambda part: part[1] if all(get_known_value(match, name) for name in FIELD_RE.findall(part[1])) else "",
        match.declaration.command.title,
    )
    return FIELD_RE.sub(lambda field: get_known_value(match, field[1]) or field[1].replace("_", " "), title)


def build_steps(match: Match, inputs: dict[str, Fields]) -> list[Fields]:
    """Return the steps that replace the matched command, and add the inputs that they need to `inputs`."""
    declaration = match.declaration
    command = declaration.command
    values = {parameter.name: _build_value(match, parameter, inputs) for parameter in declaration.action.parameters}
    parameters = {name: value for name, value in values.items() if value is not None}
    step: Fields = {"name": format_title(match), "use": declaration.use}
    if parameters:
        step["with"] = parameters
    steps = [step]
    if command.next_action:
        title = next(action.title for action in declaration.provider.actions if action.name == command.next_action)
        next_parameters = {name: value.format_map(parameters) for name, value in command.next_values.items()}
        steps.append({"name": title, "use": f"{declaration.role}.{command.next_action}", "with": next_parameters})
    return steps


def _build_value(match: Match, parameter: Parameter, inputs: dict[str, Fields]) -> object:
    """Return the parameter's value, or None to leave it out."""
    name, declaration = parameter.name, match.declaration
    words = match.values.get(name, [])
    if name == TARGET_PARAMETER and declaration.action.serves_traffic:
        return "{target.reference}"
    if keys := match.values.get(f"{name}.key"):
        entries = zip(keys, match.values[f"{name}.value"], strict=True)
        return {key: _replace_blanks(value, key, inputs) for key, value in entries}
    if any(setting.name == name for setting in declaration.provider.settings) and not parameter.required:
        # The connection supplies what the command leaves blank or selects by label.
        return ", ".join(words) if words and not any(BLANK_RE.search(word) or "=" in word for word in words) else None
    if not words:
        return _add_parameter_input(parameter, inputs) if parameter.required else None
    return _convert_words(parameter, words, inputs)


def _convert_words(parameter: Parameter, words: Sequence[str], inputs: dict[str, Fields]) -> object:
    if parameter.kind == "number" and re.fullmatch(r"[0-9]{1,9}", words[0]):
        return int(words[0])
    if parameter.kind in ("number", "time") or parameter.is_backup:  # a time or backup in a runbook is an example
        return _add_parameter_input(parameter, inputs)
    values = [_replace_blanks(word, parameter.name, inputs) for word in words]
    return values if parameter.kind == "list" else values[-1]


def _replace_blanks(value: str, name: str, inputs: dict[str, Fields]) -> str:
    """Replace blanks and example revisions with inputs, or with the rollback target where a blank says so."""

    def replace_blank(blank: re.Match[str]) -> str:
        placeholder = blank[0][1:-1]
        if blank[0].startswith("{") and (placeholder in PLACEHOLDER_TYPES or placeholder.startswith("inputs.")):
            return blank[0]
        words = [] if blank[0].startswith(("$(", "`")) else _split_words(blank[0])
        target = TARGET_PLACEHOLDERS.get(words[-1]) if TARGET_WORDS.intersection(words) else None
        return target or _add_named_input(words or _split_words(name), inputs)

    if EXAMPLE_REVISION_RE.fullmatch(value):
        return _add_named_input(_split_words(name), inputs)
    return BLANK_RE.sub(replace_blank, value)


def _split_words(text: str) -> list[str]:
    return re.findall(r"[a-z][a-z0-9]*", text.lower())


def _add_named_input(words: Sequence[str], inputs: dict[str, Fields]) -> str:
    name = "_".join(words)[:40] or "value"
    return _add_input(name, {"title": name.replace("_", " ").capitalize()}, inputs)


def _add_parameter_input(parameter: Parameter, inputs: dict[str, Fields]) -> str:
    kind = {"kind": parameter.kind} if parameter.kind in ("list", "number", "time") else {}
    return _add_input(parameter.name, {"title": parameter.title, **kind}, inputs)


def _add_input(name: str, fields: Mapping[str, object], inputs: dict[str, Fields]) -> str:
    inputs.setdefault(name, {**fields, "required": True})
    return f"{{inputs.{name}}}"
