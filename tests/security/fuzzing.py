"""Fuzz every API operation with input from its OpenAPI schema, and validate each response against it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import schemathesis
from django.core.handlers.wsgi import WSGIHandler
from django.db import transaction
from hypothesis import HealthCheck, Phase, given, seed, settings
from schemathesis.checks import not_a_server_error
from schemathesis.core.failures import FailureGroup as CheckFailed
from schemathesis.specs.openapi.checks import (
    content_type_conformance,
    response_headers_conformance,
    response_schema_conformance,
    status_code_conformance,
)

from tests.security.actors import Actor
from tests.security.path_parameters import get_object_kinds
from tests.security.routes import API_PREFIX, OPERATIONS

CHECKS = [
    not_a_server_error, status_code_conformance, content_type_conformance, response_headers_conformance,
    response_schema_conformance,
]  # fmt: skip
SUPPRESSED_HEALTH_CHECKS = [
    HealthCheck.too_slow,
    HealthCheck.filter_too_much,
    HealthCheck.data_too_large,
    HealthCheck.large_base_example,
]
STREAMING_OPERATIONS = {"get_stream"}  # covered in tests/timeline


@dataclass
class FuzzRun:
    """Statistics of a fuzzing run, with one message per fault kind."""

    request_counts: Counter[str] = field(default_factory=Counter)
    status_counts: Counter[int] = field(default_factory=Counter)
    faults: dict[str, str] = field(default_factory=dict)
    actors: set[str] = field(default_factory=set)


@dataclass(frozen=True)
class Sender:
    """Who sends a generated request, and whether its path has their real IDs. Generated IDs only produce 404s."""

    actor: Actor
    uses_own_ids: bool = True


def list_operations() -> list[Any]:
    """Return all non-streaming API operations."""
    application = WSGIHandler()

    def local_application(environ: dict[str, Any], start_response: Any) -> Any:
        return application({"REMOTE_ADDR": "127.0.0.1", **environ}, start_response)

    schema = schemathesis.openapi.from_wsgi("/api/v1/openapi.json", local_application)
    api_operations = [result.ok() for result in schema.get_all_operations()]
    return [
        operation
        for operation in api_operations
        if operation.definition.raw.get("operationId") not in STREAMING_OPERATIONS
    ]


def fuzz_operation(fuzz_run: FuzzRun, operation: Any, senders: Sequence[Sender], seed_value: int) -> None:
    """Send one generated request per sender, rolling each back after its response.

    The first request is the minimal valid one. An operation that has few possible inputs gets fewer requests.
    """
    cases = []

    @seed(seed_value)
    @settings(
        max_examples=len(senders),
        deadline=None,
        database=None,
        suppress_health_check=SUPPRESSED_HEALTH_CHECKS,
        phases=[Phase.generate],
    )
    @given(case=operation.as_strategy())
    def generate(case: Any) -> None:
        cases.append(case)

    generate()
    for sender, case in zip(senders, cases, strict=False):
        actor = sender.actor
        fuzz_run.actors.add(actor.name)
        fuzz_run.request_counts[operation.label] += 1
        case.headers = {**(case.headers or {}), **actor.headers, "Accept-Encoding": "identity"}
        if sender.uses_own_ids:
            case.path_parameters = {**case.path_parameters, **_get_own_ids(operation, actor.resources)}
        _check_response(fuzz_run, f"{operation.label} as {actor.name}", case)


def _get_own_ids(operation: Any, resources: Mapping[str, Any]) -> dict[str, str]:
    """Return the operation's path parameters, filled with the IDs of the actor's own objects."""
    route = next(
        candidate for candidate in OPERATIONS if candidate.name == API_PREFIX + operation.definition.raw["operationId"]
    )
    return {name: str(resources[resource_name]) for name, resource_name in get_object_kinds(route).items()}


def _call_and_roll_back(case: Any) -> Any:
    with transaction.atomic():
        try:
            return case.call()
        finally:
            transaction.set_rollback(True)


def _check_response(fuzz_run: FuzzRun, label: str, case: Any) -> None:
    """Send the request and validate the response, keeping the first failure of each kind per operation."""
    try:
        response = _call_and_roll_back(case)
        fuzz_run.status_counts[response.status_code] += 1
        case.validate_response(response, checks=CHECKS)
    except CheckFailed as failure_group:
        for fault in failure_group.exceptions:
            fuzz_run.faults.setdefault(
                f"{case.operation.label} {fault.title}", f"{label}: {fault} {_format_request(case)}"
            )


def _format_request(case: Any) -> str:
    return f"query {case.query!r} body {str(case.body)[:300]!r}"
