"""Server-sent event responses fed by the hub: HTML fragments for pages and single events for API clients.

Topics are rendered by the functions that apps mark with `live_topic`. Only this module may build a streaming response.
"""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import AsyncIterator, Callable, Mapping
from functools import partial

from django.db import connections
from django.http import HttpRequest, HttpResponse, StreamingHttpResponse
from django.http.response import HttpResponseBase

from apps.timeline.live.hub import (
    StreamCredential,
    Viewer,
    get_hub,
    require_credential_validator,
)
from apps.timeline.live.topics import RENDERERS, Topic
from apps.timeline.models import Event

HEARTBEAT_SECONDS = 4.0
PERMISSION_CHECK_SECONDS = 60.0
PADDING = ":" + " " * 2048 + "\n"


def format_frame(data: str, *, seq: int | None = None, name: str = "") -> str:
    """Format one server-sent event. Each data line gets its own prefix; carriage returns are normalised."""
    lines = data.replace("\r\n", "\n").replace("\r", "\n").split("\n")
    event_field = f"event: {name}\n" if name else ""
    id_field = f"id: {seq}\n" if seq is not None else ""
    data_fields = "".join(f"data: {line}\n" for line in lines)
    return f"{event_field}{id_field}{data_fields}\n"


HEARTBEAT_FRAME = format_frame("{}", name="hb")


async def _stream_fragments(
    topic: Topic, allowed: Callable[[], bool], credential: StreamCredential | None = None
) -> AsyncIterator[str]:
    """Yield the complete fragment first, then its changed parts as they change."""
    viewer = Viewer(topic, credential or StreamCredential())
    live_hub = get_hub()
    latest_seq = await live_hub.subscribe(viewer)
    try:
        yield PADDING + "retry: 1500\n\n"  # an SSE comment to flush buffers, then the reconnection delay in ms
        fragment = await live_hub.get_fragment(topic, latest_seq)
        yield format_frame(viewer.build_initial_html(fragment), seq=latest_seq)
        async for text in _stream_queued_frames(viewer, latest_seq, allowed):
            yield text
    finally:
        live_hub.unsubscribe(viewer)


async def _stream_events(
    topic: Topic,
    after: int,
    allowed: Callable[[], bool],
    load_page: Callable[[int], list[Event]],
    credential: StreamCredential | None = None,
) -> AsyncIterator[str]:
    """Yield each event once, in order: the stored ones after sequence number `after`, then live ones."""
    viewer = Viewer(topic, credential or StreamCredential())
    live_hub = get_hub()
    await live_hub.subscribe(viewer)
    serialize_event = RENDERERS[topic.name].serialize_event
    assert serialize_event is not None
    try:
        yield PADDING + "retry: 1500\n\n"  # an SSE comment to flush buffers, then the reconnection delay in ms
        while page := await live_hub.run_in_thread(partial(_serialize_page, load_page, serialize_event, after)):
            for seq, text in page:
                yield format_frame(text, seq=seq)
                after = seq
        async for text in _stream_queued_frames(viewer, after, allowed):
            yield text
    finally:
        live_hub.unsubscribe(viewer)


def _serialize_page(
    load_page: Callable[[int], list[Event]], serialize_event: Callable[[Event], str], after: int
) -> list[tuple[int, str]]:
    return [(event.seq or 0, serialize_event(event)) for event in load_page(after)]


async def _stream_queued_frames(viewer: Viewer, after: int, allowed: Callable[[], bool]) -> AsyncIterator[str]:
    """Yield the viewer's queued server-sent events and heartbeats, until the stream closes or `allowed()` is False.

    `after` is the sequence number of the last event that the client has. Events up to it are skipped.
    """
    checked_at = time.monotonic()
    while True:
        if viewer.recheck_permission.is_set() or time.monotonic() - checked_at > PERMISSION_CHECK_SECONDS:
            viewer.recheck_permission.clear()
            checked_at = time.monotonic()
            if not await get_hub().run_in_thread(allowed):
                return
        try:
            queued = await asyncio.wait_for(viewer.frames.get(), HEARTBEAT_SECONDS)
        except TimeoutError:
            yield HEARTBEAT_FRAME
            continue
        if queued is None:  # the stream was closed
            return
        seq, text = queued
        if seq is None:  # a periodic refresh, which belongs to no event
            yield format_frame(text)
        elif seq > after:
            after = seq
            yield format_frame(text, seq=seq)


def build_fragment_stream(topic: Topic, *, allowed: Callable[[], bool]) -> StreamingHttpResponse:
    """Return a page's stream. `allowed()` is checked again every minute and after every access change."""
    credential = StreamCredential()
    return _build_response(_stream_fragments(topic, allowed, credential), credential)


def build_event_stream(
    topic: Topic, *, after: int, allowed: Callable[[], bool], load_page: Callable[[int], list[Event]]
) -> StreamingHttpResponse:
    """Return an API client's event stream, starting after `after`. `load_page(seq)` reads a page of backlog."""
    credential = StreamCredential()
    return _build_response(_stream_events(topic, after, allowed, load_page, credential), credential)


def get_resume_seq(request: HttpRequest) -> int:
    """Return the resume position: the larger of Last-Event-ID and ?after=, or 0 if neither is a number."""
    candidates = (request.headers.get("Last-Event-ID", ""), request.GET.get("after", ""))
    positions = [int(text) for text in candidates if text.isdecimal() and len(text) < 19]  # fits a 64-bit integer
    return max(positions, default=0)


def as_json(payload: Mapping[str, object]) -> str:
    return json.dumps(payload, ensure_ascii=False, separators=(",", ":"))


def bind_credential(response: HttpResponseBase, kind: str, key: str) -> None:
    """Bind a stream to its session or token. Other responses are left unchanged.

    The stream closes within CREDENTIAL_CHECK_SECONDS of the credential becoming invalid.
    """
    credential = getattr(response, "stream_credential", None)
    if isinstance(credential, StreamCredential):
        require_credential_validator(kind)
        credential.kind = kind
        credential.key = key


def _build_response(frames: AsyncIterator[str], credential: StreamCredential) -> StreamingHttpResponse:
    response = build_unbuffered_response(frames, "text/event-stream; charset=utf-8")
    response.stream_credential = credential  # type: ignore[attr-defined]
    return response


def build_unbuffered_response(chunks: AsyncIterator[str], content_type: str) -> StreamingHttpResponse:
    """Return a response whose body the event loop produces, and which proxies must neither buffer nor compress."""
    connections.close_all()  # do not hold the view's connection while streaming
    response = StreamingHttpResponse(chunks, content_type=content_type)
    response["Cache-Control"] = "no-cache, no-store, no-transform"
    response["X-Accel-Buffering"] = "no"
    response["Content-Encoding"] = "identity"
    return response


def build_fragment_response(topic_name: str, key: object, audience: str) -> HttpResponse:
    """Return the fragment that the topic's stream would send now, for polling clients."""
    render = RENDERERS[topic_name].render
    assert render is not None
    return HttpResponse(render(str(key), audience))
