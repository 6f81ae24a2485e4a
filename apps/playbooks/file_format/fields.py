"""Read typed fields from a YAML mapping, collecting every validation problem instead of stopping at the first."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from difflib import get_close_matches
from enum import StrEnum
from typing import TypeVar

from apps.core.parsing import ParseError
from apps.core.parsing.durations import parse_duration
from apps.playbooks.definition import placeholders
from apps.playbooks.definition.labelled_text import format_message, quote_field
from apps.playbooks.definition.playbook import Input
from apps.playbooks.yaml_text.nodes import Node, join_path
from apps.playbooks.yaml_text.problems import Problem

SLUG_RE = re.compile(r"[a-z0-9][a-z0-9_-]*")
INTEGER_RE = re.compile(r"[0-9]{1,15}")
QUOTED_NUMBER_RE = re.compile(r"[-+]?[0-9]{1,15}(\.[0-9]{1,15})?")
DURATION_UNITS = frozenset({"minutes", "seconds"})
VOTE_LIST_FIELDS = frozenset({"all_of", "reviewers"})
MAX_NAME_LENGTH = 120
MAX_TEXT_LENGTH = 10_000
MAX_ENTRIES = 200
MAX_PARAMETERS = 50
Choice = TypeVar("Choice", bound=StrEnum)


@dataclass
class ParseContext:
    """State shared while parsing one playbook: the problems so far, and the input names that templates may use."""

    problems: list[Problem] = field(default_factory=list)
    inputs: dict[str, Input] = field(default_factory=dict)

    def report(self, node: Node, message: str) -> None:
        self.problems.append(node.make_problem(message))

    def check_template(self, node: Node) -> None:
        """Report unknown placeholders in every string under `node`."""
        if isinstance(node.value, dict):
            self._check_templates(node.value.values())
        elif isinstance(node.value, list):
            self._check_templates(node.value)
        elif isinstance(node.value, str):
            errors = [placeholders.get_name_error(name, self.inputs) for name in placeholders.iter_names(node.value)]
            unique_errors = dict.fromkeys(error for error in errors if error)
            for message in unique_errors:
                self.report(node, message)

    def _check_templates(self, nodes: Iterable[Node]) -> None:
        for node in nodes:
            self.check_template(node)


class FieldReader:
    """Reads the fields of one mapping. Read each field, then call `finish` to report unknown ones."""

    def __init__(self, node: Node, context: ParseContext, subject: str) -> None:
        self.node = node
        self.context = context
        self.subject = subject  # names the mapping in messages, such as "Step 2"
        self.nodes: dict[str, Node] = node.value if isinstance(node.value, dict) else {}
        self.is_mapping = isinstance(node.value, dict)
        self.requested: list[str] = []  # the field names read so far; `finish()` reports the others as unknown
        if not self.is_mapping:
            context.report(node, f"{subject} must be a mapping of fields to values.")

    def get(self, name: str, *, required: bool = False) -> Node | None:
        """Return the field's node, or None if it is absent or null."""
        self.requested.append(name)  # `finish()` reports fields that were never requested as unknown
        node = self.nodes.get(name)
        if node is None or node.value is None:
            if required and self.is_mapping:
                self.context.report(
                    node or self.node, format_message("{} requires {}.", self.subject, self.quote(name))
                )
            return None
        return node

    def quote(self, name: str) -> str:
        """Refer to one of this mapping's fields in a message."""
        return quote_field(name, join_path(self.node.path, name))

    def read_text(
        self, name: str, *, required: bool = False, max_length: int = MAX_NAME_LENGTH, template: bool = False
    ) -> str:
        """Return a string, or "" if absent. Integers are accepted. Fields up to `MAX_NAME_LENGTH` must be one line."""
        node = self.get(name, required=required)
        if node is None:
            return ""
        return parse_text(node, self.context, name, max_length=max_length, template=template)

    def read_slug(self, name: str, *, required: bool = False) -> str:
        """Return a slug of lowercase letters, digits, “-” and “_”, or "" if absent."""
        node = self.get(name, required=required)
        return parse_slug(node, self.context, name) if node else ""

    def read_integer(self, name: str, minimum: int, maximum: int) -> int | None:
        """Return an integer within the inclusive bounds, or None if absent or invalid."""
        node = self.get(name)
        if node is None:
            return None
        _, _, unit = name.rpartition("_")  # duration fields end with their unit, as in "due_minutes"
        value = _parse_integer(node.value, unit)
        if value is None or not minimum <= value <= maximum:
            message = format_message("{} must be an integer between {} and {}.", self.quote(name), minimum, maximum)
            if unit in DURATION_UNITS:
                message = format_message(
                    "{} Values are in {}; durations such as 15m or 1h30 are also accepted.", message, unit
                )
            self.context.report(node, message)
            return None
        return value

    def read_number(self, name: str) -> float | int | None:
        """Return a number of any sign, which may be quoted, or None if absent."""
        node = self.get(name)
        if node is None:
            return None
        if isinstance(node.value, str):
            text = node.value.strip()
            if QUOTED_NUMBER_RE.fullmatch(text):
                return float(text) if "." in text else int(text)
        if isinstance(node.value, bool) or not isinstance(node.value, (int, float)):
            self.context.report(
                node, format_message("{} must be a number, such as 1.5, without a unit or a comma.", self.quote(name))
            )
            return None
        return node.value

    def read_mapping(self, name: str) -> dict[str, object]:
        """Return a mapping as plain Python values, or an empty dict if absent."""
        node = self.get(name)
        if node is None:
            return {}
        if not isinstance(node.value, dict) or len(node.value) > MAX_PARAMETERS:
            self.context.report(node, f"“{name}” must be a mapping of at most {MAX_PARAMETERS} parameters.")
            return {}
        return dict(node.to_python())

    def read_boolean(self, name: str) -> bool:
        """Return the field's boolean value, or False if absent."""
        node = self.get(name)
        if node is None:
            return False
        if not isinstance(node.value, bool):
            self.context.report(node, f"“{name}” must be true or false.")
            return False
        return node.value

    def read_choice(self, name: str, choices: type[Choice], default: Choice) -> Choice:
        """Return a member of the enum `choices`, or `default` if absent or invalid."""
        node = self.get(name)
        if node is None:
            return default
        allowed = [str(member) for member in choices]
        if not isinstance(node.value, str) or node.value not in allowed:
            self.context.report(node, f"“{name}” must be one of: {', '.join(allowed)}.")
            return default
        return choices(node.value)

    def read_choices(self, name: str, choices: type[Choice]) -> tuple[Choice, ...]:
        """Return a list of members of the enum `choices`, without duplicates."""
        members = {str(member): member for member in choices}
        selected: list[Choice] = []
        for node in self.read_list(name):
            if isinstance(node.value, str) and node.value in members:
                selected.append(members[node.value])
            else:
                self.context.report(node, f"Each entry in “{name}” must be one of: {', '.join(members)}.")
        return tuple(dict.fromkeys(selected))

    def read_list(self, name: str, *, required: bool = False) -> list[Node]:
        """Return the nodes of a list, or an empty list if absent."""
        node = self.get(name, required=required)
        if node is None:
            return []
        if not isinstance(node.value, list):
            self.context.report(node, f"“{name}” must be a list.")
            return []
        if len(node.value) > MAX_ENTRIES:
            self.context.report(
                node,
                format_message("{} has {} entries; the maximum is {}.", self.quote(name), len(node.value), MAX_ENTRIES),
            )
            return []
        return node.value

    def read_texts(self, name: str, *, max_length: int = MAX_TEXT_LENGTH) -> tuple[str, ...]:
        return tuple(parse_text(node, self.context, name, max_length=max_length) for node in self.read_list(name))

    def read_slugs(self, name: str) -> tuple[str, ...]:
        """Return a list of slugs. Repeats are dropped, except where each entry stands for one approval."""
        slugs = filter(None, (parse_slug(node, self.context, name) for node in self.read_list(name)))
        return tuple(slugs if name in VOTE_LIST_FIELDS else dict.fromkeys(slugs))

    def finish(self, also_allowed: Collection[str] = ()) -> None:
        """Report every field that was not read, suggesting the closest known name."""
        known_names = [*self.requested, *also_allowed]
        for name, node in self.nodes.items():
            if name not in known_names:
                truncated_name = name[:60]
                close_matches = get_close_matches(truncated_name, known_names, n=1)
                hint = f" Did you mean “{close_matches[0]}”?" if close_matches else ""
                message = f"{self.subject} has an unknown field “{truncated_name}”.{hint}"
                self.context.problems.append(Problem(message, node.path, line=node.key_line))


