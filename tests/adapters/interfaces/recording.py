"""Record the HTTP exchanges between adapters and simulators."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any
from unittest.mock import patch

from rollback_portal.sdk import http_client


@dataclass(frozen=True)
class Exchange:
    """One request and its response."""

    method: str
    url: str
    request_body: bytes
    status: int
    response_body: bytes


@contextmanager
def record_exchanges(exchanges: list[Exchange]) -> Iterator[None]:
    """Append each exchange made in the block to `exchanges`, without altering requests."""
    send = http_client.send

    def recording_send(request: http_client.Request, *args: Any, **kwargs: Any) -> http_client.Response:
        response = send(request, *args, **kwargs)
        exchanges.append(Exchange(request.method, request.url, request.body, response.status, response.body))
        return response

    with patch.object(http_client, "send", recording_send):
        yield
