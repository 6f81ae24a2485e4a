"""Conventions that every API operation must follow, driven by the OpenAPI schema."""

from __future__ import annotations

import base64
import itertools
import json
import re
from collections import defaultdict
from collections.abc import Iterator
from typing import Any
from uuid import uuid4

import pytest
from django.test import Client
from ninja.openapi.schema import OpenAPISchema

from apps.accounts.models import Person
from apps.portal.api.root import api
from apps.webhooks.payloads import TYPES_BY_KIND
from tests.support.clients import make_api_client

OPENAPI_SCHEMA = api.get_openapi_schema()
SCHEMAS = OPENAPI_SCHEMA["components"]["schemas"]
OPERATIONS = [
    (method, path, operation)
    for path, methods in OPENAPI_SCHEMA["paths"].items()
    for method, operation in methods.items()
]
WRITE_OPERATIONS = [(method, path) for method, path, _ in OPERATIONS if method != "get"]
MALFORMED_IDS = ["x", "%00", "%20", "..%2f", "0", "%F0%9F%92%A5", "x" * 300]
INVALID_BODIES = [{"no_such_field": 1}, [], None, "text", {"a": {"b": [1, 2, {"c": None}]}}]
COMMON_ERROR_STATUSES = {"401", "404", "422", "429"}  # on every operation
INVALID_TIMESTAMPS = ["2027-01-01T00:00:00", "2027-01-01", "0001-01-01T00:00:00+14:00", "9999-12-31T23:59:59Z"]
NULL_ID_CURSOR = base64.urlsafe_b64encode(b'["2026-01-01T00:00:00Z", null]').decode()
INVALID_PAGE_PARAMS = [
    *({"limit": "0"}, {"limit": "x"}, {"limit": "999"}),
    *({"after": "x"}, {"after": "\x00"}, {"after": NULL_ID_CURSOR}),
]


def fill_path_params(path: str, value: str) -> str:
    """Replace every path parameter with `value`."""
    return re.sub(r"\{[^}]+\}", value, path)


def send_request(client: Client, method: str, path: str, body: Any = None) -> Any:
    raw_body = "" if body is None else json.dumps(body)
    return client.generic(method.upper(), path, raw_body, content_type="application/json")


def check_error_response(response: Any, *allowed: int) -> Iterator[str]:
    """Yield a violation unless the response is a problem document with an allowed status."""
    if response.status_code not in allowed:
        yield f"{response.status_code} {response.content[:200]!r}"
    elif response["Content-Type"] != "application/problem+json" or response.json()["status"] != response.status_code:
        yield f"no problem document: {response.content[:200]!r}"


def test_malformed_id_is_rejected_as_not_found(ada: Person) -> None:
    client = make_api_client(ada)
    operations = [(method, path) for method, path, _ in OPERATIONS if "{" in path]
    malformed_ids = itertools.cycle(MALFORMED_IDS)  # all operations share one ID parser, so rotate the inputs
    violations = [
        (method, path, value, problem)
        for (method, path), value in zip(operations, malformed_ids, strict=False)
        for problem in check_error_response(
            send_request(client, method, fill_path_params(path, value), None if method == "get" else {}),
            404,
            # A write may reject its empty body before it looks up the ID.
            *([] if method == "get" else [422]),
        )
    ]
    assert violations == []


def test_invalid_body_is_rejected(ada: Person) -> None:
    client, invalid_bodies = make_api_client(ada), itertools.cycle(INVALID_BODIES)
    violations = [
        (method, path, body, problem)
        for (method, path), body in zip(WRITE_OPERATIONS, invalid_bodies, strict=False)
        if method != "delete" or "{" in path  # DELETE ignores its body, so without an ID nothing is invalid
        for problem in check_error_response(
            send_request(client, method, fill_path_params(path, str(uuid4())), body), 403, 404, 409, 422
        )
    ]
    assert violations == []


def test_naive_or_out_of_range_timestamp_returns_field_error(ada: Person) -> None:
    client, request_count, violations = make_api_client(ada), 0, []
    for method, path, operation in OPERATIONS:
        for name in _get_datetime_fields(operation):
            for value in INVALID_TIMESTAMPS:
                request_count += 1
                response = send_request(client, method, fill_path_params(path, str(uuid4())), {name: value})
                if response.status_code != 422 or name not in {
                    problem["field"] for problem in response.json()["errors"]
                }:
                    violations.append((method, path, name, value, response.content))
    assert request_count
    assert violations == []


