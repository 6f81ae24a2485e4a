"""Adds the shared error responses and the Idempotency-Key header to the OpenAPI document."""

from __future__ import annotations

from typing import Any

PROBLEM_SCHEMA = {
    "type": "object",
    "required": ["title", "status", "detail", "code"],
    "properties": {
        "title": {"type": "string"},
        "status": {"type": "integer"},
        "detail": {"type": "string"},
        "code": {"type": "string"},
        "field": {"type": "string"},
    },
}
IDEMPOTENCY_KEY_PARAMETER = {
    "name": "Idempotency-Key",
    "in": "header",
    "required": False,
    "schema": {"type": "string", "minLength": 1, "maxLength": 200},
    "description": "Same key and body: the first answer. Other body: 422. Still under way: 409.",
}
ERROR_RESPONSES = {
    "401": "No valid token",
    "403": "The scope or the right is missing",
    "404": "There is no such thing here",
    "409": "The state does not allow it",
    "413": "The body is too large",
    "415": "The body is compressed",
    "422": "A field cannot be used",
    "429": "Too many calls; see Retry-After",
}


def add_shared_definitions(document: dict[str, Any], api: Any) -> dict[str, Any]:
    """Add the error responses to every operation, and the Idempotency-Key header to those that accept it."""
    document.setdefault("components", {}).setdefault("schemas", {})["Problem"] = PROBLEM_SCHEMA
    idempotent_ids = set(_list_idempotent_operation_ids(api))
    for methods in document["paths"].values():
        for operation in methods.values():
            _add_error_responses(operation)
            if operation.get("operationId") in idempotent_ids:
                operation.setdefault("parameters", []).append(IDEMPOTENCY_KEY_PARAMETER)
    return document


def _add_error_responses(operation: dict[str, Any]) -> None:
    for status, description in ERROR_RESPONSES.items():
        content = {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        operation["responses"].setdefault(status, {"description": description, "content": content})


def _list_idempotent_operation_ids(api: Any) -> list[str]:
    operation_ids = []
    for _, router in api._routers:
        for view in router.path_operations.values():
            for operation in view.operations:
                if getattr(operation.view_func, "is_idempotent", False):
                    operation_ids.append(operation.operation_id or api.get_openapi_operation_id(operation))
    return operation_ids
