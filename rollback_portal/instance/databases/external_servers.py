"""Checks that configured external servers are reachable, so that a wrong URL gives a clear error."""

import os
import re
import socket
from urllib.parse import SplitResult, parse_qs, unquote, urlsplit

from rollback_portal.instance.terminal import LauncherError

CONNECT_TIMEOUT_SECONDS = 5.0
DEFAULT_PORTS = {"DATABASE_URL": 5432, "REDIS_URL": 6379}


def list_configured() -> list[str]:
    """Return the names of the environment variables that point to external servers."""
    return [name for name in DEFAULT_PORTS if os.environ.get(name)]


def require_reachable(variable: str) -> None:
    """Raise LauncherError if nothing listens at the URL in the environment variable. Sends no data."""
    try:
        parts = urlsplit(os.environ[variable])
        endpoint = _get_unix_socket_path(parts) or (
            parts.hostname or "localhost",
            parts.port or DEFAULT_PORTS[variable],
        )
    except ValueError:
        raise LauncherError(
            f"{variable} is not a valid URL. Nothing was started. Correct or unset the variable."
        ) from None
    try:
        if isinstance(endpoint, str):
            with socket.socket(socket.AF_UNIX) as unix_socket:
                unix_socket.settimeout(CONNECT_TIMEOUT_SECONDS)
                unix_socket.connect(endpoint)
        else:
            socket.create_connection(endpoint, CONNECT_TIMEOUT_SECONDS).close()
    except OSError as error:
        endpoint_text = endpoint if isinstance(endpoint, str) else f"{endpoint[0]}:{endpoint[1]}"
        raise LauncherError(
            f"could not connect to {endpoint_text} from {variable} ({error.strerror or error}). Nothing was "
            f"started. Start that server, or unset {variable} to use the embedded one."
        ) from None


def _get_unix_socket_path(parts: SplitResult) -> str | None:
    """Return the socket path if the URL names a Unix socket in libpq or redis-py syntax."""
    if parts.scheme in {"unix", "redis+socket"}:
        return unquote(parts.path)
    query = parse_qs(parts.query)
    host = query.get("host", [unquote(re.sub(r":\d+$", "", parts.netloc.rpartition("@")[2]))])[0]
    if host.startswith("/"):
        return f"{host}/.s.PGSQL.{query.get('port', [str(parts.port or 5432)])[0]}"
    return None
