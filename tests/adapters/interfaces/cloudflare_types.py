"""Validate exchanges against the generated types of the `cloudflare` package.

The package's own parsing accepts unknown fields and coerces values, so this walks the type hints instead.
"""

import json
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from functools import cache
from typing import Annotated, Any, Literal, Required, Union, get_args, get_origin, get_type_hints
from urllib.parse import parse_qsl, urlsplit

from cloudflare.pagination import V4PagePaginationResult
from cloudflare.types import accounts, pages, user, workers
from cloudflare.types.pages import projects
from cloudflare.types.workers import scripts
from cloudflare.types.workers.scripts.script_and_version_setting_get_response import Binding
from cloudflare.types.workers.scripts.version_get_response import ResourcesBindings
from pydantic import BaseModel

from rollback_portal.sdk.timestamps import parse_timestamp
from tests.adapters.interfaces.excerpt import match_operation
from tests.adapters.interfaces.recording import Exchange


@dataclass(frozen=True)
class Operation:
    """The types of a response's `result`, and of the query and body together."""

    result: Any
    parameters: Any = None


@dataclass(frozen=True)
class Field:
    hint: Any
    is_required: bool = False


SCRIPT = "/accounts/{account}/workers/scripts/{name}"
PROJECT = "/accounts/{account}/pages/projects/{name}"
OPERATIONS = {
    "GET /user/tokens/verify": Operation(user.TokenVerifyResponse),
    "GET /accounts/{account}/tokens/verify": Operation(accounts.TokenVerifyResponse),
    "GET /accounts/{account}/workers/scripts": Operation(list[workers.ScriptListResponse]),
    "GET /accounts/{account}/workers/domains": Operation(list[workers.DomainListResponse]),
    f"GET {SCRIPT}/versions": Operation(V4PagePaginationResult[scripts.VersionListResponse], scripts.VersionListParams),
    f"GET {SCRIPT}/versions/{{id}}": Operation(scripts.VersionGetResponse),
    f"GET {SCRIPT}/deployments": Operation(scripts.DeploymentListResponse, scripts.DeploymentListParams),
    f"POST {SCRIPT}/deployments": Operation(scripts.Deployment, scripts.DeploymentCreateParams),
    "GET /accounts/{account}/pages/projects": Operation(list[pages.Project], pages.ProjectListParams),
    f"GET {PROJECT}": Operation(pages.Project),
    f"GET {PROJECT}/deployments": Operation(list[pages.Deployment], projects.DeploymentListParams),
    f"POST {PROJECT}/deployments/{{id}}/rollback": Operation(pages.Deployment),
}


def find_violations(exchange: Exchange) -> Iterator[str]:
    """Yield the unknown, missing and mistyped fields of a request and its successful response."""
    url = urlsplit(exchange.url)
    name = match_operation(OPERATIONS, exchange.method, url.path)
    if name is None:
        yield f"{exchange.method} {url.path} is unknown"
        return
    operation = OPERATIONS[name]
    parameters = json.loads(exchange.request_body or "{}")
    for key, text in parse_qsl(url.query):
        parameters[key] = text
        with suppress(ValueError):  # only numbers and booleans are converted
            parameters[key] = json.loads(text)
    if operation.parameters:
        yield from _check_value(operation.parameters, {"account_id": "in the path", **parameters}, "request")
    elif parameters:
        yield f"{name} has no parameters"
    if exchange.status == 200:
        yield from _check_value(operation.result, json.loads(exchange.response_body)["result"], "result")


def _check_value(hint: Any, value: Any, path: str) -> Iterator[str]:
    origin = get_origin(hint)
    arguments = get_args(hint)
    if hint is ResourcesBindings:  # generated as an empty class
        yield from _check_value(list[Binding], value, path)
    elif origin in (Annotated, Required):
        yield from _check_value(arguments[0], value, path)
    elif origin is Union:
        # A member of type `object` would accept anything.
        results = [list(_check_value(member, value, path)) for member in arguments if member is not object]
        yield from results[0] if all(results) else ()
    elif origin in (list, Iterable) and isinstance(value, list):
        for item in value:
            yield from _check_value(arguments[0], item, f"{path}[]")
    elif origin is dict and isinstance(value, dict):
        for key, item in value.items():
            yield from _check_value(arguments[1], item, f"{path}.{key}")
    elif origin is None and issubclass(hint, BaseModel | dict) and isinstance(value, dict):
        yield from _check_object(_get_fields(hint), value, path)
    elif not _is_valid_scalar(hint, value):
        yield f"{path} is invalid"


def _is_valid_scalar(hint: Any, value: Any) -> bool:
    if get_origin(hint) is Literal:
        return value in get_args(hint)
    if hint is datetime:
        return parse_timestamp(value) is not None
    return type(value) is hint or (hint is float and type(value) is int)


def _check_object(fields: dict[str, Field], value: dict[str, Any], path: str) -> Iterator[str]:
    for name in sorted(value.keys() - fields.keys()):
        yield f"{path}.{name} is unknown"
    for name, field in fields.items():
        if name in value:
            yield from _check_value(field.hint, value[name], f"{path}.{name}")
        elif field.is_required:
            yield f"{path}.{name} is missing"


@cache
def _get_fields(model: Any) -> dict[str, Field]:
    """Return the fields of a model or TypedDict by their JSON names."""
    fields = {}
    if issubclass(model, BaseModel):
        for name, info in model.model_fields.items():
            fields[info.alias or name] = Field(info.annotation, info.is_required())
    else:
        for name, hint in get_type_hints(model, include_extras=True).items():
            alias = get_args(hint)[1].alias if get_origin(hint) is Annotated else None
            fields[alias or name] = Field(hint, get_origin(hint) is Required)
    if model in (scripts.VersionListResponse, scripts.VersionGetResponse):
        fields["annotations"] = Field(dict[str, str])  # Wrangler reads them, but the schema omits them
    return fields
