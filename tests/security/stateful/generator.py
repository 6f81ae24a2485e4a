"""Builds a request for an operation from its schemas and the pools."""

from __future__ import annotations

import re
from datetime import timedelta
from random import Random
from typing import Any
from urllib.parse import quote, urlencode

from django.utils import timezone

from tests.security.stateful.objects import MissingObjectError
from tests.security.stateful.operations import Operation, Schema
from tests.security.stateful.pools import FIELD_POOLS, PATH_POOLS, REFERENCE_POOLS, TEXT_POOLS, WORDS, Pool, Pools
from tests.security.stateful.portal import ADMIN, Portal
from tests.security.stateful.steps import Call

PARAMETER_RE = re.compile(r"(?<=/)([\w-]+)/\{\w+\}")
LABEL_CHARACTERS = "<>:() "  # not quoted, because labels become IDs only when the request is sent
REFERENCE_PROBABILITY = 0.5  # of including an optional field that refers to another object
OPTIONAL_FIELDS_PER_OBJECT = 1.2  # on average, besides references


def can_generate(operation: Operation) -> bool:
    has_path = all(_find_path_pool(match) for match in PARAMETER_RE.finditer(operation.path))
    has_body = not operation.media_type or operation.schema is not None or operation.name in TEXT_POOLS
    return has_path and has_body


def generate_call(operation: Operation, portal: Portal, random: Random) -> Call:
    """Raises MissingObjectError if the operation needs a kind of object that the organisation does not have."""
    pools = Pools(portal, random)
    builder = ValueBuilder(operation, pools)
    path = PARAMETER_RE.sub(lambda match: f"{match[1]}/{_find_path_pool(match)(pools)}", operation.path)
    if query := builder.build_object(operation.query_schema):
        path += f"?{urlencode(query, doseq=True, safe=LABEL_CHARACTERS, quote_via=quote)}"
    body = None
    if operation.schema is not None:
        body = builder.build(operation.schema)
    elif operation.media_type:
        body = TEXT_POOLS[operation.name](pools)
    account = ADMIN if random.random() < 0.8 else random.choice(portal.actor_accounts)
    return Call(account, operation, path, body)


class ValueBuilder:
    """Builds values that follow a JSON Schema."""

    def __init__(self, operation: Operation, pools: Pools) -> None:
        self.operation, self.pools, self.random = operation, pools, pools.random

    def build(self, schema: Schema, name: str = "") -> Any:
        schema = self.operation.resolve(schema)
        if "const" in schema:
            return schema["const"]
        if "enum" in schema:
            return self.random.choice(schema["enum"])
        if "anyOf" in schema:
            options = [option for option in schema["anyOf"] if option.get("type") != "null"]
            return self.build(self.random.choice(options), name)
        if "properties" in schema:
            return self.build_object(schema)
        if schema.get("type") == "array":
            return self._build_array(schema, name)
        if schema.get("type") == "boolean":
            return self.random.random() < 0.6
        pool = FIELD_POOLS.get(f"{self.operation.name}.{name}") or FIELD_POOLS.get(schema.get("pool", name))
        return pool(self.pools) if pool else self._build_scalar(schema)

    def build_object(self, schema: Schema) -> dict[str, Any]:
        properties = schema.get("properties", {})
        fields = {}
        for name, field in properties.items():
            is_required = name in schema.get("required", ())
            probability = min(0.7, OPTIONAL_FIELDS_PER_OBJECT / len(properties))
            if name in REFERENCE_POOLS:
                probability = max(probability, REFERENCE_PROBABILITY)
            if is_required or self.random.random() < probability:
                try:
                    fields[name] = self.build(field, name)
                except MissingObjectError:
                    if is_required:
                        raise
        return fields

    def _build_array(self, schema: Schema, name: str) -> list[Any]:
        item_schema = self.operation.resolve(schema.get("items", {}))
        if choices := item_schema.get("enum"):
            return self.random.sample(choices, self.random.randint(1, len(choices)))
        length = max(self.random.choice((0, 1, 1, 1, 1, 2)), schema.get("minItems", 0))
        return [self.build(item_schema, name) for _ in range(length)]

    def _build_scalar(self, schema: Schema) -> Any:
        match schema.get("type"), schema.get("format"):
            case "integer" | "number", _:
                return min(max(self.random.choice((1, 5, 30)), schema.get("minimum", 0)), schema.get("maximum", 30))
            case "object", _:
                return {}
            case _, "date-time":
                return self.pools.format_time(1, 60)
            case _, "date":
                return (timezone.localdate() + timedelta(days=self.random.choice((0, 7)))).isoformat()
            case _, "time":
                return "09:00"
        return self.random.choice(WORDS)


def _find_path_pool(match: re.Match[str]) -> Pool | None:
    return PATH_POOLS.get(match[0]) or PATH_POOLS.get(match[1])
