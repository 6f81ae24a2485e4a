"""Minimal router: maps a method and path pattern to a handler, and records whether it mutates state."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple
from urllib.parse import unquote

from .messages import Response

Handler = Callable[..., Response]
SAFE_METHODS = frozenset({"GET", "HEAD", "OPTIONS"})


@dataclass(frozen=True)
class Route:
    """One entry in a simulator's routing table."""

    method: str
    pattern: re.Pattern[str]
    handler: Handler
    mutates: bool


class RouteMatch(NamedTuple):
    """The route for a request, and the parameters in its path."""

    route: Route
    path_params: dict[str, str]


class Routes:
    """A routing table. The first match wins, and `{name}` matches one path segment."""

    def __init__(self) -> None:
        self._routes: list[Route] = []

    def add(self, method: str, *paths: str, mutates: bool | None = None) -> Callable[[Handler], Handler]:
        """Return a decorator that registers a handler. Unsafe methods count as mutating by default."""
        is_unsafe_method = method not in SAFE_METHODS
        is_mutating = is_unsafe_method if mutates is None else mutates

        def register(handler: Handler) -> Handler:
            for path in paths:
                self._routes.append(Route(method, _compile_path(path), handler, is_mutating))
            return handler

        return register

    def find(self, method: str, path: str) -> RouteMatch | None:
        """Return the first matching route, or None. HEAD uses the GET route."""
        route_method = "GET" if method == "HEAD" else method
        for route in self._routes:
            if route.method != route_method:
                continue
            if match := route.pattern.fullmatch(path):
                path_params = {name: unquote(value) for name, value in match.groupdict().items()}
                return RouteMatch(route, path_params)
        return None

    def has_path(self, path: str) -> bool:
        """Return True if any method is routed at this path, to distinguish 405 from 404."""
        return any(route.pattern.fullmatch(path) for route in self._routes)

    def merge(self, *tables: "Routes") -> "Routes":
        """Append the routes of other tables and return self."""
        for table in tables:
            self._routes.extend(table._routes)
        return self


def _compile_path(path: str) -> re.Pattern[str]:
    """Compile a route path to a regex. `{name}` matches one segment, and `{name:path}` one or more."""
    pattern = re.escape(path)
    # Turn each placeholder, whose braces are now escaped, into a named group.
    pattern = re.sub(r"\\{(\w+):path\\}", r"(?P<\1>.+)", pattern)
    pattern = re.sub(r"\\{(\w+)\\}", r"(?P<\1>[^/]+)", pattern)
    return re.compile(pattern)
