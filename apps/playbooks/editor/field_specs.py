"""Derive from the playbook's JSON Schema how each field is edited: as a line, a choice, a list of rows, etc."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache
from typing import Any

from apps.playbooks.editor.labels import get_label_and_hint
from apps.playbooks.file_format.fields import MAX_NAME_LENGTH, MAX_TEXT_LENGTH
from apps.playbooks.file_format.parse_people import MAX_ITEM_LENGTH
from apps.playbooks.file_format.schema import DURATION_SCHEMA, build_stored_schema

ROLE_LIST_FIELDS = frozenset({"reviewers", "all_of", "any_of", "told_after", "roles"})


KIND_BY_FIELD_NAME = {
    "only_if": "conditions",
    "role": "role",
    "playbook": "playbook",
    "if_it_fails": "playbook",
    "use": "question",
}


FREE_FORM_FIELDS = frozenset({"header", "json", "with"})  # arbitrary mappings, editable only in YAML


@dataclass(frozen=True)
class FieldSpec:
    """Describes one playbook field. `kind` selects how it is edited:

    - `line`, `text`, `whole` (integer), `number`, `yes_no`, `choice`, `role`, `playbook`, `question` (a provider check)
    - `choices` (multi-select), `lines` (one string per line), `roles`, `conditions`
    - `group` and `rows` (of `fields`), `named` (rows keyed by name), `rule` (an approval rule), `free` (passed through)

    `options` lists the values of a choice, and `minimum` and `maximum` the bounds. `short` names the member that may be
    written alone in place of its whole row.
    """

    name: str
    kind: str
    title: str
    hint: str = ""
    options: tuple[str, ...] = ()
    default: str = ""  # the option used when none is set
    minimum: float | None = None
    maximum: float | None = None
    fields: tuple[FieldSpec, ...] = ()
    short: str = ""


@cache
def get_step_specs() -> dict[str, FieldSpec]:
    """Return the spec of each step field, by name."""
    return {spec.name: spec for spec in get_playbook_specs()["steps"].fields}


@cache
def get_playbook_specs() -> dict[str, FieldSpec]:
    """Return the spec of each top-level playbook field, by name."""
    return {name: build_spec(name, schema) for name, schema in build_stored_schema()["properties"].items()}


def build_spec(path: str, schema: dict[str, Any]) -> FieldSpec:
    """Build a field's spec from its schema. `path` is the dotted field path without list indexes."""
    name = path.rpartition(".")[2]
    schema = _unwrap_optional(schema)
    title, hint = get_label_and_hint(path)
    spec_kwargs: dict[str, Any] = {"name": name, "title": title, "hint": hint}
    if name in FREE_FORM_FIELDS:
        return FieldSpec(kind="free", **spec_kwargs)
    if name in KIND_BY_FIELD_NAME and schema.get("type") != "array":
        return FieldSpec(kind=KIND_BY_FIELD_NAME[name], **spec_kwargs)
    if "enum" in schema:
        return FieldSpec(kind="choice", options=tuple(schema["enum"]), default=schema.get("default", ""), **spec_kwargs)
    if schema.get("type") == "array":
        return _build_list_spec(path, schema["items"], spec_kwargs)
    if "additionalProperties" in schema and isinstance(schema["additionalProperties"], dict):
        fields = _build_member_specs(path, schema["additionalProperties"])
        return FieldSpec(kind="named", fields=(_build_line_spec(f"{path}.name"), *fields), **spec_kwargs)
    if fields := _build_member_specs(path, schema):
        return FieldSpec(
            kind="rule" if "all_of" in {member.name for member in fields} else "group", fields=fields, **spec_kwargs
        )
    return _build_scalar_spec(schema, spec_kwargs)


def _unwrap_optional(schema: dict[str, Any]) -> dict[str, Any]:
    """Strip the null and duration-string alternatives from a schema. The editor treats durations as numbers."""
    options = [option for option in schema.get("anyOf", ()) if option not in ({"type": "null"}, DURATION_SCHEMA)]
    return _unwrap_optional(options[0]) if len(options) == 1 else schema


def _build_list_spec(path: str, items: dict[str, Any], spec_kwargs: dict[str, Any]) -> FieldSpec:
    if spec_kwargs["name"] in ROLE_LIST_FIELDS:
        return FieldSpec(kind="roles", **spec_kwargs)
    if "enum" in items:
        return FieldSpec(kind="choices", options=tuple(items["enum"]), **spec_kwargs)
    scalar_schema = next(
        (option for option in items.get("anyOf", ()) if "type" in option and "properties" not in option), None
    )
    object_schema = next((option for option in items.get("anyOf", ()) if "properties" in option), items)
    fields = _build_member_specs(path, object_schema)
    if not fields:
        return FieldSpec(kind="lines", **spec_kwargs)
    shorthand_field = next(
        (name for name in ("text", "title") if scalar_schema and name in object_schema["properties"]), ""
    )
    return FieldSpec(kind="rows", fields=fields, short=shorthand_field, **spec_kwargs)


def _build_member_specs(path: str, schema: dict[str, Any]) -> tuple[FieldSpec, ...]:
    """Return the specs of an object's properties, including those of all `oneOf` variants."""
    properties: dict[str, Any] = {}
    for variant in (schema, *(variant for variant in schema.get("oneOf", ()) if "properties" in variant)):
        properties |= variant.get("properties", {})
    return tuple(build_spec(f"{path}.{name}", member_schema) for name, member_schema in properties.items())


