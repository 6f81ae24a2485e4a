"""Makes connections to loopback fail as they would on a broken network."""

import os
import socket


def fail_connections(monkeypatch, errno_by_address):
    """Fail TCP connections to these IP addresses. Later changes to the dictionary take effect."""
    create_connection = socket.create_connection

    def connect(endpoint, *args, **kwargs):
        if code := errno_by_address.get(endpoint[0]):
            raise OSError(code, os.strerror(code))
        return create_connection(endpoint, *args, **kwargs)

    monkeypatch.setattr(socket, "create_connection", connect)
    return errno_by_address
