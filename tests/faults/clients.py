"""API clients that call the web process, retry on connection failures and record every operation."""

from __future__ import annotations

import http.client
import json
import threading
import time
import uuid
from dataclasses import dataclass
from typing import Any

from tests.faults.history import History

RETRY_TIMEOUT_SECONDS = 40.0
CALL_SECONDS = 8.0
PAUSE_SECONDS = 0.1
IDLE_SECONDS = 2.0
IDEMPOTENCY_KEY_SECONDS = 2.0  # then abandon a key whose web process died


@dataclass(frozen=True)
class ClientResponse:
    """The outcome of an operation (ok, fail or info), with the response status and body."""

    type: str
    status: int
    body: Any


@dataclass(frozen=True)
class User:
    """A person and their API token."""

    person: str
    token: str


class Clients:
    """The API clients of a campaign. Thread-safe, with one connection per thread.

    `patience` is how many seconds an operation with an indeterminate outcome is retried, and `call_seconds` is the
    timeout of each request.
    """

    def __init__(
        self, port: int, history: History, patience: float = RETRY_TIMEOUT_SECONDS, call_seconds: float = CALL_SECONDS
    ) -> None:
        self.port, self.history, self.patience, self.call_seconds = port, history, patience, call_seconds
        self.giving_up = threading.Event()
        self._local = threading.local()

    def post(
        self, f: str, user: User, path: str, body: dict[str, Any] | None, *, method: str = "POST", **value: Any
    ) -> ClientResponse:
        """POST (or DELETE) until the response is definite; the Idempotency-Key makes retries safe.

        `f` is the operation's name in the history, and `value` holds the details recorded with it.
        """
        details = {**value, "person": user.person}
        op = self.history.invoke(f, details)
        response = self._request_with_retries(method, user, path, body)
        if response.type == "ok" and f == "propose":
            details["rollback"] = response.body["id"]
        if response.type == "ok" and f == "freeze":
            details["freeze"] = response.body["id"]
        self.history.end(
            op, response.type, f, {**details, "status": response.status, "code": _get_error_code(response.body)}
        )
        return response

    def get(self, user: User, path: str) -> ClientResponse:
        """GET until the response is definite."""
        return self._request_with_retries("GET", user, path, None)

    def _request_with_retries(self, method: str, user: User, path: str, body: dict[str, Any] | None) -> ClientResponse:
        """Retry transient failures until the timeout; the outcome is "ok", "fail" or "info" (indeterminate)."""
        started_at = new_key_at = time.monotonic()
        response_body: Any = None
        key, deadline, attempts = "", started_at + self.patience, 0
        while True:
            attempts += 1
            # Use a new idempotency key at first, after a "busy" error, or when the old key is stuck in flight.
            if (
                not key
                or _get_error_code(response_body) == "busy"
                or (_get_error_code(response_body) == "in_flight" and time.monotonic() > new_key_at)
            ):
                key, new_key_at = str(uuid.uuid4()), time.monotonic() + IDEMPOTENCY_KEY_SECONDS
            status, response_body = self._request_once(method, path, user, body, key)
            if 200 <= status < 300:
                return ClientResponse("ok", status, response_body)
            transient = (
                status == 0 or status >= 500 or status == 429 or _get_error_code(response_body) in {"in_flight", "busy"}
            )
            if not transient:
                # A rejection is definite only on the first attempt; otherwise an earlier attempt may have succeeded.
                return ClientResponse("fail" if attempts == 1 else "info", status, response_body)
            if time.monotonic() > deadline or self.giving_up.is_set():
                return ClientResponse("info", status, response_body)
            time.sleep(PAUSE_SECONDS * min(attempts, 10))

    def _request_once(self, method: str, path: str, user: User, body: Any, key: str) -> tuple[int, Any]:
        """Send one request and return (status, JSON body); the status is 0 if the connection failed."""
        connection = self._get_connection()
        headers = {"Authorization": f"Bearer {user.token}", "Accept": "application/json"}
        if key:
            headers |= {"Idempotency-Key": key, "Content-Type": "application/json"}
        try:
            connection.request(method, f"/api/v1{path}", json.dumps(body) if body is not None else None, headers)
            response = connection.getresponse()
            content = response.read()
        except OSError, http.client.HTTPException:
            connection.close()
            return 0, None
        try:
            return response.status, json.loads(content)
        except ValueError:
            return response.status, None

    def _get_connection(self) -> http.client.HTTPConnection:
        if not hasattr(self._local, "connection"):
            self._local.connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=self.call_seconds)
        connection: http.client.HTTPConnection = self._local.connection
        if time.monotonic() - getattr(self._local, "used_at", 0.0) > IDLE_SECONDS:
            connection.close()  # the server closes idle connections; avoid a spurious failure
        self._local.used_at = time.monotonic()
        return connection


def _get_error_code(body: Any) -> str:
    return str(body.get("code", "")) if isinstance(body, dict) else ""
