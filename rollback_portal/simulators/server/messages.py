"""Transport-independent request and response types for the simulators."""

import hashlib
import json
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import parse_qs

JSON_CONTENT_TYPE = "application/json; charset=utf-8"


class MalformedRequestError(ValueError):
    """The request body or a query parameter cannot be parsed."""


class HttpError(Exception):
    """Raised by a handler to reject a request. Carries the provider's error response."""

    def __init__(self, response: "Response") -> None:
        super().__init__(response.status)
        self.response = response


@dataclass
class Request:
    """An incoming request. `path` is relative to the provider's root."""

    method: str
    path: str
    query: dict[str, list[str]]
    headers: dict[str, str]
    body: bytes
    base_url: str = ""
    original_path: str = ""  # before the simulator normalises it
    effects: list[dict[str, Any]] = field(default_factory=list)

    def json(self) -> Any:
        """Parse the body as JSON; an empty body is `{}`. Raises MalformedRequestError."""
        if not self.body.strip():
            return {}
        try:
            return json.loads(self.body)
        except (ValueError, RecursionError) as error:
            raise MalformedRequestError(str(error)) from error

    def json_object(self) -> dict[str, Any]:
        """Parse the body as a JSON object. Raises MalformedRequestError for anything else."""
        payload = self.json()
        if not isinstance(payload, dict):
            raise MalformedRequestError("The body must be a JSON object.")
        return payload

    def form(self) -> dict[str, str]:
        """Parse the body as form fields. For a repeated name, the last value wins."""
        fields = parse_qs(self.body.decode("utf-8", "replace"), keep_blank_values=True)
        return {name: values[-1] for name, values in fields.items()}

    def query_param(self, name: str, default: str = "") -> str:
        """Return the first value of a query parameter, or the default."""
        return self.query.get(name, [default])[0]

    def int_query_param(self, name: str, default: int) -> int:
        """Return a query parameter as an int, or the default if it is empty. Raises MalformedRequestError."""
        text = self.query_param(name)
        try:
            return int(text) if text else default
        except ValueError:
            raise MalformedRequestError(f"{name} must be an integer.") from None

    def bearer_token(self) -> str:
        """Return the token from `Authorization: Bearer …`, or ""."""
        scheme, _, token = self.headers.get("authorization", "").partition(" ")
        return token.strip() if scheme.lower() == "bearer" else ""

    def record_effect(self, kind: str, **details: object) -> None:
        """Record a state change. This journals it and causes the state to be committed."""
        self.effects.append({"kind": kind, **details})

    @property
    def digest(self) -> str:
        """SHA-256 of the body's bytes, 64 lowercase hex digits."""
        return hashlib.sha256(self.body).hexdigest()


@dataclass
class Response:
    """A provider's response, before any fault is injected."""

    status: int
    body: bytes = b""
    headers: dict[str, str] = field(default_factory=dict)
    delay_ms: int = 0  # added to the normal latency


def json_response(status: int, payload: object, **headers: str) -> Response:
    """Build a JSON response. Underscores in header names become hyphens (`retry_after` → `retry-after`)."""
    http_headers = {name.replace("_", "-"): value for name, value in headers.items()}
    return Response(status, json.dumps(payload).encode(), {"content-type": JSON_CONTENT_TYPE, **http_headers})


def empty_response(status: int) -> Response:
    return Response(status)


def html_response(html: str, status: int = 200, **headers: str) -> Response:
    """Build an HTML response. Underscores in header names become hyphens."""
    http_headers = {name.replace("_", "-"): value for name, value in headers.items()}
    return Response(status, html.encode(), {"content-type": "text/html; charset=utf-8", **http_headers})
