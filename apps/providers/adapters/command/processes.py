"""Run one process without a shell, in a group of its own, and end the whole group when its time is over, when somebody
wants its end, or when this process itself is gone.
"""

from __future__ import annotations

import contextlib
import os
import re
import selectors
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from apps.providers.adapters.command import guard
from rollback_portal.sdk.contract import Course

HEAD_BYTES, TAIL_BYTES, NEWEST_BYTES = 8 * 1024, 24 * 1024, 2 * 1024
GRACE_SECONDS = 1.0  # between asking a group to end and ending it
LEFT_BEHIND_SECONDS = 0.2  # how long a pipe may stay open after the process itself has ended
_ESCAPES = re.compile(r"\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(?:\x07|\x1b\\)?|.)")


@dataclass(frozen=True)
class Ended:
    """How a process ended: its exit code (negative: the signal), what it wrote, and whether the time was over.

    `because` says why it was ended before that.
    """

    code: int
    output: str
    late: bool
    seconds: float
    because: str = ""


def run(
    line: Sequence[str], directory: str, variables: Mapping[str, str], seconds: float, course: Course | None = None
) -> Ended:
    """Run a command line for at most so many seconds, and keep the beginning and the end of what it writes.

    `course` hears its newest line and may end it. Raises OSError where the process could not be started.
    """
    began = time.monotonic()
    ours, theirs = socket.socketpair()
    with ours:
        with theirs:
            guarded = [sys.executable, "-IS", guard.__file__, str(theirs.fileno()), str(GRACE_SECONDS), *line]
            process = subprocess.Popen(
                guarded, cwd=directory, env=dict(variables), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT, start_new_session=True, pass_fds=(theirs.fileno(),),
            )  # fmt: skip
        kept = _Kept()
        try:
            late, because = _listen(process, kept, began + seconds, course or Course())
        finally:
            _end(process)
        _raise_what_kept_it(ours, process.returncode, line[0])
    return Ended(process.returncode, kept.text(), late, time.monotonic() - began, because)


def _raise_what_kept_it(ours: socket.socket, code: int, program: str) -> None:
    """Raise the OSError for which the guard could not start the program."""
    if code == guard.CANNOT_START and (number := ours.recv(16)):
        raise OSError(int(number), os.strerror(int(number)), program)


class _Kept:
    """The first and the last bytes of an output of any length."""

    def __init__(self) -> None:
        self.head, self.tail, self.cut = bytearray(), bytearray(), 0

    def add(self, data: bytes) -> None:
        """Take another piece."""
        room = HEAD_BYTES - len(self.head)
        self.head += data[:room]
        self.tail += data[room:] if room > 0 else data
        if over := max(len(self.tail) - TAIL_BYTES, 0):
            self.cut += over
            del self.tail[:over]

    def text(self) -> str:
        """Return it as plain text."""
        middle = f"\n… {self.cut} bytes …\n".encode() if self.cut else b""
        return _plain(self.head + middle + self.tail)

    def newest(self) -> str:
        """Return the last whole line so far, or an empty text."""
        lines = _plain((self.tail or self.head)[-NEWEST_BYTES:].rpartition(b"\n")[0]).splitlines()
        return lines[-1] if lines else ""


def _plain(data: bytes | bytearray) -> str:
    """Return text without colours and other control characters."""
    text = _ESCAPES.sub("", data.decode(errors="replace"))
    return "".join(sign if sign.isprintable() or sign == "\n" else " " for sign in text).strip()


def _listen(process: subprocess.Popen[bytes], kept: _Kept, until: float, course: Course) -> tuple[bool, str]:
    """Read until the process has ended, its time is over or its end is wanted; says whether it was late, or why."""
    assert process.stdout is not None
    with selectors.DefaultSelector() as selector:
        selector.register(process.stdout, selectors.EVENT_READ)
        ended_at: float | None = None
        while time.monotonic() < until:
            if because := course.why_end():
                return False, because
            if selector.select(timeout=min(LEFT_BEHIND_SECONDS, max(until - time.monotonic(), 0))):
                data = os.read(process.stdout.fileno(), 65536)
                if not data:
                    return _waits(process, until), ""
                kept.add(data)
                course.tell(kept.newest())
            if process.poll() is not None:
                ended_at = ended_at or time.monotonic()
                if time.monotonic() - ended_at > LEFT_BEHIND_SECONDS:
                    return False, ""  # something it started still holds the pipe; the group is ended next
    return process.poll() is None, ""


def _waits(process: subprocess.Popen[bytes], until: float) -> bool:
    try:
        process.wait(max(until - time.monotonic(), 0))
    except subprocess.TimeoutExpired:
        return True
    return False


def _end(process: subprocess.Popen[Any]) -> None:
    """End the group: first asked, then not; also what the process left behind."""
    if process.poll() is None:
        _signal(process, signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(GRACE_SECONDS)
    _signal(process, signal.SIGKILL)
    process.wait()
    if process.stdout is not None:
        process.stdout.close()


def _signal(process: subprocess.Popen[Any], number: int) -> None:
    """Send a signal to the group, whose number is the process's own as it leads it."""
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(process.pid, number)
