"""The OpenAPI document for tests that sweep every operation."""

from typing import Any, NamedTuple

from apps.core.api.deprecated_names import OPENAPI_KEYWORD


class RenamedField(NamedTuple):
    deprecated_name: str
    name: str
    schema: str


def list_renamed_fields(schemas: dict[str, Any]) -> list[RenamedField]:
    """Return every field of the named JSON Schemas that also has a deprecated name."""
    return [
        RenamedField(field[OPENAPI_KEYWORD], name, schema_name)
        for schema_name, schema in schemas.items()
        for name, field in schema.get("properties", {}).items()
        if OPENAPI_KEYWORD in field
    ]


def omit_deprecated(document: dict[str, Any]) -> dict[str, Any]:
    """Return the document without deprecated paths, which share their successors' views."""
    paths = {
        path: operations
        for path, operations in document["paths"].items()
        if not all(operation.get("deprecated") for operation in operations.values())
    }
    return {**document, "paths": paths}
