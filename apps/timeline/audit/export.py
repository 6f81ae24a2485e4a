"""Writes the record as lines of JSON with exactly what is hashed, for a verifier that trusts no database."""

from __future__ import annotations

import json
from collections.abc import Iterator
from datetime import date, datetime, time, timedelta
from typing import Any
from zoneinfo import ZoneInfo

from django.db.models import Max

from apps.timeline.audit.verifier import Row, erasures, genesis, rows
from apps.timeline.clock import database_now
from apps.timeline.entries import moment
from apps.timeline.exceptions import Refused
from apps.timeline.models import Event, Head

FORMAT = "rollback-portal-record"
VERSION = 1
WITH_ERASED = 2  # names were erased: of some records the hash cannot be recomputed
RECIPE = (
    "hash = SHA-256(previous_hash, seq in 8 bytes, SHA-256(body in UTF-8), actor in UTF-8, recorded_at in 8 bytes); "
    "numbers with the highest byte first; recorded_at in microseconds since 1970-01-01 UTC; previous_hash of number 1 "
    "is SHA-256(organisation in UTF-8)"
)
RECIPE_OF_ERASED = (
    "; a body with erased: true is what was left when a name was taken out, and its hash is the one from before. The "
    "newest person.erased has the digest of all of them: SHA-256(for each: previous_hash, hash, SHA-256(body in UTF-8))"
)


def lines(organisation: Any, since: datetime | None = None, until: datetime | None = None) -> Iterator[str]:
    """Yield the export of an organisation line by line, in constant memory: what it is, then one record per line.

    It ends where the chain ended when it was begun; what is recorded meanwhile is left out. With `since` or `until` it
    is what was recorded from then on, or before then: a part of the chain, which says what it follows. Raises Refused
    at its end when somebody was erased meanwhile, because its beginning may still name them.
    """
    before = erasures(organisation.pk)
    head = Head.objects.filter(organisation_id=organisation.pk).first() or Head(organisation_id=organisation.pk)
    if since is None and until is None:
        yield _line(_beginning(organisation, before, head.seq, _link(organisation, head.seq)))
        after, last = 0, head.seq
    else:
        after, last = _part(organisation, head.seq, since, until)
        follows = {
            "after": after,
            "after_hash": _link(organisation, after).hex(),
            "since": moment(since),
            "until": moment(until),
        }
        yield _line({**_beginning(organisation, before, last - after, _link(organisation, last)), **follows})
    for row in rows(organisation.pk, last, after):
        yield _line(_record(row))
    if erasures(organisation.pk) != before:
        raise Refused("Somebody was erased from the record while it was written out. Write it out again.")


def instants(organisation: Any, first: date | None, last: date | None) -> tuple[datetime | None, datetime | None]:
    """Return when a period of whole days begins in an organisation's time zone, and when it is over."""
    zone = ZoneInfo(organisation.time_zone)
    begins = datetime.combine(first, time(), zone) if first else None
    return begins, datetime.combine(last + timedelta(days=1), time(), zone) if last else None


def _part(organisation: Any, newest: int, since: datetime | None, until: datetime | None) -> tuple[int, int]:
    """Return the number before the first record of a period, and that of its last one."""
    events = Event.objects.filter(organisation_id=organisation.pk, seq__lte=newest)
    after, last = 0, newest
    if since is not None:
        after = events.filter(recorded_at__lt=since).aggregate(last=Max("seq"))["last"] or 0
    if until is not None:
        last = events.filter(recorded_at__lt=until).aggregate(last=Max("seq"))["last"] or 0
    return after, max(after, last)


def _link(organisation: Any, seq: int) -> bytes:
    """Return the hash of a record; before the first one, that of the organisation's id."""
    event = Event.objects.filter(organisation_id=organisation.pk, seq=seq).only("hash").first() if seq else None
    return bytes(event.hash or b"") if event else genesis(organisation.pk)


def _beginning(organisation: Any, erased: int, records: int, link: bytes) -> dict[str, Any]:
    return {
        "format": FORMAT,
        "version": WITH_ERASED if erased else VERSION,
        "organisation": str(organisation.pk),
        "slug": organisation.slug,
        "name": organisation.name,
        "exported_at": moment(database_now()),
        "records": records,
        "hash": link.hex(),
        "recipe": RECIPE + RECIPE_OF_ERASED if erased else RECIPE,
    }


def _record(row: Row) -> dict[str, Any]:
    return {
        "seq": row.seq,
        "recorded_at": row.at,
        "actor": row.actor,
        "body": row.body,
        "previous_hash": bytes(row.previous or b"").hex(),
        "hash": bytes(row.hash or b"").hex(),
    }


def _line(said: dict[str, Any]) -> str:
    return json.dumps(said, ensure_ascii=False, separators=(",", ":")) + "\n"
