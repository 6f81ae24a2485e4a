"""The on-disk log of local rollbacks, one file each, and its delivery to the portal's audit log."""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from http import HTTPStatus
from pathlib import Path

from rollback_portal.runner.agent.portal_client import PortalClient, PortalError
from rollback_portal.runner.local.target import ListedRelease, LocalTarget
from rollback_portal.runner.protocol import LocalOutcome
from rollback_portal.runner.system.locks import hold_lock, is_locked
from rollback_portal.runner.system.service_user import suspend_file_access
from rollback_portal.runner.system.state import sync_directory, write_durably
from rollback_portal.stored_json import parse_stored

logger = logging.getLogger(__name__)

JOURNAL_DIRECTORY = "local-rollbacks"
PENDING_SUFFIX, REPORTED_SUFFIX, LOCK_SUFFIX = ".json", ".reported", ".lock"
REPORT_TIMEOUT_SECONDS = 5.0


@dataclass(frozen=True)
class LocalRollback:
    """A journal entry. Times are in seconds since the epoch. The defaults remain if the process is killed."""

    id: str
    kind: str
    target: str
    user: str
    reason: str
    previous: ListedRelease | None
    release: ListedRelease
    is_rollback: bool  # False for a switch to the same or a newer release
    started_at: float
    finished_at: float | None = None
    outcome: LocalOutcome = LocalOutcome.INTERRUPTED
    message: str = ""


class LocalJournal:
    """The local rollbacks in a state directory. Entries are never deleted. Methods raise OSError."""

    def __init__(self, state_directory: Path) -> None:
        self._directory = state_directory / JOURNAL_DIRECTORY

    @contextmanager
    def begin(self, entry: LocalRollback) -> Iterator[None]:
        """Store a new entry durably, and hold its lock file during the block so that `report_pending` skips it.

        After an exception or a crash, the lock is released and the entry is reported. The leftover file is harmless.
        """
        self._directory.mkdir(mode=0o700, exist_ok=True)
        sync_directory(self._directory.parent)
        lock_path = self._get_path(entry, LOCK_SUFFIX)
        with hold_lock(lock_path):
            self.save(entry)
            yield
        with suspend_file_access():
            lock_path.unlink()

    def save(self, entry: LocalRollback) -> None:
        """Replace the entry durably."""
        write_durably(self._get_path(entry, PENDING_SUFFIX), asdict(entry))

    def find_latest(self, target: LocalTarget) -> LocalRollback | None:
        """Return the target's latest entry, whether or not it was reported."""
        for path in reversed(self._list_paths(PENDING_SUFFIX, REPORTED_SUFFIX)):
            entry = _read_entry(path)
            if entry and entry.kind == target.kind and entry.target == target.name:
                return entry
        return None

    def report_pending(self, client: PortalClient) -> None:
        """Send the entries that have ended, oldest first. Raises PortalError if any is not acknowledged.

        Safe to run concurrently, because the portal ignores an ID that it has already recorded. An entry stays
        pending until a response names its ID, so that a proxy cannot lose it.
        """
        rejection = None
        for path in self._list_paths(PENDING_SUFFIX):
            if is_locked(path.with_suffix(LOCK_SUFFIX)):
                continue
            try:
                _report_entry(client, path)
            except PortalError as error:
                if error.status != HTTPStatus.UNPROCESSABLE_ENTITY:
                    raise
                rejection = error  # one invalid entry must not hold up the later ones
        if rejection:
            raise rejection

    def _list_paths(self, *suffixes: str) -> list[Path]:
        return sorted(path for path in self._directory.glob("*") if path.suffix in suffixes)

    def _get_path(self, entry: LocalRollback, suffix: str) -> Path:
        milliseconds = int(entry.started_at * 1000)
        return self._directory / f"{milliseconds}-{entry.id}{suffix}"


def _report_entry(client: PortalClient, path: Path) -> None:
    entry = _read_entry(path)
    if entry is None:
        return
    body = {**asdict(entry), "sent_at": time.time()}
    response = client.post("local-rollbacks", body, REPORT_TIMEOUT_SECONDS)
    if response.get("recorded") != entry.id:
        raise PortalError("The response does not acknowledge the report.")
    with suspend_file_access(), suppress(FileNotFoundError):  # another process has reported it too
        path.rename(path.with_suffix(REPORTED_SUFFIX))


@suspend_file_access()
def _read_entry(path: Path) -> LocalRollback | None:
    """Return the entry, or None if it has just been renamed. A damaged one is logged and set aside."""
    try:
        values = json.loads(path.read_bytes())
        return parse_stored(
            LocalRollback,
            values,
            outcome=LocalOutcome(values["outcome"]),
            release=parse_stored(ListedRelease, values["release"]),
            previous=parse_stored(ListedRelease, values["previous"]) if values["previous"] else None,
        )
    except FileNotFoundError:
        return None
    except (ValueError, TypeError, KeyError):
        damaged_path = path.rename(path.with_suffix(".damaged"))
        logger.error("%s is damaged, and cannot be reported to the portal.", damaged_path)
        return None
