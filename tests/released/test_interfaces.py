"""API clients, scripts, settings, bookmarks and playbooks written for the latest release still work."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from apps.playbooks.file_format import parser
from apps.playbooks.file_format.schema import json_schema
from apps.portal.api.root import api
from tests.released import snapshot
from tests.released.accepted_changes import list_replaced_names, list_unaccepted
from tests.released.conftest import Release
from tests.released.schemas import SchemaComparison

HTTP_METHODS = ("get", "post", "put", "patch", "delete")


def test_api_operations_are_compatible(latest_release: Release) -> None:
    old_document = latest_release.load("openapi.json")
    new_document = json.loads(json.dumps(api.get_openapi_schema()))
    comparison = SchemaComparison(old_document, new_document)
    new_paths = {_strip_parameter_names(path): operations for path, operations in new_document["paths"].items()}
    changes: list[str] = []
    for path, operations in old_document["paths"].items():
        for method in set(operations) & set(HTTP_METHODS):
            label = f"{method.upper()} {path}"
            if new_operation := new_paths.get(_strip_parameter_names(path), {}).get(method):
                changes += _operation_changes(comparison, operations[method], new_operation, label)
            elif not operations[method].get("deprecated"):
                changes.append(f"{label} was removed")
    assert list_unaccepted(changes) == []


def _strip_parameter_names(path: str) -> str:
    return re.sub(r"{[^}]*}", "{}", path)


def _operation_changes(comparison: SchemaComparison, old: Any, new: Any, label: str) -> Iterator[str]:
    """Yield the breaking changes between two versions of an OpenAPI operation, each prefixed with `label`."""
    # Generated clients name their methods after the operationId, which is the view function's name.
    if new["operationId"] != old["operationId"]:
        yield f"{label} has operationId {new['operationId']}, was {old['operationId']}"
    old_parameters, new_parameters = _parameters(old), _parameters(new)
    for name, parameter in old_parameters.items():
        if name in new_parameters:
            yield from comparison.input_changes(parameter["schema"], new_parameters[name]["schema"], f"{label} {name}")
        else:
            yield f"{label} no longer accepts {name}"
    yield from (f"{label} now requires {name}" for name in _newly_required(old_parameters, new_parameters))
    old_body, new_body = old.get("requestBody", {}), new.get("requestBody", {})
    if new_body.get("required") and not old_body.get("required"):
        yield f"{label} now requires a body"
    yield from _body_changes(comparison.input_changes, old_body, new_body, f"{label} body")
    for status, response in old["responses"].items():
        if status in new["responses"]:
            yield from _body_changes(comparison.output_changes, response, new["responses"][status], f"{label} {status}")
        elif status.startswith("2"):
            yield f"{label} no longer returns {status}"


def _parameters(operation: Any) -> dict[str, Any]:
    """Return an operation's parameters, keyed by location and name. Path parameters are keyed by position."""
    parameters = operation.get("parameters", [])
    path_parameters = [parameter for parameter in parameters if parameter["in"] == "path"]
    keyed_parameters = {f"path {position}": parameter for position, parameter in enumerate(path_parameters)}
    for parameter in parameters:
        if parameter["in"] != "path":
            keyed_parameters[f"{parameter['in']} {parameter['name']}"] = parameter
    return keyed_parameters


def _newly_required(old: dict[str, Any], new: dict[str, Any]) -> list[str]:
    return [name for name in new if new[name].get("required") and not old.get(name, {}).get("required")]


def _body_changes(compare: Callable[..., list[str]], old: Any, new: Any, label: str) -> Iterator[str]:
    """Yield the breaking changes in a request or response body, using `compare` on each media type's schema."""
    new_content = new.get("content", {})
    for media_type, body in old.get("content", {}).items():
        if media_type in new_content:
            yield from compare(body.get("schema", {}), new_content[media_type].get("schema", {}), label)
        else:
            yield f"{label} no longer supports {media_type}"


def test_commands_accept_their_released_arguments(latest_release: Release) -> None:
    assert list_unaccepted(_command_changes(latest_release.load("commands.json"), snapshot.describe_commands())) == []


def _command_changes(old_commands: dict[str, Any], new_commands: dict[str, Any]) -> Iterator[str]:
    """Yield the commands and arguments that were removed, narrowed or made required."""
    for command, old_arguments in old_commands.items():
        if command not in new_commands:
            yield f"{command} was removed"
            continue
        new_arguments = new_commands[command]
        for name, old in old_arguments.items():
            if name not in new_arguments or not _accepts_same_values(old, new_arguments[name]):
                yield f"{command} no longer accepts {name}"
        yield from (f"{command} now requires {name}" for name in _newly_required(old_arguments, new_arguments))


def _accepts_same_values(old: dict[str, Any], new: dict[str, Any]) -> bool:
    keeps_choices = "choices" not in new or ("choices" in old and set(old["choices"]) <= set(new["choices"]))
    return new["nargs"] == old["nargs"] and keeps_choices


@pytest.mark.parametrize(
    ("new_arguments", "expected"),
    [
        ({"--format": {"nargs": 1}, "--all": {"nargs": 0}}, []),
        ({}, ["export no longer accepts --format"]),
        ({"--format": {"nargs": 0}}, ["export no longer accepts --format"]),
        ({"--format": {"nargs": 1, "choices": ["csv"]}}, ["export no longer accepts --format"]),
        ({"--format": {"nargs": 1, "required": True}}, ["export now requires --format"]),
    ],
)
def test_command_changes_are_detected(new_arguments: dict[str, Any], expected: list[str]) -> None:
    assert list(_command_changes({"export": {"--format": {"nargs": 1}}}, {"export": new_arguments})) == expected


def test_settings_are_still_documented(latest_release: Release) -> None:
    removed = set(latest_release.load("settings.json")) - {*snapshot.describe_settings(), *list_replaced_names()}
    assert list_unaccepted(f"{name} was removed" for name in sorted(removed)) == []


def test_routes_still_exist(latest_release: Release) -> None:
    """Compare paths only, because URL names are not public."""
    current_paths = {route.split()[0] for route in snapshot.describe_routes()}
    known_paths = current_paths | {re.sub(r"{\w+}", "<>", name) for name in list_replaced_names()}
    removed = [route for route in latest_release.load("routes.json") if route.split()[0] not in known_paths]
    assert list_unaccepted(f"{route} was removed" for route in sorted(removed)) == []


def test_playbook_schema_accepts_what_it_accepted(latest_release: Release) -> None:
    old_schema, new_schema = latest_release.load("playbook.v1.json"), json_schema()
    assert (
        list_unaccepted(SchemaComparison(old_schema, new_schema).input_changes(old_schema, new_schema, "playbook"))
        == []
    )


def test_released_playbooks_still_parse(release: Release) -> None:
    paths = sorted(release.path("playbooks").glob("*.yaml"))
    assert paths
    for path in paths:
        parser.parse(path.read_text())
