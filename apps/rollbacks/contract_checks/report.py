"""A report of the contract checks that is safe to publish: the shape of each exchange, without its data.

A JSON key or a path segment can be user data, such as the name of a variable, and no pattern tells it from a field
name. So a name is reported only if the adapter's own source code contains it.
"""

from __future__ import annotations

import ast
import inspect
import json
import platform
import re
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

from apps.providers.models import Connection
from rollback_portal.distribution import VERSION
from rollback_portal.sdk.contract import Finding, Provider
from rollback_portal.sdk.http_client import Request, Response, response_listener

MASK = "*"
MAX_DEPTH = 12
JSON_TYPES = {dict: "object", list: "array", str: "string", int: "number", float: "number", bool: "boolean"}
# Users choose the keys of these objects, so they are masked even if the adapter happens to use the same word.
USER_KEYED_FIELDS = frozenset({"env", "env_vars", "environments", "labels", "tags", "variables", "Variables"})


@dataclass(frozen=True)
class ExchangeShape:
    """A request and its response without their values. `status` is None if no response arrived."""

    method: str
    route: str
    query: tuple[str, ...]
    request_fields: tuple[str, ...]
    status: int | None
    response_fields: tuple[str, ...]


class ContractReport:
    """Collects one session's findings and exchanges. Messages are left out, because they quote the provider."""

    def __init__(self, provider: Provider, connection: Connection, target_name: str) -> None:
        self.provider = provider
        self.base_path = urlsplit(connection.base_url).path.rstrip("/")
        self.names = _list_source_names(provider)
        identifiers = {connection.settings.get(field.name) for field in provider.settings if not field.choices}
        self.route_names = self.names - identifiers - {target_name}
        self.findings: list[Finding] = []
        self.exchanges: Counter[ExchangeShape] = Counter()

    @contextmanager
    def capture(self) -> Iterator[None]:
        token = response_listener.set(self.add_exchange)
        try:
            yield
        finally:
            response_listener.reset(token)

    def add_exchange(self, request: Request, response: Response | None) -> None:
        url = urlsplit(request.url)
        path = url.path.removeprefix(self.base_path)
        shape = ExchangeShape(
            method=request.method,
            route=re.sub(r"[^/:]+", lambda match: match[0] if match[0] in self.route_names else MASK, path),
            query=tuple(sorted(name if name in self.names else MASK for name in parse_qs(url.query))),
            request_fields=self._list_fields(request.body),
            status=response.status if response else None,
            response_fields=self._list_fields(response.body) if response else (),
        )
        self.exchanges[shape] += 1

    def serialize(self, *, mode: str, result: str) -> str:
        document = {
            "versions": {"portal": VERSION, "python": platform.python_version()},
            "provider": self.provider.slug,
            "mode": mode,
            "result": result,
            "findings": [{"check": finding.code, "level": finding.level} for finding in self.findings],
            "exchanges": [{**asdict(shape), "count": count} for shape, count in self.exchanges.items()],
        }
        return json.dumps(document, indent=2) + "\n"

    def _list_fields(self, body: bytes) -> tuple[str, ...]:
        try:
            document = json.loads(body)
        except ValueError, RecursionError:
            return ("$: not JSON",) if body else ()
        return tuple(sorted(set(self._iter_fields(document, ("$",)))))

    def _iter_fields(self, value: object, path: tuple[str, ...]) -> Iterator[str]:
        """Yield the path and type of each leaf, such as "$.deployments[].uid: string"."""
        if not value or not isinstance(value, dict | list) or len(path) > MAX_DEPTH:
            yield f"{'.'.join(path).replace('.[]', '[]')}: {JSON_TYPES.get(type(value), 'null')}"
        elif isinstance(value, list):
            for element in value:
                yield from self._iter_fields(element, (*path, "[]"))
        else:
            for key, child in value.items():
                is_field_name = key in self.names and path[-1] not in USER_KEYED_FIELDS
                yield from self._iter_fields(child, (*path, key if is_field_name else MASK))


def _list_source_names(provider: Provider) -> set[str]:
    """Return the keys and path segments in the adapter's string literals. Prose and sample values do not count."""
    module = Path(inspect.getfile(type(provider)))
    is_in_package = module.with_name("__init__.py").exists()  # a plugin can be a single module
    names: set[str] = set()
    for file in module.parent.rglob("*.py") if is_in_package else [module]:
        nodes = list(ast.walk(ast.parse(file.read_bytes())))
        samples = {node.value for node in nodes if isinstance(node, ast.keyword) and node.arg == "placeholder"}
        literals = [node.value for node in nodes if isinstance(node, ast.Constant) and node not in samples]
        for literal in literals:
            if isinstance(literal, str) and " " not in literal:
                names.update(re.split(r"[/:?&=]", literal))
    return {name for name in names if name and not name.isdecimal()}
