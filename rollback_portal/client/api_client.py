"""HTTP client for a remote portal's REST API, with retries and error handling."""

from __future__ import annotations

import errno
import http.client
import ipaddress
import json
import os
import socket
import sys
import time
import urllib.error
import urllib.request
import uuid
from collections.abc import Collection, Iterator, Mapping
from typing import Any
from urllib.parse import quote, unquote, urlencode, urlsplit

from rollback_portal.client.resources import Event
from rollback_portal.distribution import VERSION, VERSION_HEADER, format_command, is_older

REQUEST_TIMEOUT_SECONDS = 60.0  # a proposal queries the providers first
STREAM_TIMEOUT_SECONDS = 12.0  # the server sends a heartbeat every 4 s
MOVED_STATUS = 301  # with a problem document: the resource was merged into another
RETRY_DELAYS_SECONDS = (1.0, 3.0)  # the idempotency key makes retries safe
WARNING_HEADER = "Portal-Warning"  # a side effect of a successful request, percent-encoded
UNREACHABLE_STATUSES = (502, 503, 504)
UNREACHABLE_ERRNOS = (errno.EHOSTUNREACH, errno.ENETUNREACH, errno.EHOSTDOWN)


class ClientError(Exception):
    """An error that the user can act on. The message is shown as it is."""


class UsageError(ClientError):
    """The command line or environment is incomplete or invalid."""


class UnavailableError(ClientError):
    """The server did not respond, or is not a portal. The request may still have arrived.

    `is_unreachable` is set for an outage, but not for what may be a misconfiguration, such as a DNS or TLS error.
    """

    def __init__(self, message: str, *, may_have_arrived: bool = True, is_unreachable: bool = False) -> None:
        super().__init__(message)
        self.may_have_arrived = may_have_arrived
        self.is_unreachable = is_unreachable


class RejectedError(ClientError):
    """The portal rejected the request. `problem` is the error document with `code`, `status` and `detail`."""

    def __init__(self, problem: dict[str, Any], advice: str = "") -> None:
        super().__init__(f"{problem['detail']} {advice}".strip())
        self.problem = problem
        self.code = str(problem.get("code", ""))


class _NoRedirectHandler(urllib.request.HTTPRedirectHandler):
    """Never follows redirects, so the token is sent only to the configured URL."""

    def redirect_request(self, *_: object) -> None:
        """Return None, which makes urllib raise HTTPError."""


