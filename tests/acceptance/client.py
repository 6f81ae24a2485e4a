"""A black-box API client that relies only on the HTTP contract."""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import httpx

FINAL_STATES = {"succeeded", "failed", "cancelled", "rejected", "expired"}


@dataclass
class ApiResponse:
    """An API response. `body` is the parsed JSON, or None if it is not JSON."""

    status: int
    body: Any
    raw: bytes
    headers: httpx.Headers
    request_summary: str

    def expect_status(self, status: int) -> Any:
        """Assert the status, showing the response on failure, and return the body."""
        assert self.status == status, f"{self.request_summary}: {self.status} instead of {status}: {self.raw[:1500]!r}"
        return self.body

    def expect_problem(self, status: int, code: str = "") -> dict[str, Any]:
        """Assert that this is a well-formed problem document with the given status and code, and return it."""
        self.expect_status(status)
        assert self.headers["content-type"].split(";")[0] == "application/problem+json", self.headers
        assert {"title", "status", "detail", "code"} <= set(self.body), self.body
        assert self.body["status"] == status
        assert self.body["title"], self.body
        assert self.body["detail"], self.body
        assert not code or self.body["code"] == code, self.body
        return self.body


MAX_ATTEMPTS, TOO_MANY_REQUESTS = 3, 429
# httpx and uvicorn both close idle connections after 5 seconds, so by default a request can race the server's close.
CONNECTION_LIMITS = httpx.Limits(max_connections=100, max_keepalive_connections=20, keepalive_expiry=1)


class PortalApi:
    """A client for `/api/v1` with one token. With `retries_rate_limit` it honours Retry-After on a 429."""

    retries_rate_limit = False

    def __init__(
        self,
        url: str,
        token: str,
        email: str = "",
        local_address: str | None = None,
        transport: httpx.BaseTransport | None = None,
    ) -> None:
        self.url, self.token, self.email = url, token, email
        # Plain HTTP only, so no certificates are loaded.
        transport = transport or httpx.HTTPTransport(
            verify=False, local_address=local_address, retries=2, limits=CONNECTION_LIMITS
        )
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        self.http = httpx.Client(
            base_url=f"{url}/api/v1/", headers=headers, timeout=60, transport=transport, trust_env=False
        )

    def request(self, method: str, path: str, **kwargs: Any) -> ApiResponse:
        """Send a request, retrying on a "busy" conflict. Keyword arguments are passed to httpx."""
        for _ in range(MAX_ATTEMPTS):
            response = self.http.request(method, path.lstrip("/"), **kwargs)
            if self.retries_rate_limit and response.status_code == TOO_MANY_REQUESTS:
                time.sleep(float(response.headers["Retry-After"]))  # until the rate limit resets
            elif b'"busy"' not in response.content:
                break
        try:
            body = response.json() if response.content else None
        except ValueError:
            body = None
        return ApiResponse(
            response.status_code, body, response.content, response.headers, f"{method} {path} as {self.email}"
        )

    def get(self, path: str, **query: Any) -> ApiResponse:
        """GET with query parameters."""
        return self.request("GET", path, params=query)

    def post(self, path: str, body: Any = None, key: str | None = None, **kwargs: Any) -> ApiResponse:
        """POST JSON; `key` is the Idempotency-Key."""
        headers = {"Idempotency-Key": key} if key else {}
        json_kwargs = {"json": body} if body is not None else {}
        return self.request("POST", path, headers=headers | kwargs.pop("headers", {}), **json_kwargs, **kwargs)

    def list_all(self, path: str, limit: int = 50, **query: Any) -> list[Any]:
        """Return every item of a list endpoint, following the pagination."""
        items: list[Any] = []
        cursor: str | None = None
        while True:
            page = self.get(path, limit=limit, **query, **({"after": cursor} if cursor else {})).expect_status(200)
            assert set(page) == {"items", "next"}, page
            items += page["items"]
            if (cursor := page["next"]) is None:
                return items

    def get_rollback(self, rollback_id: str) -> dict[str, Any]:
        return self.get(f"/rollbacks/{rollback_id}").expect_status(200)

    def wait_for_rollback(self, rollback_id: str, *states: str, timeout: float = 120.0) -> dict[str, Any]:
        """Poll until the rollback is in one of `states` (by default any final state), and return it."""
        expected_states, deadline = set(states) or FINAL_STATES, time.monotonic() + timeout
        while True:
            rollback = self.get_rollback(rollback_id)
            if rollback["state"] in expected_states:
                return rollback
            should_fail = rollback["state"] in FINAL_STATES or time.monotonic() > deadline
            assert not should_fail, f"{rollback['state']} instead of {expected_states}: {describe_rollback(rollback)}"
            self.wait_for_progress()

    def wait_for_progress(self) -> None:
        """Give the worker time between two polls."""
        time.sleep(0.75)

    def get_timeline(self, incident_id: str) -> list[dict[str, Any]]:
        """Return all events on an incident's timeline."""
        return self.list_all(f"/incidents/{incident_id}/timeline", limit=200)

    def stream(self, path: str, last_event_id: str | None = None, seconds: float = 60.0) -> Iterator[dict[str, str]]:
        """Yield the fields of each server-sent event for up to `seconds`."""
        headers = {"Accept": "text/event-stream"} | (
            {"Last-Event-ID": last_event_id} if last_event_id is not None else {}
        )
        deadline, event = time.monotonic() + seconds, dict[str, str]()
        with self.http.stream("GET", path.lstrip("/"), headers=headers, timeout=httpx.Timeout(30, read=15)) as response:
            assert response.status_code == 200, response.read()
            assert response.headers["content-type"].startswith("text/event-stream")
            for line in response.iter_lines():
                if line and not line.startswith(":"):
                    name, _, value = line.partition(":")
                    assert name not in event, f"{name} twice in one event: {line!r}"
                    event[name] = value.removeprefix(" ")
                elif not line and event:
                    yield event
                    event = {}
                if time.monotonic() > deadline:
                    return


def describe_rollback(rollback: dict[str, Any]) -> str:
    """Summarise a rollback's steps and attempts for an assertion message."""
    lines = [f"{rollback['state']}: {rollback.get('reason')}"]
    for step in rollback["steps"]:
        lines.append(f"  {step['position']} {step['name']}: {step['state']} {step.get('message', '')}")
        lines += [
            f"      {attempt['number']} {attempt['state']} {attempt.get('message', '')}" for attempt in step["attempts"]
        ]
    return "\n".join(lines)