def _parse_integer(value: object, unit: str) -> int | None:
    """Convert 15 or "15" to an int, or return None if invalid. If `unit` is a time unit, "1h30" is also accepted."""
    if isinstance(value, str):
        if unit not in DURATION_UNITS:
            return int(value) if INTEGER_RE.fullmatch(value) else None
        try:
            return parse_duration(unit, value)
        except ParseError:
            return None
    return value if isinstance(value, int) and not isinstance(value, bool) else None


def parse_text(node: Node, context: ParseContext, name: str, *, max_length: int, template: bool = False) -> str:
    """Return a node's string. Reports a problem if it is not a string, is empty or is too long."""
    if isinstance(node.value, (list, dict, bool, float)) or node.value is None:
        hint = " Put the number in quotes." if isinstance(node.value, float) else ""
        context.report(node, f"“{name}” must be a string.{hint}")
        return ""
    text = str(node.value)
    if not text.strip():
        context.report(node, format_message("{} must not be empty.", quote_field(name, node.path)))
    is_single_line_field = max_length <= MAX_NAME_LENGTH
    if is_single_line_field and "\n" in text:
        context.report(node, format_message("{} must be a single line.", quote_field(name, node.path)))
    if len(text) > max_length:
        context.report(
            node,
            format_message(
                "{} has {} characters; the maximum is {}.", quote_field(name, node.path), len(text), max_length
            ),
        )
    if template:
        context.check_template(node)
    return text


def parse_slug(node: Node, context: ParseContext, name: str) -> str:
    """Return a node's slug. Reports a problem and returns "" if it is invalid."""
    is_text_or_integer = isinstance(node.value, (str, int)) and not isinstance(node.value, bool)
    text = str(node.value) if is_text_or_integer else ""
    if len(text) > 60 or not SLUG_RE.fullmatch(text):
        context.report(
            node,
            format_message(
                "{} must be at most 60 characters and contain only lowercase letters, digits, “-” and “_”.",
                quote_field(name, node.path),
            ),
        )
        return ""
    return text
