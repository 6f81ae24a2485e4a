"""openapi.json is valid and complete, and no junk over the wire is answered with a 500.

Each kind of junk goes to some operations, the same in every run. `tests/conventions/test_api_rules.py` asks all of them
without a server, and `tests/security/test_fuzz.py` throws whatever their description allows.
"""

from __future__ import annotations

import itertools
import json
import random
import re
from collections.abc import Iterator, Sequence
from typing import Any

import pytest
from openapi_spec_validator import validate

from tests.acceptance.client import Api
from tests.acceptance.rival import Rival
from tests.acceptance.world import People

PROMISED = """
GET /connections|POST /connections|GET /connections/{id}|POST /connections/{id}/checks|GET /providers|GET /people
POST /people|GET /roles|GET /services|POST /services|GET /services/{slug}|POST /services/{slug}/environments
GET /deployments|POST /deployments|GET /gate|GET /playbooks|POST /playbooks|GET /playbooks/{slug}/revisions/{n}
POST /playbooks/{slug}/revisions/{n}/publication|GET /incidents|POST /incidents|GET /incidents/{id}
POST /incidents/{id}/resolution|POST /incidents/{id}/rollbacks|GET /rollbacks|GET /rollbacks/{id}
GET /rollbacks/{id}/plan|POST /rollbacks/{id}/plans|POST /rollbacks/{id}/approvals|GET /approvals
POST /approvals/{id}/votes|POST /rollbacks/{id}/pause|POST /rollbacks/{id}/resume|POST /rollbacks/{id}/cancellation
POST /rollbacks/{id}/steps/{position}/retry|POST /rollbacks/{id}/steps/{position}/skip
POST /rollbacks/{id}/steps/{position}/adoption|GET /incidents/{id}/timeline|GET /incidents/{id}/stream
POST /incidents/{id}/updates|GET /incidents/{id}/checklists|POST /checklist-items/{id}/ticks|GET /freezes
POST /freezes|POST /freezes/{id}/lifting|GET /rollback-log|GET /audit
"""
BODIES: list[bytes] = [
    b"", b"{", b"null", b"[]", b'"text"', b'{"a": NaN}', b'{"title": "\xff"}', b"[" * 5000, b'{"title": "\\ud800"}',
    b'{"title": 1, "title": 2}',
]  # fmt: skip
VALUES: list[Any] = [
    None, -1, 2**63, "x" * 3000, "‮\u0007{{7*7}}", [None, {}], {"a": {"b": []}}, "9999-12-31T23:59:59+14:00",
]  # fmt: skip
KEYS = ["01a1f872-0000-7000-8000-000000000000", "x", "%00", "9" * 300, "..%2f..", "%F0%9F%92%A9"]
QUERIES = ["", "\x00", "x" * 3000, "-1"]
HEADERS: list[dict[str, str]] = [
    {"Idempotency-Key": ""}, {"Idempotency-Key": "x" * 5000}, {"Content-Type": "text/plain"}, {"Content-Type": ";;;"},
    {"Content-Type": "application/json; charset=utf-16"}, {"Accept": "text/html"}, {"Last-Event-ID": "x"},
    {"Content-Type": "multipart/form-data"},
]  # fmt: skip
SEED, SAMPLE = 7, 24  # operations that each kind of junk is sent to


@pytest.fixture(scope="module")
def description(people: People) -> dict[str, Any]:
    """The document as programs get it."""
    return people.commander.get("/openapi.json").must(200)


@pytest.fixture
def junker(rival: Rival) -> Api:
    """Somebody who holds every right in an organisation where nothing matters, and calls as often as they may."""
    rival.commander.patient = True
    return rival.commander


def test_the_description_is_valid(description: dict[str, Any]) -> None:
    validate(description)


def test_the_description_has_every_promised_row(description: dict[str, Any]) -> None:
    described = {
        f"{method.upper()} {path.removeprefix('/api/v1').replace('{number}', '{n}')}"
        for path, methods in description["paths"].items()
        for method in methods
    }
    promised = {row for line in PROMISED.split("\n") for row in line.split("|") if row}
    assert promised - described == set()


def test_the_description_tells_how_to_sign_in_and_what_errors_look_like(description: dict[str, Any]) -> None:
    schemes = description["components"]["securitySchemes"].values()
    assert any(scheme.get("scheme") == "bearer" for scheme in schemes)
    for path, methods in description["paths"].items():
        for method, operation in methods.items():
            answers = operation["responses"]
            assert any(code.startswith("2") for code in answers), (method, path)
            assert "application/problem+json" in json.dumps(answers), (method, path)
            header = any(one["name"] == "Idempotency-Key" for one in operation.get("parameters", []))
            assert header == (method == "post" and not path.endswith("/checks")) or method == "post", (method, path)


