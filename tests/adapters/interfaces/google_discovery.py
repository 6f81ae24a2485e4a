"""Convert a Google API discovery document to the parts of OpenAPI 3 that `renew` reads."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any


def convert_discovery_document(document: Any) -> dict[str, Any]:
    """Return the document's methods and schemas as OpenAPI."""
    text = json.dumps(document).replace('"$ref": "', '"$ref": "#/schemas/').replace('"type": "any"', '"type": null')
    document, paths = json.loads(text), dict[str, Any]()
    for method in _iter_methods(document):
        parameters = [
            {"name": name, "in": parameter["location"], "required": parameter.get("required")}
            for name, parameter in method["parameters"].items()
        ]
        paths.setdefault(f"/{method['flatPath']}", {})[method["httpMethod"].lower()] = {
            "parameters": parameters,
            "requestBody": {"content": {"json": {"schema": method.get("request", {})}}},
            "responses": {"200": {"content": {"json": {"schema": method.get("response", {})}}}},
        }
    info = {"title": document["title"], "version": f"{document['version']} ({document['revision']})"}
    return {"info": info, "paths": paths, "schemas": document["schemas"]}


def _iter_methods(resource: Any) -> Iterator[Any]:
    yield from resource.get("methods", {}).values()
    for child in resource.get("resources", {}).values():
        yield from _iter_methods(child)
