"""Regenerate an excerpt from OpenAPI documents: `python -m tests.adapters.interfaces.renew SLUG FILE…`.

Runs every action, check and preflight of the adapter once against the simulator, as the contract tests do. Keeps the
names and types of the parameters and fields that those exchanges use, without descriptions.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

import yaml

from apps.providers.registry import get_provider
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig
from rollback_portal.simulators import Simulators, run
from tests.adapters.contract.cast import ACTION_CASES, CASES_WITH_PREPARATION, CHECK_CASES
from tests.adapters.interfaces.excerpt import (
    EXCERPT_DIR,
    SCHEMALESS_OPERATIONS,
    Shape,
    match_operation,
    merge_shapes,
    parse_body,
)
from tests.adapters.interfaces.google_discovery import convert_discovery_document
from tests.adapters.interfaces.recording import Exchange, record_exchanges

MAX_DEPTH = 3
HTTP_METHODS = {"get", "put", "post", "delete", "patch"}
Operations = Mapping[str, tuple[Any, Any]]  # (document for resolving references, operation)


def main(slug: str, *documents: str) -> None:
    """Write the excerpt for one provider, which may have one document per API."""
    specs = [_load_document(Path(document)) for document in documents]
    operations = {name: (spec, definition) for spec in specs for name, definition in _iter_operations(spec)}
    with run() as simulators:
        used_operations = _collect_used_operations(slug, operations, _exercise_adapter(slug, simulators))
    lines = [
        f" {json.dumps(name)}: {json.dumps(entry, sort_keys=True)}" for name, entry in sorted(used_operations.items())
    ]
    titles = json.dumps(", ".join(f"{spec['info']['title']} {spec['info']['version']}" for spec in specs))
    text = ",\n".join(lines)
    (EXCERPT_DIR / f"{slug}.json").write_text(f'{{"document": {titles}, "operations": {{\n{text}\n}}}}\n')


def _load_document(document: Path) -> Any:
    text = document.read_text()
    spec = json.loads(text) if document.suffix == ".json" else yaml.safe_load(text)
    return convert_discovery_document(spec) if "discoveryVersion" in spec else spec


def _iter_operations(spec: Any) -> Iterator[tuple[str, Any]]:
    """Yield a document's operations by method and path, including path-level parameters."""
    for path, path_item in spec["paths"].items():
        for verb in HTTP_METHODS & set(path_item):
            parameters = [*path_item.get("parameters", []), *path_item[verb].get("parameters", [])]
            definition = {**path_item[verb], "parameters": parameters}
            name = f"{verb.upper()} {spec.get('basePath', '').rstrip('/')}{path}"
            yield name, _convert_to_openapi3(spec, definition) if "swagger" in spec else definition


def _convert_to_openapi3(spec: Any, definition: Any) -> Any:
    """Convert a Swagger 2 operation (GitLab's) to OpenAPI 3, which separates the body from parameters."""
    parameters = [_resolve_ref(spec, parameter) for parameter in definition["parameters"]]
    body_schema = next((parameter["schema"] for parameter in parameters if parameter["in"] == "body"), None)
    body = {"requestBody": {"content": {"json": {"schema": body_schema}}}} if body_schema else {}
    responses = {
        code: {**response, "content": {"json": {"schema": response["schema"]}}} if "schema" in response else response
        for code, response in definition["responses"].items()
    }
    return {
        **definition,
        **body,
        "parameters": [parameter for parameter in parameters if parameter["in"] != "body"],
        "responses": responses,
    }


def _collect_used_operations(slug: str, operations: Operations, exchanges: list[Exchange]) -> dict[str, Any]:
    """Return the operations that the exchanges used, reduced to the parts used."""
    used_operations: dict[str, Any] = {}
    for exchange in exchanges:
        path = urlsplit(exchange.url).path
        if name := match_operation(dict.fromkeys(SCHEMALESS_OPERATIONS.get(slug, ())), exchange.method, path):
            used_operations[name] = {"query": "any", "answers": {}}
        elif name := match_operation(operations, exchange.method, path):
            used_operations[name] = merge_shapes(used_operations.get(name), _extract_usage(*operations[name], exchange))
        else:
            print(f"Not in the document: {exchange.method} {path}")
    return used_operations


def _extract_usage(spec: Any, definition: Any, exchange: Exchange) -> dict[str, Any]:
    """Return the parts of an operation that one exchange uses."""
    query_parameters = [
        parameter
        for parameter in (_resolve_ref(spec, reference) for reference in definition["parameters"])
        if parameter["in"] == "query"
    ]
    usage = {
        "query": sorted(
            f"{parameter['name']}{'!' if parameter.get('required') else ''}" for parameter in query_parameters
        ),
        "answers": {},
    }
    if scopes := {
        scope for requirement in definition.get("security", ()) for scopes in requirement.values() for scope in scopes
    }:
        usage["scopes"] = sorted(scopes)
    if exchange.request_body:
        body = _resolve_ref(spec, definition.get("requestBody") or {}).get("content", {})
        usage["body"] = _build_shape(spec, _get_body_schema(body), parse_body(exchange.request_body), 0)
    responses = {str(code): response for code, response in definition["responses"].items()}
    if exchange.status < 300 and str(exchange.status) in responses:
        content = _resolve_ref(spec, responses[str(exchange.status)]).get("content", {})
        usage["answers"] = {
            str(exchange.status): _build_shape(
                spec, _get_body_schema(content), json.loads(exchange.response_body or "null"), 0
            )
        }
    return usage


