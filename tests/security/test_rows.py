"""Threat catalogue rows that have no test elsewhere, and a check that every row is covered."""

from __future__ import annotations

import ast
import itertools
import json
import pickle
import re
from typing import Any

import pytest
from django.conf import settings as django_settings
from django.test import Client
from kombu import serialization
from kombu.exceptions import ContentDisallowed

from apps.accounts.models import Person
from apps.incidents.models import Incident
from apps.portal.api.root import api
from apps.providers.connections import webhooks
from apps.providers.models import Receipt
from rollback_portal.celery import app
from tests.accounts.conftest import ada, mallory, team
from tests.conventions.sources import ROOT, format_locations, get_callee, list_nodes, parse_modules, read_document
from tests.incidents.factories import create_production_environment
from tests.providers.support.webhook_delivery import BODY, create_connection, send_webhook
from tests.security import broken_urls
from tests.security.rows import COVERED_THREATS, UNCOVERED_THREATS
from tests.support.clients import make_api_client, sign_in

__all__ = ["ada", "mallory", "team"]
ALL_ROWS = {*range(1, 43), *range(54, 67)}
SCHEMA = api.get_openapi_schema()
PROTECTED_FIELDS = (
    "organisation_id", "state", "requester_id", "approver_id", "required_approvals", "is_staff", "is_superuser",
    "fence", "id", "created_at", "secret_hash",
)  # fmt: skip
INJECTED_QUERIES = (
    "order_by=secret_hash", "ordering=-user__password", "filter=requester__user__password__startswith=a",
    "_connector=OR", "state__in=running", "user__password__startswith=a", "organisation=elsewhere",
    "organisation_id=1", "fields=*",
)  # fmt: skip
ALLOWED_WRITERS = {
    "Vote": {"apps/approvals/requests/votes.py"},
    # The demo's seed stores the attempts of past runs. It sends no request.
    "Attempt": {"apps/rollbacks/engine/attempts.py", "apps/demo/history/rollbacks.py"},
}


def test_every_threat_row_is_covered_or_exempt() -> None:
    assert set(COVERED_THREATS) | set(UNCOVERED_THREATS) == ALL_ROWS
    assert not set(COVERED_THREATS) & set(UNCOVERED_THREATS)
    missing = [
        test_id for _, test_ids in COVERED_THREATS.values() for test_id in test_ids if not _is_existing_test(test_id)
    ]
    assert missing == []


def test_security_doc_references_existing_tests() -> None:
    test_ids = set(re.findall(r"tests/[\w/]+\.py::test_\w+", read_document("architecture/security-controls.md")))
    assert len(test_ids) > 10
    assert [test_id for test_id in sorted(test_ids) if not _is_existing_test(test_id)] == []


def _is_existing_test(test_id: str) -> bool:
    path, _, function = test_id.partition("::")
    return (ROOT / path).is_file() and f"def {function}(" in (ROOT / path).read_text()


def test_row_03_lists_reject_undeclared_query_parameters(ada: Person) -> None:
    client = make_api_client(ada, "read")
    lists = {path: methods["get"] for path, methods in SCHEMA["paths"].items() if "get" in methods and "{" not in path}
    assert len(lists) > 10
    declared_names = {
        parameter["name"] for operation in lists.values() for parameter in operation.get("parameters", [])
    }
    assert declared_names & {query.partition("=")[0] for query in INJECTED_QUERIES} == set()
    # All operations share one check for undeclared names, so rotate the queries.
    for path, query in zip(lists, itertools.cycle(INJECTED_QUERIES)):
        response = client.get(f"{path}?{query}")
        assert (response.status_code, response.json().get("field")) == (422, query.partition("=")[0]), path


@pytest.mark.slow
def test_row_04_request_data_is_never_unpacked_into_a_query() -> None:
    """No ORM call may receive request parameters or a dumped schema as positional or `**` arguments."""
    query_methods = {"filter", "exclude", "annotate", "order_by", "get", "update", "create", "extra", "alias"}
    violations = [
        location
        for name, tree in parse_modules().items()
        if "/simulator/" not in name  # simulators have no database
        for node in list_nodes(tree)
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr in query_methods
        # A keyword without a name is a `**` argument.
        for argument in [*node.args, *(keyword for keyword in node.keywords if keyword.arg is None)]
        if any(
            snippet in ast.unparse(argument)
            for snippet in ("request.GET.dict", "request.POST.dict", "**request", "model_dump(")
        )
        for location in format_locations(name, iter([node]))
    ]
    assert violations == []


