"""Runs a subprocess without a shell, in its own process group.

The whole group is killed on timeout, on cancellation, or when this process dies.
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
from rollback_portal.sdk.contract import CallProgress

HEAD_BYTES, TAIL_BYTES, LAST_LINE_BYTES = 8 * 1024, 24 * 1024, 2 * 1024
GRACE_SECONDS = 1.0  # between SIGTERM and SIGKILL
PIPE_DRAIN_SECONDS = 0.2  # how long the pipe may stay open after the process exits
_ANSI_ESCAPE_RE = re.compile(r"\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(?:\x07|\x1b\\)?|.)")


@dataclass(frozen=True)
class ProcessResult:
    """The result of a process. A negative `exit_code` is the signal that killed it.

    `stop_reason` is set if it was cancelled before its timeout.
    """

    exit_code: int
    output: str
    timed_out: bool
    seconds: float
    stop_reason: str = ""


def run(
    argv: Sequence[str],
    directory: str,
    environment: Mapping[str, str],
    timeout_seconds: float,
    progress: CallProgress | None = None,
) -> ProcessResult:
    """Run a command with a timeout, keeping the start and the end of its output.

    `progress` receives the latest output line and can cancel the command. Raises OSError if it cannot be started.
    """
    started_at = time.monotonic()
    parent_socket, child_socket = socket.socketpair()
    with parent_socket:
        with child_socket:
            guard_argv = [sys.executable, "-IS", guard.__file__, str(child_socket.fileno()), str(GRACE_SECONDS), *argv]
            process = subprocess.Popen(
                guard_argv,
                cwd=directory,
                env=dict(environment),
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                start_new_session=True,
                pass_fds=(child_socket.fileno(),),
            )
        buffer = _OutputBuffer()
        try:
            timed_out, stop_reason = _read_output(
                process, buffer, started_at + timeout_seconds, progress or CallProgress()
            )
        finally:
            _kill_group(process)
        _raise_spawn_error(parent_socket, process.returncode, argv[0])
    return ProcessResult(process.returncode, buffer.as_text(), timed_out, time.monotonic() - started_at, stop_reason)


def _raise_spawn_error(parent_socket: socket.socket, exit_code: int, executable: str) -> None:
    """Re-raise the OSError that prevented the guard from starting the command, if any."""
    if exit_code == guard.EXIT_CANNOT_START and (errno_bytes := parent_socket.recv(16)):
        raise OSError(int(errno_bytes), os.strerror(int(errno_bytes)), executable)


class _OutputBuffer:
    """A bounded buffer that keeps the first and last bytes of the output."""

    def __init__(self) -> None:
        self.head, self.tail, self.dropped_bytes = bytearray(), bytearray(), 0

    def append(self, chunk: bytes) -> None:
        head_room = HEAD_BYTES - len(self.head)
        self.head += chunk[:head_room]
        self.tail += chunk[head_room:] if head_room > 0 else chunk
        if excess := max(len(self.tail) - TAIL_BYTES, 0):
            self.dropped_bytes += excess
            del self.tail[:excess]

    def as_text(self) -> str:
        gap_marker = f"\n… {self.dropped_bytes} bytes …\n".encode() if self.dropped_bytes else b""
        return _strip_control_characters(self.head + gap_marker + self.tail)

    def get_last_line(self) -> str:
        """Return the last complete line so far, or an empty string."""
        lines = _strip_control_characters((self.tail or self.head)[-LAST_LINE_BYTES:].rpartition(b"\n")[0]).splitlines()
        return lines[-1] if lines else ""


def _strip_control_characters(raw: bytes | bytearray) -> str:
    """Decode output and remove ANSI escapes and other control characters."""
    text = _ANSI_ESCAPE_RE.sub("", raw.decode(errors="replace"))
    return "".join(char if char.isprintable() or char == "\n" else " " for char in text).strip()


def _read_output(
    process: subprocess.Popen[bytes], buffer: _OutputBuffer, deadline: float, progress: CallProgress
) -> tuple[bool, str]:
    """Read output until the process exits, times out or is cancelled. Return (timed_out, stop_reason)."""
    assert process.stdout is not None
    with selectors.DefaultSelector() as selector:
        selector.register(process.stdout, selectors.EVENT_READ)
        exited_at: float | None = None
        while time.monotonic() < deadline:
            if stop_reason := progress.get_stop_reason():
                return False, stop_reason
            if selector.select(timeout=min(PIPE_DRAIN_SECONDS, max(deadline - time.monotonic(), 0))):
                chunk = os.read(process.stdout.fileno(), 65536)
                if not chunk:
                    return _wait_timed_out(process, deadline), ""
                buffer.append(chunk)
                progress.report(buffer.get_last_line())
            if process.poll() is not None:
                exited_at = exited_at or time.monotonic()
                if time.monotonic() - exited_at > PIPE_DRAIN_SECONDS:
                    return False, ""  # a descendant still holds the pipe; the group is killed next
    return process.poll() is None, ""


def _wait_timed_out(process: subprocess.Popen[bytes], deadline: float) -> bool:
    """Wait for the process to exit. Return True if the deadline passes first."""
    try:
        process.wait(max(deadline - time.monotonic(), 0))
    except subprocess.TimeoutExpired:
        return True
    return False


def _kill_group(process: subprocess.Popen[Any]) -> None:
    """Send SIGTERM, then SIGKILL, to the process group, including any orphaned descendants."""
    if process.poll() is None:
        _signal_group(process, signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(GRACE_SECONDS)
    _signal_group(process, signal.SIGKILL)
    process.wait()
    if process.stdout is not None:
        process.stdout.close()


def _signal_group(process: subprocess.Popen[Any], signal_number: int) -> None:
    """Signal the process group. The process is its leader, so the group ID is its PID."""
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(process.pid, signal_number)
