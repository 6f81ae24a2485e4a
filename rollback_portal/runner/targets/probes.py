"""Requests the `url` of a Compose or script target on behalf of the portal's checks.

A probe is an `http` job whose target is a table's label, such as `compose.shop`. The portal chooses only the paths, GET
or HEAD, and the headers. It cannot send a body, and redirects are returned instead of followed.
"""

from __future__ import annotations

import http.client
import ssl
import threading
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from urllib.parse import unquote

from rollback_portal.runner.network import tls
from rollback_portal.runner.network.edge_failures import EdgeFailure, classify_error, describe_tls_cause
from rollback_portal.runner.network.http_connection import AddressDeniedError, Connection
from rollback_portal.runner.network.http_messages import (
    InvalidMessageError,
    RoutedRequest,
    RoutedResponse,
    Url,
    is_valid_header_value,
    parse_url,
)
from rollback_portal.runner.network.local_errors import is_local_error, is_local_socket_error
from rollback_portal.runner.protocol import Job, JobResult, JobStatus
from rollback_portal.runner.targets.base import JobRejectedError

OPERATION = "probe"
# Some frameworks let these replace the method or the path, which the runner restricts.
OVERRIDE_HEADERS = frozenset(
    {"x-http-method", "x-http-method-override", "x-method-override", "x-original-url", "x-rewrite-url"}
)
METHODS = ("GET", "HEAD")
# Compression keeps whole pages from multiplying the site's traffic. The read limit applies after decompression too.
HEADERS = {"User-Agent": "rollback-portal", "Accept": "*/*", "Accept-Encoding": "gzip", "Cache-Control": "no-cache"}
BROWSER_HEADERS = {"Accept": "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"}
TIMEOUT_SECONDS = 5.0
MAX_RESPONSE_BYTES = 2 * 1024 * 1024
MAX_JOB_RESPONSE_BYTES = 10 * 1024 * 1024  # fits into a job's result as Base64
MAX_COOKIE_LENGTH = 16 * 1024
MAX_URLS_PER_JOB = 32
MAX_URL_LENGTH = 4096
MAX_JOBS_PER_TARGET = 6


@dataclass(frozen=True)
class ProbeRequest:
    """One request, from the portal or a runner. Unless it is sent `as_browser`, it accepts any content type."""

    url: str
    as_browser: bool = False
    cookie: str = field(default="", repr=False)
    secret_headers: Mapping[str, str] = field(default_factory=dict, repr=False)

    @property
    def headers(self) -> dict[str, str]:
        headers = HEADERS | (BROWSER_HEADERS if self.as_browser else {})
        headers |= {name.title(): value for name, value in self.secret_headers.items()}
        if self.cookie:
            headers["Cookie"] = "; ".join(filter(None, [headers.get("Cookie"), self.cookie]))
        return headers

    @property
    def options(self) -> dict[str, object]:
        """The entry for a job's `options`."""
        return {"as_browser": self.as_browser, "cookie": self.cookie, "secret_headers": dict(self.secret_headers)}


@dataclass(frozen=True)
class ProbeOutcome:
    """A response or an error. With `is_unknown`, the error says nothing about the service."""

    response: RoutedResponse | None = None
    error: str = ""
    is_unknown: bool = False
    edge_failure: EdgeFailure | None = None
    certificate: tls.Validity | None = None

    def as_json(self) -> dict[str, object]:
        """Return the entry for a job's result."""
        response = self.response.as_json() if self.response else None
        return {
            "response": response,
            "error": self.error,
            "is_unknown": self.is_unknown,
            "edge_failure": self.edge_failure,
            "certificate": self.certificate.as_json() if self.certificate else None,
        }

    @classmethod
    def from_json(cls, values: object) -> ProbeOutcome:
        """Return the validated entry of a job's result. Raises InvalidMessageError."""
        match values:
            case {"response": dict(response), **others}:
                certificate = tls.Validity.from_json(others.get("certificate"))
                return cls(RoutedResponse.from_json(response), certificate=certificate)
            case {"error": str(error), "edge_failure": str(cause)} if cause in list(EdgeFailure):
                return cls(error=error, is_unknown=True, edge_failure=EdgeFailure(cause))
            case {"error": str(error), "is_unknown": bool(is_unknown)}:
                return cls(error=error, is_unknown=is_unknown)
        raise InvalidMessageError("The runner returned a malformed response.")


def is_valid_cookie_header(value: str) -> bool:
    return len(value) <= MAX_COOKIE_LENGTH and is_valid_header_value(value)


