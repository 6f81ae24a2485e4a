"""Browser and API actors for each role. Every request is rolled back after its response."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from http.cookies import SimpleCookie
from typing import Any

from django.conf import settings
from django.db import connection, transaction
from django.http import HttpResponse
from django.test import Client

from tests.security.path_parameters import build_path
from tests.security.routes import Route
from tests.security.table import AccessRule

# Tables that read-only requests may write to: sessions, token last-used times, rate limit counters, and the
# read schedule that the deploy gate brings forward.
TABLES_WRITTEN_ON_READ = ("django_session", "accounts_token", "django_cache", "databases_schemasource")
WRITE_SQL_RE = re.compile(
    r'^\s*(?:INSERT INTO|UPDATE|DELETE FROM|MERGE INTO|TRUNCATE)\s+(?:ONLY\s+)?"?(\w+)"?', re.IGNORECASE
)
CLIENT = Client(raise_request_exception=False)  # shared, to load the middleware only once
SIGN_IN_PATHS = ("/accounts/login/", "/accounts/inactive/")
SCOPES = ("read", "write", "approve", "admin")
# Parts that differ between responses to identical requests: the masked CSRF token and the page's clock.
VOLATILE_CONTENT_RE = re.compile(rb'(?<=value=")[A-Za-z0-9]{64}(?=")|(?<=data-now=")[^"]+(?=")')
MAIN_CONTENT_RE = re.compile(r"<main.*?</main>|<p.*", re.DOTALL)


@dataclass(frozen=True)
class ResponseSummary:
    """A response. `fingerprint` must be identical for another tenant's resource and a nonexistent one."""

    status: int
    location: str
    fingerprint: tuple[Any, ...]
    written_tables: tuple[str, ...]
    text: str

    @property
    def full_text(self) -> str:
        """The whole response body; `text` is only an excerpt."""
        return str(self.fingerprint[-1].decode(errors="replace"))  # downloads may be binary

    @property
    def is_denied(self) -> bool:
        """True if the request was forbidden or referred to a resource that the actor cannot see."""
        return self.status in {403, 404} or (self.status == 422 and '"unknown_reference"' in self.text)

    @property
    def requires_authentication(self) -> bool:
        """True if the response only asks for a sign-in or a token."""
        return self.status == 401 or (self.status == 302 and self.location.startswith(SIGN_IN_PATHS))


@dataclass
class Actor:
    """A client under test. Its requests refer to `resources` by default."""

    name: str
    session: str = ""
    headers: Mapping[str, str] = field(default_factory=dict)
    resources: Mapping[str, Any] = field(default_factory=dict)
    permissions: frozenset[str] = frozenset()
    scopes: frozenset[str] = frozenset(SCOPES)
    is_service: bool = False

    def may_use(self, route: Route, row: AccessRule) -> bool:
        """Return True if the route's access matrix row allows this actor."""
        if self.is_service and not row.service:
            return False
        if route.is_api and route.method != "GET" and not row.scopes & self.scopes:
            return False
        return row.allows(self.name, self.permissions)

    def has_more_access_than(self, other: Actor) -> bool:
        """Return True if this actor's permissions and scopes are a strict superset of `other`'s."""
        is_equal = (self.permissions, self.scopes) == (other.permissions, other.scopes)
        is_superset = self.permissions >= other.permissions and self.scopes >= other.scopes
        return self.is_service == other.is_service and is_superset and not is_equal

    def request(
        self, route: Route, row: AccessRule, resources: Mapping[str, Any] | None, *, as_htmx: bool = False
    ) -> ResponseSummary:
        """Send one request for `resources` (nonexistent ones if None) and roll back its effects.

        With `as_htmx`, the request is sent as htmx would, so a denial comes without the surrounding page.
        """
        path = build_path(route, resources)
        template_values = resources or self.resources
        body, query = _fill_placeholders(row.body, template_values), _fill_placeholders(row.query, template_values)
        CLIENT.cookies = SimpleCookie({settings.SESSION_COOKIE_NAME: self.session} if self.session else {})
        headers = {**self.headers, **({"HX-Request": "true"} if as_htmx else {})}
        queries: list[str] = []
        with transaction.atomic():
            try:
                with connection.execute_wrapper(capture_queries(queries)):
                    response = _send(route, path, body, query, headers)
            finally:
                transaction.set_rollback(True)
        return _summarise_response(response, path, queries)


def capture_queries(queries: list[str]) -> Callable[..., Any]:
    """Return an execute wrapper that collects SQL text. Django's query logging takes about as long as the queries."""

    def wrapper(execute: Callable[..., Any], sql: Any, *args: Any) -> Any:
        queries.append(str(sql))
        return execute(sql, *args)

    return wrapper


def _send(route: Route, path: str, body: Any, query: Any, headers: Mapping[str, str]) -> Any:
    if route.method == "GET":
        return CLIENT.get(path, query, headers=headers)
    if route.is_api:
        content_type = "application/json"
        return CLIENT.generic(route.method, path, json.dumps(body), content_type=content_type, headers=headers)
    return CLIENT.post(path, body, query_params=query, headers=headers)


def _fill_placeholders(template: Any, resources: Mapping[str, Any]) -> Any:
    """Format every string in a nested body or query with the values in `resources`."""
    if isinstance(template, Mapping):
        return {name: _fill_placeholders(value, resources) for name, value in template.items()}
    if isinstance(template, list):
        return [_fill_placeholders(value, resources) for value in template]
    return template.format(**resources) if isinstance(template, str) else template


def _summarise_response(response: HttpResponse, path: str, queries: list[str]) -> ResponseSummary:
    """Summarise a response, with path-specific and volatile parts masked, and list the tables it wrote to."""
    content = b"" if response.streaming else response.content  # streams never end, so are not read
    stable_content = VOLATILE_CONTENT_RE.sub(b"", content).replace(path.encode(), b"PATH")
    headers = sorted((name, value.replace(path, "PATH")) for name, value in response.headers.items())
    fingerprint = (
        response.status_code,
        [header for header in headers if header[0] != "Content-Length"],
        stable_content,
    )
    tables = (match[1] for sql in queries if (match := WRITE_SQL_RE.match(sql)))
    written_tables = tuple(sorted(set(tables) - set(TABLES_WRITTEN_ON_READ)))
    return ResponseSummary(
        response.status_code,
        response.headers.get("Location", ""),
        fingerprint,
        written_tables,
        _extract_excerpt(stable_content.decode(errors="replace")),
    )


def _extract_excerpt(text: str) -> str:
    """Return a plain-text excerpt of a response for failure messages."""
    match = MAIN_CONTENT_RE.search(text)
    return re.sub(r"<[^>]*>|\s+", " ", match[0] if match else text)[:300]