def test_row_05_every_operation_rejects_protected_fields() -> None:
    """Each JSON body schema must forbid unknown properties and declare no protected field."""
    permissive_operations = [
        f"{method} {path}"
        for path, methods in SCHEMA["paths"].items()
        for method, operation in methods.items()
        for schema in _get_body_schemas(operation)
        if schema.get("additionalProperties") is not False or set(schema["properties"]) & set(PROTECTED_FIELDS)
    ]
    assert permissive_operations == []


def _get_body_schemas(operation: dict[str, Any]) -> list[dict[str, Any]]:
    """Return the OpenAPI schemas of an operation's JSON body, resolving `$ref` and `anyOf`."""
    content = operation.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema", {})
    refs = [variant["$ref"] for variant in [content, *content.get("anyOf", [])] if "$ref" in variant]
    return [SCHEMA["components"]["schemas"][ref.rpartition("/")[2]] for ref in refs]


def test_row_05_form_ignores_undeclared_fields(ada: Person, mallory: Person) -> None:
    # Set every protected field to the ID of another organisation (Mallory's).
    extra_fields = {name: str(mallory.organisation_id) for name in PROTECTED_FIELDS}
    response = sign_in(ada).post("/profile/details/", {"name": "Ada", "time_zone": "", **extra_fields, "active": ""})
    assert response.status_code == 302
    reloaded = Person.objects.select_related("user").get(pk=ada.pk)
    assert (reloaded.name, reloaded.organisation_id, reloaded.active) == ("Ada", ada.organisation_id, True)
    assert not reloaded.user.is_staff
    assert not reloaded.user.is_superuser


@pytest.mark.slow
def test_row_17_votes_and_attempts_are_each_created_in_one_module() -> None:
    # The Django admin would be a second way to create them.
    assert "django.contrib.admin" not in django_settings.INSTALLED_APPS
    assert {name: _find_creating_modules(name) for name in ALLOWED_WRITERS} == ALLOWED_WRITERS


def _find_creating_modules(model: str) -> set[str]:
    """Return the modules that instantiate `model` or create it through its manager."""
    create_calls = {
        model,
        *(f"{model}.objects.{verb}" for verb in ("create", "bulk_create", "get_or_create", "update_or_create")),
    }
    return {
        name
        for name, tree in parse_modules().items()
        for node in list_nodes(tree)
        if isinstance(node, ast.Call) and get_callee(node) in create_calls
    }


def test_row_19_api_rejects_session_authentication(ada: Person) -> None:
    browser = sign_in(ada)
    assert browser.get("/api/v1/people").status_code == 401
    for content_type in ("application/json", "text/plain", "application/x-www-form-urlencoded"):
        response = browser.post("/api/v1/incidents", b'{"title": "x"}', content_type=content_type)
        assert response.status_code == 401


@pytest.mark.parametrize("origin", ["https://evil.example", "null", "http://testserver.evil.example"])
def test_row_19_cross_origin_form_post_is_rejected(ada: Person, origin: str) -> None:
    csrf_client = Client(enforce_csrf_checks=True)
    csrf_client.cookies = sign_in(ada).cookies
    csrf_client.get("/profile/")
    token = csrf_client.cookies[django_settings.CSRF_COOKIE_NAME].value
    form = {"name": "Forged", "time_zone": "", "csrfmiddlewaretoken": token}
    assert csrf_client.post("/profile/details/", form, headers={"Origin": origin}).status_code == 403
    assert csrf_client.post("/profile/details/", form).status_code == 302  # the token itself is valid


@pytest.mark.parametrize("text", ["Pay\u202egnp.exe", "Pay\u2066ment", "Pay\u200bment", "Pay\x1b[31m", "Pay\r\nment"])
def test_row_23_names_reject_bidi_invisible_and_control_characters(ada: Person, text: str) -> None:
    response = make_api_client(ada).post(
        "/api/v1/services", {"slug": "another", "name": text}, content_type="application/json"
    )
    assert response.status_code == 422
    assert response.json()["field"] == "name"


