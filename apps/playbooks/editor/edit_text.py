"""Update individual fields in a playbook's YAML while leaving all other lines untouched."""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from io import StringIO
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.comments import CommentedMap, CommentedSeq
from ruamel.yaml.error import YAMLError
from ruamel.yaml.scalarstring import DoubleQuotedScalarString, LiteralScalarString

from apps.core.editing.matching import match_items
from apps.playbooks.definition.field_names import standardise_text, to_standard_names, to_stored_names
from apps.playbooks.editor.field_specs import EMPTY_VALUES
from apps.playbooks.file_format.schema import json_schema
from apps.playbooks.yaml_text import reader
from apps.playbooks.yaml_text.problems import InvalidPlaybookError
from apps.playbooks.yaml_text.writer import emit, is_plain_scalar

# The indentation of a block list's key, and how much further its first item is indented.
LIST_START_RE = re.compile(r"^( *)\w+:(?: +#.*| *)\n(?: *(?:#.*)?\n)*\1( *)- ", re.MULTILINE)


COMMENT_RE = re.compile(r"(?<!\S)#.*")  # also matches inside strings
MAX_RESTORED_COMMENTS = 200


@dataclass(frozen=True)
class LineRange:
    """The zero-based line range of one field. `end` is exclusive."""

    start: int
    end: int


def set_fields(content: str, fields: Mapping[str, object]) -> str:
    """Return `content` with the given top-level fields set. None or an empty value removes a field.

    `content` must be valid YAML. A document that is a single flow mapping is re-emitted in full.

    `fields` may use a renamed field's old name (`fits`) or its new one (`applies_to`). The YAML gets the new one.
    """
    document = read_document(content)
    for old_name, value in to_stored_names(dict(fields)).items():
        current_value = document.get(old_name)
        is_already_absent = current_value is None and not value
        if current_value != value and not is_already_absent:
            content = _standardise_and_set_field(content, old_name, value)
    return content


def _standardise_and_set_field(content: str, old_name: str, value: object) -> str:
    """Set a top-level field in the YAML, and replace its deprecated key names, such as `fits`, with the new ones."""
    content = standardise_text(content, only_field=old_name)
    renamed_field = to_standard_names({old_name: value})
    new_name, renamed_value = renamed_field.popitem()  # its only entry
    document = reader.parse_yaml(content).to_python()
    # The old name remains if `standardise_text` could not parse the text, for example because of code fences.
    name_in_text = old_name if old_name in document else new_name
    return _set_field(content, document, name_in_text, renamed_value)


def read_document(content: str) -> Any:
    """Return a playbook's YAML as plain values under the stored field names, which the editor's forms use."""
    return to_stored_names(reader.parse_yaml(content).to_python())


def restore_comments(content: str, source: str, ignored: Collection[str] = ()) -> str:
    """Return `content` with the comments of `source` that it lacks, each below the nearest line that is still there."""
    source_lines = source.split("\n")
    matches = ((index, COMMENT_RE.search(line)) for index, line in enumerate(source_lines))
    missing = [
        (index, match) for index, match in matches if match and match[0] not in content and match[0] not in ignored
    ]
    for index, match in missing[:MAX_RESTORED_COMMENTS]:
        without_it = [*source_lines[:index], source_lines[index][: match.start()], *source_lines[index + 1 :]]
        if not _has_same_values("\n".join(without_it), source):
            continue  # it is part of a string
        lines = content.removesuffix("\n").split("\n")
        anchor = next((line for line in source_lines[index::-1] if lines.count(line) == 1 and line.strip()), None)
        position = 0 if anchor is None else lines.index(anchor) + 1
        indent = " " * (len(source_lines[index]) - len(source_lines[index].lstrip()))
        in_place = "\n".join([*lines[:position], indent + match[0], *lines[position:], ""])
        content = in_place if _has_same_values(in_place, content) else f"{match[0]}\n{content}"
    return content


def _has_same_values(text: str, valid_text: str) -> bool:
    try:
        return bool(read_document(text) == read_document(valid_text))
    except InvalidPlaybookError:
        return False


