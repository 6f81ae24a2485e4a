"""A minimal ASGI site with one live page that implements the protocol of static/js/live-stream.js.

Events follow the wall clock (one every 200 ms since LIVE_SITE_STARTED_AT), so the sequence continues across restarts.
"""

from __future__ import annotations

import asyncio
import json
import os
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs

import django

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rollback_portal.settings")
django.setup()

from django.conf import settings  # noqa: E402
from django.template import engines  # noqa: E402
from django.utils import timezone  # noqa: E402
from django.utils.safestring import mark_safe  # noqa: E402

from apps.portal.assets import static_files  # noqa: E402
from apps.portal.assets.bundles import BUNDLES  # noqa: E402

STARTED_AT = float(os.environ.get("LIVE_SITE_STARTED_AT", "0"))
REQUEST_LOG = Path(os.environ.get("LIVE_SITE_JOURNAL", os.devnull))
EVENT_INTERVAL_SECONDS = 0.2
PAGE_TEMPLATE = """{% extends "base.html" %}{% block title %}Live{% endblock %}{% block content %}
<div data-stream="/stream/" data-cursor="{{ seq }}"{% if poll %} data-poll="/progress/"{% endif %}></div>
<div class="panel">{{ progress }}</div>
<form method="post" action="/submit/" data-needs-live>
<label for="why">Reason</label><input id="why" name="why"><button>Pause after this step</button></form>
<form method="post" action="/submit/"><button name="which" value="one">Submit form</button></form>
<p hx-get="/reading/" hx-trigger="every 300ms" hx-swap="none"></p>
<button hx-get="/reading/" hx-swap="none">Refresh</button><button hx-post="/submit/" hx-swap="none">Save</button>
<ol id="lines"></ol>
{% endblock %}"""
PROGRESS_TEMPLATE = """<section id="progress" data-rollback-state="running"><h2>Progress</h2>
<p id="event-number">Event {{ seq }}</p>{% mark "running" %}
{% timestamp now "seconds" %}<details><summary>More</summary><p>What happened at {{ seq }}</p></details></section>"""
CSP = "default-src 'self'; img-src 'self' data:; object-src 'none'; base-uri 'none'; frame-ancestors 'none'"
CONTENT_TYPES = {".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml", ".woff2": "font/woff2"}
stream_status = 200


def get_latest_seq() -> int:
    return int((time.time() - STARTED_AT) / EVENT_INTERVAL_SECONDS)


def render_progress(seq: int) -> str:
    """Render the fragment shared by the page, the stream and the poll."""
    return str(engines["django"].from_string(PROGRESS_TEMPLATE).render({"seq": seq, "now": timezone.now()}))


def render_frame(seq: int, after: int) -> str:
    """Render the progress partial and the lines newer than `after`."""
    lines = "".join(f'<li id="line-{number}">line {number}</li>' for number in range(after + 1, seq + 1))
    return (
        f'<hx-partial hx-target="#progress" hx-swap="outerMorph">{render_progress(seq)}</hx-partial>'
        f'<hx-partial hx-target="#lines" hx-swap="beforeend">{lines}</hx-partial>'
    )


def log_request(**fields: Any) -> None:
    """Log a request to a file, so that tests can read it after a restart."""
    with REQUEST_LOG.open("a") as journal:
        journal.write(json.dumps(fields) + "\n")


async def app(scope: dict[str, Any], receive: Any, send: Any) -> None:
    """Serve the page, stream, poll, form action, static files and the switch that breaks the stream."""
    if scope["type"] != "http":
        return
    path, query = scope["path"], parse_qs(scope["query_string"].decode())
    headers = {name.decode(): value.decode() for name, value in scope["headers"]}
    if path == "/stream/":
        await serve_stream(headers, query, receive, send)
    elif path == "/progress/":
        log_request(polled=True)
        await send_response(send, 200, render_frame(get_latest_seq(), get_latest_seq()))
    elif path == "/submit/":
        log_request(submitted=True)
        await send_response(send, 200, "<p>done</p>")
    elif path == "/break/":
        globals()["stream_status"] = int(query["status"][0])
        await send_response(send, 200, "ok")
    elif bundle := BUNDLES.get(static_files.split_version(path)[1]):
        await send_response(send, 200, bundle.text, bundle.content_type)
    elif path.startswith("/static/"):
        file = settings.BASE_DIR / static_files.split_version(path)[1].lstrip("/")
        await send_response(send, 200, file.read_bytes(), CONTENT_TYPES.get(file.suffix, "text/plain"))
    else:
        seq = get_latest_seq()
        template = engines["django"].from_string(PAGE_TEMPLATE)
        with timezone.override(query.get("zone", ["UTC"])[0]):
            html = template.render({"seq": seq, "progress": mark_safe(render_progress(seq)), "poll": "poll" in query})
        await send_response(send, 200, html)


async def send_response(
    send: Any, status: int, body: str | bytes, content_type: str = "text/html; charset=utf-8"
) -> None:
    """Send a complete response with the product's Content Security Policy."""
    payload = body.encode() if isinstance(body, str) else body
    headers = [
        (b"content-type", content_type.encode()),
        (b"content-security-policy", CSP.encode()),
        (b"cache-control", b"no-store"),
    ]
    await send({"type": "http.response.start", "status": status, "headers": headers})
    await send({"type": "http.response.body", "body": payload})


async def serve_stream(headers: dict[str, str], query: dict[str, list[str]], receive: Any, send: Any) -> None:
    """Send a frame immediately, then new events, with a heartbeat every 4 s."""
    cursors = {"after": query.get("after", [""])[0], "last_event_id": headers.get("last-event-id", "")}
    log_request(**cursors)
    if stream_status != 200:
        return await send_response(send, stream_status, "broken on purpose")
    after = max(int(cursors["after"] or 0), int(cursors["last_event_id"] or 0))
    response_headers = [(b"content-type", b"text/event-stream"), (b"cache-control", b"no-cache, no-transform")]
    await send({"type": "http.response.start", "status": 200, "headers": response_headers})
    disconnected = asyncio.ensure_future(wait_for_disconnect(receive))
    async for chunk in iter_sse_chunks(after):
        if disconnected.done() or stream_status != 200:
            break
        await send({"type": "http.response.body", "body": chunk.encode(), "more_body": True})
    disconnected.cancel()
    await send({"type": "http.response.body", "body": b""})
    return None


async def wait_for_disconnect(receive: Any) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass


async def iter_sse_chunks(after: int) -> AsyncIterator[str]:
    """Yield SSE chunks for the events after `after`, indefinitely."""
    yield ":" + " " * 2048 + "\n\n"
    last_heartbeat = 0.0
    while True:
        seq = get_latest_seq()
        if seq > after or not last_heartbeat:
            data_lines = "\n".join(f"data: {line}" for line in render_frame(seq, after).splitlines())
            yield f"id: {seq}\nretry: 500\n{data_lines}\n\n"
            after = seq
        if time.monotonic() - last_heartbeat > 4:
            last_heartbeat = time.monotonic()
            yield "event: hb\ndata: {}\n\n"
        await asyncio.sleep(EVENT_INTERVAL_SECONDS)