class PortalClient:
    """A client for one portal, authenticated with one token."""

    def __init__(self, url: str, token: str) -> None:
        self.url = url.rstrip("/").removesuffix("/api/v1")
        self._token = token
        self._has_warned_of_version = False
        self.timeout_seconds = REQUEST_TIMEOUT_SECONDS
        self._opener = urllib.request.build_opener(_NoRedirectHandler)

    def get(self, path: str, **query: object) -> Any:
        """Return the JSON at `path`. If that resource was merged into another, return the other one.

        Raises RejectedError or UnavailableError.
        """
        params = {name: value for name, value in query.items() if value is not None}
        target = f"{path}?{urlencode(params)}" if params else path
        try:
            return self._request_json("GET", target)
        except RejectedError as rejection:
            if rejection.problem.get("status") != MOVED_STATUS:
                raise
            # Treat the location as a path under the configured URL, so that the token is never sent to another host.
            new_path = str(rejection.problem["location"]).removeprefix("/api/v1")
            return self._request_json("GET", new_path)

    def patch(self, path: str, body: Mapping[str, object]) -> Any:
        """PATCH a resource and return it. Raises RejectedError or UnavailableError."""
        return self._request_json("PATCH", path, body)

    def paginate(self, path: str, **query: object) -> Iterator[Any]:
        """Yield every item of a list endpoint, page by page."""
        cursor = None
        while True:
            page = self.get(path, limit=200, after=cursor, **query)
            yield from page["items"]
            cursor = page["next"]
            if not cursor:
                return

    def post(self, path: str, body: Mapping[str, object], *, keep_empty: Collection[str] = ()) -> Any:
        """POST a request and return the response. Retries with the same idempotency key if none arrives.

        Empty fields are omitted, except those named in `keep_empty`. None is always omitted.
        """
        payload = {}
        for name, value in body.items():
            if value is None:
                continue
            is_empty = value in ("", [], {})
            if not is_empty or name in keep_empty:
                payload[name] = value

        return self._post_with_retries(path, payload)

    def _post_with_retries(self, path: str, payload: Mapping[str, object]) -> Any:
        """Retry under one idempotency key. The final error says whether any attempt may have reached the portal."""
        idempotency_key = str(uuid.uuid4())
        may_have_arrived = False
        for delay in RETRY_DELAYS_SECONDS:
            try:
                return self._request_json("POST", path, payload, idempotency_key)
            except UnavailableError as error:
                may_have_arrived = may_have_arrived or error.may_have_arrived
            except RejectedError as rejection:
                if rejection.code != "in_flight":
                    raise
                may_have_arrived = True  # the portal is still processing an earlier attempt
            time.sleep(delay)

        # The last attempt, whose failure is reported.
        try:
            return self._request_json("POST", path, payload, idempotency_key)
        except UnavailableError as error:
            may_have_arrived = may_have_arrived or error.may_have_arrived
            effect = "Nothing was changed."
            if may_have_arrived:
                effect = "The request may have succeeded. Check before retrying."
            raise UnavailableError(
                f"{error} {effect}", may_have_arrived=may_have_arrived, is_unreachable=error.is_unreachable
            ) from None

    def delete(self, path: str) -> Any:
        """Send a DELETE request once. It is idempotent, so the user can safely repeat the command."""
        return self._request_json("DELETE", path)

    def stream(self, path: str, after: int) -> Iterator[Event | None]:
        """Yield each event as it arrives, and None for a heartbeat. Raises UnavailableError when the stream ends."""
        request = self._build_request("GET", path, headers={"Last-Event-ID": str(after), "Accept": "text/event-stream"})
        with self._open(request, STREAM_TIMEOUT_SECONDS) as response:
            try:
                for line in response:
                    if line.startswith(b"data: {}"):
                        yield None
                    elif line.startswith(b"data: "):
                        yield json.loads(line.removeprefix(b"data: "))
            except (OSError, http.client.HTTPException, ValueError) as error:
                raise UnavailableError(f"Lost the event stream from {self.url} ({error}).") from None
        raise UnavailableError(f"{self.url} closed the event stream.")

    def _request_json(self, method: str, path: str, body: object = None, idempotency_key: str = "") -> Any:
        headers = {}
        encoded_body = None
        if body is not None:
            headers["Content-Type"] = "application/json"
            encoded_body = json.dumps(body).encode()
        if idempotency_key:
            headers["Idempotency-Key"] = idempotency_key
        request = self._build_request(method, path, headers, encoded_body)
        with self._open(request, self.timeout_seconds) as response:
            if warning := unquote(response.headers.get(WARNING_HEADER, "")):
                print("Warning:", "".join(filter(str.isprintable, warning)), file=sys.stderr)
            try:
                document = json.load(response)
            except (OSError, http.client.HTTPException, ValueError):
                raise UnavailableError(
                    f"Unexpected response from {self.url}. Check that PORTAL_URL points to a Rollback Portal server."
                ) from None
        if not self._has_warned_of_version and is_older(response.headers.get(VERSION_HEADER, ""), VERSION):
            self._has_warned_of_version = True
            print(
                f"Warning: This CLI ({VERSION}) is newer than the portal, which is not supported. Download the "
                f"portal's own from {self.url}/rollback-portal.pyz.",
                file=sys.stderr,
            )
        return document

    def _build_request(
        self, method: str, path: str, headers: dict[str, str], data: bytes | None = None
    ) -> urllib.request.Request:
        base_headers = {"Authorization": f"Bearer {self._token}", "User-Agent": f"rollback-portal/{VERSION}"}
        quoted_path = quote(path, safe="/?&=%+")  # the path may end with an encoded query string
        # The URL's scheme was validated as http or https.
        return urllib.request.Request(  # noqa: S310
            f"{self.url}/api/v1{quoted_path}", data, {**base_headers, **headers}, method=method
        )

    def _open(self, request: urllib.request.Request, timeout: float) -> http.client.HTTPResponse:
        try:
            response: http.client.HTTPResponse = self._opener.open(request, timeout=timeout)
        except urllib.error.HTTPError as error:
            with error:
                raise self._convert_http_error(error) from None
        except (OSError, http.client.HTTPException) as error:
            reason = getattr(error, "reason", error)
            never_connected = isinstance(reason, ConnectionRefusedError | socket.gaierror)
            has_no_route = isinstance(reason, OSError) and reason.errno in UNREACHABLE_ERRNOS
            raise UnavailableError(
                f"Could not reach {self.url} ({reason}). Check your network connection and PORTAL_URL, or run "
                f"`{format_command('portal doctor')}` on the server.",
                may_have_arrived=not never_connected,
                is_unreachable=has_no_route or isinstance(reason, ConnectionError | TimeoutError),
            ) from None
        return response

    def _convert_http_error(self, error: urllib.error.HTTPError) -> ClientError:
        """Convert an HTTP error to a client exception.

        A plain redirect is a UsageError. The portal's own JSON error (a problem document) is a RejectedError if its
        status is below 500. Anything else is an UnavailableError.
        """
        is_problem_document = error.headers.get_content_type() == "application/problem+json"
        if 300 <= error.code < 400 and not is_problem_document:
            return UsageError(
                f"{self.url} redirects to {error.headers.get('Location')}. Set PORTAL_URL to the redirect target."
            )
        is_unreachable = error.code in UNREACHABLE_STATUSES
        try:
            problem = json.load(error)
            detail = problem["detail"]  # raises unless this is one of the portal's error documents
        except (OSError, http.client.HTTPException, ValueError, KeyError, TypeError):
            return UnavailableError(
                f"{self.url} returned {error.code} {error.reason}. The response is not a Rollback Portal API response.",
                is_unreachable=is_unreachable,
            )
        if error.code >= 500:
            return UnavailableError(str(detail), is_unreachable=is_unreachable)
        if problem.get("code") in {"unauthenticated", "scope_missing"}:
            return RejectedError(problem, f"Create an API token at {self.url}/profile/ and set PORTAL_TOKEN.")
        return RejectedError(problem)


