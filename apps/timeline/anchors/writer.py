"""Writes audit log anchors to a file outside the database, out of reach of the database owner.

A Postgres superuser can rewrite a hash chain so that it still verifies. Such tampering is detected up to the latest
anchor, and the log is anchored at least once a minute, so the window of exposure is 60 seconds.
"""

from __future__ import annotations

import contextlib
import logging
import os
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from pathlib import Path

from django.conf import settings
from django.db.models import QuerySet

from apps.core.clock import database_now, format_timestamp
from apps.core.compiled_queries import compiled_query
from apps.core.task_isolation import process_each, run_phases
from apps.timeline.anchors import lines
from apps.timeline.anchors.files import try_lock
from apps.timeline.anchors.lines import Anchor
from apps.timeline.anchors.signatures import SigningKey, get_active_key, load_keys
from apps.timeline.anchors.tail import find_latest_anchors
from apps.timeline.models import ChainHead, Event

logger = logging.getLogger(__name__)

TICK_SECONDS = 5
ANCHOR_INTERVAL_SECONDS = 60 - TICK_SECONDS  # plus one tick: at most a minute


@dataclass
class AnchorIndex:
    """Each organisation's latest anchor, read up to `offset` from the file `file_id` (device, inode)."""

    file_id: tuple[int, int]
    offset: int = 0
    by_organisation: dict[str, Anchor] = field(default_factory=dict)


_index_cache: dict[Path, AnchorIndex] = {}
_reported_mismatches: set[tuple[str, int, int]] = set()


def write_due_anchors(urgent_kinds: Collection[str] = ()) -> int:
    """Write a signed checkpoint (anchor) of each organisation's audit log that is due one. Return how many.

    A log with new events is due about once a minute, or immediately after an event in `urgent_kinds`. Safe to call from
    any worker at any time.
    """
    # `run_phases` logs a failure and backs off, in which case it returns no result.
    return sum(run_phases(partial(_write_anchors, settings.ANCHOR_FILE, urgent_kinds)))


def _write_anchors(path: Path, urgent_kinds: Collection[str]) -> int:
    """Append a signed checkpoint (anchor) for each organisation whose audit log is due one. Return how many."""
    key = get_active_key()
    with _open_locked(path) as fd:
        if fd is None:  # another worker holds the lock
            return 0
        index = _refresh_index(path, fd)
        now = database_now()
        build_anchor = partial(_build_anchor_if_due, index=index, now=now, key=key, urgent_kinds=urgent_kinds)
        lines_or_none = process_each(_fetch_chain_heads(), build_anchor)
        due_lines = list(filter(None, lines_or_none))
        _append_lines(path, fd, due_lines)
        return len(due_lines)


@compiled_query
def _fetch_chain_heads() -> QuerySet[ChainHead]:
    heads = ChainHead.objects.filter(seq__gt=0).select_related("organisation").order_by("organisation_id")
    return heads.only("seq", "hash", "organisation__slug")


def _build_anchor_if_due(
    head: ChainHead, index: AnchorIndex, now: datetime, key: SigningKey, urgent_kinds: Collection[str]
) -> bytes | None:
    """Return a signed checkpoint (anchor) of `head`, an organisation's latest audit log position, if one is due."""
    last_anchor = index.by_organisation.get(str(head.organisation_id))
    head_hash = bytes(head.hash).hex()
    if last_anchor:
        is_unchanged = (head.seq, head_hash) == (last_anchor.seq, last_anchor.hash)
        if is_unchanged or not _is_due(last_anchor, now, urgent_kinds):
            return None
        _log_if_rewritten(head, last_anchor)
        if head.seq <= last_anchor.seq:  # the log was shortened or rewritten, but anchor numbers must keep increasing
            return None
    payload = {
        "organisation": str(head.organisation_id),
        "slug": head.organisation.slug,
        "seq": head.seq,
        "hash": head_hash,
        "at": format_timestamp(now),
        "previous": last_anchor.digest if last_anchor else None,
    }
    return lines.build_signed_line(payload, key)


def _is_due(last_anchor: Anchor, now: datetime, urgent_kinds: Collection[str]) -> bool:
    """Return True if the last anchor is old enough to need a successor, or an urgent event was recorded since."""
    age = now - datetime.fromisoformat(last_anchor.at)
    if abs(age.total_seconds()) >= ANCHOR_INTERVAL_SECONDS:  # negative if the clock was set back
        return True
    new_events = Event.objects.filter(organisation_id=last_anchor.organisation, seq__gt=last_anchor.seq)
    return new_events.filter(kind__in=urgent_kinds).exists()


def _log_if_rewritten(head: ChainHead, last_anchor: Anchor) -> None:
    """Log an error, once, if the audit log no longer matches `last_anchor`, its latest signed checkpoint."""
    mismatch = (last_anchor.organisation, last_anchor.seq, head.seq)
    if matches_chain(last_anchor) or mismatch in _reported_mismatches:
        return
    _reported_mismatches.add(mismatch)
    logger.error(
        "Audit log mismatch for %s: entry %s does not match the anchor written at %s. The log was modified "
        "or restored from an older backup. Run %s.",
        last_anchor.slug,
        last_anchor.seq,
        last_anchor.at,
        settings.CALLED("portal audit verify"),
    )


