"""Adds the shared error responses and the Idempotency-Key header to the OpenAPI document."""

from __future__ import annotations

from typing import Any

from ninja import NinjaAPI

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
    "description": "Repeating a request with the same key and body returns the original response. "
    "Returns 422 if the body differs, or 409 if the original request is still in progress.",
}
ERROR_RESPONSES = {
    "401": "Missing or invalid token",
    "403": "Insufficient token scope or permissions",
    "404": "Resource not found",
    "409": "Conflict with the current state of the resource",
    "413": "Request body too large",
    "415": "Unsupported Content-Encoding",
    "422": "Validation failed",
    "429": "Rate limit exceeded; see Retry-After",
}


def add_shared_definitions(document: dict[str, Any], api: NinjaAPI) -> None:
    """Add the error responses to every operation, and the Idempotency-Key header to those that accept it."""
    components = document.setdefault("components", {})
    schemas = components.setdefault("schemas", {})
    schemas["Problem"] = PROBLEM_SCHEMA
    idempotent_ids = set(_list_idempotent_operation_ids(api))
    for methods in document["paths"].values():
        for operation in methods.values():
            _add_error_responses(operation)
            if operation.get("operationId") in idempotent_ids:
                operation.setdefault("parameters", []).append(IDEMPOTENCY_KEY_PARAMETER)


def _add_error_responses(operation: dict[str, Any]) -> None:
    for status, description in ERROR_RESPONSES.items():
        content = {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        operation["responses"].setdefault(status, {"description": description, "content": content})


def _list_idempotent_operation_ids(api: NinjaAPI) -> list[str]:
    operation_ids = []
    for _, router in api._routers:
        for view in router.path_operations.values():
            for operation in view.operations:
                if getattr(operation.view_func, "is_idempotent", False):
                    operation_ids.append(operation.operation_id or api.get_openapi_operation_id(operation))
    return operation_ids
