"""A renamed API field is still returned and accepted under its deprecated name."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple, get_args
from uuid import uuid4

import pytest
from django.test import Client
from django.utils import timezone

from apps.accounts.models import AccessReview, Person
from apps.core.api.deprecated_names import OPENAPI_KEYWORD
from apps.core.api.responses import ResponseSchema
from apps.portal.api.root import api
from tests.accounts.conftest import ada, team
from tests.openapi import list_renamed_fields, omit_deprecated
from tests.support.clients import make_api_client

__all__ = ["ada", "team"]
DOCUMENT = omit_deprecated(api.get_openapi_schema())
SCHEMAS = DOCUMENT["components"]["schemas"]
JSON = "application/json"


class RenamedInput(NamedTuple):
    """A renamed query parameter or body field of one operation."""

    method: str
    path: str
    is_query: bool
    name: str
    deprecated_name: str


def iter_renamed_inputs() -> Iterator[RenamedInput]:
    for path, operations in DOCUMENT["paths"].items():
        for method, operation in operations.items():
            for parameter in operation["parameters"]:
                if deprecated_name := parameter["schema"].get(OPENAPI_KEYWORD):
                    yield RenamedInput(method, path, True, parameter["name"], deprecated_name)
            body_schemas = re.findall(r"#/components/schemas/(\w+)", str(operation.get("requestBody")))
            for field in list_renamed_fields(SCHEMAS):
                if field.schema in body_schemas:
                    yield RenamedInput(method, path, False, field.name, field.deprecated_name)


def iter_subclasses(schema: type[ResponseSchema]) -> Iterator[type[ResponseSchema]]:
    for subclass in schema.__subclasses__():
        yield subclass
        yield from iter_subclasses(subclass)


RESPONSE_SCHEMAS = {schema.__name__: schema for schema in iter_subclasses(ResponseSchema)}


def build_placeholder(annotation: object) -> object:
    """Return a value that the field's serializer accepts: an empty nested schema, or else a timestamp."""
    for candidate in (annotation, *get_args(annotation)):
        if candidate in RESPONSE_SCHEMAS.values():
            return candidate.model_construct()
    return timezone.now()


def send(client: Client, renamed: RenamedInput, fields: dict[str, object]) -> dict[str, object]:
    url = re.sub(r"\{\w+\}", str(uuid4()), renamed.path)
    if renamed.is_query:
        return client.generic(renamed.method.upper(), url, query_params=fields).json()
    return getattr(client, renamed.method)(url, fields, JSON).json()


def test_document_has_only_the_standard_names() -> None:
    fields = list_renamed_fields(SCHEMAS)
    assert len(fields) > 200
    assert [field for field in fields if field.deprecated_name in SCHEMAS[field.schema]["properties"]] == []


def test_every_deprecated_name_is_in_a_response_or_at_the_top_level_of_a_request() -> None:
    request_names = {(renamed.deprecated_name, renamed.name) for renamed in iter_renamed_inputs()}
    for field in list_renamed_fields(SCHEMAS):
        assert field.schema in RESPONSE_SCHEMAS or (field.deprecated_name, field.name) in request_names, field


@pytest.mark.filterwarnings("ignore:Pydantic serializer warnings")  # the value does not have the field's type
def test_every_response_schema_returns_both_names() -> None:
    fields = [field for field in list_renamed_fields(SCHEMAS) if field.schema in RESPONSE_SCHEMAS]
    assert len(fields) > 150
    for field in fields:
        schema = RESPONSE_SCHEMAS[field.schema]
        value = build_placeholder(schema.model_fields[field.name].annotation)
        body = schema.model_construct(**{field.name: value}).model_dump()
        assert body[field.name] == body[field.deprecated_name] is not None, field


def test_every_operation_treats_both_names_alike(ada: Person) -> None:
    """The values are invalid, so each response either names the field or is about the unknown ID in the path."""
    client = make_api_client(ada)
    renamed_inputs = list(iter_renamed_inputs())
    assert len(renamed_inputs) > 40
    for renamed in renamed_inputs:
        value = "invalid" if renamed.is_query else [[[1]]]
        new = send(client, renamed, {renamed.name: value})
        old = send(client, renamed, {renamed.deprecated_name: value})
        new_fields = [error["field"] for error in new.get("errors", [new])]
        old_fields = [error["field"] for error in old.get("errors", [old])]
        assert renamed.name in {field.split(".")[0] for field in new_fields}, renamed
        assert old_fields == [re.sub(rf"^{renamed.name}\b", renamed.deprecated_name, field) for field in new_fields]
        assert old["detail"].partition(":")[2] == new["detail"].partition(":")[2], renamed

        conflict = send(client, renamed, {renamed.name: "one", renamed.deprecated_name: "another"})
        assert (conflict["status"], conflict["code"]) == (422, "conflicting_fields"), renamed


@pytest.mark.parametrize("names", [["permissions"], ["rights"], ["permissions", "rights"]])
def test_either_name_is_saved_and_replayed(ada: Person, names: list[str]) -> None:
    client = make_api_client(ada)
    body = {"name": "Observer", **{name: ["see_internal"] for name in names}}
    first, replay = (client.post("/api/v1/roles", body, JSON, headers={"Idempotency-Key": "key"}) for _ in range(2))
    assert (first.status_code, replay.status_code) == (201, 201)
    assert first.json() == replay.json()
    assert "see_internal" in first.json()["permissions"]
    assert first.json()["rights"] == first.json()["permissions"]


@pytest.mark.parametrize("name", ["notify_afterwards", "told_after"])
def test_error_from_a_lifecycle_function_names_the_field_as_written(ada: Person, name: str) -> None:
    problem = make_api_client(ada).post("/api/v1/rules", {"name": "Rule", name: ["no-such-role"]}, JSON).json()
    assert (problem["code"], problem["field"]) == ("unknown_reference", name)
    assert problem["detail"].startswith(f"{name}:")


def test_access_review_is_stored_with_the_deprecated_names_and_returned_with_both(ada: Person) -> None:
    client = make_api_client(ada)
    content_hash = client.get("/api/v1/access-review").json()["content_hash"]
    client.post("/api/v1/access-review/confirmations", {"content_hash": content_hash}, JSON)
    stored = AccessReview.objects.get().people[0]
    returned = client.get("/api/v1/access-review/confirmations").json()["items"][0]["people"][0]
    assert returned.keys() - stored.keys() == {"permissions", "scoped_permissions"}
    assert returned["permissions"] == returned["rights"] == stored["rights"]