def test_undeclared_query_parameter_is_rejected(ada: Person) -> None:
    client = make_api_client(ada)
    violations = []
    for method, path, _ in OPERATIONS:
        response = send_request(client, method, fill_path_params(path, str(uuid4())) + "?no_such_filter=1", {})
        if response.status_code != 422 or response.json()["field"] != "no_such_filter":
            violations.append((method, path, response.content))
    assert violations == []


def test_every_list_takes_a_cursor_and_a_limit() -> None:
    lists = [(path, operation) for _, path, operation in OPERATIONS if operation["operationId"].startswith("list_")]
    assert lists
    assert [path for path, operation in lists if not {"after", "limit"} <= _get_parameter_names(operation)] == []


@pytest.mark.parametrize(("path", "name"), [("/api/v1/providers", "slug"), ("/api/v1/severities", "severity")])
def test_static_lists_support_pagination(ada: Person, path: str, name: str) -> None:
    client = make_api_client(ada)
    all_values = [item[name] for item in client.get(path, {"limit": 200}).json()["items"]]
    first_page = client.get(path, {"limit": 1}).json()
    second_page = client.get(path, {"after": first_page["next"], "limit": 200}).json()
    assert [item[name] for item in first_page["items"] + second_page["items"]] == all_values
    assert second_page["next"] is None


def test_every_list_rejects_invalid_pagination_params(ada: Person) -> None:
    client = make_api_client(ada)
    list_paths = [
        path
        for method, path, operation in OPERATIONS
        if method == "get" and "{" not in path and "after" in _get_parameter_names(operation)
    ]
    assert "/api/v1/incidents" in list_paths
    violations = [
        (path, params, problem)
        for path in list_paths
        for params in INVALID_PAGE_PARAMS
        for problem in check_error_response(client.get(path, params), 422)
    ]
    assert violations == []


def test_every_operation_is_described() -> None:
    undocumented = [
        (method, path)
        for method, path, operation in OPERATIONS
        if not (operation["summary"] and operation["tags"] and operation["responses"].keys() >= COMMON_ERROR_STATUSES)
    ]
    assert undocumented == []


def test_every_operation_that_creates_takes_an_idempotency_key() -> None:
    missing = [
        (method, path)
        for method, path, operation in OPERATIONS
        if method != "get"
        and "201" in {str(status) for status in operation["responses"]}
        and "Idempotency-Key" not in _get_parameter_names(operation)
    ]
    assert missing == []


def test_every_webhook_event_is_described() -> None:
    assert OPENAPI_SCHEMA["openapi"].startswith("3.1")
    assert set(OPENAPI_SCHEMA["webhooks"]) == {event_type.name for event_type in TYPES_BY_KIND.values()}


def test_operation_ids_are_unique() -> None:
    names = sorted(operation["operationId"] for _, _, operation in OPERATIONS)
    assert names == sorted(set(names))


def _get_parameter_names(operation: Any) -> set[str]:
    return {parameter["name"] for parameter in operation.get("parameters", [])}


def _get_datetime_fields(operation: Any) -> list[str]:
    """Return the names of the request body's date-time fields."""
    bodies = operation.get("requestBody", {}).get("content", {})
    schema = bodies.get("application/json", {}).get("schema", {})
    fields = SCHEMAS.get(schema.get("$ref", "").rpartition("/")[2], {}).get("properties", {})
    return [name for name, field in fields.items() if '"date-time"' in json.dumps(field)]


def test_schema_names_are_unique() -> None:
    """django-ninja keys schemas by class name, and silently keeps the last of two that share one."""
    definitions_by_name = defaultdict(set)

    class RecordingSchema(OpenAPISchema):
        def add_schema_definitions(self, definitions: dict[str, Any]) -> None:
            for name, definition in definitions.items():
                definitions_by_name[name].add(json.dumps(definition, sort_keys=True))

    RecordingSchema(api, path_prefix="/api/v1/")
    webhook_schemas = {event_type.schema.__name__ for event_type in TYPES_BY_KIND.values()}
    assert definitions_by_name.keys() == SCHEMAS.keys() - {"Problem"} - webhook_schemas
    assert [name for name, definitions in definitions_by_name.items() if len(definitions) > 1] == []
