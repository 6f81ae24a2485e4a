"""Log files of the child processes: one each, rotated by size."""

import os
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

MAX_LOG_BYTES = 5_000_000
TAIL_LINES = 15


class LogFile:
    """One child's log file."""

    def __init__(self, folder: Path, name: str) -> None:
        self.path = folder / f"{name}.log"
        self._start_offset = 0

    @contextmanager
    def open(self) -> Iterator[int]:
        """Rotate if needed, write a start marker and yield a file descriptor for appending."""
        if self.path.exists() and self.path.stat().st_size > MAX_LOG_BYTES:
            self.path.replace(self.path.with_suffix(".log.1"))
        fd = os.open(self.path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        try:
            start_marker = time.strftime("--- started %Y-%m-%dT%H:%M:%SZ ---\n", time.gmtime())
            os.write(fd, start_marker.encode())
            self._start_offset = os.fstat(fd).st_size
            yield fd
        finally:
            os.close(fd)

    def rotate(self) -> None:
        """Rotate an oversized log by copy and truncate, while its process keeps writing. Raises OSError."""
        if self.path.stat().st_size > MAX_LOG_BYTES:
            shutil.copy(self.path, self.path.with_suffix(".log.1"))
            os.truncate(self.path, 0)  # a line written in between is lost
            self._start_offset = 0

    def tail(self) -> str:
        """Return the last lines since the latest start."""
        return "\n".join(f"  {line}" for line in self._read_lines()[-TAIL_LINES:]) or "  (no output)"

    def get_command_error(self) -> str:
        """Return the message if the log ends with a CommandError, otherwise an empty string."""
        lines = self._read_lines()
        if lines and lines[-1].startswith("CommandError: "):
            return lines[-1].removeprefix("CommandError: ")
        return ""

    def _read_lines(self) -> list[str]:
        with self.path.open("rb") as file:
            file.seek(self._start_offset)
            return file.read().decode(errors="replace").splitlines()
