"""The arguments and the result of an `http` job, and the rules that every routed request must meet."""

from __future__ import annotations

import base64
import ipaddress
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from typing import Any

READ_OPERATION, WRITE_OPERATION = "read", "write"
MAX_REQUEST_BYTES, MAX_RESPONSE_BYTES = 8 * 1024 * 1024, 10 * 1024 * 1024
MAX_HEAD_LENGTH = 64 * 1024  # the URL and all headers
DEFAULT_PORTS = {"http": 80, "https": 443}
METHODS = frozenset({"GET", "HEAD", "OPTIONS", "POST", "PUT", "PATCH", "DELETE"})
# These select another server, change the message framing or switch the protocol.
RESERVED_HEADERS = frozenset(
    {
        *("host", "forwarded", "x-forwarded-host", "content-length", "transfer-encoding", "te", "trailer", "expect"),
        *("connection", "keep-alive", "upgrade", "proxy-authorization", "proxy-connection"),
    }
)
_URL_RE = re.compile(r"(?P<scheme>https?)://(?P<authority>[^/?#]*)(?P<path>[/?][!-\"$-\[\]-~]*)?")
_AUTHORITY_RE = re.compile(r"(?P<host>\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_.-]{1,253})(:(?P<port>[0-9]{1,5}))?")
_HOST_LABEL_RE = re.compile(r"[a-z0-9_][a-z0-9_-]{0,62}")  # wider than DNS host names, as Docker's are
_NUMERIC_LABEL_RE = re.compile(r"0x[0-9a-f]*|[0-9]+")
_HEADER_NAME_RE = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]+")
_HEADER_VALUE_RE = re.compile(r"[ -~]*")


class InvalidMessageError(ValueError):
    """A request or response breaks the rules. The message is a sentence without secrets."""


@dataclass(frozen=True)
class Endpoint:
    """A host and port in canonical form, so that equal endpoints compare equal."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@dataclass(frozen=True)
class Url:
    """A parsed URL. `path` includes the query."""

    scheme: str
    endpoint: Endpoint
    path: str

    @property
    def host_header(self) -> str:
        """The endpoint without the scheme's default port."""
        return str(self.endpoint).removesuffix(f":{DEFAULT_PORTS[self.scheme]}")


def parse_endpoint(text: str, default_port: int = 0) -> Endpoint:
    """Parse `host:port`. Raises InvalidMessageError for anything but a plain host name or IP address."""
    error = InvalidMessageError("The host must be a plain host name or IP address with a valid port.")
    match = _AUTHORITY_RE.fullmatch(text)
    if not match:
        raise error
    port = int(match["port"] or default_port)
    try:
        host = _normalise_host(match["host"].lower())
    except ValueError:
        raise error from None
    if not 0 < port < 65536:
        raise error
    return Endpoint(host, port)


def _normalise_host(host: str) -> str:
    """Return the canonical form of a lower-case host name or IP address. Raises ValueError if it is neither."""
    if host.startswith("["):
        return str(ipaddress.IPv6Address(host.strip("[]")))
    labels = host.split(".")
    # Resolvers also read octal, hexadecimal and short forms as IPv4 addresses. Accept only the dotted decimal form.
    if _NUMERIC_LABEL_RE.fullmatch(labels[-1]):
        return str(ipaddress.IPv4Address(host))
    if not all(_HOST_LABEL_RE.fullmatch(label) for label in labels):
        raise ValueError(host)
    return host


def parse_url(text: str) -> Url:
    """Parse an HTTP or HTTPS URL without credentials or a fragment. Raises InvalidMessageError."""
    match = _URL_RE.fullmatch(text)
    if not match:
        raise InvalidMessageError("The URL must start with https:// or http://, and be percent-encoded.")
    endpoint = parse_endpoint(match["authority"], DEFAULT_PORTS[match["scheme"]])
    path = match["path"] or ""
    if not path.startswith("/"):
        path = f"/{path}"
    return Url(match["scheme"], endpoint, path)


def is_valid_header_value(value: object) -> bool:
    """Return True for printable ASCII, which cannot end the header."""
    return isinstance(value, str) and bool(_HEADER_VALUE_RE.fullmatch(value))


