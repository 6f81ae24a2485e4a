"""The OpenAPI document for tests that sweep every operation."""

from typing import Any


def omit_deprecated(document: dict[str, Any]) -> dict[str, Any]:
    """Return the document without deprecated paths, which share their successors' views."""
    paths = {
        path: operations
        for path, operations in document["paths"].items()
        if not all(operation.get("deprecated") for operation in operations.values())
    }
    return {**document, "paths": paths}
