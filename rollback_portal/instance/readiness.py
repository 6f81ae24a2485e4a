"""Queries the web process's readiness probe, which covers the database, migrations and a live worker."""

import http.client
import json

from rollback_portal.instance.environment import ListenAddress

TIMEOUT_SECONDS = 3.0  # the first request also triggers lazy imports


def is_ready(listen_address: ListenAddress) -> bool:
    """Return True if `/readyz` returns 200."""
    return _get_readyz(listen_address)[0] == 200


def describe_status(listen_address: ListenAddress) -> str:
    """Return a readable summary of the `/readyz` response."""
    status, body = _get_readyz(listen_address)
    try:
        checks = json.loads(body)
        return ", ".join(f"{name}: {value}" for name, value in checks.items())
    except (ValueError, AttributeError):
        return f"returned {status}" if status else "no response"


def _get_readyz(listen_address: ListenAddress) -> tuple[int, bytes]:
    """Return the status and body of `/readyz`. The status is 0 if the server is unreachable."""
    connection = http.client.HTTPConnection(listen_address.connect_host, listen_address.port, timeout=TIMEOUT_SECONDS)
    try:
        connection.request("GET", "/readyz", headers={"Host": f"localhost:{listen_address.port}"})
        response = connection.getresponse()
        return response.status, response.read()
    except (OSError, http.client.HTTPException):
        return 0, b""
    finally:
        connection.close()