def get_read_limit(url_count: int) -> int:
    """Return how many bytes of each response a job reads."""
    return min(MAX_RESPONSE_BYTES, MAX_JOB_RESPONSE_BYTES // url_count)


def parse_url_or_none(text: str) -> Url | None:
    """Parse a URL, ignoring surrounding spaces and its fragment. Return None if it is invalid."""
    without_fragment, _, _ = text.strip().partition("#")
    try:
        return parse_url(without_fragment)
    except InvalidMessageError:
        return None


def is_within(url: Url, base: Url) -> bool:
    """Return whether the URL has the scheme, host and port of `base`, and a path at or below its path."""
    return url.scheme == base.scheme and url.endpoint == base.endpoint and is_within_path(url.path, base.path)


def is_within_path(path: str, base_path: str) -> bool:
    """Return whether the path is at or below `base_path`. Queries are ignored."""
    base_path, _, _ = base_path.partition("?")
    prefix = base_path.rstrip("/") + "/"
    if prefix == "/":
        return True
    path, _, _ = path.partition("?")
    # Servers differ in how they normalise paths, so refuse parent segments and double encoding in any spelling.
    decoded_path = unquote(path)
    may_leave_prefix = ".." in decoded_path or "%" in decoded_path
    return f"{path}/".startswith(prefix) and not may_leave_prefix


class Prober:
    """Runs probe jobs. Each target has its own concurrency limit, so other jobs and slow services cannot delay it."""

    def __init__(self, urls_by_label: Mapping[str, str]) -> None:
        self._urls_by_label = urls_by_label
        self._semaphores = {label: threading.BoundedSemaphore(MAX_JOBS_PER_TARGET) for label in urls_by_label}

    def run(self, job: Job) -> JobResult:
        """Request the job's URLs concurrently, if they are under the target's `url`. Raises JobRejectedError."""
        base = parse_url_or_none(self._urls_by_label.get(job.target, ""))
        if base is None:
            raise JobRejectedError(f"The runner's configuration has no valid “url” in [{job.target}].")
        method = str(job.arguments.get("method"))
        if method not in METHODS:
            raise JobRejectedError("A runner checks its “url” only with GET or HEAD.")
        urls = job.arguments.get("urls")
        if not isinstance(urls, list) or not 0 < len(urls) <= MAX_URLS_PER_JOB:
            raise JobRejectedError(f"A probe must have between 1 and {MAX_URLS_PER_JOB} URLs.")
        options = job.arguments.get("options", [{}] * len(urls))
        if not isinstance(options, list) or [type(entry) for entry in options] != [dict] * len(urls):
            raise JobRejectedError("A probe must have options for each URL, or for none.")
        if not all(isinstance(entry.get("secret_headers", {}), dict) for entry in options):
            raise JobRejectedError("A probe's headers must be an object.")
        requests = [
            ProbeRequest(
                str(url),
                entry.get("as_browser") is True,
                str(entry.get("cookie", "")),
                {name: str(value) for name, value in entry.get("secret_headers", {}).items()},
            )
            for url, entry in zip(urls, options, strict=True)
        ]
        max_bytes = get_read_limit(len(urls))

        tls_context = tls.create_context("") if base.scheme == "https" else None
        semaphore = self._semaphores[job.target]  # limits the concurrent jobs for this target
        is_acquired = semaphore.acquire(blocking=False)
        if not is_acquired:
            return JobResult(JobStatus.NOT_STARTED, f"The runner is busy with other probes of [{job.target}].")
        try:
            with ThreadPoolExecutor(len(urls), thread_name_prefix="probe") as executor:
                outcomes = list(executor.map(partial(_probe, base, tls_context, method, max_bytes), requests))
        finally:
            semaphore.release()
        data = {"outcomes": [outcome.as_json() for outcome in outcomes]}
        return JobResult(JobStatus.FINISHED, exit_code=0, data=data)


def _probe(
    base: Url, tls_context: ssl.SSLContext | None, method: str, max_bytes: int, probe: ProbeRequest
) -> ProbeOutcome:
    url = parse_url_or_none(probe.url)
    if url is None or len(probe.url) > MAX_URL_LENGTH:
        return ProbeOutcome(error="The URL is too long or is not percent-encoded.", is_unknown=True)
    if not is_within(url, base):
        return ProbeOutcome(error="The URL is outside the “url” in the runner's configuration.", is_unknown=True)
    if not is_valid_cookie_header(probe.cookie):
        return ProbeOutcome(error="The cookies are too long or contain invalid characters.", is_unknown=True)
    if any(name.lower().replace("_", "-") in OVERRIDE_HEADERS for name in probe.secret_headers):
        return ProbeOutcome(error="A runner sends no header that overrides the method or path.", is_unknown=True)
    request = RoutedRequest(
        method, f"{url.scheme}://{url.endpoint}{url.path}", probe.headers, max_response_bytes=max_bytes
    )
    try:
        request.validate()
    except InvalidMessageError as error:
        return ProbeOutcome(error=str(error), is_unknown=True)

    try:
        connection = Connection(url, tls_context)
    except AddressDeniedError:
        message = f"A runner never connects to {url.endpoint.host}. Change “url” in its configuration."
        return ProbeOutcome(error=message, is_unknown=True)
    except OSError as error:
        if failure := classify_error(error):
            return _build_edge_outcome(failure, url, error)
        message = f"The runner could not connect to {url.endpoint} ({error.strerror or error})."
        return ProbeOutcome(error=f"{message} {describe_tls_cause(error)}".strip(), is_unknown=is_local_error(error))

    try:
        response = connection.exchange(request, TIMEOUT_SECONDS - connection.connect_seconds)
        return ProbeOutcome(response, certificate=connection.certificate)
    except (OSError, ValueError, http.client.HTTPException) as error:
        if failure := classify_error(error):  # with TLS 1.3, the server's alert can follow the handshake
            return _build_edge_outcome(failure, url, error)
        if isinstance(error, OSError) and is_local_socket_error(error, connection.socket):
            return ProbeOutcome(error=f"The runner's network failed ({error.strerror or error}).", is_unknown=True)
        if isinstance(error, TimeoutError):
            return ProbeOutcome(error=f"{url.endpoint} did not respond within {TIMEOUT_SECONDS:g}s.")
        return ProbeOutcome(error=f"{url.endpoint} closed the connection before the response was complete.")
    finally:
        connection.close()


def _build_edge_outcome(failure: EdgeFailure, url: Url, error: Exception) -> ProbeOutcome:
    message = f"{failure.describe(url.endpoint.host)}. {describe_tls_cause(error)}".strip()
    return ProbeOutcome(error=message, is_unknown=True, edge_failure=failure)
