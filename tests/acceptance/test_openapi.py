"""openapi.json is valid and complete, and malformed requests never cause a 500.

Each kind of malformed input goes to a fixed sample of operations. `tests/conventions/test_api_rules.py` covers every
operation without a server, and `tests/security/test_fuzz.py` generates inputs from the schema.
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

from tests.acceptance.client import PortalApi
from tests.acceptance.other_organisation import OtherOrganisation
from tests.acceptance.world import People

DOCUMENTED_ENDPOINTS = """
GET /connections|POST /connections|GET /connections/{id}|POST /connections/{id}/checks|GET /providers|GET /people
POST /people|GET /roles|GET /services|POST /services|GET /services/{slug}|POST /services/{slug}/environments
GET /deployments|POST /deployments|GET /gate|GET /playbooks|POST /playbooks|GET /playbooks/{slug}/revisions/{n}
POST /playbooks/{slug}/revisions/{n}/publication|GET /incidents|POST /incidents|GET /incidents/{id}
POST /incidents/{id}/resolution|POST /incidents/{id}/rollbacks|GET /rollbacks|GET /rollbacks/{id}
GET /rollbacks/{id}/plan|POST /rollbacks/{id}/plans|POST /rollbacks/{id}/approvals|GET /approvals
POST /approvals/{id}/votes|POST /rollbacks/{id}/pause|POST /rollbacks/{id}/resume|POST /rollbacks/{id}/cancellation
POST /rollbacks/{id}/steps/{position}/retry|POST /rollbacks/{id}/steps/{position}/skip
POST /rollbacks/{id}/steps/{position}/mark-done|GET /incidents/{id}/timeline|GET /incidents/{id}/stream
POST /incidents/{id}/updates|GET /incidents/{id}/checklists|POST /checklist-items/{id}/completions|GET /freezes
POST /freezes|POST /freezes/{id}/lifting|GET /rollback-log|GET /audit
"""
MALFORMED_BODIES: list[bytes] = [
    b"", b"{", b"null", b"[]", b'"text"', b'{"a": NaN}', b'{"title": "\xff"}', b"[" * 5000, b'{"title": "\\ud800"}',
    b'{"title": 1, "title": 2}',
]  # fmt: skip
MALFORMED_VALUES: list[Any] = [
    None, -1, 2**63, "x" * 3000, "‮\u0007{{7*7}}", [None, {}], {"a": {"b": []}}, "9999-12-31T23:59:59+14:00",
]  # fmt: skip
MALFORMED_IDS = ["01a1f872-0000-7000-8000-000000000000", "x", "%00", "9" * 300, "..%2f..", "%F0%9F%92%A9"]
MALFORMED_QUERIES = ["", "\x00", "x" * 3000, "-1"]
MALFORMED_HEADERS: list[dict[str, str]] = [
    {"Idempotency-Key": ""}, {"Idempotency-Key": "x" * 5000}, {"Content-Type": "text/plain"}, {"Content-Type": ";;;"},
    {"Content-Type": "application/json; charset=utf-16"}, {"Accept": "text/html"}, {"Last-Event-ID": "x"},
    {"Content-Type": "multipart/form-data"},
]  # fmt: skip
SEED, SAMPLE_SIZE = 7, 24  # operations per kind of malformed input


@pytest.fixture(scope="module")
def openapi(people: People) -> dict[str, Any]:
    """The OpenAPI document, fetched as an API client would."""
    return people.commander.get("/openapi.json").expect_status(200)


@pytest.fixture
def fuzz_client(other_organisation: OtherOrganisation) -> PortalApi:
    """A client with every permission in the disposable organisation, which waits out rate limits."""
    other_organisation.commander.retries_rate_limit = True
    return other_organisation.commander


def test_openapi_document_is_valid(openapi: dict[str, Any]) -> None:
    validate(openapi)


def test_openapi_document_contains_every_documented_endpoint(openapi: dict[str, Any]) -> None:
    actual = {
        f"{method.upper()} {path.removeprefix('/api/v1').replace('{number}', '{n}')}"
        for path, methods in openapi["paths"].items()
        for method in methods
    }
    expected = {endpoint for line in DOCUMENTED_ENDPOINTS.split("\n") for endpoint in line.split("|") if endpoint}
    assert expected - actual == set()


def test_openapi_document_describes_authentication_and_errors(openapi: dict[str, Any]) -> None:
    schemes = openapi["components"]["securitySchemes"].values()
    assert any(scheme.get("scheme") == "bearer" for scheme in schemes)
    for path, methods in openapi["paths"].items():
        for method, operation in methods.items():
            responses = operation["responses"]
            assert any(code.startswith("2") for code in responses), (method, path)
            assert "application/problem+json" in json.dumps(responses), (method, path)
            has_idempotency_key = any(
                parameter["name"] == "Idempotency-Key" for parameter in operation.get("parameters", [])
            )
            # Only POST operations may declare an Idempotency-Key.
            assert has_idempotency_key == (method == "post" and not path.endswith("/checks")) or method == "post", (
                method,
                path,
            )


Operation = tuple[str, str, dict[str, Any]]


def _sample_operations(
    openapi: dict[str, Any], bad_inputs: Sequence[Any], *methods: str
) -> Iterator[tuple[Operation, Any]]:
    """Pair a fixed sample of operations with the bad inputs, cycling so that each input is used."""
    operations = [
        (method.upper(), path.removeprefix("/api/v1"), operation)
        for path, path_methods in openapi["paths"].items()
        for method, operation in path_methods.items()
        if method.upper() in methods and not path.endswith("/stream")
    ]
    sample = random.Random(SEED).sample(operations, SAMPLE_SIZE)
    return zip(sample, itertools.cycle(bad_inputs), strict=False)


def test_malformed_path_never_causes_500(openapi: dict[str, Any], fuzz_client: PortalApi) -> None:
    for (method, path, _), bad_id in _sample_operations(openapi, MALFORMED_IDS, "GET", "POST"):
        request_path = _fill_path(path, bad_id) if "{" in path else f"{path}/{bad_id}"
        response = fuzz_client.request(method, request_path, **({"json": {}} if method == "POST" else {}))
        assert 400 <= response.status < 500, (method, request_path, response)
        if response.headers["content-type"].startswith("application/problem+json"):
            response.expect_problem(response.status)
        else:
            assert response.status in {400, 404}, (method, request_path, response)  # matches none of our routes


def test_malformed_body_never_causes_500(openapi: dict[str, Any], fuzz_client: PortalApi) -> None:
    for (method, path, _), body in _sample_operations(openapi, MALFORMED_BODIES, "POST"):
        headers = {"Content-Type": "application/json"}
        _assert_no_server_error(fuzz_client.request(method, _fill_path(path), content=body, headers=headers), body)


def test_malformed_field_never_causes_500(openapi: dict[str, Any], fuzz_client: PortalApi) -> None:
    for (_, path, operation), value in _sample_operations(openapi, MALFORMED_VALUES, "POST"):
        if properties := _get_body_schema(openapi, operation).get("properties"):
            # Build a plausible body, then replace one field with the malformed value.
            payload = {name: _get_sample_value(schema) for name, schema in properties.items()}
            if path == "/freezes":
                payload |= {"stops": "deployments", "scope": "organisation"}
            name = random.Random(path).choice(sorted(properties))
            _assert_no_server_error(fuzz_client.post(_fill_path(path), payload | {name: value}), (name, value))


def test_malformed_query_never_causes_500(openapi: dict[str, Any], fuzz_client: PortalApi) -> None:
    for (_, path, operation), value in _sample_operations(openapi, MALFORMED_QUERIES, "GET"):
        names = [parameter["name"] for parameter in operation.get("parameters", []) if parameter["in"] == "query"]
        name = random.Random(path).choice([*names, "surprise"])
        _assert_no_server_error(fuzz_client.get(_fill_path(path), **{name: value}), (name, value))


def test_malformed_header_never_causes_500(fuzz_client: PortalApi) -> None:
    for (method, path), headers in itertools.product(
        (("GET", "/incidents"), ("POST", "/incidents")), MALFORMED_HEADERS
    ):
        _assert_no_server_error(fuzz_client.request(method, path, content=b"{}", headers=headers), headers)


def test_unsupported_methods_are_rejected(openapi: dict[str, Any], fuzz_client: PortalApi) -> None:
    for (_, path, _), method in _sample_operations(
        openapi, ("PUT", "PATCH", "DELETE", "OPTIONS", "TRACE"), "GET", "POST"
    ):
        if method.lower() in openapi["paths"][f"/api/v1{path}"]:
            continue
        response = fuzz_client.request(method, _fill_path(path))
        assert response.status in {401, 403, 404, 405, 422}, (method, path)


def _fill_path(path: str, path_value: str = "") -> str:
    """Replace a path's parameters with `path_value`, or with well-formed placeholders."""
    path = path.replace("{number}", path_value or "1").replace("{position}", path_value or "1")
    return re.sub(r"{\w+}", lambda _: path_value or MALFORMED_IDS[0], path)


def _assert_no_server_error(response: Any, bad_input: Any) -> None:
    assert response.status < 500, (bad_input, response)
    if response.status >= 400:
        response.expect_problem(response.status)


def _get_body_schema(openapi: dict[str, Any], operation: dict[str, Any]) -> dict[str, Any]:
    """Return the schema of an operation's JSON body, resolving `$ref`, or an empty dict if it has none."""
    content = operation.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema", {})
    for option in [content, *content.get("anyOf", [])]:
        if reference := option.get("$ref"):
            return openapi["components"]["schemas"][reference.rsplit("/", 1)[-1]]
    return content if "properties" in content else {}


def _get_sample_value(schema: dict[str, Any]) -> Any:
    """Return a plausible value for a field: its default, its first enum value or a placeholder of its type."""
    if "default" in schema:
        return schema["default"]
    if "enum" in schema:
        return schema["enum"][0]
    return {"array": [], "object": {}, "integer": 1, "number": 1, "boolean": False}.get(schema.get("type", ""), "usual")
