"""Writes, reads and validates anchors, which are lines in a file outside the database.

An anchor attests that an organisation's chain had a given hash at a given sequence number and time. Each line is JSON
with sorted keys and no whitespace. The signature covers the line without its `signature` field, and `previous` is the
SHA-256 of the organisation's previous anchor line.
"""

from __future__ import annotations

import fcntl
import hashlib
import json
import time
from collections import defaultdict
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO

from apps.timeline.anchors.signatures import SigningKey

LOCK_TIMEOUT_SECONDS = 2.0
FIELD_TYPES = {"at": str, "hash": str, "key": str, "organisation": str, "seq": int, "signature": str, "slug": str}


@dataclass(frozen=True)
class Anchor:
    """One line of the file. `hash`, `digest` and `previous` are hexadecimal; `at` is RFC 3339 in UTC."""

    organisation: str
    slug: str
    seq: int
    hash: str
    at: str
    previous: str | None
    key: str
    signature: str
    digest: str
    signed_text: bytes
    line: int = 0


@dataclass
class AnchorFile:
    """A parsed anchor file: each organisation's anchors in order, and an error for each invalid line."""

    path: Path
    exists: bool
    by_organisation: dict[str, list[Anchor]] = field(default_factory=lambda: defaultdict(list))
    errors: list[str] = field(default_factory=list)
    line_count: int = 0


def build_signed_line(payload: dict[str, object], key: SigningKey) -> bytes:
    """Return the signed line for a payload, without a trailing newline."""
    unsigned = {**payload, "key": key.name}
    return _to_canonical_json({**unsigned, "signature": key.sign(_to_canonical_json(unsigned))})


def parse_anchor(line: bytes, line_number: int = 0) -> Anchor:
    """Parse a line of the anchor file, a signed checkpoint of the audit log. Raises ValueError if it is invalid."""
    payload = json.loads(line)
    expected_keys = {*FIELD_TYPES, "previous"}  # "previous" has no fixed type, because it is null in the first anchor
    if not isinstance(payload, dict) or set(payload) != expected_keys:
        raise ValueError("not an anchor")
    if any(type(payload[name]) is not expected_type for name, expected_type in FIELD_TYPES.items()):
        raise ValueError("not an anchor")
    signed_text = _to_canonical_json({name: value for name, value in payload.items() if name != "signature"})
    return Anchor(**payload, digest=hashlib.sha256(line).hexdigest(), signed_text=signed_text, line=line_number)


def read_anchors(path: Path, keys: list[SigningKey]) -> AnchorFile:
    """Read all anchors in a file, validating each line against its predecessor and the keys."""
    keys_by_name = {key.name: key for key in keys}
    try:
        with path.open("rb") as file:
            _try_acquire_read_lock(file)
            anchor_file = AnchorFile(path, exists=True)
            for line_number, line in enumerate(file, 1):
                _add_line(anchor_file, line, line_number, keys_by_name)
            return anchor_file
    except FileNotFoundError:
        return AnchorFile(path, exists=False)
    except OSError as error:
        return AnchorFile(path, exists=True, errors=[f"Could not read the anchor file {path} ({error.strerror})."])


def _try_acquire_read_lock(file: IO[bytes]) -> None:
    """Take a shared lock until the file is closed, so that a half-written line is not read.

    On timeout, return without the lock, so that a suspended writer cannot block readers.
    """
    deadline = time.monotonic() + LOCK_TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            time.sleep(0.05)  # flock has no timeout
        else:
            return


def _add_line(anchor_file: AnchorFile, line: bytes, line_number: int, keys: dict[str, SigningKey]) -> None:
    """Parse one line of the anchor file, and add its anchor and any validation error to `anchor_file`."""
    anchor_file.line_count = line_number
    try:
        anchor = parse_anchor(line.removesuffix(b"\n"), line_number)
    except ValueError, RecursionError:
        anchor_file.errors.append(f"Line {line_number} of the anchor file {anchor_file.path} is not a valid anchor.")
        return
    earlier_anchors = anchor_file.by_organisation[anchor.organisation]
    previous_anchor = earlier_anchors[-1] if earlier_anchors else None
    if error := _find_error(anchor, previous_anchor, keys):
        anchor_file.errors.append(f"Line {line_number} of the anchor file {anchor_file.path} {error}")
    earlier_anchors.append(anchor)


def _find_error(anchor: Anchor, previous: Anchor | None, keys: dict[str, SigningKey]) -> str:
    """Validate a signed checkpoint (anchor) against its predecessor. Return the end of an error sentence, or ""."""
    if anchor.key not in keys:
        return f"is signed with an unknown key ({anchor.key}). Add that key to ANCHOR_KEYS, after the current one."
    if not keys[anchor.key].verify(anchor.signed_text, anchor.signature):
        return "has an invalid signature. The line was modified or written without the signing key."
    if anchor.previous != (previous.digest if previous else None):
        return f"does not link to the previous anchor for {anchor.slug}. Lines are missing or were modified."
    if previous and anchor.seq <= previous.seq:
        return f"has sequence number {anchor.seq}, which must be greater than the previous anchor's ({previous.seq})."
    return ""


def _to_canonical_json(payload: dict[str, object]) -> bytes:
    return json.dumps(payload, sort_keys=True, separators=(",", ":")).encode()
