"""Readers for the files written during a campaign; a line truncated by a kill is skipped."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tests.faults.evidence import Anchor, Operation, ReceivedEvent, RunSnapshot, ViewerSession


def read_history(path: Path) -> Iterator[Operation]:
    """Read one writer's JSONL."""
    for row in _read_jsonl(path):
        row["op"] = str(row.pop("op", row.pop("op_id", "")))
        yield Operation(**{name: row[name] for name in Operation.__dataclass_fields__})


def read_anchors(path: Path) -> Iterator[Anchor]:
    """Read {organisation, seq, hash} lines from an anchor file or a head snapshot file."""
    for row in _read_jsonl(path):
        yield Anchor(str(row["organisation"]), int(row["seq"]), str(row["hash"]), path.name)


def read_run_snapshots(path: Path) -> Iterator[RunSnapshot]:
    for row in _read_jsonl(path):
        yield RunSnapshot(**row)


def read_viewer_sessions(path: Path) -> Iterator[ViewerSession]:
    """Read the events each viewer received, omitting viewers that did not disconnect cleanly."""
    events_by_viewer: dict[str, list[ReceivedEvent]] = {}
    for row in _read_jsonl(path):
        # "left" is the time at which the viewer disconnected.
        if "left" in row:
            yield ViewerSession(
                row["viewer"], row["incident"], row["left"], tuple(events_by_viewer.get(row["viewer"], ()))
            )
        else:
            event = ReceivedEvent(row["connection"], row["seq"], row["kind"], row["subject"])
            events_by_viewer.setdefault(row["viewer"], []).append(event)


def _read_jsonl(path: Path) -> Iterator[dict[str, Any]]:
    for line in path.read_text().splitlines() if path.exists() else ():
        try:
            yield json.loads(line)
        except ValueError:
            continue
