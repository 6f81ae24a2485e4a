"""Derive from the playbook's JSON Schema how each field is edited: as a line, a choice, a list of rows, etc."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cache
from typing import Any

from apps.core.editing.matching import match_items
from apps.playbooks.definition.labels import get_label
from apps.playbooks.file_format.difference_fields import SCOPE_FIELDS
from apps.playbooks.file_format.fields import MAX_NAME_LENGTH, MAX_TEXT_LENGTH
from apps.playbooks.file_format.parse_people import MAX_ITEM_LENGTH
from apps.playbooks.file_format.schema import DURATION_SCHEMA, build_stored_schema

ROLE_LIST_FIELDS = frozenset({"reviewers", "all_of", "any_of", "told_after", "roles"})


KIND_BY_FIELD_NAME = {
    "only_if": "conditions",
    "role": "role",
    "playbook": "playbook",
    "if_it_fails": "playbook",
    "use": "check",
    "proven_by": "step",
    "turns_off": "state",
    "id": "hidden",
}


FREE_FORM_FIELDS = frozenset({"header", "json", "with"})  # arbitrary mappings, editable only in YAML


@dataclass(frozen=True)
class FieldSpec:
    """Describes one playbook field. `kind` selects how it is edited:

    - `line`, `text`, `whole` (integer), `number`, `yes_no`, `choice`, `role`, `playbook`, `check` (a provider check)
    - `step` (a step's name), `state` (what a step enables), `hidden` (a slug that is kept but not shown)
    - `choices` (multi-select), `lines` (one string per line), `roles`, `scope` (a picker), `conditions`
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

    @property
    def row_spec(self) -> FieldSpec:
        """The spec of one row of a `rows` or `named` field."""
        return FieldSpec(self.name, "group", self.title, fields=self.fields, short=self.short)

    def expand(self, value: object) -> dict[str, object]:
        """Return the members of a group, which may be written as its `short` member alone."""
        return value if isinstance(value, dict) else {self.short: value}


@cache
def get_step_specs() -> dict[str, FieldSpec]:
    return {spec.name: spec for spec in get_playbook_specs()["steps"].fields}


@cache
def get_playbook_specs() -> dict[str, FieldSpec]:
    return {name: build_spec(name, schema) for name, schema in build_stored_schema()["properties"].items()}


def build_spec(path: str, schema: dict[str, Any]) -> FieldSpec:
    """Build a field's spec from its schema. `path` is the dotted field path without list indexes."""
    spec = _build_line_spec(path)  # a single-line text field, refined below
    schema = _unwrap_optional(schema)
    if spec.name in FREE_FORM_FIELDS:  # arbitrary mappings, editable only in YAML
        return replace(spec, kind="free")
    if spec.name in KIND_BY_FIELD_NAME and schema.get("type") != "array":
        return replace(spec, kind=KIND_BY_FIELD_NAME[spec.name])
    if path.endswith("losses.name"):  # like an item's `id`, it is generated from the text
        return replace(spec, kind="hidden")
    if "enum" in schema:
        return replace(spec, kind="choice", options=tuple(schema["enum"]), default=schema.get("default", ""))
    if schema.get("type") == "array":
        return _build_list_spec(spec, path, schema["items"])
    if isinstance(schema.get("additionalProperties"), dict):  # a mapping, edited as rows that have a name column
        name_spec = replace(_build_line_spec(f"{path}.name"), maximum=MAX_NAME_LENGTH)
        fields = _build_member_specs(path, schema["additionalProperties"])
        return replace(spec, kind="named", fields=(name_spec, *fields))
    if fields := _build_member_specs(path, schema):
        is_rule = any(member.name == "all_of" for member in fields)  # only an approval rule has this member
        return replace(spec, kind="rule" if is_rule else "group", fields=fields)
    return _build_scalar_spec(spec, schema)


def _unwrap_optional(schema: dict[str, Any]) -> dict[str, Any]:
    """Strip the null and duration-string alternatives from a schema. The editor treats durations as numbers."""
    options = [option for option in schema.get("anyOf", ()) if option not in ({"type": "null"}, DURATION_SCHEMA)]
    return _unwrap_optional(options[0]) if len(options) == 1 else schema


def _build_list_spec(spec: FieldSpec, path: str, items: dict[str, Any]) -> FieldSpec:
    """Return the spec of an array field, whose kind depends on the schema of its `items`."""
    if spec.name in ROLE_LIST_FIELDS:
        return replace(spec, kind="roles")
    if spec.name in SCOPE_FIELDS:
        return replace(spec, kind="scope")
    if "enum" in items:
        return replace(spec, kind="choices", options=tuple(items["enum"]))
    item_variants = items.get("anyOf", ())
    object_schema = next((variant for variant in item_variants if "properties" in variant), items)
    fields = _build_member_specs(path, object_schema)
    if not fields:  # the items are strings, edited one per line
        return replace(spec, kind="lines")

    # If an item can also be a plain string, that string is shorthand for its text or its title.
    accepts_scalar = any("type" in variant and "properties" not in variant for variant in item_variants)
    shorthand_key = ""
    if accepts_scalar:
        shorthand_key = next((name for name in ("text", "title") if name in object_schema["properties"]), "")
    return replace(spec, kind="rows", fields=fields, short=shorthand_key)


def _build_member_specs(path: str, schema: dict[str, Any]) -> tuple[FieldSpec, ...]:
    """Return the specs of an object's properties, including those of all `oneOf` variants."""
    properties: dict[str, dict[str, Any]] = {}
    for variant in (schema, *schema.get("oneOf", ())):
        properties |= variant.get("properties", {})
    return tuple(build_spec(f"{path}.{name}", member_schema) for name, member_schema in properties.items())


def _build_scalar_spec(spec: FieldSpec, schema: dict[str, Any]) -> FieldSpec:
    json_type = schema.get("type", "string")
    if json_type in ("integer", "number"):
        kind = "whole" if json_type == "integer" else "number"
        return replace(spec, kind=kind, minimum=schema.get("minimum"), maximum=schema.get("maximum"))
    if json_type == "boolean":
        return replace(spec, kind="yes_no")
    max_length = schema.get("maxLength", MAX_TEXT_LENGTH)
    is_single_line = max_length <= MAX_ITEM_LENGTH or "pattern" in schema
    return replace(spec, kind="line" if is_single_line else "text", maximum=max_length)


def _build_line_spec(path: str) -> FieldSpec:
    label = get_label(path)
    return FieldSpec(name=path.rpartition(".")[2], kind="line", title=label.title, hint=label.hint)


EMPTY_VALUES: tuple[object, ...] = (None, "", [], {})


def has_value(value: object) -> bool:
    """Return True if the value is filled in. Zero counts as filled in; False does not."""
    return value is not False and value not in EMPTY_VALUES


def preserve_notation(spec: FieldSpec, old: object, new: object) -> object:
    """Return `new`, reusing the equivalent parts of `old` so that the author's shorthand and whitespace survive."""
    if normalise_value(spec, old) == normalise_value(spec, new):
        return old
    if spec.kind == "rows" and isinstance(old, list) and isinstance(new, list):
        return _preserve_rows_notation(spec.row_spec, old, new)
    if spec.kind == "named" and isinstance(old, dict) and isinstance(new, dict):  # rows keyed by name
        return {name: preserve_notation(spec.row_spec, old.get(name), row) for name, row in new.items()}
    if spec.kind in ("group", "rule") and isinstance(old, dict) and isinstance(new, dict):  # fixed keys
        return _preserve_group_notation(spec, old, new)
    return new


def row_to_input(row: dict[str, object]) -> dict[str, object]:
    """Convert a form row to an input definition. The default of a list input is split into lines."""
    input_fields = {name: value for name, value in row.items() if name != "name"}
    default = row.get("default")
    if row.get("kind") == "list" and isinstance(default, str):
        input_fields["default"] = [line.strip() for line in default.splitlines() if line.strip()]
    return input_fields


def _preserve_rows_notation(row_spec: FieldSpec, old: list[object], new: list[object]) -> list[object]:
    """Return the `new` rows, each written like the row of `old` that it came from, even if it has moved."""
    old_values, new_values = ([normalise_value(row_spec, row) for row in rows] for rows in (old, new))
    old_rows = {j: old[i] for i, j in match_items(old_values, new_values).items()}
    return [preserve_notation(row_spec, old_rows.get(index), row) for index, row in enumerate(new)]


def _preserve_group_notation(spec: FieldSpec, old: dict[str, object], new: dict[str, object]) -> dict[str, object]:
    """Return the mapping `new`, with the key order of `old` and its way of writing values that have not changed.

    Empty values are dropped. Keys that the form does not edit, because `spec` lacks them, keep their old values.
    """
    fields = {member.name: member for member in spec.fields}
    merged = {}
    for name in dict.fromkeys([*old, *new]):
        old_value = old.get(name)
        new_value = new.get(name)
        value = preserve_notation(fields[name], old_value, new_value) if name in fields else old_value
        # An empty list normally equals a missing key, but `all_of: []` means that no approval is needed.
        was_approval_waived = name == "all_of" and old_value == []
        is_approval_waived = name == "all_of" and new_value == []
        if was_approval_waived or is_approval_waived:
            value = new_value
        if is_approval_waived or value not in EMPTY_VALUES:
            merged[name] = value
    return merged


def normalise_value(spec: FieldSpec, value: object) -> object:
    """Return a canonical form of `value`, so that equivalent notations compare equal. Anything empty becomes None."""
    if value is None:
        return None
    # Containers: a mapping with fixed keys, rows keyed by name, a list of rows, or a list of strings.
    if spec.kind in ("group", "rule"):
        return _normalise_group(spec, value)
    if spec.kind == "named" and isinstance(value, dict):
        return {name: normalise_value(spec.row_spec, row) for name, row in value.items()} or None
    if spec.kind == "rows" and isinstance(value, list):
        return [normalise_value(spec.row_spec, row) for row in value] or None
    if isinstance(value, list) and spec.kind != "free":  # collapse whitespace, except in free-form YAML
        return [" ".join(str(element).split()) for element in value] or None

    if spec.kind == "conditions" and isinstance(value, str):  # a single condition
        return [" ".join(value.split())]
    is_default_choice = spec.kind == "choice" and value == spec.default
    if is_default_choice or value is False:  # equivalent to omitting the field
        return None
    is_text = spec.kind in ("line", "text")
    is_reference_by_name = spec.kind in ("role", "playbook", "check", "step", "state", "hidden")
    if is_text or is_reference_by_name:
        return str(value).replace("\r\n", "\n").strip() or None
    return None if value in EMPTY_VALUES else value


def _normalise_group(spec: FieldSpec, value: object) -> dict[str, object] | None:
    """Return the non-empty members of a mapping in canonical form, or None if it has none."""
    mapping = spec.expand(value)
    members = {member.name: normalise_value(member, mapping.get(member.name)) for member in spec.fields}
    # In an approval rule, `all_of: []` means "no approval needed". A marker stops it from being dropped as empty.
    if mapping.get("all_of") == []:
        members["all_of"] = "nobody"
    return {name: member_value for name, member_value in members.items() if member_value is not None} or None
