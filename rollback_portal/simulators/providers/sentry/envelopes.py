"""Envelope ingestion, authenticated by the DSN public key. Error events are counted immediately."""

import gzip
import json
import re
import zlib

from rollback_portal.simulators.server.messages import (
    HttpError,
    MalformedRequestError,
    Request,
    Response,
    json_response,
)
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.organisations import ORGANISATIONS

ROUTES = Routes()
PUBLIC_KEY_RE = re.compile(r"sentry_key=([0-9a-f]{32})")


def get_public_key(slug: str) -> str:
    """Return the public key in an organisation's DSN: 32 hex digits."""
    return slug.encode().hex()[:32].ljust(32, "0")


@ROUTES.add("POST", "/api/{project}/envelope/")
def ingest_envelope(world: World, request: Request, project: str) -> Response:
    """Accept an envelope and count its error events."""
    slug = _authenticate(request)
    raw_lines = _decompress_body(request).split(b"\n")
    lines = [_parse_line(line) for line in raw_lines if line.strip()]
    # Each error has an item header with the type "event" and the length of its payload.
    error_count = sum(1 for line in lines if line.get("type") == "event" and "length" in line)
    if error_count:
        minute_start = str(int(world.now() // 60 * 60))
        counts_by_organisation = world.state("sentry").setdefault("sent", {})
        counts_by_minute = counts_by_organisation.setdefault(slug, {})
        counts_by_minute[minute_start] = counts_by_minute.get(minute_start, 0) + error_count
        request.record_effect("events", errors=error_count)
    envelope_header = lines[0] if lines else {}
    return json_response(200, {"id": envelope_header.get("event_id")})


def _authenticate(request: Request) -> str:
    """Return the slug of the organisation whose public key is in the header or the query. Raises a 403 otherwise."""
    header = request.headers.get("x-sentry-auth", "")
    query_in_header_format = f"sentry_key={request.query_param('sentry_key')}"
    key_match = PUBLIC_KEY_RE.search(header) or PUBLIC_KEY_RE.search(query_in_header_format)
    public_key = key_match[1] if key_match else ""
    for organisation in ORGANISATIONS:
        if get_public_key(organisation.slug) == public_key:
            return organisation.slug
    raise HttpError(json_response(403, {"detail": "bad sentry DSN public key"}))


def count_ingested_errors(world: World, slug: str, minute_start: int) -> int:
    """Return the number of errors ingested in the minute that starts at `minute_start` (epoch seconds)."""
    counts: dict[str, int] = world.state("sentry").get("sent", {}).get(slug, {})
    return counts.get(str(minute_start), 0)


def _decompress_body(request: Request) -> bytes:
    if request.headers.get("content-encoding") != "gzip":
        return request.body
    try:
        return gzip.decompress(request.body)
    except (OSError, EOFError, zlib.error) as error:
        raise MalformedRequestError(str(error)) from error


def _parse_line(line: bytes) -> dict[str, object]:
    """Parse one envelope line. Return an empty dict for other content, such as attachment bytes."""
    try:
        payload = json.loads(line)
    except ValueError:
        return {}
    return payload if isinstance(payload, dict) else {}
