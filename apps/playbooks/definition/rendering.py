"""Fills in placeholders, and writes each value for its destination. See `ValueFormat`.

Values are keyed by full name, such as `release.flags`. A time is a `datetime` in the zone of its readers.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any
from urllib.parse import quote

from django.utils.text import Truncator

from apps.core.local_times import format_zoned_time
from apps.playbooks.definition.placeholders import (
    PLACEHOLDER_LABELS,
    PLACEHOLDER_TYPES,
    is_reserved,
    iter_names,
    iter_nested_names,
    scan,
    to_template,
)
from rollback_portal.sdk.aliases import match_name
from rollback_portal.sdk.contract import Parameter, ValueFormat

TEXT_FORMATS = frozenset({ValueFormat.TEXT, ValueFormat.MESSAGE})
MAX_RENDERED_NAME_LENGTH = 200
_ORIGIN_RE = re.compile(r"https?://[^/?#]*")


class RenderError(Exception):
    """A template cannot be filled with these values."""


class MissingPlaceholderError(RenderError):
    """Placeholders have no value in this context. `names` lists them in order of appearance."""

    def __init__(self, names: Iterable[str]) -> None:
        self.names = tuple(dict.fromkeys(names))
        joined_names = ", ".join(f"{{{name}}}" for name in self.names)
        super().__init__(f"No value is available for {joined_names}.")


def substitute(template: object, values: Mapping[str, object], value_format: ValueFormat = ValueFormat.VALUE) -> Any:
    """Return the string, or the nested mappings and lists, with the placeholders replaced. Raises `RenderError`.

    For a machine, a string that is a single placeholder keeps the value's type. In a list, such a string is replaced by
    the items of a list value. Elsewhere they are joined with ", ".
    """
    renderer = _Renderer(values, value_format)
    filled = renderer.fill(template)
    if missing := [name for name in iter_nested_names(template) if name in renderer.missing]:
        raise MissingPlaceholderError(missing)
    return filled


def substitute_known(template: object, values: Mapping[str, object]) -> Any:
    """Fill in what is known, to compare or describe a step. Placeholders without a value stay as they are written."""
    return _Renderer(values, ValueFormat.JSON, is_partial=True).fill(template)


def render_parameters(
    templates: Mapping[str, object], values: Mapping[str, object], declarations: Sequence[Parameter]
) -> dict[str, Any]:
    """Fill in an action's or check's parameters as each declares. Their names are never filled."""
    declared = {parameter.name: parameter for parameter in declarations}
    parameters = {}
    for name, template in templates.items():
        parameter = declared.get(match_name(name, declared)) or Parameter(name, name)
        value_format = get_value_format(parameter)
        if parameter.member_formats and isinstance(template, Mapping):
            parameters[name] = {
                key: substitute(member, values, parameter.member_formats.get(key, value_format))
                for key, member in template.items()
            }
        elif parameter.kind == "list" and value_format in TEXT_FORMATS and isinstance(template, str):
            parameters[name] = substitute([template], values, value_format)
        else:
            parameters[name] = substitute(template, values, value_format)
    return parameters


def get_value_format(parameter: Parameter) -> ValueFormat:
    return parameter.value_format or (ValueFormat.JSON if parameter.kind == "json" else ValueFormat.VALUE)


def describe_unset(name: str) -> str:
    """Return what a responder reads in place of a value that is empty or missing."""
    return f"({_get_label(name)} not set)"


def _get_label(name: str) -> str:
    return PLACEHOLDER_LABELS.get(name) or name.rpartition(".")[2].replace("_", " ")


def render_text(template: str, values: Mapping[str, object], mark: Callable[[str], str] = describe_unset) -> str:
    """Fill in text for people. This never fails: `mark` gives the text for a name whose value is empty or missing."""
    marks = {name: mark(name) for name in iter_names(template) if is_blank(values.get(name))}
    return str(substitute(template, {**values, **marks}, ValueFormat.TEXT))


def render_free_text(text: str, values: Mapping[str, object], mark: Callable[[str], str] = describe_unset) -> str:
    """Like `render_text`, for text such as a checklist item, in which unknown names in braces are text."""
    unknown = [name for name in iter_names(text) if name not in PLACEHOLDER_TYPES and not name.startswith("inputs.")]
    return render_text(to_template(text), {**{name: f"{{{name}}}" for name in unknown}, **values}, mark)


def render_name(name: str, values: Mapping[str, object]) -> str:
    """Fill in the name of a step or a follow-up stage, which a run stores as one short line."""
    filled = render_free_text(name, values)
    return name if filled == name else Truncator(" ".join(filled.split())).chars(MAX_RENDERED_NAME_LENGTH)


def label_placeholders(text: str) -> str:
    """Return text that is read before there are any values, with a label such as `<service name>` for each."""
    return render_free_text(text, {}, lambda name: f"<{_get_label(name)}>")


def is_blank(value: object) -> bool:
    return value is None or not format_value(value, ValueFormat.TEXT).strip()


def format_value(value: object, value_format: ValueFormat) -> str:
    """Return a value as text, without any encoding."""
    if isinstance(value, list | tuple):
        return ", ".join(map(str, value))
    if not isinstance(value, datetime):
        return str(value)
    if value_format in TEXT_FORMATS:
        return format_zoned_time(value)
    return value.astimezone(UTC).isoformat().replace("+00:00", "Z")


@dataclass
class _Renderer:
    """Fills one template. `is_partial` tolerates keys that collide."""

    values: Mapping[str, object]
    value_format: ValueFormat
    is_partial: bool = False

    def __post_init__(self) -> None:
        self.missing: set[str] = set()

    def fill(self, template: object) -> object:
        if isinstance(template, str):
            value = self._get_whole_value(template)
            if self.value_format not in {*TEXT_FORMATS, ValueFormat.URL}:
                if isinstance(value, list | tuple):
                    return list(value)
                if isinstance(value, int | float):
                    return value
            return self._fill_string(template)
        if isinstance(template, Mapping):
            return self._fill_mapping(template)
        if isinstance(template, list | tuple):
            items: list[object] = []
            for element in template:
                value = self._get_whole_value(element) if isinstance(element, str) else None
                items += value if isinstance(value, list | tuple) else [self.fill(element)]
            return items
        return template

    def _get_whole_value(self, template: str) -> object:
        """Return the value if the string is a single placeholder, and otherwise None."""
        match = next(scan(template), None)
        return self.values.get(match["name"]) if match and match["name"] and match[0] == template else None

    def _fill_mapping(self, template: Mapping[str, object]) -> dict[str, object]:
        filled: dict[str, object] = {}
        for key, member in template.items():
            name = key
            if self.value_format is ValueFormat.JSON and self._is_template_key(str(key)):
                name = self._fill_string(to_template(key))
            if name != key and (not name.strip() or name in template or name in filled):
                if not self.is_partial:
                    problem = f"would replace the key “{name}”" if name.strip() else "would be empty"
                    raise RenderError(f"The JSON key {key} {problem}. Enter another value.")
                name = key
            filled[name] = self.fill(member)
        return filled

    def _is_template_key(self, key: str) -> bool:
        """A key with an unknown name, such as `{service.id}`, is sent as written. The linter reports it."""
        return any(match["name"] in self.values or is_reserved(match["escaped"] or "") for match in scan(key))

    def _fill_string(self, template: str) -> str:
        text, end = "", 0
        base_url = None  # the value with which the URL starts
        for match in scan(template):
            text += template[end : match.start()]
            end = match.end()
            if match["escaped"]:
                text += match[0][1:-1]
            elif (value := self.values.get(match["name"])) is None:
                self.missing.add(match["name"])
                text += match[0]
            elif self.value_format is not ValueFormat.URL:
                text += format_value(value, self.value_format)
            elif text:
                text += _encode_url_part(format_value(value, self.value_format), text, template[end:], base_url)
            else:
                text = base_url = format_value(value, self.value_format)
        return text + template[end:]


def _encode_url_part(value: str, prefix: str, suffix: str, base_url: str | None) -> str:
    """Percent-encode the value that follows `prefix`, unless it is the whole path after a host or a base URL."""
    if value.startswith("/") and (_ORIGIN_RE.fullmatch(prefix) or prefix == base_url):
        return value
    follows_root = prefix.endswith("/") and (prefix[:-1] in ("", base_url) or _ORIGIN_RE.fullmatch(prefix[:-1]))
    if follows_root and not prefix.endswith("://") and suffix[:1] in ("", "?", "#") and not value.startswith("/"):
        return quote(value)  # the rest of the path, as in `/{inputs.path}`
    if value.startswith("/") and not re.search(r"[?#]|/$", prefix):  # it continues the path, as in `/v2{inputs.path}`
        return quote(value)
    return quote(value, safe=":" if prefix.endswith("://") else "")  # a host can have a port
