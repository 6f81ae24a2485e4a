"""Runs every command in the API reference, in order, against the API and the provider simulators."""

from __future__ import annotations

import json
import re
import shlex
from dataclasses import dataclass, field
from typing import Any

import jsonschema
import pytest
from django.test import Client

from apps.deployments.models import Service
from apps.portal.api.root import api
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.conventions.sources import read_document
from tests.playbooks.seeds import SEEDS
from tests.rollbacks.conftest import PLAYBOOK, scenario

__all__ = ["scenario"]

JSON = "application/json"
SCHEMA = api.get_openapi_schema()
PAGES = ("reference/api-example.md", "reference/api.md")
REFERENCE = "\n".join(read_document(page) for page in PAGES)
BLOCKS = re.findall(r"```sh\n(.*?)```", REFERENCE, re.DOTALL)
FILES = {"@ROLLBACK.md": SEEDS["shell-scripts"].read_text()}
ASSIGNMENT_RE = re.compile(r"^([A-Z_]+)=\$\((curl .*?)\s*\|\s*jq -r (\.[\w.]+)\)$", re.DOTALL)


@dataclass
class CurlCommand:
    """A curl command from the document, and the shell variable assigned from its response."""

    method: str = "GET"
    url: str = ""
    headers: dict[str, str] = field(default_factory=dict)
    body: str = ""
    variable: str = ""
    json_key: str = ""


def list_commands() -> list[str]:
    """Return every curl command in the document, including those assigned to a variable."""
    joined = "\n".join(BLOCKS).replace("\\\n", " ")
    return [line for line in joined.splitlines() if "curl" in line]


def parse_command(command: str, values: dict[str, str]) -> CurlCommand:
    """Parse one command, substituting `values` for its variables."""
    # Matches NAME=$(curl … | jq -r .key); the groups are the variable, the command and the key.
    assigned = ASSIGNMENT_RE.match(command)
    tokens = iter(shlex.split(_substitute(assigned[2] if assigned else command, values)))
    call = CurlCommand(variable=assigned[1] if assigned else "", json_key=assigned[3][1:] if assigned else "")
    assert next(tokens) == "curl"
    for token in tokens:
        if token == "-X":
            call.method = next(tokens)
        elif token == "-H":
            name, _, value = next(tokens).partition(": ")
            call.headers[name] = value
        elif token == "-d":
            call.body = next(tokens)
        elif token == "--data-binary":
            call.body = FILES[next(tokens)]
        elif token == "-o":
            next(tokens)
        elif token == "|":
            break
        elif not token.startswith("-"):
            assert not call.url, f"two URLs in: {command}"
            call.url = token
    return call


def _substitute(text: str, values: dict[str, str]) -> str:
    return re.sub(r"\$([A-Z_]+)", lambda match: values[match[1]], text)


def find_operation(call: CurlCommand) -> dict[str, Any]:
    """Return the OpenAPI operation that matches the call."""
    path = call.url.partition("?")[0]
    for template, methods in SCHEMA["paths"].items():
        if re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", template), path) and call.method.lower() in methods:
            return methods[call.method.lower()]
    raise AssertionError(f"The API has no {call.method} {path}.")


def validate_call(call: CurlCommand) -> None:
    """Validate the call's parameters and body against its OpenAPI operation."""
    operation = find_operation(call)
    declared = {parameter["name"] for parameter in operation.get("parameters", [])} | {
        "Accept",
        "Authorization",
        "Content-Type",
        "Last-Event-ID",
    }
    query_names = {part.partition("=")[0] for part in call.url.partition("?")[2].split("&") if part}
    assert query_names | set(call.headers) <= declared
    if call.body:
        content_type = call.headers.get("Content-Type", JSON)
        schema = operation["requestBody"]["content"][content_type]["schema"]
        body = json.loads(call.body) if content_type == JSON else call.body
        jsonschema.validate(body, {**schema, "components": SCHEMA["components"]})


def test_every_command_of_the_document_works(scenario: Any) -> None:
    Service.objects.filter(slug="portal").update(slug="shop")
    scenario.publish(PLAYBOOK.replace("portal-release-rollback", "shop-release-rollback"))
    values = {"PORTAL": "/api/v1", **_create_tokens(scenario)}
    client, executed = Client(), []
    for command in list_commands():
        call = parse_command(command, values)
        validate_call(call)
        if call.url.endswith("/stream"):
            continue  # streams never end; covered in tests/timeline
        content_type = call.headers.get("Content-Type", JSON)
        response = client.generic(call.method, call.url, call.body, content_type=content_type, headers=call.headers)
        assert response.status_code in {200, 201, 202}, (command, response.content.decode())
        if call.variable:
            values[call.variable] = response.json()[call.json_key]
        executed.append(call)
    assert len(executed) > 10


def _create_tokens(scenario: Any) -> dict[str, str]:
    """Return the document's token variables, each with a new token for the matching user."""
    partner = PersonFactory(organisation=scenario.rae.organisation, name="Pia", roles=["reliability-partner"])
    people = {
        "COMMANDER": (scenario.rae, "write"),
        "FOUNDER": (scenario.ava, "approve"),
        "LEAD": (scenario.cleo, "approve"),
    }
    people["PARTNER"] = (partner, "write")
    return {
        name: TokenFactory(person=person, scopes=[scope]).header["Authorization"].removeprefix("Bearer ")
        for name, (person, scope) in people.items()
    }


def test_documented_error_statuses_match_openapi() -> None:
    documented = set(re.findall(r"^\| (4\d\d) \|", read_document("reference/api.md"), re.MULTILINE))
    error_statuses = {
        status
        for methods in SCHEMA["paths"].values()
        for operation in methods.values()
        for status in operation["responses"]
        if str(status).startswith("4")
    }
    assert documented == {str(status) for status in error_statuses}


@pytest.mark.parametrize("scope", ["read", "write", "approve", "admin"])
def test_every_scope_is_documented(scope: str) -> None:
    assert f"| `{scope}` |" in read_document("reference/api.md")
