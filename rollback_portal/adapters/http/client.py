"""Client for the generic HTTP provider: secret headers, and validation against path traversal."""

from __future__ import annotations

import json
from collections.abc import Mapping

from rollback_portal.sdk.api_client import ApiClient
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError

METHODS = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE")
WRITE_METHODS = ("POST", "PUT", "PATCH", "DELETE")


def get_secret_headers(access: ConnectionConfig) -> Mapping[str, str]:
    """Return the headers in the credentials, stored as an object or a JSON string. Raises ProviderError."""
    headers = access.credentials.get("headers") or {}
    if isinstance(headers, str):
        try:
            headers = json.loads(headers)
        except ValueError:
            headers = None
    if not isinstance(headers, Mapping) or not all(isinstance(value, str) for value in headers.values()):
        raise ProviderError("The connection's headers must be an object with string values.")
    return dict(headers)


API = ApiClient("The endpoint", "", get_secret_headers, self_hosted=True)


def validate_path(path: object) -> str:
    """Return an error message if the path could escape the connection's base URL, or ""."""
    if not isinstance(path, str):
        return "The path must be a string."
    has_invalid_chars = not path.isascii() or not path.isprintable() or any(char in path for char in "\\# ")
    raw_path = path.partition("?")[0].lower()
    # Decoding "%" first exposes double-encoded dots and slashes. An encoded backslash counts as a slash.
    decoded_path = raw_path.replace("%25", "%").replace("%2e", ".").replace("%2f", "/").replace("%5c", "/")
    has_traversal = ".." in decoded_path.split("/")
    has_single_leading_slash = path.startswith("/") and not path.startswith("//")
    if has_invalid_chars or has_traversal or not has_single_leading_slash:
        return "The path must start with a single “/” and must not contain “..”, “\\”, “#” or spaces."
    return ""