def _build_scalar_spec(schema: dict[str, Any], spec_kwargs: dict[str, Any]) -> FieldSpec:
    json_type = schema.get("type", "string")
    if json_type in ("integer", "number"):
        limits: dict[str, Any] = {"minimum": schema.get("minimum"), "maximum": schema.get("maximum")}
        return FieldSpec(kind="whole" if json_type == "integer" else "number", **limits, **spec_kwargs)
    if json_type == "boolean":
        return FieldSpec(kind="yes_no", **spec_kwargs)
    max_length = schema.get("maxLength", MAX_TEXT_LENGTH)
    is_single_line = max_length <= MAX_ITEM_LENGTH or "pattern" in schema
    return FieldSpec(kind="line" if is_single_line else "text", maximum=max_length, **spec_kwargs)


def _build_line_spec(path: str) -> FieldSpec:
    title, hint = get_label_and_hint(path)
    return FieldSpec(name=path.rpartition(".")[2], kind="line", title=title, hint=hint, maximum=MAX_NAME_LENGTH)


EMPTY_VALUES: tuple[Any, ...] = (None, "", [], {})


def has_value(value: Any) -> bool:
    """Return True if the value is filled in. Zero counts as filled in; False does not."""
    return value is not False and value not in EMPTY_VALUES


def preserve_notation(spec: FieldSpec, old: Any, new: Any) -> Any:
    """Return `new`, keeping the notation of `old` wherever the two are equivalent."""
    if normalise_value(spec, old) == normalise_value(spec, new):
        return old
    if spec.kind in ("rows", "named") and isinstance(old, (list, dict)) and isinstance(new, (list, dict)):
        return _preserve_rows_notation(spec, old, new)
    if spec.kind in ("group", "rule") and isinstance(old, dict) and isinstance(new, dict):
        return _preserve_group_notation(spec, old, new)
    return new


def row_to_input(row: dict[str, Any]) -> dict[str, Any]:
    """Convert a form row to an input definition. The default of a list input is split into lines."""
    input_fields = {name: value for name, value in row.items() if name != "name"}
    if input_fields.get("kind") == "list" and isinstance(input_fields.get("default"), str):
        input_fields["default"] = [line.strip() for line in input_fields["default"].splitlines() if line.strip()]
    return input_fields


def _preserve_rows_notation(spec: FieldSpec, old: Any, new: Any) -> Any:
    """Return the `new` rows, reusing equivalent rows from `old` and the notation of rows that were edited in place."""
    row_spec = FieldSpec(spec.name, "group", "", fields=spec.fields, short=spec.short)
    if isinstance(new, dict):
        return {name: preserve_notation(row_spec, old.get(name), new_row) for name, new_row in new.items()}
    unmatched = list(old)
    rows: list[Any] = []
    for value in new:
        match_index = next(
            (
                index
                for index, old_row in enumerate(unmatched)
                if normalise_value(row_spec, old_row) == normalise_value(row_spec, value)
            ),
            None,
        )
        rows.append(value if match_index is None else unmatched.pop(match_index))
    changed_indexes = [index for index, value in enumerate(rows) if value not in old]
    for index in changed_indexes:
        if (
            index < len(old)
            and old[index] in unmatched
            and isinstance(old[index], dict)
            and isinstance(rows[index], dict)
        ):
            rows[index] = preserve_notation(row_spec, old[index], rows[index])
    return rows


def _preserve_group_notation(spec: FieldSpec, old: dict[str, Any], new: dict[str, Any]) -> dict[str, Any]:
    fields = {member.name: member for member in spec.fields}
    merged = {}
    for name in dict.fromkeys([*old, *new]):
        value = preserve_notation(fields[name], old.get(name), new.get(name)) if name in fields else old.get(name)
        if name == "all_of" and [] in (old.get(name), new.get(name)):
            value = new.get(name)  # an empty list means no approval is needed; a missing key does not
        if value not in EMPTY_VALUES or (name == "all_of" and value == []):
            merged[name] = value
    return merged


def normalise_value(spec: FieldSpec, value: Any) -> Any:
    """Return a canonical form of `value`, so that equivalent notations compare equal."""
    if value is None:
        return None
    if spec.kind in ("group", "rule"):
        mapping = value if isinstance(value, dict) else {spec.short: value}
        members = {member.name: normalise_value(member, mapping.get(member.name)) for member in spec.fields}
        if mapping.get("all_of") == []:
            members["all_of"] = "nobody"
        return {name: member_value for name, member_value in members.items() if member_value is not None} or None
    if spec.kind in ("rows", "named"):
        row_spec = FieldSpec(spec.name, "group", "", fields=spec.fields, short=spec.short)
        if isinstance(value, dict):
            return {name: normalise_value(row_spec, row_value) for name, row_value in value.items()} or None
        return [normalise_value(row_spec, row_value) for row_value in value] or None
    if isinstance(value, list) and spec.kind != "free":
        return [" ".join(str(element).split()) for element in value] or None
    if (spec.kind == "choice" and value == spec.default) or value is False:
        return None
    if spec.kind in ("line", "text", "role", "playbook", "question"):
        return str(value).replace("\r\n", "\n").strip() or None
    return None if value in EMPTY_VALUES else value