def read_latest_anchors() -> dict[str, Anchor]:
    """Return the latest anchor per organisation id; empty if there is no file yet. Raises OSError.

    Reads the whole file, to include organisations that a restored database lacks.
    """
    anchors: dict[str, Anchor] = {}
    with contextlib.suppress(FileNotFoundError), settings.ANCHOR_FILE.open("rb") as file:
        for line in file:
            with contextlib.suppress(ValueError):  # `audit verify` reports it
                anchor = lines.parse_anchor(line.removesuffix(b"\n"))
                anchors[anchor.organisation] = anchor
    return anchors


def is_original_key_missing() -> bool:
    """Return True if the first anchor was signed with a key that this machine lacks. Raises `SigningKeyError`."""
    first_anchor = None
    with contextlib.suppress(OSError, ValueError), settings.ANCHOR_FILE.open("rb") as file:  # `doctor` reports these
        first_anchor = lines.parse_anchor(file.readline().removesuffix(b"\n"))
    key_names = {key.name for key in load_keys()}
    return first_anchor is not None and first_anchor.key not in key_names


def find_oldest_unanchored_at() -> datetime | None:
    """Return the time of the oldest audit event that no signed checkpoint (anchor) covers, or None. Raises OSError."""
    heads = dict(ChainHead.objects.filter(seq__gt=0).values_list("organisation_id", "seq"))
    latest_anchors = find_latest_anchors(settings.ANCHOR_FILE, set(map(str, heads)))
    unanchored_times = []
    for organisation_id, head_seq in heads.items():
        last_anchor = latest_anchors.get(str(organisation_id))
        anchored_seq = last_anchor.seq if last_anchor else 0
        if anchored_seq < head_seq:
            first_unanchored = Event.objects.filter(organisation_id=organisation_id).after(anchored_seq)[:1].get()
            if first_unanchored.recorded_at:
                unanchored_times.append(first_unanchored.recorded_at)
    return min(unanchored_times, default=None)


def matches_chain(anchor: Anchor) -> bool:
    """Return True if the audit log contains the anchor's sequence number with the anchor's hash."""
    hashes = Event.objects.filter(organisation_id=anchor.organisation, seq=anchor.seq).values_list("hash", flat=True)
    return any(bytes(event_hash or b"").hex() == anchor.hash for event_hash in hashes)


@contextlib.contextmanager
def _open_locked(path: Path) -> Iterator[int | None]:
    """Yield an append-mode descriptor under an exclusive lock, or None if another worker holds the lock."""
    # Create only the default folder. A custom path may be a mount point, which must not be created if it is missing.
    if path.parent == settings.ANCHOR_FOLDER:
        path.parent.mkdir(parents=True, exist_ok=True)
    fd = os.open(path, os.O_RDWR | os.O_APPEND | os.O_CREAT, 0o644)
    try:
        yield fd if try_lock(fd) else None
    finally:
        os.close(fd)


def _refresh_index(path: Path, fd: int) -> AnchorIndex:
    """Return each organisation's latest signed checkpoint (anchor), reading only the file's new lines.

    Also removes an incomplete last line, so the caller must hold the file lock.
    """
    stat = os.fstat(fd)
    file_id = (stat.st_dev, stat.st_ino)
    index = _index_cache.get(path)
    if index is None or index.file_id != file_id or stat.st_size < index.offset:
        index = AnchorIndex(file_id)  # the file is new, replaced or truncated, so read it from the start
        _index_cache[path] = index
    while chunk := _read_complete_lines(fd, index.offset):
        for line in chunk.splitlines(keepends=True):
            index.offset += len(line)
            with contextlib.suppress(ValueError):  # skip an invalid line, which the `audit verify` command reports
                anchor = lines.parse_anchor(line.removesuffix(b"\n"))
                index.by_organisation[anchor.organisation] = anchor
    if os.fstat(fd).st_size > index.offset:  # an interrupted write left a line without its newline
        _truncate_partial_line(fd, index)
    return index


def _read_complete_lines(fd: int, offset: int, size: int = 1 << 20) -> bytes:
    """Return about `size` bytes of complete lines starting at `offset`; empty if there are none."""
    chunk = os.pread(fd, size, offset)
    if b"\n" not in chunk and len(chunk) == size:  # the first line is longer than the chunk
        return _read_complete_lines(fd, offset, size * 8)
    return chunk[: chunk.rfind(b"\n") + 1]


def _truncate_partial_line(fd: int, index: AnchorIndex) -> None:
    """Remove a partial line left by a full disk or a power cut. It was never published."""
    try:
        os.ftruncate(fd, index.offset)
    except PermissionError:  # append-only file: end the fragment as a separate line
        os.write(fd, b"\n")
        index.offset = os.fstat(fd).st_size


def _append_lines(path: Path, fd: int, lines: list[bytes]) -> None:
    if not lines:
        return
    is_new_file = os.fstat(fd).st_size == 0
    content = b"".join(line + b"\n" for line in lines)
    if os.write(fd, content) != len(content):
        raise OSError("incomplete write to the anchor file")
    os.fsync(fd)
    if is_new_file:
        _fsync_directory(path)


def _fsync_directory(path: Path) -> None:
    """Flush the parent directory so that a newly created file survives a power cut."""
    directory_fd = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(directory_fd)
    finally:
        os.close(directory_fd)
