"""The tools that an assistant can call. Assume that text in an alert can make it call any of them."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, cast, get_type_hints

from django.db import DatabaseError
from pydantic import ValidationError

from apps.assistants import read_tools, write_tools
from apps.assistants.results import Fields, ToolResult, build_result
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.timeline.audit_log import attribute_to_assistant
from apps.web import rest_api
from apps.web.middleware import record_denial, translate_write_conflict
from apps.web.requests import Request


@dataclass(frozen=True)
class Tool:
    """The model sees the function's name, its docstring and the schema of its `arguments` parameter."""

    function: Callable[[Request, Any], Fields]
    title: str
    scope: str = rest_api.READ

    @property
    def name(self) -> str:
        return self.function.__name__

    @property
    def description(self) -> str:
        docstring = self.function.__doc__ or self.title
        return " ".join(docstring.split())

    @property
    def arguments(self) -> type[rest_api.Body]:
        return cast(type[rest_api.Body], get_type_hints(self.function)["arguments"])


TOOLS = {
    tool.name: tool
    for tool in (
        Tool(read_tools.list_incidents, "List incidents"),
        Tool(read_tools.get_incident, "Read an incident"),
        Tool(read_tools.get_timeline, "Read an incident's timeline"),
        Tool(read_tools.search, "Search the portal"),
        Tool(read_tools.list_releases, "List an environment's releases"),
        Tool(read_tools.compare_releases, "Compare two releases"),
        Tool(read_tools.get_readiness, "Read rollback readiness"),
        Tool(read_tools.dry_run_rollback, "Dry-run a rollback"),
        Tool(read_tools.get_rollback, "Read a rollback"),
        Tool(write_tools.add_note, "Add an internal note", rest_api.WRITE),
        Tool(write_tools.declare_incident, "Declare an internal incident", rest_api.WRITE),
        Tool(write_tools.propose_rollback, "Propose a rollback", rest_api.WRITE),
    )
}


def call_tool(request: Request, tool: Tool, raw_arguments: Mapping[str, object]) -> ToolResult:
    """Run a tool as the token's owner. An expected failure becomes an error result that the model can read."""
    with attribute_to_assistant():
        try:
            rest_api.require_scope(request, tool.scope)
            arguments = _parse_arguments(tool, raw_arguments)
            return build_result(tool.function(request, arguments))
        except ApplicationError as error:
            if tool.scope == rest_api.WRITE:
                record_denial(request, error)
            return _build_error_result(error)
        except DatabaseError as error:
            conflict = translate_write_conflict(error)
            if conflict is None:
                raise
            return _build_error_result(conflict)


def _parse_arguments(tool: Tool, raw_arguments: Mapping[str, object]) -> rest_api.Body:
    # Some models send null for an argument that they mean to omit.
    values = {name: value for name, value in raw_arguments.items() if value is not None}
    try:
        return tool.arguments.model_validate(values)
    except ValidationError as error:
        problems = "; ".join(f"{problem['loc'][0]}: {problem['msg'].rstrip('.')}" for problem in error.errors())
        names = ", ".join(tool.arguments.model_fields)
        raise InvalidInputError(f"{problems}. The arguments of {tool.name} are: {names}.") from error


def _build_error_result(error: ApplicationError) -> ToolResult:
    return build_result({"code": error.code, "message": error.message}, is_error=True)