Operation = tuple[str, str, dict[str, Any]]


def _some(description: dict[str, Any], junk: Sequence[Any], *methods: str) -> Iterator[tuple[Operation, Any]]:
    """Yield some operations, each with a piece of junk; every piece has its turn."""
    found = [
        (method.upper(), path.removeprefix("/api/v1"), operation)
        for path, methods_of_path in description["paths"].items()
        for method, operation in methods_of_path.items()
        if method.upper() in methods and not path.endswith("/stream")
    ]
    chosen = random.Random(SEED).sample(found, SAMPLE)
    return zip(chosen, itertools.cycle(junk), strict=False)


def test_no_path_is_answered_with_a_500(description: dict[str, Any], junker: Api) -> None:
    for (method, path, _), key in _some(description, KEYS, "GET", "POST"):
        asked = _known(path, key) if "{" in path else f"{path}/{key}"
        answer = junker.ask(method, asked, **({"json": {}} if method == "POST" else {}))
        assert 400 <= answer.status < 500, (method, asked, answer)
        if answer.headers["content-type"].startswith("application/problem+json"):
            answer.refused(answer.status)
        else:
            assert answer.status in {400, 404}, (method, asked, answer)  # no address of ours at all


def test_no_body_is_answered_with_a_500(description: dict[str, Any], junker: Api) -> None:
    for (method, path, _), body in _some(description, BODIES, "POST"):
        headers = {"Content-Type": "application/json"}
        _never_500(junker.ask(method, _known(path), content=body, headers=headers), body)


def test_no_field_is_answered_with_a_500(description: dict[str, Any], junker: Api) -> None:
    for (_, path, operation), value in _some(description, VALUES, "POST"):
        if properties := _body_schema(description, operation).get("properties"):
            usual = {name: _usual(one) for name, one in properties.items()}
            if path == "/freezes":
                usual |= {"stops": "deployments", "scope": "organisation"}
            name = random.Random(path).choice(sorted(properties))
            _never_500(junker.post(_known(path), usual | {name: value}), (name, value))


def test_no_query_is_answered_with_a_500(description: dict[str, Any], junker: Api) -> None:
    for (_, path, operation), value in _some(description, QUERIES, "GET"):
        names = [one["name"] for one in operation.get("parameters", []) if one["in"] == "query"]
        name = random.Random(path).choice([*names, "surprise"])
        _never_500(junker.get(_known(path), **{name: value}), (name, value))


def test_no_header_is_answered_with_a_500(junker: Api) -> None:
    for (method, path), headers in itertools.product((("GET", "/incidents"), ("POST", "/incidents")), HEADERS):
        _never_500(junker.ask(method, path, content=b"{}", headers=headers), headers)


def test_other_methods_are_refused(description: dict[str, Any], junker: Api) -> None:
    for (_, path, _), method in _some(description, ("PUT", "PATCH", "DELETE", "OPTIONS", "TRACE"), "GET", "POST"):
        answer = junker.ask(method, _known(path))
        assert answer.status in {401, 403, 404, 405, 422}, (method, path)


def _known(path: str, key: str = "") -> str:
    """Put `key`, or else something of the right shape, into the places of a path."""
    path = path.replace("{number}", key or "1").replace("{position}", key or "1")
    return re.sub(r"{\w+}", lambda _: key or KEYS[0], path)


def _never_500(answer: Any, given: Any) -> None:
    assert answer.status < 500, (given, answer)
    if answer.status >= 400:
        answer.refused(answer.status)


def _body_schema(description: dict[str, Any], operation: dict[str, Any]) -> dict[str, Any]:
    content = operation.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema", {})
    for option in [content, *content.get("anyOf", [])]:
        if reference := option.get("$ref"):
            return description["components"]["schemas"][reference.rsplit("/", 1)[-1]]
    return content if "properties" in content else {}


def _usual(schema: dict[str, Any]) -> Any:
    if "default" in schema:
        return schema["default"]
    if "enum" in schema:
        return schema["enum"][0]
    return {"array": [], "object": {}, "integer": 1, "number": 1, "boolean": False}.get(schema.get("type", ""), "usual")
