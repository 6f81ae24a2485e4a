"""Client for Upstash's Redis REST API. Each command is a JSON array posted to the database's URL.

Redis errors are HTTP 400 with {"error": …}. Source: Upstash documentation, "REST API".
"""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from typing import Any

from rollback_portal.sdk.api_client import ApiClient, require_credential
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, ErrorCategory, ErrorCause, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, sanitise_text

SCAN_COUNT = 1000
MAX_LOGGED_COMMAND_LENGTH = 60  # in the step log
SYNC_TOKEN_HEADER = "upstash-sync-token"  # noqa: S105
CATEGORY_BY_REDIS_ERROR = {"NOPERM": ErrorCategory.PERMISSION, "LIMIT EXCEEDED": ErrorCategory.QUOTA}
_sync_tokens: dict[str, str] = {}  # base URL -> sync token from our last write

API = ApiClient(
    "Upstash",
    "",  # each database has a separate URL
    lambda access: {"Authorization": f"Bearer {require_credential(access, 'rest_token', 'Upstash')}"},
)


class ScanTimeoutError(ProviderError):
    """The keys could not all be scanned before the deadline."""


def run_read_command(access: ConnectionConfig, *command: str) -> Any:
    """Return the result of a read command. Raises ProviderError.

    A replica may serve it, so the latest sync token is sent for read-your-writes consistency.
    """
    headers = {SYNC_TOKEN_HEADER: _sync_tokens[access.base_url]} if access.base_url in _sync_tokens else {}
    response = API.read(access, "", method="POST", body=list(command), shown=_format_for_log(command), headers=headers)
    body = response.json() if response.ok else {}
    if "result" in body:
        return body["result"]

    error = API.build_read_error(access, response, f"The result of {command[0]}")
    error_text = API.extract_error_text(access, response)
    if category := get_error_category(error_text):
        error.cause = ErrorCause(category, response.status, error_text)
    raise error


def get_error_category(error_text: str) -> ErrorCategory | None:
    """Categorise a Redis error, whose HTTP status is always 400, by its error code."""
    return next((category for code, category in CATEGORY_BY_REDIS_ERROR.items() if code in error_text.upper()), None)


def run_write_command(access: ConnectionConfig, attempt: AttemptContext, *command: str) -> Response:
    """Send a write command and return the response, whatever its status.

    Raises NotSentError or ResponseLostError.
    """
    response = API.mutate(access, attempt, "POST", "", body=list(command), shown=_format_for_log(command))
    if sync_token := response.headers.get(SYNC_TOKEN_HEADER):
        _sync_tokens[access.base_url] = sync_token  # later reads send it, so that replicas include this write
    return response


def scan_keys(access: ConnectionConfig, prefix: str, deadline: float) -> Iterator[list[str]]:
    """Yield deduplicated batches of the keys with `prefix`. Raises ProviderError or ScanTimeoutError.

    `deadline` is a time.monotonic() value. Keys are also filtered client-side, so a server that ignores the pattern
    cannot cause other keys to be deleted.
    """
    cursor = "0"  # Redis starts and ends a scan at cursor 0
    seen_keys: set[str] = set()
    escaped_prefix = re.sub(r"([*?\[\]\\])", r"\\\1", prefix)  # escape glob characters
    pattern = f"{escaped_prefix}*"
    while True:
        result = run_read_command(access, "SCAN", cursor, "MATCH", pattern, "COUNT", str(SCAN_COUNT))
        next_cursor = dig(result, 0)
        keys = dig(result, 1)
        if next_cursor is None or not isinstance(keys, list):
            raise ProviderError("Unexpected SCAN response from Upstash: expected a cursor and a list of keys.")

        matching_keys = [key for key in keys if isinstance(key, str) and key.startswith(prefix)]
        new_keys = [key for key in dict.fromkeys(matching_keys) if key not in seen_keys]
        seen_keys.update(new_keys)
        if new_keys:
            yield new_keys

        cursor = str(next_cursor)
        if cursor == "0":
            return
        if time.monotonic() > deadline:
            raise ScanTimeoutError("Timed out before the whole database was scanned.")


def _format_for_log(command: tuple[str, ...]) -> str:
    if len(command) > 6:  # longer than a SCAN, so the arguments are keys to delete
        return f"/ {command[0]} ({len(command) - 1} keys)"
    return f"/ {sanitise_text(' '.join(command))[:MAX_LOGGED_COMMAND_LENGTH]}"
