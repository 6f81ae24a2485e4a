"""Minimal WebSocket server (RFC 6455, text frames only) for the simulators, as a uvicorn protocol class.

A simulator's `accept_websocket` hook authorises a connection and supplies its greeting. Open connections are in
`world.websockets`. Incoming messages go to the simulator's `on_websocket_message` hook or, without one, to
`world.websocket_messages`, oldest first. None of this is persisted.
"""

import asyncio
import base64
import hashlib
import json
import struct
from typing import Any
from urllib.parse import parse_qs

from .messages import Request

HANDSHAKE_GUID = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
OPCODE_TEXT, OPCODE_CLOSE, OPCODE_PING, OPCODE_PONG = 1, 8, 9, 10
MAX_HANDSHAKE_BYTES = 16_384
FINAL_FRAME_BIT = 0x80
LENGTH_MARKER_16_BIT = 126
LENGTH_MARKER_64_BIT = 127


class WebSocketConnection(asyncio.Protocol):
    """One WebSocket connection. Uvicorn creates it for an upgrade request and passes it the request's bytes."""

    def __init__(self, config: Any, server_state: Any, app_state: object) -> None:
        """Uvicorn calls this with its own configuration and state for each WebSocket upgrade."""
        self.app = config.loaded_app
        self.name = ""  # the client's name, which the simulator supplies during the handshake
        self.slug = ""  # the simulator that serves this connection
        self._server_connections = server_state.connections
        self._buffer = b""
        self._is_open = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Register the connection with the server."""
        self._transport: Any = transport
        self._server_connections.add(self)

    def connection_lost(self, exc: Exception | None) -> None:
        """Deregister the connection."""
        self._server_connections.discard(self)
        if self in self.app.world.websockets:
            self.app.world.websockets.remove(self)

    def data_received(self, data: bytes) -> None:
        """Complete the handshake, then process frames."""
        self._buffer += data
        if not self._is_open:
            is_accepted = self._handshake()
            if not is_accepted:
                return
        while (frame := self._read_frame()) is not None:
            opcode, payload = frame
            self._handle_frame(opcode, payload)

    def shutdown(self) -> None:
        """Close with 1001 (going away) when the server shuts down."""
        self.close(1001)

    def send(self, text: str) -> None:
        """Send a text frame."""
        self._write_frame(OPCODE_TEXT, text.encode())

    def close(self, code: int = 1000) -> None:
        """Send a close frame and close the transport."""
        self._write_frame(OPCODE_CLOSE, struct.pack("!H", code))
        self._transport.close()

    def _handshake(self) -> bool:
        """Process the HTTP upgrade request. Return True once the connection is open."""
        request_head, separator, remainder = self._buffer.partition(b"\r\n\r\n")
        if not separator:  # the headers are not complete yet
            if len(request_head) > MAX_HANDSHAKE_BYTES:
                self._transport.close()
            return False
        self._buffer = remainder

        request = self._parse_request(request_head.decode("latin-1"))
        simulator = self.app.world.simulators.get(self.slug)
        # A simulator accepts by returning the client's "name" and an optional first message, "hello".
        welcome = None
        if simulator and simulator.accept_websocket:
            welcome = simulator.accept_websocket(self.app.world, request)
        if welcome is None:
            self._transport.write(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
            self._transport.close()
            return False

        key = request.headers.get("sec-websocket-key", "").encode()
        digest = hashlib.sha1(key + HANDSHAKE_GUID, usedforsecurity=False).digest()
        accept = base64.b64encode(digest).decode()
        response_head = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
        self._transport.write(f"{response_head}Sec-WebSocket-Accept: {accept}\r\n\r\n".encode())
        self._is_open = True
        self.name = welcome["name"]
        self.app.world.websockets.append(self)
        if welcome["hello"]:
            self.send(json.dumps(welcome["hello"]))
        return True

    def _parse_request(self, head: str) -> Request:
        """Parse the upgrade request, and set `self.slug` to the simulator that it addresses."""
        request_line, *header_lines = head.split("\r\n")
        _method, target, *_ = request_line.split(" ")
        headers = {}
        for line in header_lines:
            name, _, value = line.partition(":")
            headers[name.strip().lower()] = value.strip()

        path, _, query = target.partition("?")
        _host, port, *_ = self._transport.get_extra_info("sockname")
        self.slug = self.app.ports.get(port, "")
        if not self.slug:  # not a simulator's own port, so the path starts with its slug, as in /slack/…
            self.slug, _, remainder = path.lstrip("/").partition("/")
            path = f"/{remainder}"
        return Request("GET", path, parse_qs(query), headers, b"")

    def _read_frame(self) -> tuple[int, bytes] | None:
        """Return the next complete frame's opcode and unmasked payload, or None if more bytes are needed."""
        if len(self._buffer) < 2:
            return None
        # Byte 0 holds the opcode; byte 1 holds the mask bit and a 7-bit length (126 and 127 mean an extended length).
        opcode = self._buffer[0] & 0x0F
        is_masked = self._buffer[1] & 0x80
        length = self._buffer[1] & 0x7F
        mask_start = 2
        if length in (LENGTH_MARKER_16_BIT, LENGTH_MARKER_64_BIT):
            extended_length_size = 2 if length == LENGTH_MARKER_16_BIT else 8
            mask_start += extended_length_size
            length = int.from_bytes(self._buffer[2:mask_start], "big")
        mask_size = 4 if is_masked else 0
        payload_start = mask_start + mask_size
        end = payload_start + length
        if len(self._buffer) < end:
            return None

        mask = self._buffer[mask_start:payload_start]
        payload = self._buffer[payload_start:end]
        self._buffer = self._buffer[end:]
        if is_masked:
            payload = bytes(byte ^ mask[index % mask_size] for index, byte in enumerate(payload))
        return opcode, payload

    def _handle_frame(self, opcode: int, payload: bytes) -> None:
        if opcode == OPCODE_PING:
            self._write_frame(OPCODE_PONG, payload)
        elif opcode == OPCODE_CLOSE:
            self.close()
        elif opcode == OPCODE_TEXT:
            world = self.app.world
            message = json.loads(payload)
            on_message = world.simulators[self.slug].on_websocket_message
            if on_message:
                on_message(world, self, message)
            else:  # without a handler, keep the message for inspection
                world.websocket_messages.append({"slug": self.slug, "name": self.name, "said": message})

    def _write_frame(self, opcode: int, payload: bytes) -> None:
        """Write one final, unmasked frame, using the shortest length encoding."""
        length = len(payload)
        if length < LENGTH_MARKER_16_BIT:
            length_bytes = bytes([length])
        elif length < 2**16:
            length_bytes = struct.pack("!BH", LENGTH_MARKER_16_BIT, length)
        else:
            length_bytes = struct.pack("!BQ", LENGTH_MARKER_64_BIT, length)
        self._transport.write(bytes([FINAL_FRAME_BIT | opcode]) + length_bytes + payload)