def find_field_ranges(content: str) -> dict[str, LineRange] | None:
    """Return the zero-based line range of each top-level field, or None unless each key starts a line of its own."""
    root = reader.parse_yaml(content)
    if not isinstance(root.value, dict):
        return None
    lines = content.split("\n")
    starts = {name: (node.key_line or 0) - 1 for name, node in root.value.items()}  # `key_line` is 1-based
    keys_share_a_line = len(set(starts.values())) < len(starts)
    if keys_share_a_line:
        return None
    for index in starts.values():
        if not lines[index] or lines[index].startswith((" ", "{", "?")):  # indented, flow-style or an explicit key
            return None

    # Each field ends where the next one starts.
    sorted_starts = sorted(starts.values())
    end_by_start = dict(zip(sorted_starts, [*sorted_starts[1:], len(lines)], strict=True))
    ranges = {}
    for name, start in starts.items():
        end = _trim_trailing_comments(lines, start, end_by_start[start])
        ranges[name] = LineRange(start, end)
    return ranges


def _trim_trailing_comments(lines: list[str], start: int, end: int) -> int:
    """Return `end` moved up past blank lines and comments, which belong to the next field."""
    while end > start + 1:
        last_line = lines[end - 1]
        if last_line.strip() and not last_line.startswith("#"):
            break
        end -= 1
    return end


def _set_field(content: str, document: dict[str, object], name: str, value: object) -> str:
    """Return the YAML with one top-level field inserted, replaced or, if `value` is empty, removed."""
    ranges = find_field_ranges(content)
    if ranges is None:  # the fields share lines, so rewrite the whole document
        updated = {**document, name: value}
        return emit({key: field_value for key, field_value in updated.items() if field_value not in EMPTY_VALUES})
    lines = content.split("\n")
    if name not in ranges:
        index = _find_insert_line(name, ranges)
        return "\n".join([*lines[:index], *_emit_field(name, value), *lines[index:]])

    field_range = ranges[name]
    old_text = "\n".join(lines[field_range.start : field_range.end]) + "\n"
    new_lines = []
    if value not in EMPTY_VALUES:
        plain_lines = _emit_field(name, value)
        merged_lines = _merge_field(old_text, name, value)  # preserves comments, but is empty if merging fails
        new_lines = merged_lines or plain_lines
    return "\n".join([*lines[: field_range.start], *new_lines, *lines[field_range.end :]])


def _find_insert_line(name: str, ranges: Mapping[str, LineRange]) -> int:
    """Return the line at which to insert a new field: after the last field that precedes it in the schema."""
    order = list(json_schema()["properties"])
    earlier_names = order[: order.index(name)]
    for field_name in reversed(earlier_names):
        if field_name in ranges:
            return ranges[field_name].end
    return min(field_range.start for field_range in ranges.values())  # before the first field


def _emit_field(name: str, value: object) -> list[str]:
    return emit({name: value}).removesuffix("\n").split("\n")


def _merge_field(old_text: str, name: str, value: object) -> list[str]:
    """Return the field's lines with `value` merged into the existing YAML, or an empty list if that fails."""
    yaml = YAML(typ="rt", pure=True)
    yaml.preserve_quotes = True
    yaml.width = 1_000_000  # never wrap lines
    # Match the list indentation that the author used.
    first_list = LIST_START_RE.search(old_text)
    dash_indent = len(first_list[2]) if first_list else 2
    yaml.indent(mapping=2, sequence=dash_indent + len("- "), offset=dash_indent)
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
    # A boolean is never reused, because True == 1 and False == 0 would hide a change of type.
    if old == new and type(old) is not bool:
        return old
    if isinstance(old, CommentedMap) and isinstance(new, dict):
        removed_names = [name for name in old if name not in new]
        for name in removed_names:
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
    has_trailing_spaces = any(line != line.rstrip() for line in value.split("\n"))
    has_leading_space = value != value.lstrip()
    fits_literal_block = "\n" in value and not has_trailing_spaces and not has_leading_space
    return LiteralScalarString(value) if fits_literal_block else DoubleQuotedScalarString(value)


def _merge_list(old: CommentedSeq, new: list[object]) -> CommentedSeq:
    """Return `new` as a YAML sequence that keeps the comments and style of the corresponding entries in `old`."""
    old_values = json.loads(json.dumps(old, default=str, skipkeys=True))  # ruamel.yaml has dates, and numbers as keys
    old_index_by_new = {new_index: old_index for old_index, new_index in match_items(old_values, new).items()}
    merged = CommentedSeq()
    for new_index, value in enumerate(new):
        old_index = old_index_by_new.get(new_index)
        if old_index is None:
            merged.append(to_yaml_value(value))
            continue
        merged.append(merge(old[old_index], value))
        if old_index in old.ca.items:  # ruamel.yaml keeps comments in `ca`, and the format in `fa`
            merged.ca.items[new_index] = old.ca.items[old_index]
    merged.ca.comment = old.ca.comment
    if old.fa.flow_style():
        merged.fa.set_flow_style()
    return merged
