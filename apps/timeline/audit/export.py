"""Exports the audit log as JSON Lines with the exact hashed content, for verification without the database."""

from __future__ import annotations

import json
from collections.abc import Iterator
from datetime import datetime
from typing import Protocol
from uuid import UUID

from django.db.models import Max

from apps.core.clock import database_now, format_timestamp
from apps.core.exceptions import ApplicationError
from apps.timeline.audit.verifier import ChainEntry, compute_genesis_hash, count_erasures, iter_entries
from apps.timeline.models import ChainHead, Event

FORMAT = "rollback-portal-record"
VERSION = 1
VERSION_WITH_ERASURES = 2  # the hashes of erased entries cannot be recomputed
HASH_RECIPE = (
    "hash = SHA-256(previous_hash, seq in 8 bytes, SHA-256(body in UTF-8), actor in UTF-8, recorded_at in 8 "
    "bytes); integers are big-endian; recorded_at is in microseconds since 1970-01-01 UTC; previous_hash of "
    "entry 1 is SHA-256(organisation in UTF-8)"
)
ERASURE_HASH_RECIPE = (
    "; a body with erased: true had a name removed and keeps its original hash. The latest person.erased "
    "event holds the digest of all such entries: SHA-256(for each: previous_hash, hash, SHA-256(body in "
    "UTF-8))"
)


class ExportedOrganisation(Protocol):
    """The attributes of an organisation that an export needs. The model is in a higher layer."""

    pk: UUID
    slug: str
    name: str
    time_zone: str


def iter_export_lines(
    organisation: ExportedOrganisation, since: datetime | None = None, until: datetime | None = None
) -> Iterator[str]:
    """Stream the audit log from `since` (inclusive) to `until` (exclusive): a header, then one line per entry.

    Raises ApplicationError at the end if a person was erased meanwhile, because earlier lines may still name them.
    """
    erasure_count = count_erasures(organisation.pk)
    head = ChainHead.objects.filter(organisation_id=organisation.pk).first()
    head_seq = head.seq if head else 0  # the newest entry's sequence number; later entries are not exported
    after_seq = _get_last_seq_before(organisation, since, head_seq) if since else 0
    last_seq = _get_last_seq_before(organisation, until, head_seq) if until else head_seq
    last_seq = max(last_seq, after_seq)  # export nothing if `until` is before `since`

    entry_count = last_seq - after_seq
    header = _build_header(organisation, erasure_count, entry_count, _get_hash_at(organisation, last_seq))
    if since or until:  # each hash covers the previous one, so verifying a partial export needs the preceding entry's
        header |= {
            "after": after_seq,
            "after_hash": _get_hash_at(organisation, after_seq).hex(),
            "since": format_timestamp(since),
            "until": format_timestamp(until),
        }
    yield _format_line(header)
    for row in iter_entries(organisation.pk, last_seq, after_seq):
        yield _format_line(_serialize_entry(row))
    if count_erasures(organisation.pk) != erasure_count:
        raise ApplicationError("A user was erased from the audit log during the export. Run the export again.")


def _get_last_seq_before(organisation: ExportedOrganisation, timestamp: datetime, head_seq: int) -> int:
    """Return the sequence number of the last entry recorded before `timestamp`, or 0."""
    events = Event.objects.filter(organisation_id=organisation.pk, seq__lte=head_seq, recorded_at__lt=timestamp)
    return events.aggregate(last=Max("seq"))["last"] or 0


def _get_hash_at(organisation: ExportedOrganisation, seq: int) -> bytes:
    """Return the hash of entry `seq`, or the genesis hash before the first entry."""
    event = Event.objects.filter(organisation_id=organisation.pk, seq=seq).only("hash").first() if seq else None
    return bytes(event.hash or b"") if event else compute_genesis_hash(organisation.pk)


def _build_header(
    organisation: ExportedOrganisation, erasure_count: int, entry_count: int, last_hash: bytes
) -> dict[str, object]:
    """Return an audit export's first line. Its "recipe" tells readers how to recompute the hashes."""
    hash_recipe = HASH_RECIPE
    if erasure_count:
        hash_recipe += ERASURE_HASH_RECIPE
    return {
        "format": FORMAT,
        "version": VERSION_WITH_ERASURES if erasure_count else VERSION,
        "organisation": str(organisation.pk),
        "slug": organisation.slug,
        "name": organisation.name,
        "exported_at": format_timestamp(database_now()),
        "records": entry_count,
        "hash": last_hash.hex(),
        "recipe": hash_recipe,
    }


def _serialize_entry(row: ChainEntry) -> dict[str, object]:
    return {
        "seq": row.seq,
        "recorded_at": row.recorded_micros,
        "actor": row.actor,
        "body": row.body,
        "previous_hash": bytes(row.previous_hash or b"").hex(),
        "hash": bytes(row.hash or b"").hex(),
    }


def _format_line(payload: dict[str, object]) -> str:
    return json.dumps(payload, ensure_ascii=False, separators=(",", ":")) + "\n"
