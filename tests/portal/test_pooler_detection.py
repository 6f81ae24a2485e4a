"""A connection pooler between the portal and Postgres is detected up front."""

from __future__ import annotations

import contextlib
import socket
import struct
import threading

import pytest
from django.core.management import call_command
from django.core.management.base import CommandError
from django.db import connections

from apps.portal.database.pooler_check import SessionInfo, detect_pooler, diagnose_sessions

TIMEOUTS = ("10s", "3s")
SSL_REQUEST = struct.pack("!I", 80877103)


@pytest.mark.parametrize(
    ("probes", "expected_reason"),
    [
        (((1, *TIMEOUTS), (2, *TIMEOUTS), (1, *TIMEOUTS)), ""),
        (((1, "0", "0"), (1, "0", "0"), (1, "0", "0")), "shares connections between clients"),
        (((1, *TIMEOUTS), (2, *TIMEOUTS), (3, *TIMEOUTS)), "shares connections between clients"),
        (((1, "0", "0"), (2, "0", "0"), (1, "0", "0")), "dropping the required timeout settings"),
    ],
)
def test_pooler_is_detected_from_two_connections(probes: tuple[object, object, object], expected_reason: str) -> None:
    """Each probe is a backend PID and two timeouts, read on connection A, then on B, then on A again."""
    reason = diagnose_sessions(*map(SessionInfo._make, probes), expects_timeouts=True)
    assert expected_reason in reason
    assert bool(reason) is bool(expected_reason)


def serve_fake_pooler(listener: socket.socket) -> None:
    """Respond like PgBouncer: decline TLS and reject the `options` startup parameter."""
    with contextlib.suppress(OSError):
        while True:
            client_socket, _ = listener.accept()
            with client_socket:
                # Bytes 4-8 of the first message hold the request code; the reply "N" declines TLS.
                if client_socket.recv(4096)[4:8] == SSL_REQUEST:
                    client_socket.sendall(b"N")
                    client_socket.recv(4096)
                # A Postgres ErrorResponse: "E", the length, then the fields S (severity), C (SQLSTATE) and M (message).
                error_payload = b"SFATAL\0C08P01\0Munsupported startup parameter: options\0\0"
                client_socket.sendall(b"E" + struct.pack("!I", len(error_payload) + 4) + error_payload)


def test_direct_connection_is_accepted_and_pooler_rejected(db: None, monkeypatch: pytest.MonkeyPatch) -> None:
    # An empty reason means that no pooler was detected.
    assert detect_pooler() == ""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve_fake_pooler, args=(listener,), daemon=True).start()
        pooler_settings = {"HOST": "127.0.0.1", "PORT": listener.getsockname()[1]}
        for name, value in pooler_settings.items():
            monkeypatch.setitem(connections["default"].settings_dict, name, value)
        with pytest.raises(
            CommandError, match=r"DATABASE_URL cannot be used\. .* connection pooler .* Nothing was changed"
        ):
            call_command("prepare")
        listener.shutdown(socket.SHUT_RDWR)
