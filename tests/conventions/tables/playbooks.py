"""The tables of playbook fields, from the JSON Schema, and of placeholders and conditions."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache, partial
from typing import Any

from apps.playbooks.definition.conditions import COMPARISON_FACTS, FACT_DESCRIPTIONS, STANDARD_FACT_NAMES
from apps.playbooks.definition.placeholders import PLACEHOLDER_DESCRIPTIONS
from apps.playbooks.file_format.schema import DURATION_SCHEMA, SLUG_SCHEMA, URL_SCHEMA, USE_SCHEMA, json_schema
from tests.conventions.tables.markdown import GeneratedTable, format_code_list, format_table

Schema = dict[str, Any]

# The mappings that have their own table: the page, and the path of fields that leads to the mapping.
FIELD_TABLES = (
    ("playbooks", ()),
    ("playbooks", ("recovery",)),
    ("playbooks", ("approvals",)),
    ("playbooks", ("inputs",)),
    ("playbooks", ("messages",)),
    ("playbooks", ("checklists",)),
    ("playbooks", ("checklists", "items")),
    ("playbook-steps", ("steps",)),
    ("playbook-steps", ("steps", "check")),
    ("playbook-steps", ("verification",)),
    ("playbook-triggers", ("triggers",)),
    ("playbook-triggers", ("decisions",)),
)
FIELDS_WITH_TABLE = {path[-1] for _, path in FIELD_TABLES if path}
TYPE_BY_PATTERN = {SLUG_SCHEMA["pattern"]: "slug", URL_SCHEMA["pattern"]: "URL", USE_SCHEMA["pattern"]: "`ROLE.NAME`"}

_load_schema = cache(json_schema)


def build_fields_table(path: tuple[str, ...]) -> str:
    schema = _load_schema()
    for name in path:
        schema = _get_fields(schema)[name]
    required = set.intersection(*(set(mapping["required"]) for mapping in _iter_mappings(schema)))
    rows = []
    for name, field in _get_fields(schema).items():
        assert "description" in field, f"Describe `{name}` in apps/playbooks/file_format/descriptions.py."
        notes = [f"Default: `{option['default']}`." for option in _iter_options(field) if "default" in option]
        if name in required:
            notes.append("Required.")
        field_type = _describe_type(field, has_table=name in FIELDS_WITH_TABLE)
        rows.append((f"`{name}`", field_type, " ".join([field["description"], *notes])))
    return format_table(("Field", "Type", "Description"), rows)


def build_placeholders_table() -> str:
    rows = [(f"`{name}`", f"{description}.") for name, description in PLACEHOLDER_DESCRIPTIONS.items()]
    return format_table(("Placeholder", "Value"), rows)


def build_conditions_table() -> str:
    rows = [
        (f"`{STANDARD_FACT_NAMES.get(name, name)}`", f"{description.capitalize()}.")
        for name, description in FACT_DESCRIPTIONS.items()
        if name not in COMPARISON_FACTS
    ]
    return format_table(("Condition", "True if"), rows)


def _iter_options(schema: Schema) -> Iterator[Schema]:
    """Yield the forms that a value can take, except null and a duration string, which the page explains once."""
    if "type" in schema or "enum" in schema:
        if schema.get("type") != "null" and schema != DURATION_SCHEMA:
            yield schema
        return
    for option in schema.get("anyOf") or schema["oneOf"]:
        yield from _iter_options(option)


def _iter_mappings(schema: Schema) -> Iterator[Schema]:
    """Yield the mappings with fixed fields that a value can be, or can contain as items."""
    for option in _iter_options(schema):
        if "properties" in option:
            yield option
        elif item := option.get("items") or option.get("additionalProperties"):
            yield from _iter_mappings(item)


def _get_fields(schema: Schema) -> dict[str, Schema]:
    return {
        name: field
        for mapping in _iter_mappings(schema)
        for name, field in mapping["properties"].items()
        if not field.get("deprecated")
    }


def _describe_type(schema: Schema, *, has_table: bool) -> str:
    """Describe a value's forms. A mapping's fields are listed unless it has its own table."""
    return " or ".join(dict.fromkeys(_describe_option(option, has_table=has_table) for option in _iter_options(schema)))


def _describe_option(schema: Schema, *, has_table: bool) -> str:
    if "enum" in schema:
        return format_code_list(dict.fromkeys(map(str, schema["enum"])))
    if schema["type"] == "array":
        return f"list of {_describe_type(schema['items'], has_table=has_table)}"
    if schema["type"] == "object":
        return f"`{{{', '.join(_get_fields(schema))}}}`" if "properties" in schema and not has_table else "mapping"
    if "pattern" in schema:
        return TYPE_BY_PATTERN.get(schema["pattern"], "text")
    if "maxLength" in schema:
        return f"text ({schema['maxLength']:,})"
    if "maximum" in schema:
        return f"{schema['type']}, {schema['minimum']} to {schema['maximum']:,}"
    return str(schema["type"])


TABLES = (
    *(
        GeneratedTable(f"docs/reference/{page}.md", "-".join(("fields", *path)), partial(build_fields_table, path))
        for page, path in FIELD_TABLES
    ),
    GeneratedTable("docs/reference/playbooks.md", "placeholders", build_placeholders_table),
    GeneratedTable("docs/reference/playbook-steps.md", "conditions", build_conditions_table),
)
