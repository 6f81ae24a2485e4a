"""Every route of the portal, collected from the URLconf and the OpenAPI schema."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from django.urls import URLPattern, URLResolver, get_resolver

from apps.portal.api.root import api

API_PREFIX = "api:"
PARAMETER_RE = re.compile(r"\{(\w+)\}")
PAGE_METHODS = ("GET", "POST")


@dataclass(frozen=True)
class Route:
    """A method and path, with parameters in braces. Names of API operations start with `api:`."""

    name: str
    method: str
    path: str

    @property
    def key(self) -> str:
        """Return the key in the permission table, where a page has one entry for all its methods."""
        return self.name

    @property
    def parameters(self) -> list[str]:
        """Return the names of the path parameters."""
        return PARAMETER_RE.findall(self.path)

    @property
    def is_api(self) -> bool:
        return self.name.startswith(API_PREFIX)

    def format_path(self, values: dict[str, Any]) -> str:
        """Return the path with a value for each parameter."""
        return PARAMETER_RE.sub(lambda match: str(values[match[1]]), self.path)

    def __str__(self) -> str:
        return f"{self.method} {self.name}"


def iter_page_routes(resolver: Any = None, prefix: str = "/", namespace_prefix: str = "") -> Iterator[Route]:
    """Yield a GET and a POST route for every page."""
    for entry in (resolver or get_resolver()).url_patterns:
        if isinstance(entry, URLPattern):
            name, path = f"{namespace_prefix}{entry.name}", _to_path_template(prefix, entry)
            yield from (Route(name, method, path) for method in PAGE_METHODS)
        elif isinstance(entry, URLResolver) and entry.namespace != "api":
            namespace = f"{namespace_prefix}{entry.namespace}:" if entry.namespace else namespace_prefix
            yield from iter_page_routes(entry, prefix + str(entry.pattern), namespace)


def iter_api_routes() -> Iterator[Route]:
    """Yield a route for every API operation and for the OpenAPI schema."""
    for path, methods in api.get_openapi_schema()["paths"].items():
        for method, operation in methods.items():
            yield Route(API_PREFIX + operation["operationId"], method.upper(), path)
    yield Route(API_PREFIX + "openapi", "GET", "/api/v1/openapi.json")


def _to_path_template(prefix: str, entry: URLPattern) -> str:
    """Return the URL pattern's full path with each parameter written as `{name}`."""
    path = prefix + str(entry.pattern)
    if path.startswith("/^") or "(?P<" in path:  # allauth has the only regex route
        path = path.replace("^", "").replace("$", "").replace("\\", "")
        path = re.sub(r"\(\?P<(\w+)>[^)]*\)", r"{\1}", path)
    return re.sub(r"<(?:\w+:)?(\w+)>", r"{\1}", path)


PAGES = sorted(set(iter_page_routes()), key=str)
OPERATIONS = sorted(set(iter_api_routes()), key=str)
ROUTES = [*PAGES, *OPERATIONS]
