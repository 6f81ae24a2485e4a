"""Test servers print their own errors, but not a client's disconnect."""

import json
import socket
from http.server import BaseHTTPRequestHandler

import pytest

from tests.support.servers import LocalThreadingHTTPServer, read_body


class JsonHandler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        json.loads(read_body(self))
        self.wfile.write(b"HTTP/1.0 204 No Content\r\n\r\n")


@pytest.mark.parametrize(
    ("body", "prints_traceback"),
    [(b"{}", False), (b"{", False), (b"{]", True)],
    ids=["disconnect before the response", "disconnect during the request", "error in the handler"],
)
def test_only_handler_errors_are_printed(capsys, body, prints_traceback):
    client, connection = socket.socketpair()
    with client:
        client.sendall(b"POST / HTTP/1.0\r\nContent-Length: 2\r\n\r\n" + body)
    with LocalThreadingHTTPServer(("127.0.0.1", 0), JsonHandler) as server:
        server.process_request_thread(connection, ("127.0.0.1", 0))
    assert ("Traceback" in capsys.readouterr().err) == prints_traceback