def from_environment() -> PortalClient:
    """Build a client from PORTAL_URL and PORTAL_TOKEN. Raises UsageError if either is missing or invalid."""
    #: PORTAL_URL [cli]: URL of the portal that the CLI or a runner connects to.
    url = os.environ.get("PORTAL_URL", "").strip()
    #: PORTAL_TOKEN [cli]: API token for the CLI.
    token = os.environ.get("PORTAL_TOKEN", "").strip()
    if not url or not token:
        variables = {"PORTAL_URL": url, "PORTAL_TOKEN": token}
        missing = " and ".join(name for name, value in variables.items() if not value)
        raise UsageError(
            f"Set {missing}. PORTAL_URL is the portal's base URL, such as https://portal.example.com. Create "
            "an API token on your profile page."
        )
    parsed_url = urlsplit(url)
    if parsed_url.scheme not in {"http", "https"} or not parsed_url.hostname:
        raise UsageError(f"Invalid PORTAL_URL {url}: expected a URL such as https://portal.example.com.")
    #: PORTAL_ALLOW_HTTP [cli]: `true` lets the CLI and the CI templates use plain HTTP to another machine.
    allows_http = os.environ.get("PORTAL_ALLOW_HTTP") == "true"
    if parsed_url.scheme == "http" and not allows_http and not _is_loopback(parsed_url.hostname):
        raise UsageError(
            "PORTAL_URL uses plain HTTP, which would expose the token. Nothing was sent. Use the portal's HTTPS URL, "
            "or set PORTAL_ALLOW_HTTP=true on a network that you trust, such as inside a cluster."
        )
    if not (token.isascii() and token.isprintable()):
        raise UsageError("PORTAL_TOKEN contains invalid characters. Copy the token again.")
    return PortalClient(url, token)


def _is_loopback(hostname: str) -> bool:
    try:
        return ipaddress.ip_address(hostname).is_loopback
    except ValueError:
        return hostname == "localhost"
