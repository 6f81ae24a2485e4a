"""Update individual fields in a playbook's YAML while leaving all other lines untouched."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from io import StringIO
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.comments import CommentedMap, CommentedSeq
from ruamel.yaml.error import YAMLError
from ruamel.yaml.scalarstring import DoubleQuotedScalarString, LiteralScalarString

from apps.playbooks.file_format.field_names import standardise_text, to_standard_names, to_stored_names
from apps.playbooks.file_format.schema import json_schema
from apps.playbooks.yaml_text import reader
from apps.playbooks.yaml_text.writer import emit, is_plain_scalar

LIST_ITEM_RE = re.compile(r"^( *)- ", re.MULTILINE)


@dataclass(frozen=True)
class LineRange:
    """The zero-based line range of one field. `end` is exclusive."""

    start: int
    end: int


def set_fields(content: str, fields: Mapping[str, object]) -> str:
    """Return `content` with the given top-level fields set. None or an empty value removes a field.

    `content` must be valid YAML. A document that is a single flow mapping is re-emitted in full. `fields` may use
    either spelling; a field that changes is written with the standard names.
    """
    for name, value in to_stored_names(dict(fields)).items():
        if read_document(content).get(name) not in (value, value or None):
            content = standardise_text(content, only_field=name)
            [(standard_name, standard_value)] = to_standard_names({name: value}).items()
            document = reader.parse_yaml(content).to_python()
            content = _set_field(content, document, name if name in document else standard_name, standard_value)
    return content


def read_document(content: str) -> Any:
    """Return a playbook's YAML as plain values under the stored field names, which the editor's forms use."""
    return to_stored_names(reader.parse_yaml(content).to_python())


def find_field_ranges(content: str) -> dict[str, LineRange] | None:
    """Return the line range of each top-level field, or None if fields share lines."""
    root = reader.parse_yaml(content)
    if not isinstance(root.value, dict):
        return None
    lines = content.split("\n")
    starts = {name: (node.key_line or 0) - 1 for name, node in root.value.items()}
    on_separate_lines = len(set(starts.values())) == len(starts)
    if not on_separate_lines or any(lines[index][:1] in {" ", "{", "?", ""} for index in starts.values()):
        return None
    sorted_starts = sorted(starts.values())
    ends = dict(zip(sorted_starts, [*sorted_starts[1:], len(lines)], strict=True))
    return {
        name: LineRange(start, _trim_trailing_comments(lines, start, ends[start])) for name, start in starts.items()
    }


def _trim_trailing_comments(lines: list[str], start: int, end: int) -> int:
    """Return `end` moved up past blank lines and comments, which belong to the next field."""
    while end > start + 1 and (not lines[end - 1].strip() or lines[end - 1].startswith("#")):
        end -= 1
    return end


def _set_field(content: str, document: dict[str, object], name: str, value: object) -> str:
    ranges = find_field_ranges(content)
    if ranges is None:
        updated = {**document, name: value}
        return emit({key: field_value for key, field_value in updated.items() if field_value not in (None, "", [], {})})
    lines = content.split("\n")
    if name not in ranges:
        index = _find_insert_line(name, ranges)
        return "\n".join([*lines[:index], *_emit_field(name, value), *lines[index:]])
    field_range = ranges[name]
    old_text = "\n".join(lines[field_range.start : field_range.end]) + "\n"
    new_lines = _emit_field(name, value) if value not in (None, "", [], {}) else []
    if new_lines and (merged := _merge_field(old_text, name, value)):
        new_lines = merged
    return "\n".join([*lines[: field_range.start], *new_lines, *lines[field_range.end :]])


def _find_insert_line(name: str, ranges: Mapping[str, LineRange]) -> int:
    """Return the line at which to insert a new field: after the last field that precedes it in the schema."""
    order = list(json_schema()["properties"])
    preceding_ends = [ranges[field_name].end for field_name in order[: order.index(name)] if field_name in ranges]
    return max(preceding_ends[-1:] or [min(field_range.start for field_range in ranges.values())])


def _emit_field(name: str, value: object) -> list[str]:
    return emit({name: value}).removesuffix("\n").split("\n")


def _merge_field(old_text: str, name: str, value: object) -> list[str]:
    """Return the field's lines with `value` merged into the existing YAML, or an empty list if that fails."""
    yaml = YAML(typ="rt", pure=True)
    yaml.preserve_quotes, yaml.width = True, 1_000_000
    # Match the list indentation that the author used.
    first_item = LIST_ITEM_RE.search(old_text)
    offset = len(first_item[1]) if first_item else 2
    yaml.indent(mapping=2, sequence=offset + 2, offset=offset)
    buffer = StringIO()
    try:
        document = yaml.load(old_text)
        document[name] = merge(document[name], value)
        yaml.dump(document, buffer)
    except YAMLError:
        return []
    text = buffer.getvalue()
    round_trips = reader.parse_yaml(text).to_python() == {name: value}
    return text.rstrip("\n").split("\n") if round_trips else []


