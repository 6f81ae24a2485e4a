"""Rules that every operation of the API keeps, read from its own description."""

from __future__ import annotations

import base64
import itertools
import json
import re
from collections.abc import Iterator
from typing import Any
from uuid import uuid4

import pytest
from django.test import Client

from apps.accounts.models import Person
from rollback_portal.api import api
from tests.accounts.conftest import program

DESCRIPTION = api.get_openapi_schema()
SCHEMAS = DESCRIPTION["components"]["schemas"]
OPERATIONS = [
    (method, path, operation) for path, methods in DESCRIPTION["paths"].items() for method, operation in methods.items()
]
CHANGING = [(method, path) for method, path, _ in OPERATIONS if method != "get"]
UNREADABLE_IDS = ["x", "%00", "%20", "..%2f", "0", "%F0%9F%92%A5", "x" * 300]
EMPTY_BODIES = [{"no_such_field": 1}, [], None, "text", {"a": {"b": [1, 2, {"c": None}]}}]
ANSWERS = {"401", "404", "422", "429"}  # what each operation may say
NO_MOMENTS = ["2027-01-01T00:00:00", "2027-01-01", "0001-01-01T00:00:00+14:00", "9999-12-31T23:59:59Z"]
NOBODYS_PLACE = base64.urlsafe_b64encode(b'["2026-01-01T00:00:00Z", null]').decode()
WRONG_PAGES = [
    *({"limit": "0"}, {"limit": "x"}, {"limit": "999"}),
    *({"after": "x"}, {"after": "\x00"}, {"after": NOBODYS_PLACE}),
]


def filled(path: str, value: str) -> str:
    """Put `value` in the place of every parameter of a path."""
    return re.sub(r"\{[^}]+\}", value, path)


def call(client: Client, method: str, path: str, body: Any = None) -> Any:
    raw = "" if body is None else json.dumps(body)
    return client.generic(method.upper(), path, raw, content_type="application/json")


def refusals(answer: Any, *allowed: int) -> Iterator[str]:
    """Yield what is wrong with an answer that should be one of these refusals."""
    if answer.status_code not in allowed:
        yield f"{answer.status_code} {answer.content[:200]!r}"
    elif answer["Content-Type"] != "application/problem+json" or answer.json()["status"] != answer.status_code:
        yield f"no problem document: {answer.content[:200]!r}"


def test_an_id_that_is_not_here_is_missing_however_it_is_written(ada: Person) -> None:
    client, odd = program(ada), itertools.cycle(UNREADABLE_IDS)  # one reader of ids serves all: they take turns
    wrong = [
        (method, path, value, fault)
        for method, path, _ in OPERATIONS
        if "{" in path
        for value in (next(odd), next(odd))
        for fault in refusals(
            call(client, method, filled(path, value), None if method == "get" else {}),
            404,
            *([] if method == "get" else [422]),
        )
    ]
    assert wrong == []


def test_a_body_that_says_nothing_is_refused(ada: Person) -> None:
    client, empty = program(ada), itertools.cycle(EMPTY_BODIES)
    wrong = [
        (method, path, body, fault)
        for method, path in CHANGING
        for body in (next(empty), next(empty))
        for fault in refusals(call(client, method, filled(path, str(uuid4())), body), 403, 404, 409, 422)
    ]
    assert wrong == []


def test_a_time_without_its_zone_or_beyond_every_calendar_is_refused_by_its_name(ada: Person) -> None:
    client, asked, wrong = program(ada), 0, []
    for method, path, operation in OPERATIONS:
        for name in _moments(operation):
            for value in NO_MOMENTS:
                asked += 1
                answer = call(client, method, filled(path, str(uuid4())), {name: value})
                if answer.status_code != 422 or name not in {fault["field"] for fault in answer.json()["errors"]}:
                    wrong.append((method, path, name, value, answer.content))
    assert asked
    assert wrong == []


def test_a_parameter_that_is_not_declared_is_refused(ada: Person) -> None:
    client = program(ada)
    wrong = []
    for method, path, _ in OPERATIONS:
        answer = call(client, method, filled(path, str(uuid4())) + "?no_such_filter=1", {})
        if answer.status_code != 422 or answer.json()["field"] != "no_such_filter":
            wrong.append((method, path, answer.content))
    assert wrong == []


def test_every_list_takes_a_cursor_and_a_limit() -> None:
    lists = [(path, operation) for _, path, operation in OPERATIONS if operation["operationId"].startswith("list_")]
    assert lists
    assert [path for path, operation in lists if not {"after", "limit"} <= _names(operation)] == []


@pytest.mark.parametrize(("path", "name"), [("/api/v1/providers", "slug"), ("/api/v1/severities", "severity")])
def test_what_no_table_holds_is_paged_like_every_list(ada: Person, path: str, name: str) -> None:
    client = program(ada)
    whole = [item[name] for item in client.get(path, {"limit": 200}).json()["items"]]
    first = client.get(path, {"limit": 1}).json()
    rest = client.get(path, {"after": first["next"], "limit": 200}).json()
    assert [item[name] for item in first["items"] + rest["items"]] == whole
    assert rest["next"] is None


def test_every_list_refuses_a_page_that_cannot_be(ada: Person) -> None:
    client = program(ada)
    lists = [
        path
        for method, path, operation in OPERATIONS
        if method == "get" and "{" not in path and "after" in _names(operation)
    ]
    assert "/api/v1/incidents" in lists
    wrong = [
        (path, page, fault) for path in lists for page in WRONG_PAGES for fault in refusals(client.get(path, page), 422)
    ]
    assert wrong == []


def test_every_operation_is_described() -> None:
    silent = [
        (method, path)
        for method, path, operation in OPERATIONS
        if not (operation["summary"] and operation["tags"] and operation["responses"].keys() >= ANSWERS)
    ]
    assert silent == []


def test_every_operation_that_creates_takes_an_idempotency_key() -> None:
    missing = [
        (method, path)
        for method, path, operation in OPERATIONS
        if method != "get"
        and "201" in {str(status) for status in operation["responses"]}
        and "Idempotency-Key" not in _names(operation)
    ]
    assert missing == []


def test_every_operation_has_a_name_of_its_own() -> None:
    names = sorted(operation["operationId"] for _, _, operation in OPERATIONS)
    assert names == sorted(set(names))


def _names(operation: Any) -> set[str]:
    return {parameter["name"] for parameter in operation.get("parameters", [])}


def _moments(operation: Any) -> list[str]:
    """Return the fields of the body that take a time."""
    bodies = operation.get("requestBody", {}).get("content", {})
    schema = bodies.get("application/json", {}).get("schema", {})
    fields = SCHEMAS.get(schema.get("$ref", "").rpartition("/")[2], {}).get("properties", {})
    return [name for name, field in fields.items() if '"date-time"' in json.dumps(field)]
