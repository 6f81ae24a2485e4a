"""Routed requests: the runner sends a connection's HTTP requests to the hosts that its own file lists."""

from __future__ import annotations

import http.client
import ssl
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from rollback_portal.runner.config.tables import Table
from rollback_portal.runner.network import tls
from rollback_portal.runner.network.http_connection import AddressDeniedError, Connection, is_denied
from rollback_portal.runner.network.http_messages import (
    READ_OPERATION,
    WRITE_OPERATION,
    Endpoint,
    InvalidMessageError,
    RoutedRequest,
    RoutedResponse,
    Url,
    is_valid_header_value,
    parse_endpoint,
    parse_url,
)
from rollback_portal.runner.protocol import MAX_JOB_SECONDS, Job, JobResult, JobStatus
from rollback_portal.runner.targets.base import JobContext, JobRejectedError, PreparedJob

KEYS = ("hosts", "bearer_token_file", "ca_file")


@dataclass(frozen=True)
class HttpTarget:
    """An `[http.NAME]` table. Its files are read for each request, because service account tokens rotate."""

    name: str
    endpoints: tuple[Endpoint, ...]
    bearer_token_file: str = ""
    ca_file: str = ""
    secrets: tuple[str, ...] = ()

    def describe(self) -> dict[str, object]:
        """Return the allowed hosts, and whether the runner has a token for them."""
        return {"hosts": [str(endpoint) for endpoint in self.endpoints], "has_token": bool(self.bearer_token_file)}

    def prepare(self, job: Job) -> PreparedJob:
        """Validate the request and connect, without sending anything.

        Connecting now lets the runner ask the portal for permission right before it sends the first byte.
        """
        if job.operation not in (READ_OPERATION, WRITE_OPERATION):
            raise JobRejectedError(f"[http.{self.name}] does not support this operation.")
        try:
            request = RoutedRequest.from_json(job.arguments)
        except InvalidMessageError as error:
            raise JobRejectedError(str(error)) from None
        url = parse_url(request.url)
        if url.endpoint not in self.endpoints:
            raise JobRejectedError(f"{url.endpoint} is not among the hosts of [http.{self.name}] on the runner.")
        token = self._read_token(request, url)
        if token:
            headers = {**request.headers, "Authorization": f"Bearer {token}"}
            # Drop the CA certificate sent by the portal, which must not decide who receives the runner's token.
            request = replace(request, headers=headers, ca_pem="")

        tls_context = self._create_tls_context(request) if url.scheme == "https" else None
        connection = _connect(url, tls_context)
        execute = partial(_send, connection, request, token, job.timeout_seconds)
        read_only = job.operation == READ_OPERATION
        return PreparedJob(execute, read_only, MAX_JOB_SECONDS, close=connection.close, is_exclusive=False)

    def _read_token(self, request: RoutedRequest, url: Url) -> str:
        """Return the runner's token, or "" if it has none or the request has its own credentials."""
        has_authorization_header = any(name.lower() == "authorization" for name in request.headers)
        has_own_credentials = request.client_pem or has_authorization_header
        if has_own_credentials or not self.bearer_token_file:
            return ""
        if url.scheme != "https":
            raise JobRejectedError(f"The runner sends the token of [http.{self.name}] only over HTTPS.")
        token = self._read_file(self.bearer_token_file)
        if not token or not is_valid_header_value(token):
            raise JobRejectedError(f"{self.bearer_token_file} on the runner must contain a token on one line.")
        return token

    def _create_tls_context(self, request: RoutedRequest) -> ssl.SSLContext:
        ca_pem = self._read_file(self.ca_file) if self.ca_file else request.ca_pem
        if self.ca_file and not ca_pem:
            raise JobRejectedError(f"{self.ca_file} on the runner is empty.")
        try:
            context = tls.create_context(ca_pem)
            if request.client_pem:
                tls.load_client_certificate(context, request.client_pem)
        except (OSError, ValueError, TypeError):
            raise JobRejectedError("The runner could not load the CA certificate or the client certificate.") from None
        return context

    def _read_file(self, path: str) -> str:
        try:
            return Path(path).read_text(encoding="utf-8", errors="replace").strip()
        except OSError as error:
            raise JobRejectedError(
                f"The runner could not read {path} for [http.{self.name}] ({error.strerror})."
            ) from None


def _connect(url: Url, tls_context: ssl.SSLContext | None) -> Connection:
    try:
        return Connection(url, tls_context)
    except AddressDeniedError as error:
        raise JobRejectedError(f"{error} A runner never connects to those.") from None
    except OSError as error:
        raise _build_connect_error(url, error) from None


def _build_connect_error(url: Url, error: OSError) -> JobRejectedError:
    return JobRejectedError(f"The runner could not connect to {url.endpoint} ({error.strerror or error}).")


def _send(
    connection: Connection, request: RoutedRequest, token: str, timeout_seconds: float, context: JobContext
) -> JobResult:
    """Send the request. The result has the response in `data`, or exit code 1 if the response was lost."""
    try:
        connection.ensure_idle()
    except OSError as error:
        raise _build_connect_error(connection.url, error) from None
    try:
        response = connection.exchange(request, timeout_seconds)
    except TimeoutError:
        return JobResult(JobStatus.FINISHED, "The response timed out.", exit_code=1)
    except (OSError, ValueError, http.client.HTTPException):
        return JobResult(JobStatus.FINISHED, "The connection closed before the response was complete.", exit_code=1)
    masked_response = _mask_token(response, token)
    return JobResult(JobStatus.FINISHED, exit_code=0, data=masked_response.as_json())


def _mask_token(response: RoutedResponse, token: str) -> RoutedResponse:
    """Mask the runner's token where the server echoes it. The length is kept, so that size limits still apply."""
    if not token:
        return response
    mask = "*" * len(token)
    headers = {name: value.replace(token, mask) for name, value in response.headers.items()}
    return replace(response, headers=headers, body=response.body.replace(token.encode(), mask.encode()))


def parse_target(name: str, table: Mapping[str, object]) -> HttpTarget:
    """Build the target from its table. Raises ConfigurationError."""
    values = Table(f"http.{name}", table, KEYS)
    try:
        endpoints = tuple(map(parse_endpoint, values.get_list("hosts")))
    except InvalidMessageError:
        endpoints = ()  # reported below, like an empty list
    if not endpoints:
        raise values.build_error("hosts", 'a list of hosts with ports and no wildcards, such as ["api.internal:443"]')
    for endpoint in endpoints:
        with suppress(ValueError):  # not an IP address; a host name is checked when it is resolved
            if is_denied(endpoint.host):
                raise values.build_error("hosts", "free of link-local and cloud metadata IP addresses")
    bearer_token_file = values.get_path("bearer_token_file") if "bearer_token_file" in table else ""
    ca_file = values.get_path("ca_file") if "ca_file" in table else ""
    return HttpTarget(name, endpoints, bearer_token_file, ca_file)
