"""Sends one HTTP request as a job on a connection's runner. It never falls back to a direct request."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from rollback_portal.runner.network.http_messages import (
    MAX_RESPONSE_BYTES,
    READ_OPERATION,
    WRITE_OPERATION,
    Endpoint,
    InvalidMessageError,
    RoutedRequest,
    RoutedResponse,
    parse_url,
)
from rollback_portal.sdk.contract import CallProgress
from rollback_portal.sdk.runners import Job, JobKind, JobStatus, RunnerChannel

__all__ = [
    "MAX_RESPONSE_BYTES",
    "Mutation",
    "NotDeliveredError",
    "RoutedRequest",
    "RoutedResponse",
    "UnknownResultError",
    "send",
]


class NotDeliveredError(Exception):
    """No byte of the request left the runner. The message is shown to users."""


class UnknownResultError(Exception):
    """The runner may have sent the request, and returned no response. The message is shown to users."""


@dataclass(frozen=True)
class Mutation:
    """The attempt that a mutating request belongs to. Implements `JobAttempt`."""

    attempt_id: str
    deadline_seconds: float
    permit: Callable[[], bool]
    progress: CallProgress = field(default_factory=CallProgress)


def send(
    runner: RunnerChannel, request: RoutedRequest, timeout_seconds: float, mutation: Mutation | None
) -> RoutedResponse:
    """Send the request as a job on the runner and return the response. Without `mutation`, the job is read-only.

    Raises NotDeliveredError or UnknownResultError.
    """
    try:
        request.validate()
    except InvalidMessageError as error:
        raise NotDeliveredError(str(error)) from None
    table_name = _find_table(runner, parse_url(request.url).endpoint)  # the runner.toml section that allows this host
    operation = WRITE_OPERATION if mutation else READ_OPERATION
    job = Job(
        JobKind.HTTP,
        table_name,
        operation,
        request.as_json(),
        read_only=mutation is None,
        timeout_seconds=timeout_seconds,
    )
    result = runner.run(job, mutation)
    if result.status.changed_nothing:
        raise NotDeliveredError(result.message)
    if result.status is not JobStatus.FINISHED or result.exit_code != 0:
        raise UnknownResultError(result.message)
    try:
        return RoutedResponse.from_json(result.data)
    except InvalidMessageError as error:
        raise UnknownResultError(str(error)) from None


def _find_table(runner: RunnerChannel, endpoint: Endpoint) -> str:
    """Return the name of the `[http.NAME]` section of the runner's configuration that allows the endpoint.

    Raises NotDeliveredError unless there is exactly one. The runner enforces its list of hosts too.
    """
    status = runner.get_status()
    if status.unavailable_reason:
        raise NotDeliveredError(status.unavailable_reason)
    names = []
    for name, table in status.inventory.get(JobKind.HTTP, {}).items():
        hosts = table.get("hosts")
        if isinstance(hosts, list) and str(endpoint) in hosts:
            names.append(name)
    if not names:
        raise NotDeliveredError(
            f"Runner “{status.name}” does not allow {endpoint}. Add it to “hosts” in an [http.NAME] table of the "
            "runner's configuration file, and restart the runner."
        )
    if len(names) > 1:
        raise NotDeliveredError(f"Runner “{status.name}” lists {endpoint} in several [http.NAME] tables. Keep one.")
    return names[0]
