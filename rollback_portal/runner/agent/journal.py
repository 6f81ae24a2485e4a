"""The on-disk log of mutating jobs, one file each, which keeps a job from running twice across restarts."""

from __future__ import annotations

import json
import logging
import secrets
import time
from collections.abc import Iterator
from dataclasses import asdict
from enum import StrEnum
from pathlib import Path
from typing import NamedTuple

from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.system.service_user import suspend_file_access
from rollback_portal.runner.system.state import sync_directory, write_durably
from rollback_portal.stored_json import parse_stored

logger = logging.getLogger(__name__)

RETENTION_SECONDS = 7 * 24 * 3600  # far beyond a job's expiry, which rejects a replay once its entry is gone


class JournalState(StrEnum):
    """How far a job got."""

    CLAIMED = "claimed"  # permission may have been requested; nothing has run
    STARTED = "started"
    FINISHED = "finished"  # the entry holds the result
    ACKNOWLEDGED = "acknowledged"  # the result needs no further delivery, and has been removed


class Journal:
    """The entries in a state directory. Job IDs must be safe as file names. Methods raise OSError."""

    def __init__(self, state_directory: Path) -> None:
        self._directory = state_directory / "journal"
        self._directory.mkdir(mode=0o700, exist_ok=True)
        sync_directory(state_directory)

    def __contains__(self, job_id: str) -> bool:
        return self._get_path(job_id).exists()

    def write(self, job_id: str, state: JournalState, result: JobResult | None = None) -> None:
        """Store the job's state durably, with its claim: the random token that identifies this copy to the portal."""
        claim = self.read_claim(job_id) or secrets.token_hex(16)
        entry = {"state": state, "claim": claim, "result": asdict(result) if result else None}
        write_durably(self._get_path(job_id), entry)

    def read_claim(self, job_id: str) -> str:
        """Return the job's random claim token, or "" if it has no readable entry.

        The portal uses it to tell apart runner processes that received the same job.
        """
        try:
            entry = json.loads(self._get_path(job_id).read_bytes())
            return str(entry["claim"])
        except (OSError, ValueError, TypeError, KeyError):
            return ""

    def recover(self) -> Iterator[tuple[str, JobResult]]:
        """Yield the ID and the result of each job that an earlier process did not report."""
        for path in sorted(self._directory.glob("*.json")):
            state, result = _read_entry(path)
            if result:
                yield path.stem, result
            elif state is JournalState.CLAIMED:  # it was still waiting for permission to start
                yield path.stem, JobResult(JobStatus.NOT_STARTED, "The runner restarted before the job began.")
            elif state is not JournalState.ACKNOWLEDGED:
                yield path.stem, JobResult(JobStatus.INTERRUPTED, "The runner stopped while the job was running.")

    @suspend_file_access()
    def prune(self) -> None:
        """Delete old entries whose results were acknowledged, and old leftovers of interrupted writes."""
        for path in self._directory.iterdir():
            is_old = path.stat().st_mtime < time.time() - RETENTION_SECONDS
            if not is_old:
                continue
            if path.suffix == ".tmp" or _read_entry(path).state is JournalState.ACKNOWLEDGED:
                path.unlink()

    def _get_path(self, job_id: str) -> Path:
        return self._directory / f"{job_id}.json"


class JournalEntry(NamedTuple):
    state: JournalState
    result: JobResult | None


def _read_entry(path: Path) -> JournalEntry:
    try:
        entry = json.loads(path.read_bytes())
        result = None
        if result_fields := entry["result"]:
            result = parse_stored(JobResult, result_fields, status=JobStatus(result_fields["status"]))
        return JournalEntry(JournalState(entry["state"]), result)
    except (ValueError, TypeError, KeyError):
        logger.warning("%s is damaged. Assuming that its job started.", path)
        return JournalEntry(JournalState.STARTED, None)
