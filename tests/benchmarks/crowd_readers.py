"""Many readers of one stream: `python -m tests.benchmarks.crowd_readers PORT PATH COUNT`.

Commands on stdin: `expect WORD` prints when each reader received the word, `storm` reconnects all readers and prints
each one's time to first frame, and `leave` exits.
"""

from __future__ import annotations

import asyncio
import json
import sys
import time

TIMEOUT_SECONDS = 30.0
FIRST_FRAME_MARKER = b"data:"


class Reader(asyncio.Protocol):
    """An open stream that watches for a marker, including across chunk boundaries."""

    def __init__(self, request: bytes) -> None:
        self.request, self.word, self.tail = request, FIRST_FRAME_MARKER, b""
        self.seen: asyncio.Future[float] = asyncio.get_running_loop().create_future()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        transport.write(self.request)

    def data_received(self, data: bytes) -> None:
        if self.word in self.tail + data and not self.seen.done():
            self.seen.set_result(time.time())
        self.tail = data[-len(self.word) :]

    def expect(self, word: bytes) -> None:
        """Start watching for a new marker."""
        self.word, self.tail, self.seen = word, b"", asyncio.get_running_loop().create_future()


async def _connect_readers(port: int, path: str, count: int) -> tuple[list[Reader], list[float]]:
    """Connect all readers concurrently. Return them and their times to first frame."""
    host = f"Host: localhost:{port}\r\n"
    request = f"GET {path} HTTP/1.1\r\n{host}Accept: text/event-stream\r\n\r\n".encode()
    started_at, loop = time.time(), asyncio.get_running_loop()
    connections = await asyncio.gather(
        *(loop.create_connection(lambda: Reader(request), "127.0.0.1", port) for _ in range(count))
    )
    readers = [reader for _, reader in connections]
    return readers, [received_at - started_at for received_at in await _wait_for_marker(readers)]


async def _wait_for_marker(readers: list[Reader]) -> list[float]:
    """Return the time at which each reader saw its marker, omitting readers that timed out."""
    await asyncio.wait([reader.seen for reader in readers], timeout=TIMEOUT_SECONDS)
    return [reader.seen.result() for reader in readers if reader.seen.done()]


async def main(port: int, path: str, count: int) -> None:
    """Process commands from stdin until `leave`."""
    readers, waits = await _connect_readers(port, path, count)
    print(json.dumps(waits), flush=True)
    loop = asyncio.get_running_loop()
    while line := (await loop.run_in_executor(None, sys.stdin.readline)).split():
        if line[0] == "leave":
            break
        if line[0] == "storm":
            for reader in readers:
                reader.transport.abort()
            readers, waits = await _connect_readers(port, path, count)
            print(json.dumps(waits), flush=True)
            continue
        for reader in readers:
            reader.expect(line[1].encode())
        print("ready", flush=True)
        print(json.dumps(await _wait_for_marker(readers)), flush=True)


if __name__ == "__main__":
    asyncio.run(main(int(sys.argv[1]), sys.argv[2], int(sys.argv[3])))
