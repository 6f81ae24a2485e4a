"""Every write operation, read from the OpenAPI document, the SCIM routes and the MCP tool list."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache
from typing import Any

from scim2_server.routing import ROUTES as SCIM_ROUTES

from apps.assistants.tools import TOOLS
from apps.people.scim.server import RESOURCE_TYPES
from apps.portal.api.root import api
from apps.web import rest_api
from tests.accounts.support.scim import GROUP_SCHEMA, PATCH_SCHEMA, USER_SCHEMA

Schema = Mapping[str, Any]
JSON, SCIM, MCP = "application/json", "scim", "mcp"

EXEMPTIONS = {
    "create_files": "Attaches files to a note. No run or approval reads them.",
    "upload_status_page_logo": "Stores an image. No run or approval reads it.",
    "scim POST /.search": "Only reads.",
    "scim POST /Users/.search": "Only reads.",
    "scim POST /Groups/.search": "Only reads.",
    "scim POST /Bulk": "The portal does not support bulk requests.",
    **{f"scim {method} /Me": "The SCIM token belongs to no user." for method in ("POST", "PUT", "PATCH", "DELETE")},
}


@dataclass(frozen=True)
class Operation:
    """`media_type` is empty if there is no body, and `schema` is None if the body's structure is unknown."""

    name: str
    group: str
    method: str
    path: str
    media_type: str = ""
    schema: Schema | None = field(default=None, repr=False)
    query_schema: Schema = field(default_factory=dict, repr=False)
    definitions: Mapping[str, Schema] = field(default_factory=dict, repr=False)

    def resolve(self, schema: Schema) -> Schema:
        """Follow the schema's reference, if it is one."""
        if "allOf" in schema:
            return self.resolve(schema["allOf"][0])
        return self.definitions[schema["$ref"].rpartition("/")[2]] if "$ref" in schema else schema


def build_object(optional: Mapping[str, Schema] | None = None, **required: Schema) -> Schema:
    return {"type": "object", "properties": {**required, **(optional or {})}, "required": list(required)}


def build_array(items: Schema) -> Schema:
    return {"type": "array", "items": items, "minItems": 1}


def build_scim_schemas(urn: str, attributes: Mapping[str, Schema], required_name: str) -> dict[str, Schema]:
    """Return a resource's request bodies by HTTP method."""
    resource = build_object(attributes, schemas={"const": [urn]}, **{required_name: attributes[required_name]})
    changes = [
        build_object(op={"const": op}, path={"const": name}, value=schema)
        for name, schema in attributes.items()
        for op in (("replace", "add", "remove") if name == "members" else ("replace",))
    ]
    patch = build_object(schemas={"const": [PATCH_SCHEMA]}, Operations=build_array({"anyOf": changes}))
    return {"POST": resource, "PUT": resource, "PATCH": patch}


def build_string(pool: str) -> Schema:
    return {"type": "string", "pool": pool}


# Only the attributes that the portal acts on. It stores or ignores the others.
USER_ATTRIBUTES = {
    "userName": build_string("user_name"),
    "displayName": build_string("name"),
    "externalId": build_string("name"),
    "active": {"type": "boolean"},
    "emails": build_array(build_object(value=build_string("email"))),
}
GROUP_ATTRIBUTES = {
    "displayName": build_string("group"),
    "externalId": build_string("group"),
    "members": build_array(build_object(value=build_string("person"))),
}
SCIM_SCHEMAS = {
    "Users": build_scim_schemas(USER_SCHEMA, USER_ATTRIBUTES, "userName"),
    "Groups": build_scim_schemas(GROUP_SCHEMA, GROUP_ATTRIBUTES, "displayName"),
}


@cache
def list_operations() -> list[Operation]:
    """Return all write operations, including the exempt ones."""
    operations = [*_iter_api_operations(), *_iter_scim_operations(), *_iter_mcp_operations()]
    return sorted(operations, key=lambda operation: operation.name)


def _iter_api_operations() -> Iterator[Operation]:
    document = api.get_openapi_schema()
    for path, methods in document["paths"].items():
        for method, definition in methods.items():
            if method == "get":
                continue
            content = definition.get("requestBody", {}).get("content", {})
            media_type = next(iter(content), "")
            query = [parameter for parameter in definition["parameters"] if parameter["in"] == "query"]
            yield Operation(
                name=definition["operationId"],
                group=definition["tags"][0],
                method=method.upper(),
                path=path,
                media_type=media_type,
                schema=content[JSON]["schema"] if media_type == JSON else None,
                query_schema={
                    "properties": {parameter["name"]: parameter["schema"] for parameter in query},
                    "required": [parameter["name"] for parameter in query if parameter["required"]],
                },
                definitions=document["components"]["schemas"],
            )


def _iter_scim_operations() -> Iterator[Operation]:
    endpoints = [str(resource_type.endpoint).strip("/") for resource_type in RESOURCE_TYPES]
    for route in SCIM_ROUTES:
        if route.method == "GET":
            continue
        for endpoint in endpoints if "{endpoint}" in route.pattern else [""]:
            path = route.pattern.replace("{endpoint}", endpoint)
            is_search = path.endswith(".search")
            yield Operation(
                name=f"scim {route.method} {path}",
                group=SCIM,
                method=route.method,
                path=f"/scim/v2{path}",
                media_type="" if route.method == "DELETE" else JSON,
                schema=None if is_search else SCIM_SCHEMAS.get(endpoint, {}).get(route.method),
            )


def _iter_mcp_operations() -> Iterator[Operation]:
    for tool in TOOLS.values():
        if tool.scope != rest_api.READ:
            arguments = tool.arguments.model_json_schema()
            call = build_object(
                jsonrpc={"const": "2.0"},
                id={"const": 1},
                method={"const": "tools/call"},
                params=build_object(name={"const": tool.name}, arguments=arguments),
            )
            yield Operation(f"mcp {tool.name}", MCP, "POST", "/mcp", JSON, call, {}, arguments.get("$defs", {}))