@pytest.mark.parametrize("encoding", ["gzip", "br", "deflate", "zstd"])
def test_row_31_api_rejects_compressed_bodies(ada: Person, encoding: str) -> None:
    headers = {"Content-Encoding": encoding}
    response = make_api_client(ada).post(
        "/api/v1/services", b"\x1f\x8b", content_type="application/json", headers=headers
    )
    assert response.status_code == 415
    assert response.json()["code"] == "encoded"


OVERSIZED_JSON = {
    "deep": b'{"id":"evt_1","type":' + b"[" * 40 + b"]" * 40 + b"}",
    "very deep": b'{"id":' + b"[" * 200_000 + b"]" * 200_000 + b"}",
    "wide": b'{"id":"evt_1","type":[' + b",".join([b"1"] * 10_001) + b"]}",
    "many keys": json.dumps({f"n{number}": 1 for number in range(10_001)}).encode(),
}


@pytest.mark.parametrize("body", OVERSIZED_JSON.values(), ids=OVERSIZED_JSON.keys())
def test_row_32_api_and_webhooks_reject_oversized_json(ada: Person, body: bytes) -> None:
    response = make_api_client(ada).post("/api/v1/services", body, content_type="application/json")
    assert (response.status_code, response.json()["code"]) == (422, "malformed")
    assert send_webhook(create_connection(), body).status_code == 422
    assert bytes(Receipt.objects.get().body) == body  # stored verbatim, before parsing


def test_row_33_form_encoded_api_body_and_excess_form_fields_are_rejected(ada: Person) -> None:
    client, content_type = make_api_client(ada), "application/x-www-form-urlencoded"
    response = client.post("/api/v1/services", b"slug=new&name=New&_method=DELETE", content_type=content_type)
    assert response.status_code == 422
    parts = "".join(f'--x\r\nContent-Disposition: form-data; name="p{number}"\r\n\r\n1\r\n' for number in range(10_000))
    multipart_response = sign_in(ada).post(
        "/profile/details/", (parts + "--x--\r\n").encode(), content_type="multipart/form-data; boundary=x"
    )
    assert multipart_response.status_code == 400


def test_row_37_webhook_rate_limit_applies_per_connection(db: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(webhooks, "MAX_DELIVERIES_PER_WINDOW", 3)
    # The clock is 10 seconds into a one-minute window, so Retry-After is 50.
    monkeypatch.setattr(webhooks.time, "time", lambda: 1_800_000_010.0)
    noisy, quiet = create_connection(), create_connection()
    bodies = [BODY.replace(b"evt_1", b"evt_%d" % number) for number in range(5)]
    assert [send_webhook(noisy, body).status_code for body in bodies] == [200, 200, 200, 503, 503]
    assert send_webhook(noisy, bodies[4]).headers["Retry-After"] == "50"
    assert send_webhook(quiet).status_code == 200
    assert Receipt.objects.filter(connection=noisy).count() == 3
    assert django_settings.CACHES["default"]["BACKEND"].endswith("DatabaseCache")  # counts survive a Valkey outage


@pytest.mark.parametrize("path", ["/fails/", "/api/v1/fails"])
def test_row_58_error_response_reveals_no_internals(db: None, settings: Any, path: str) -> None:
    settings.ROOT_URLCONF = "tests.security.broken_urls"
    response = Client(raise_request_exception=False).get(path)
    content = response.content.decode()
    assert response.status_code == 500
    assert broken_urls.SECRET not in content
    assert not [word for word in ("Traceback", "RuntimeError", "broken_urls", "hunter2", ".py") if word in content]


def test_row_60_broker_accepts_only_json() -> None:
    assert list(app.conf.accept_content) == ["json"]
    assert app.conf.task_serializer == "json"
    with pytest.raises(ContentDisallowed):
        serialization.loads(
            pickle.dumps({"id": 1}), "application/x-python-serialize", "binary", accept=app.conf.accept_content
        )


def test_row_64_oversized_playbook_is_rejected(ada: Person) -> None:
    steps = "".join(f"  - {{name: Step {number}, human: Turn the key}}\n" for number in range(10_000))
    content = f"version: 1\nslug: endless\nname: Endless\nsteps:\n{steps}"
    response = make_api_client(ada).post("/api/v1/playbooks", content, content_type="application/yaml")
    assert response.status_code in {413, 422}
    # The database is still usable after the rejection, and no incident was created.
    assert create_production_environment(ada.organisation)
    assert not Incident.objects.exists()
