"""Keep what adapters and simulators say to each other, as it goes over the wire."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any
from unittest.mock import patch

from rollback_portal.sdk import http_client


@dataclass(frozen=True)
class Exchange:
    """One request and its answer."""

    method: str
    url: str
    sent: bytes
    status: int
    answered: bytes


@contextmanager
def recorded(exchanges: list[Exchange]) -> Iterator[None]:
    """Add every exchange of the block to the list; what goes out is what goes out without it."""
    send = http_client.send

    def keeping(request: http_client.Request, *given: Any, **more: Any) -> http_client.Answer:
        answer = send(request, *given, **more)
        exchanges.append(Exchange(request.method, request.url, request.body, answer.status, answer.body))
        return answer

    with patch.object(http_client, "send", keeping):
        yield