def merge(old: object, new: object) -> object:
    """Return `new`, reusing the unchanged nodes of `old` so that their comments are preserved."""
    # Booleans are excluded because True == 1 and False == 0.
    if old == new and type(old) is not bool:
        return old
    if isinstance(old, CommentedMap) and isinstance(new, dict):
        for name in [name for name in old if name not in new]:
            del old[name]
        for name, value in new.items():
            old[name] = merge(old[name], value) if name in old else to_yaml_value(value)
        return old
    if isinstance(old, CommentedSeq) and isinstance(new, list):
        return _merge_list(old, new)
    return to_yaml_value(new)


def to_yaml_value(value: object) -> object:
    """Apply YAML styles to a new value: multi-line text as a block, other strings quoted only if necessary."""
    if isinstance(value, dict):
        return {name: to_yaml_value(child) for name, child in value.items()}
    if isinstance(value, list):
        return [to_yaml_value(child) for child in value]
    if not isinstance(value, str) or is_plain_scalar(value):
        return value
    fits_literal_block = (
        "\n" in value and all(line == line.rstrip() for line in value.split("\n")) and not value[0].isspace()
    )
    return LiteralScalarString(value) if fits_literal_block else DoubleQuotedScalarString(value)


def _merge_list(old: CommentedSeq, new: list[object]) -> CommentedSeq:
    """Merge lists by reusing equal entries and updating changed entries in place."""
    unmatched = list(range(len(old)))
    origins: list[int | None] = []
    for value in new:
        match_index = next((index for index in unmatched if old[index] == value), None)
        origins.append(match_index)
        if match_index is not None:
            unmatched.remove(match_index)
    merged = CommentedSeq()
    for index, (value, origin) in enumerate(zip(new, origins, strict=True)):
        if origin is None and index in unmatched:
            unmatched.remove(index)
            origin = index
        merged.append(to_yaml_value(value) if origin is None else merge(old[origin], value))
        if origin is not None and origin in old.ca.items:
            merged.ca.items[index] = old.ca.items[origin]
    merged.ca.comment = old.ca.comment
    if old.fa.flow_style():
        merged.fa.set_flow_style()
    return merged


def update_step(content: str, position: int, fields: dict[str, object]) -> str:
    """Return `content` with `fields` set on the step at `position` (1-based). None removes a field.

    Mappings are merged recursively. `content` must be a valid playbook.
    """
    steps = read_document(content)["steps"]
    steps[position - 1] = _deep_update(steps[position - 1], fields)
    return set_fields(content, {"steps": steps})


def _deep_update(original: object, fields: dict[str, object]) -> dict[str, object]:
    updated = dict(original) if isinstance(original, dict) else {}
    for name, value in fields.items():
        if value is None:
            updated.pop(name, None)
        elif isinstance(value, dict):
            updated[name] = _deep_update(updated.get(name), value)
        else:
            updated[name] = value.replace("\r\n", "\n") if isinstance(value, str) else value
    return updated
