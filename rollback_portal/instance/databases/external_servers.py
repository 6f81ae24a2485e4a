"""Checks that configured external servers are reachable, so that a wrong URL gives a clear error."""

import os
import re
import socket
from urllib.parse import SplitResult, parse_qs, unquote, urlsplit

from rollback_portal.instance.terminal import LauncherError
from rollback_portal.url_settings import InvalidUrlError, normalise_url

CONNECT_TIMEOUT_SECONDS = 5.0
DEFAULT_PORTS = {"DATABASE_URL": 5432, "REDIS_URL": 6379}


def list_configured() -> list[str]:
    """Return the names of the environment variables that point to external servers."""
    return [name for name in DEFAULT_PORTS if os.environ.get(name)]


def require_reachable(variable: str) -> None:
    """Raise LauncherError if nothing listens at the URL in the environment variable. Sends no data."""
    try:
        parts = urlsplit(normalise_url(variable, os.environ[variable]))
    except InvalidUrlError as error:
        raise LauncherError(f"{error} Nothing was started.") from None
    socket_path = _get_unix_socket_path(parts)
    host = parts.hostname or "localhost"
    port = parts.port or DEFAULT_PORTS[variable]
    endpoint_text = socket_path or f"{host}:{port}"
    try:
        if socket_path:
            with socket.socket(socket.AF_UNIX) as unix_socket:
                unix_socket.settimeout(CONNECT_TIMEOUT_SECONDS)
                unix_socket.connect(socket_path)
        else:
            socket.create_connection((host, port), CONNECT_TIMEOUT_SECONDS).close()
    except OSError as error:
        raise LauncherError(
            f"could not connect to {endpoint_text} from {variable} ({error.strerror or error}). Nothing was "
            f"started. Start that server, or unset {variable} to use the embedded one."
        ) from None


def _get_unix_socket_path(parts: SplitResult) -> str | None:
    """Return the socket path if the URL names a Unix socket in libpq or redis-py syntax."""
    if parts.scheme in {"unix", "redis+socket"}:
        return unquote(parts.path)

    # libpq takes the socket's directory as the host, either in the query or percent-encoded in the authority.
    query = parse_qs(parts.query)
    _, _, host_and_port = parts.netloc.rpartition("@")
    encoded_host = re.sub(r":\d+$", "", host_and_port)
    host = query["host"][0] if "host" in query else unquote(encoded_host)
    if not host.startswith("/"):
        return None
    port = str(parts.port or 5432)
    if "port" in query:
        port = query["port"][0]
    return f"{host}/.s.PGSQL.{port}"