@dataclass(frozen=True)
class RoutedRequest:
    """One request. The runner returns at most one byte more of the response body than `max_response_bytes`."""

    method: str
    url: str = field(repr=False)
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    body: bytes = field(default=b"", repr=False)
    max_response_bytes: int = MAX_RESPONSE_BYTES
    ca_pem: str = field(default="", repr=False)
    client_pem: str = field(default="", repr=False)  # a client certificate and its private key

    def as_json(self) -> dict[str, object]:
        """Return the job's arguments."""
        return {**vars(self), "headers": dict(self.headers), "body": base64.b64encode(self.body).decode()}

    @classmethod
    def from_json(cls, values: Mapping[str, Any]) -> RoutedRequest:
        """Return the validated request in a job's arguments. Raises InvalidMessageError."""
        # Every field must be present with exactly this type. The body is a Base64 string.
        expected_types: dict[str, type] = {entry.name: str for entry in fields(cls)}
        expected_types["headers"] = dict
        expected_types["max_response_bytes"] = int
        actual_types = {name: type(value) for name, value in values.items()}
        if actual_types != expected_types:
            raise InvalidMessageError("The request is malformed.")
        decoded_values = {**values, "body": _decode_body(values["body"])}
        request = cls(**decoded_values)
        request.validate()
        return request

    def validate(self) -> None:
        """Raise InvalidMessageError if the request is too large, or could smuggle a request or reach another host."""
        parse_url(self.url)
        if self.method not in METHODS:
            raise InvalidMessageError(f"The method must be one of: {', '.join(sorted(METHODS))}.")
        for name, value in self.headers.items():
            if not _HEADER_NAME_RE.fullmatch(name) or not is_valid_header_value(value):
                raise InvalidMessageError("A header contains invalid characters, such as a line break.")
            if name.lower().replace("_", "-") in RESERVED_HEADERS:
                raise InvalidMessageError(f"The “{name}” header cannot be sent through a runner.")
        headers_length = sum(len(name) + len(value) for name, value in self.headers.items())
        if len(self.url) + headers_length > MAX_HEAD_LENGTH:
            raise InvalidMessageError(f"The URL and headers exceed the {MAX_HEAD_LENGTH // 1024} KB limit.")
        if len(self.body) > MAX_REQUEST_BYTES:
            raise InvalidMessageError(f"The request body exceeds the {MAX_REQUEST_BYTES // 1024**2} MB limit.")
        if not 0 <= self.max_response_bytes <= MAX_RESPONSE_BYTES:
            raise InvalidMessageError(f"The response size limit must be at most {MAX_RESPONSE_BYTES // 1024**2} MB.")


@dataclass(frozen=True)
class RoutedResponse:
    """A response as received, not decompressed. Header names are lower case; `seconds` is measured on the runner."""

    status: int
    headers: Mapping[str, str]
    body: bytes = field(repr=False)
    seconds: float

    def as_json(self) -> dict[str, object]:
        """Return the job result's data."""
        return {**vars(self), "headers": dict(self.headers), "body": base64.b64encode(self.body).decode()}

    @classmethod
    def from_json(cls, values: Mapping[str, object]) -> RoutedResponse:
        """Return the validated response in a job result's data. Raises InvalidMessageError."""
        error = InvalidMessageError("The runner returned a malformed response.")
        status = values.get("status")
        if not isinstance(status, int) or not 200 <= status <= 999:
            raise error
        headers = values.get("headers")
        if not isinstance(headers, dict) or not all(isinstance(value, str) for value in headers.values()):
            raise error
        body = values.get("body")
        if not isinstance(body, str):
            raise error
        seconds = values.get("seconds")
        if not isinstance(seconds, int | float) or not 0 <= seconds < float("inf"):
            raise error
        return cls(status, headers, _decode_body(body), seconds)


def _decode_body(text: str) -> bytes:
    try:
        return base64.b64decode(text, validate=True)
    except ValueError:
        raise InvalidMessageError("The body is not valid base64.") from None
