"""Queries the web process's readiness probe, which covers the database, migrations and the workers."""

import http.client
import json

from rollback_portal.instance.environment import ListenAddress
from rollback_portal.timeouts import get_timeout_scale

TIMEOUT_SECONDS = 3.0  # the first request also triggers lazy imports
STARTUP_BLOCKERS = {"no_worker", "worker_starting"}


def is_ready(listen_address: ListenAddress, instance_id: str) -> bool:
    """Return True once this instance serves pages and a worker has finished its self-test.

    Other problems that `/readyz` reports are ignored, because some, such as a freeze after a restore, can only be
    fixed in the running portal.
    """
    status, body = _get_readyz(listen_address)
    if status != 200 or _parse_instance_id(body) != instance_id:  # another process can take the port during start-up
        return False
    return not any(blocker in STARTUP_BLOCKERS for blocker in _parse_blockers(body))


def list_blockers(listen_address: ListenAddress) -> list[str]:
    """Return the codes of the reasons why rollbacks cannot run."""
    _status, body = _get_readyz(listen_address)
    return _parse_blockers(body)


def _parse_instance_id(body: bytes) -> str | None:
    try:
        return str(json.loads(body)["instance"])
    except ValueError, KeyError, TypeError:
        return None


def _parse_blockers(body: bytes) -> list[str]:
    try:
        return list(json.loads(body)["blockers"])
    except ValueError, KeyError, TypeError:
        return ["invalid_response"]


def describe_status(listen_address: ListenAddress) -> str:
    """Return a readable summary of the `/readyz` response."""
    status, body = _get_readyz(listen_address)
    try:
        checks = json.loads(body)
        return ", ".join(f"{name}: {value}" for name, value in checks.items())
    except ValueError, AttributeError:
        return f"returned {status}" if status else "no response"


def _get_readyz(listen_address: ListenAddress) -> tuple[int, bytes]:
    """Return the status and body of `/readyz?for=launcher`. The status is 0 if the server is unreachable."""
    timeout = TIMEOUT_SECONDS * get_timeout_scale()
    connection = http.client.HTTPConnection(listen_address.connect_host, listen_address.port, timeout=timeout)
    try:
        connection.request("GET", "/readyz?for=launcher", headers={"Host": f"localhost:{listen_address.port}"})
        response = connection.getresponse()
        return response.status, response.read()
    except OSError, http.client.HTTPException:
        return 0, b""
    finally:
        connection.close()