def _exercise_adapter(slug: str, simulators: Simulators) -> list[Exchange]:
    """Run every case once, after its simulator setup, and return the recorded exchanges."""
    adapter, exchanges = get_provider(slug), list[Exchange]()
    for case in (
        candidate for candidate in (*ACTION_CASES, *CASES_WITH_PREPARATION, *CHECK_CASES) if candidate.slug == slug
    ):
        simulators.reset()
        simulators.update_settings("vercel", plan="pro", tells_deployment_env=True)
        description = simulators.account(slug)
        credentials = {**description["credentials"], **case.credentials}
        access = ConnectionConfig(simulators.get_url(slug), description["settings"], credentials)
        for name, params in getattr(case, "setup_actions", ()):
            simulators.run_action(slug, name, **params)
        attempt = AttemptContext(
            "idem-1", "attempt-1", "rp-marker-1", "Because of INC-1", baseline_readings={}, run=getattr(case, "run", "")
        )
        with record_exchanges(exchanges):
            adapter.check_connection(access)
            if hasattr(case, "setup_actions"):
                adapter.observe(access, case.call, attempt)
                adapter.apply(access, case.call, attempt)
                simulators.advance(max(case.waits, 1))
                adapter.verify(access, case.call, attempt)
            else:
                adapter.run_check(access, case.call)
    return exchanges


def _get_body_schema(content: Mapping[str, Any]) -> Any:
    """Return the schema of the first JSON or form media type, or an empty schema."""
    return next(
        (
            media.get("schema", {})
            for media_type, media in content.items()
            if "json" in media_type or "form" in media_type
        ),
        {},
    )


def _resolve_ref(spec: Any, value: Any) -> Any:
    """Follow local `$ref` JSON pointers until the value is not a reference."""
    while isinstance(value, dict) and "$ref" in value:
        node = spec
        for part in unquote(value["$ref"]).removeprefix("#/").split("/"):
            node = node[int(part) if isinstance(node, list) else part.replace("~1", "/")]
        value = node
    return value


def _flatten_all_of(spec: Any, schema: Any) -> Any:
    """Return the schema with its `allOf` parts merged in."""
    flat_schema = _resolve_ref(spec, schema)
    for part in (_flatten_all_of(spec, subschema) for subschema in flat_schema.get("allOf") or []):
        required = [*flat_schema.get("required", []), *part.get("required", [])]
        flat_schema = {**part, **flat_schema, "required": required}
        if properties := {**flat_schema.get("properties", {}), **part.get("properties", {})}:
            flat_schema["properties"] = properties
    return flat_schema


def _build_shape(spec: Any, schema: Any, value: Any, depth: int) -> Shape:
    """Return a schema's shape, reduced to required fields and those present in `value`."""
    flat_schema = _flatten_all_of(spec, schema)
    choices = [_flatten_all_of(spec, member) for member in flat_schema.get("oneOf") or flat_schema.get("anyOf") or []]
    nullable = (
        flat_schema.get("nullable")
        or "swagger" in spec  # Swagger 2 has no `nullable`, so assume it
        or "`null`" in flat_schema.get("description", "")  # PagerDuty uses prose
        or "null" in (flat_schema.get("type") or [])
        or any(member.get("type") == "null" for member in choices)
    )
    if choices:
        variants = [member for member in choices if member.get("type") != "null"]
        if len(variants) > 1 and not all("properties" in member for member in variants):
            return "any"
        properties: dict[str, Any] = {}
        for name, member in (
            (name, member) for choice in variants for name, member in choice.get("properties", {}).items()
        ):
            properties[name] = member if properties.get(name, member) == member else {}  # variants disagree on the type
        required = set.intersection(*(set(choice.get("required", [])) for choice in variants))
        flat_schema = (
            {**variants[0], "properties": properties, "required": sorted(required)}
            if len(variants) > 1
            else variants[0]
        )
    kind = flat_schema.get("type")
    kind = next((member for member in kind if member != "null"), "any") if isinstance(kind, list) else kind
    if kind == "array":
        items = value if isinstance(value, list) and value else [None]
        item_shape = None
        for member in items:
            item_shape = merge_shapes(item_shape, _build_shape(spec, flat_schema.get("items", {}), member, depth + 1))
        return [item_shape]
    if (
        isinstance(flat_schema.get("additionalProperties"), dict)
        and "properties" not in flat_schema
        and depth < MAX_DEPTH
    ):
        item_shape = None
        for member in value.values() if isinstance(value, dict) else ():
            item_shape = merge_shapes(
                item_shape, _build_shape(spec, flat_schema["additionalProperties"], member, depth + 1)
            )
        return "any" if nullable else {"*": item_shape or "any"}
    if "properties" in flat_schema and depth < MAX_DEPTH:
        return _build_object_shape(spec, flat_schema, value, depth) | ({"?": "any"} if nullable else {})
    if kind is None or kind == "object":
        return "any"
    return f"{kind}?" if nullable else kind


def _build_object_shape(spec: Any, schema: Any, value: Any, depth: int) -> dict[str, Shape]:
    """Return the shapes of the present or required fields. "!" marks required fields, and "*" any other key."""
    present = value if isinstance(value, dict) else {}
    required = set(schema.get("required", []))
    fields = {
        f"{name}{'!' if name in required else ''}": _build_shape(spec, field_schema, present.get(name), depth + 1)
        for name, field_schema in schema["properties"].items()
        if name in present or (name in required and value is not None)
    }
    return fields | ({"*": "any"} if schema.get("additionalProperties") else {})


if __name__ == "__main__":
    os.environ["OUTBOUND_ALLOW"] = "127.0.0.0/8"
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rollback_portal.settings")
    os.environ.setdefault("SECRET_KEY", "for-the-excerpts-only")
    os.environ.setdefault("DATABASE_URL", "postgresql://localhost/none")
    main(*sys.argv[1:])
