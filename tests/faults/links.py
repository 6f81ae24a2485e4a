"""Fault-injecting proxies, one per link, in a separate process: latency, blocking and connection resets.

`python -m tests.faults.links` reads one JSON command per line from stdin and writes one response line for each:

- `open`: proxy to a Unix socket or TCP address; the response has the port.
- `set`: `latency` in seconds, and whether `up` and `down` are open.
- `reset`: reset every connection.
- `cut`: reset the next connection after a number of bytes.
- `commit`: forward the next COMMIT and reset before its response, or terminate the backend.

Blocked data is delivered once the direction reopens, as with TCP.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import socket
import struct
import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

# As psycopg sends it: a simple query, and, in a pipeline, a statement without a name or parameters.
COMMITS = (b"Q\x00\x00\x00\x0bCOMMIT\x00", b"\x00COMMIT\x00\x00\x00")
BACKEND_KEY = b"K\x00\x00\x00\x0c"  # protocol 3.0: backend's process id and its secret, 4 bytes each
CHUNK_BYTES = 65536
COMMIT_GRACE_SECONDS = 0.05  # for Postgres to commit before the reset


@dataclass
class Link:
    """One proxy: its upstream, current faults and the faults armed for the next COMMITs."""

    name: str
    to: list[Any]
    latency: float = 0.0
    flows: dict[str, asyncio.Event] = field(default_factory=dict)
    connections: set[ProxyConnection] = field(default_factory=set)
    at_commit: list[str] = field(default_factory=list)
    cut_after: list[int] = field(default_factory=list)
    commits_met: int = 0

    def __post_init__(self) -> None:
        for direction in ("up", "down"):
            self.flows[direction] = asyncio.Event()
            self.flows[direction].set()

    async def accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Proxy one connection until either side closes it."""
        try:
            # `to` is ["unix", path] or ["tcp", host, port].
            if self.to[0] == "unix":
                upstream = await asyncio.open_unix_connection(self.to[1])
            else:
                upstream = await asyncio.open_connection(self.to[1], self.to[2])
        except OSError:
            _reset_connection(writer)
            return
        connection = ProxyConnection(self, reader, writer, *upstream)
        self.connections.add(connection)
        try:
            await connection.relay()
        finally:
            self.connections.discard(connection)


class ProxyConnection:
    """One connection through a link."""

    def __init__(self, link: Link, *ends: Any) -> None:
        self.link = link
        self.reader, self.writer, self.up_reader, self.up_writer = ends
        self.backend = 0
        self.bytes_until_cut = link.cut_after.pop() if link.cut_after else None

    async def relay(self) -> None:
        """Relay both directions until either closes."""
        up = asyncio.create_task(self._pump("up", self.reader, self.up_writer))
        down = asyncio.create_task(self._pump("down", self.up_reader, self.writer))
        await asyncio.wait({up, down}, return_when=asyncio.FIRST_COMPLETED)
        for task in (up, down):
            task.cancel()
        await asyncio.gather(up, down, return_exceptions=True)
        for writer in (self.writer, self.up_writer):
            with contextlib.suppress(Exception):
                writer.close()

    def cut(self) -> None:
        """Reset both ends of the connection."""
        _reset_connection(self.writer)
        _reset_connection(self.up_writer)

    async def _pump(self, direction: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Copy data in one direction ("up" is towards the server), applying the link's current faults."""
        link, flows = self.link, self.link.flows[direction]
        with contextlib.suppress(OSError):
            while chunk := await reader.read(CHUNK_BYTES):
                # Capture the Postgres backend's PID from its BackendKeyData message.
                if not self.backend and direction == "down" and (offset := chunk.find(BACKEND_KEY)) >= 0:
                    self.backend = struct.unpack("!I", chunk[offset + 5 : offset + 9])[0]
                if link.latency:
                    await asyncio.sleep(link.latency)
                if not flows.is_set():
                    await flows.wait()
                if direction == "up" and link.at_commit and any(commit in chunk for commit in COMMITS):
                    if await self._intercept_commit(link.at_commit.pop(0), chunk):
                        return
                    continue
                if self.bytes_until_cut is not None:
                    self.bytes_until_cut -= len(chunk)
                    if self.bytes_until_cut <= 0:
                        writer.write(chunk[: self.bytes_until_cut] if self.bytes_until_cut else chunk)
                        await writer.drain()
                        self.cut()
                        return
                writer.write(chunk)
                await writer.drain()

    async def _intercept_commit(self, mode: str, chunk: bytes) -> bool:
        """Apply a COMMIT fault and return whether the connection was reset.

        "cut" drops the response; "end-first" and "end" terminate the backend before and after forwarding the COMMIT.
        """
        self.link.commits_met += 1
        if mode == "end-first" and self.backend:
            os.kill(self.backend, signal.SIGTERM)
        self.up_writer.write(chunk)
        await self.up_writer.drain()
        if mode == "cut":
            _reset_connection(self.writer)
            await asyncio.sleep(COMMIT_GRACE_SECONDS)
            return True
        if mode == "end" and self.backend:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.backend, signal.SIGTERM)
        return False


def _reset_connection(writer: asyncio.StreamWriter) -> None:
    """Abort the connection with a TCP RST (SO_LINGER with a zero timeout) instead of closing it cleanly."""
    sock = writer.get_extra_info("socket")
    if sock is not None:
        with contextlib.suppress(OSError):
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    writer.transport.abort()


class ProxyServer:
    """The proxies by name, with one handler per command."""

    def __init__(self) -> None:
        self.links: dict[str, Link] = {}

    async def open(self, command: dict[str, Any]) -> dict[str, Any]:
        """Open a link on a port that the system chooses."""
        link = self.links[command["name"]] = Link(command["name"], command["to"])
        server = await asyncio.start_server(link.accept, "127.0.0.1", command.get("port", 0), backlog=512)
        return {"port": server.sockets[0].getsockname()[1]}

    async def set(self, command: dict[str, Any]) -> dict[str, Any]:
        """Set a link's latency and open directions. Omitted values return to normal."""
        link = self.links[command["name"]]
        link.latency = command.get("latency", 0.0)
        for direction, event in link.flows.items():
            if command.get(direction, True):
                event.set()
            else:
                event.clear()
        return {}

    async def reset(self, command: dict[str, Any]) -> dict[str, Any]:
        """Reset every connection of a link."""
        connections = list(self.links[command["name"]].connections)
        for connection in connections:
            connection.cut()
        return {"broken": len(connections)}

    async def cut(self, command: dict[str, Any]) -> dict[str, Any]:
        """Reset the next connection after a number of bytes; 0 disarms."""
        link = self.links[command["name"]]
        link.cut_after = [command["bytes"]] if command["bytes"] else []
        return {}

    async def commit(self, command: dict[str, Any]) -> dict[str, Any]:
        """Arm faults (cut, end, end-first) for the next COMMITs and return how many were intercepted."""
        link = self.links[command["name"]]
        link.at_commit = list(command["how"])
        return {"met": link.commits_met}


async def main() -> None:
    """Serve commands until stdin closes."""
    loop, server = asyncio.get_running_loop(), ProxyServer()
    commands = asyncio.StreamReader()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(commands), sys.stdin)
    handlers: dict[str, Callable[[dict[str, Any]], Any]] = {
        name: getattr(server, name) for name in ("open", "set", "reset", "cut", "commit")
    }
    while line := await commands.readline():
        command = json.loads(line)
        print(json.dumps(await handlers[command["do"]](command)), flush=True)


if __name__ == "__main__":
    import uvloop

    signal.signal(signal.SIGINT, signal.SIG_IGN)
    uvloop.run(main())
