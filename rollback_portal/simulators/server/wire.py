"""Sends responses over ASGI, intact or deliberately corrupted. The only module that accesses ASGI's socket."""

import asyncio
import json
import socket
import struct
import zlib
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any

from .faults import Fault
from .messages import Response

Message = MutableMapping[str, Any]
Send = Callable[[Message], Awaitable[None]]
Receive = Callable[[], Awaitable[Message]]
MEBIBYTE = 1024 * 1024
OVERSIZED_BODY_BYTES = 100 * MEBIBYTE


async def read_body(receive: Receive, limit: int = 20 * MEBIBYTE) -> bytes | None:
    """Read the request body. Return None if the client disconnects or sends more than `limit` bytes."""
    chunks: list[bytes] = []
    size = 0
    while True:
        message = await receive()
        if message["type"] == "http.disconnect":
            return None
        chunks.append(message.get("body", b""))
        size += len(chunks[-1])
        if size > limit:
            return None
        if not message.get("more_body"):
            return b"".join(chunks)


async def send_response(send: Send, response: Response, *, headers_only: bool = False) -> None:
    """Send the response intact, or only its headers for a HEAD request."""
    await _send_headers(send, response.status, response.headers, len(response.body))
    await send({"type": "http.response.body", "body": b"" if headers_only else response.body})


async def hang(receive: Receive, seconds: float) -> None:
    """Send nothing until the client disconnects or `seconds` have passed."""
    try:
        async with asyncio.timeout(seconds):
            while True:
                message = await receive()
                if message["type"] == "http.disconnect":
                    return
    except TimeoutError:
        return


def reset_connection(send: Send) -> None:
    """Abort the connection with a TCP reset."""
    transport = _get_transport(send)
    sock = transport.get_extra_info("socket")
    if sock is not None:
        # With lingering enabled and a timeout of zero, closing the socket sends RST instead of FIN.
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    transport.abort()


async def send_corrupted(send: Send, response: Response, fault: Fault) -> None:
    """Send the response, corrupted as the fault specifies."""
    if fault.kind == "truncate":
        await _send_headers(send, response.status, response.headers, len(response.body))
        first_half = response.body[: len(response.body) // 2]
        await send({"type": "http.response.body", "body": first_half, "more_body": True})
        _get_transport(send).close()
    elif fault.kind == "drip":
        await _send_slowly(send, response, fault.seconds)
    elif fault.kind == "big":
        await _send_oversized(send, response)
    else:
        await send_response(send, _corrupt_response(response, fault))


def _corrupt_response(response: Response, fault: Fault) -> Response:
    """Return the invalid response for the fault's kind. The last case, `wrong_id`, changes the IDs in the body."""
    if fault.kind == "html":
        page = b"<!doctype html><title>Welcome</title><h1>Please sign in to the network</h1>"
        return Response(200, page, {"content-type": "text/html; charset=utf-8"})
    if fault.kind == "not_json":
        return Response(response.status, b'{"ok": tru', response.headers)
    if fault.kind == "error_body":
        body = fault.body or json.dumps(
            {"ok": False, "error": {"code": "internal_error", "message": "Internal server error"}}
        )
        return Response(200, body.encode(), {"content-type": "application/json"})
    if fault.kind == "gzip_bomb":
        return Response(200, _build_gzip_bomb(), {**response.headers, "content-encoding": "gzip"})
    return Response(response.status, _corrupt_ids(response.body), response.headers)


def _build_gzip_bomb() -> bytes:
    """Compress 100 MB of zeros to about 100 kB, in chunks so that only the reader needs the memory."""
    compressor = zlib.compressobj(wbits=31)  # 31 selects the gzip format
    chunks = [compressor.compress(b"0" * MEBIBYTE) for _ in range(OVERSIZED_BODY_BYTES // MEBIBYTE)]
    return b"".join([*chunks, compressor.flush()])


def _corrupt_ids(body: bytes) -> bytes:
    """Return the same JSON with every id changed."""

    def replace_ids(value: object, name: str = "") -> object:
        if isinstance(value, dict):
            return {key: replace_ids(child, key) for key, child in value.items()}
        if isinstance(value, list):
            return [replace_ids(child, name) for child in value]
        is_id = name in ("id", "uid", "ts", "_id", "key") or name.lower().endswith("id")  # "ts" is Slack's message ID
        return f"{value}-of-somebody-else" if is_id and isinstance(value, str) else value

    try:
        return json.dumps(replace_ids(json.loads(body))).encode()
    except ValueError:
        return body


async def _send_slowly(send: Send, response: Response, seconds: float) -> None:
    """Send one byte at a time, `seconds` apart (capped at 60)."""
    await _send_headers(send, response.status, response.headers, len(response.body))
    for position in range(len(response.body)):
        await send({"type": "http.response.body", "body": response.body[position : position + 1], "more_body": True})
        await asyncio.sleep(min(seconds, 60))
        if _get_transport(send).is_closing():
            return
    await send({"type": "http.response.body", "body": b""})


async def _send_oversized(send: Send, response: Response) -> None:
    await _send_headers(send, response.status, response.headers, OVERSIZED_BODY_BYTES)
    for _ in range(OVERSIZED_BODY_BYTES // MEBIBYTE):
        await send({"type": "http.response.body", "body": b" " * MEBIBYTE, "more_body": True})
        if _get_transport(send).is_closing():
            return
    await send({"type": "http.response.body", "body": b""})


async def _send_headers(send: Send, status: int, headers: dict[str, str], content_length: int) -> None:
    raw_headers = [(name.lower().encode("latin-1"), value.encode("latin-1")) for name, value in headers.items()]
    if status != 204:
        raw_headers.append((b"content-length", str(content_length).encode()))
    await send({"type": "http.response.start", "status": status, "headers": raw_headers})


def _get_transport(send: Send) -> Any:
    """Return the asyncio transport. In uvicorn 0.54, `send` is a bound method of the object that holds it."""
    return send.__self__.transport  # type: ignore[attr-defined]
