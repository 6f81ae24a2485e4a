"""Write a provider's excerpt anew from its OpenAPI documents: `python -m tests.providers.interfaces.renew SLUG FILE…`.

Every action, check and preflight of the adapter is tried once against the simulator, as the contract tests do. What
those exchanges touch of the document is kept: parameters and fields by name and type, none of its words.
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

from apps.providers.registry import provider
from apps.providers.simulation import Simulators, run
from rollback_portal.sdk.contract import Access, Sending
from tests.providers.cast import ASKS, PREPARED, USES
from tests.providers.interfaces.excerpt import HERE, IN_WORDS, Shape, merged, operation, said_in
from tests.providers.interfaces.recording import Exchange, recorded

DEEPEST = 3
VERBS = {"get", "put", "post", "delete", "patch"}
Offered = Mapping[str, tuple[Any, Any]]  # an operation, after the document that its references are about


def main(slug: str, *documents: str) -> None:
    """Write the excerpt of one provider, which may have a document for each of its interfaces."""
    specs = [_read(Path(document)) for document in documents]
    offered = {name: (spec, said) for spec in specs for name, said in _operations(spec)}
    with run() as simulators:
        found = _touched(slug, offered, _tried(slug, simulators))
    lines = [f" {json.dumps(name)}: {json.dumps(one, sort_keys=True)}" for name, one in sorted(found.items())]
    about = json.dumps(", ".join(f"{spec['info']['title']} {spec['info']['version']}" for spec in specs))
    text = ",\n".join(lines)
    (HERE / f"{slug}.json").write_text(f'{{"document": {about}, "operations": {{\n{text}\n}}}}\n')


def _read(document: Path) -> Any:
    text = document.read_text()
    return json.loads(text) if document.suffix == ".json" else yaml.safe_load(text)


def _operations(spec: Any) -> Iterator[tuple[str, Any]]:
    """Yield the operations of a document by method and path, each with the parameters that its path has for all."""
    for path, item in spec["paths"].items():
        for verb in VERBS & set(item):
            parameters = [*item.get("parameters", []), *item[verb].get("parameters", [])]
            said = {**item[verb], "parameters": parameters}
            yield f"{verb.upper()} {path}", _newer(spec, said) if "swagger" in spec else said


def _newer(spec: Any, said: Any) -> Any:
    """Return an operation of a document in version 2 (GitLab's) as version 3 has it: bodies apart from parameters."""
    told = [_resolved(spec, one) for one in said["parameters"]]
    sent = next((one["schema"] for one in told if one["in"] == "body"), None)
    body = {"requestBody": {"content": {"json": {"schema": sent}}}} if sent else {}
    answers = {
        code: {**one, "content": {"json": {"schema": one["schema"]}}} if "schema" in one else one
        for code, one in said["responses"].items()
    }
    return {**said, **body, "parameters": [one for one in told if one["in"] != "body"], "responses": answers}


def _touched(slug: str, offered: Offered, exchanges: list[Exchange]) -> dict[str, Any]:
    """Return the operations that were used, with what was used of them."""
    found: dict[str, Any] = {}
    for one in exchanges:
        path = urlsplit(one.url).path
        if name := operation(dict.fromkeys(IN_WORDS.get(slug, ())), one.method, path):
            found[name] = {"query": "any", "answers": {}}
        elif name := operation(offered, one.method, path):
            found[name] = merged(found.get(name), _used(*offered[name], one))
        else:
            print(f"Not in the document: {one.method} {path}")
    return found


def _used(spec: Any, said: Any, one: Exchange) -> dict[str, Any]:
    """Return what one exchange shows of its operation."""
    asked = [told for told in (_resolved(spec, each) for each in said["parameters"]) if told["in"] == "query"]
    used = {"query": sorted(f"{told['name']}{'!' if told.get('required') else ''}" for told in asked), "answers": {}}
    if scopes := {scope for way in said.get("security", ()) for scopes in way.values() for scope in scopes}:
        used["scopes"] = sorted(scopes)
    if one.sent:
        body = _resolved(spec, said.get("requestBody") or {}).get("content", {})
        used["body"] = _shape(spec, _schema(body), said_in(one.sent), 0)
    answers = {str(code): told for code, told in said["responses"].items()}
    if one.status < 300 and str(one.status) in answers:
        content = _resolved(spec, answers[str(one.status)]).get("content", {})
        used["answers"] = {str(one.status): _shape(spec, _schema(content), json.loads(one.answered or "null"), 0)}
    return used


def _tried(slug: str, simulators: Simulators) -> list[Exchange]:
    """Try everything once; what a use needs of other hands is done first."""
    adapter, exchanges = provider(slug), list[Exchange]()
    for use in (one for one in (*USES, *PREPARED, *ASKS) if one.slug == slug):
        simulators.reset()
        about = simulators.describe()[slug]
        given = {**about["credentials"], **use.credentials}
        access = Access(simulators.address(slug), about["settings"], given)
        for name, order in getattr(use, "deeds", ()):
            simulators.do(slug, name, **order)
        sending = Sending(
            "idem-1", "attempt-1", "rp-marker-1", "Because of INC-1", before={}, run=getattr(use, "run", "")
        )
        with recorded(exchanges):
            adapter.check(access)
            if hasattr(use, "deeds"):
                adapter.observe(access, use.call, sending)
                adapter.apply(access, use.call, sending)
                simulators.advance(max(use.waits, 1))
                adapter.verify(access, use.call, sending)
            else:
                adapter.examine(access, use.call)
    return exchanges


def _schema(content: Mapping[str, Any]) -> Any:
    return next((one.get("schema", {}) for kind, one in content.items() if "json" in kind or "form" in kind), {})


def _resolved(spec: Any, value: Any) -> Any:
    """Return what a `$ref` leads to."""
    while isinstance(value, dict) and "$ref" in value:
        found = spec
        for part in unquote(value["$ref"]).removeprefix("#/").split("/"):
            found = found[int(part) if isinstance(found, list) else part.replace("~1", "/")]
        value = found
    return value


def _whole(spec: Any, schema: Any) -> Any:
    """Return a schema together with all that it is made of."""
    said = _resolved(spec, schema)
    for part in (_whole(spec, one) for one in said.get("allOf") or []):
        required = [*said.get("required", []), *part.get("required", [])]
        said = {**part, **said, "required": required}
        if properties := {**said.get("properties", {}), **part.get("properties", {})}:
            said["properties"] = properties
    return said


def _shape(spec: Any, schema: Any, value: Any, depth: int) -> Shape:
    """Return the shape of a schema, cut down to the fields that `value` has and those that are always there."""
    said = _whole(spec, schema)
    choices = [_whole(spec, one) for one in said.get("oneOf") or said.get("anyOf") or []]
    null = (
        said.get("nullable")
        or "swagger" in spec  # version 2 has no word for it, so any field may be null
        or "`null`" in said.get("description", "")  # PagerDuty says it in words
        or "null" in (said.get("type") or [])
        or any(one.get("type") == "null" for one in choices)
    )
    if choices:
        told = [one for one in choices if one.get("type") != "null"]
        if len(told) > 1 and not all("properties" in one for one in told):
            return "any"
        properties: dict[str, Any] = {}
        for name, one in ((name, one) for choice in told for name, one in choice.get("properties", {}).items()):
            properties[name] = one if properties.get(name, one) == one else {}  # each means something else by it
        always = set.intersection(*(set(choice.get("required", [])) for choice in told))
        said = {**told[0], "properties": properties, "required": sorted(always)} if len(told) > 1 else told[0]
    kind = said.get("type")
    kind = next((one for one in kind if one != "null"), "any") if isinstance(kind, list) else kind
    if kind == "array":
        items = value if isinstance(value, list) and value else [None]
        found = None
        for one in items:
            found = merged(found, _shape(spec, said.get("items", {}), one, depth + 1))
        return [found]
    if isinstance(said.get("additionalProperties"), dict) and "properties" not in said and depth < DEEPEST:
        found = None
        for one in value.values() if isinstance(value, dict) else ():
            found = merged(found, _shape(spec, said["additionalProperties"], one, depth + 1))
        return "any" if null else {"*": found or "any"}
    if "properties" in said and depth < DEEPEST:
        return _object(spec, said, value, depth) | ({"?": "any"} if null else {})
    if kind is None or kind == "object":
        return "any"
    return f"{kind}?" if null else kind


def _object(spec: Any, said: Any, value: Any, depth: int) -> dict[str, Shape]:
    have = value if isinstance(value, dict) else {}
    always = set(said.get("required", []))
    fields = {
        f"{name}{'!' if name in always else ''}": _shape(spec, one, have.get(name), depth + 1)
        for name, one in said["properties"].items()
        if name in have or (name in always and value is not None)
    }
    return fields | ({"*": "any"} if said.get("additionalProperties") else {})


if __name__ == "__main__":
    os.environ["OUTBOUND_ALLOW"] = "127.0.0.0/8"
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rollback_portal.settings")
    os.environ.setdefault("SECRET_KEY", "for-the-excerpts-only")
    os.environ.setdefault("DATABASE_URL", "postgresql://localhost/none")
    main(*sys.argv[1:])
