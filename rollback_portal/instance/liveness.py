"""Detects a frozen worker by its liveness file, which names the process and is touched every few seconds.

Run as a module, this is the worker's health check in Docker Compose. Docker never restarts an unhealthy container, so
the check kills a frozen worker, and the restart policy does the rest.
"""

import contextlib
import os
import signal
import sys
import time
from pathlib import Path

from rollback_portal.instance import processes

INTERVAL_SECONDS = 5.0
MAX_MISSED_CHECKS = 6
MAX_MISSED_STARTUP_CHECKS = 36
MAX_FILE_AGE_SECONDS = 60.0


def report_alive(path: Path) -> None:
    """Touch the liveness file, and write this process's PID and start time into it unless they are already there."""
    path.touch()  # unlike a write, this needs no disk space
    pid = os.getpid()
    if _read_pid(path) != pid:
        path.write_text(f"{pid} {processes.get_start_token(pid)}")


class LivenessMonitor:
    """Watches the liveness file of one process.

    It counts checks instead of comparing times, so a clock change or a suspended machine does not look like a hang.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._modified_at = _get_modified_at(path)
        self._remaining_checks = MAX_MISSED_STARTUP_CHECKS
        self.next_check_at = time.monotonic() + INTERVAL_SECONDS

    def is_frozen(self) -> bool:
        """Return True if the process has not touched its liveness file for too many consecutive checks.

        Returns False between checks, which run at most once per INTERVAL_SECONDS.
        """
        if time.monotonic() < self.next_check_at:
            return False
        self.next_check_at = time.monotonic() + INTERVAL_SECONDS
        modified_at = _get_modified_at(self._path)
        if modified_at == self._modified_at:
            self._remaining_checks -= 1
        else:
            self._remaining_checks = MAX_MISSED_CHECKS
        self._modified_at = modified_at
        return self._remaining_checks <= 0


def check_container(liveness_file: Path, heartbeat_file: Path) -> str:
    """Run the worker container's health check. Return why it is unhealthy, or "".

    A stale `liveness_file` means that the process hangs, so it is killed. A stale `heartbeat_file` is only reported.
    """
    frozen_pid = _read_pid(liveness_file) if _is_frozen(liveness_file) else None
    if frozen_pid:
        with contextlib.suppress(ProcessLookupError):
            os.kill(frozen_pid, signal.SIGKILL)
        return "The worker was not responding and has been killed."
    if not _is_recent(heartbeat_file):
        return "The worker has not written a heartbeat to Postgres for a minute."
    return ""


def _is_frozen(liveness_file: Path) -> bool:
    """Return True if the worker has stopped touching its liveness file."""
    if _is_recent(liveness_file):
        return False
    # Check again: after a clock jump or a suspend, the file looks old until a healthy worker touches it.
    time.sleep(2 * INTERVAL_SECONDS)
    return not _is_recent(liveness_file)


def _read_pid(path: Path) -> int | None:
    """Return the PID in the file, or None if that process has exited or the PID has been reused."""
    try:
        pid_text, _, start_token = path.read_text().partition(" ")
        pid = int(pid_text)
        is_same_process = processes.get_start_token(pid) == start_token
        return pid if is_same_process else None
    except OSError, ValueError:
        return None


def _is_recent(path: Path) -> bool:
    return time.time() - _get_modified_at(path) < MAX_FILE_AGE_SECONDS


def _get_modified_at(path: Path) -> float:
    try:
        return path.stat().st_mtime
    except OSError:
        return 0.0


if __name__ == "__main__":
    sys.exit(check_container(Path(os.environ["WORKER_LIVENESS_FILE"]), Path(os.environ["WORKER_BEAT_FILE"])) or 0)
