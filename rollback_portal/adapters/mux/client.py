"""Mux clients: the authenticated API, and the public stream host.

Sources: muxinc/mux-python (docs, models), muxinc/elements (playback-core, request-errors), mux.com/docs.
"""

from __future__ import annotations

import base64
from collections.abc import Mapping
from typing import NamedTuple
from urllib.parse import urlsplit

from rollback_portal.sdk.api_client import ApiClient, Query, quote_path_segment, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.redaction import extract_secrets, redact

PLAYLIST_SIGNATURE = b"#EXTM3U"


class PlaylistLocation(NamedTuple):
    """Where to request a playlist. `path` includes the query."""

    base_url: str
    path: str


class ApiResult(NamedTuple):
    """The `data` member of an API response, and the response headers."""

    data: object
    headers: Mapping[str, str]


class MuxApiClient(ApiClient):
    """An API client for Mux's error format: a type and a list of messages."""

    def extract_error_text(self, access: ConnectionConfig, response: Response) -> str:
        """Return Mux's error message, redacted and truncated, or ""."""
        error = dig(response.json_or_none(), "error")
        messages = dig(error, "messages")
        if isinstance(messages, list):
            error_text = "; ".join(map(str, messages))
        else:
            error_text = dig(error, "type") or ""
        return sanitise_text(redact(str(error_text), extract_secrets(access.credentials)))


API = MuxApiClient(
    "Mux", "https://api.mux.com", lambda access: {"Authorization": f"Basic {_encode_basic_auth(access)}"}
)
# A separate client, because the API token must never be sent to the stream host.
STREAM_API = MuxApiClient("Mux", "https://stream.mux.com", lambda access: {"Accept": "*/*"})


def get_data(access: ConnectionConfig, path: str, subject: str, query: Query | None = None) -> ApiResult:
    """GET an API path and return its data. Raises ProviderError."""
    response = API.read(access, f"/video/v1{path}", query)
    if response.status == 404:
        raise ProviderError(f"{subject} was not found in Mux. {WRONG_ENVIRONMENT_HINT}")
    if not response.ok:
        raise API.build_read_error(access, response, subject)
    body = response.json()
    if not isinstance(body, dict) or "data" not in body:
        raise ProviderError(f"{subject} could not be read: the response is not a valid Mux API response.")
    return ApiResult(body["data"], response.headers)


WRONG_ENVIRONMENT_HINT = "Check that the token belongs to the right Mux environment."


def get_manifest_path(playback_id: object) -> str:
    """Return the path of a stream's manifest. Raises ProviderError."""
    return f"/{quote_path_segment(playback_id, 'a Mux playback ID', 128)}.m3u8"


def fetch_from_stream(access: ConnectionConfig, path: str, query: Query | None = None, base_url: str = "") -> Response:
    """GET a path on the stream host without credentials, whatever the status. Raises ProviderError."""
    return STREAM_API.read(access, path, query, base_url=base_url, shown=path)  # the query may contain a playback token


def resolve_playlist_url(access: ConnectionConfig, uri: str) -> PlaylistLocation | None:
    """Split a manifest's URI into a base URL and a path with query. Return None if the host is not trusted.

    Manifests are untrusted input, so only the stream host itself and Mux's hosts are allowed (SSRF protection).
    """
    base_url = (access.base_url or STREAM_API.default_base_url).rstrip("/")
    if "://" not in uri:
        return PlaylistLocation(base_url, uri if uri.startswith("/") else f"/{uri}")
    parts = urlsplit(uri)
    if uri.startswith(f"{base_url}/"):
        return PlaylistLocation(base_url, uri.removeprefix(base_url))
    uses_default_host = not access.base_url  # a connection with a custom base URL trusts only that URL
    is_mux_url = parts.scheme == "https" and (parts.hostname or "").endswith(".mux.com")
    if uses_default_host and is_mux_url:
        path = f"{parts.path}?{parts.query}" if parts.query else parts.path
        return PlaylistLocation(f"https://{parts.hostname}", path)
    return None


def _encode_basic_auth(access: ConnectionConfig) -> str:
    credentials = f"{require_credential(access, 'token_id', 'Mux')}:{require_credential(access, 'token_secret', 'Mux')}"
    return base64.b64encode(credentials.encode()).decode()
