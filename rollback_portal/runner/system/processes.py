"""Runs a subprocess without a shell, in its own process group. Shared by the runner and the `command` adapter.

The whole group is killed on timeout, on cancellation, or when this process dies.
"""

from __future__ import annotations

import contextlib
import os
import selectors
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import BinaryIO, NamedTuple, Protocol

from rollback_portal.runner.system import guard
from rollback_portal.runner.system.masking import Masker
from rollback_portal.runner.system.output import OutputExcerpt

GRACE_SECONDS = 1.0  # between SIGTERM and SIGKILL
PIPE_DRAIN_SECONDS = 0.2  # how long the pipe may stay open after the process exits
READ_BYTES = 64 * 1024
# The guard is imported rather than run by its path, because a file inside a zipapp has no path of its own.
IMPORT_ROOT = str(Path(guard.__file__).absolute().parents[3])
_GUARD_CODE = f"import sys; sys.path.append(sys.argv[1]); from {guard.__name__} import main; main(sys.argv[2:])"

OutputHandler = Callable[[bytes], None]


class Progress(Protocol):
    """Receives the latest line of a command's output, and can cancel the command."""

    def report(self, line: str) -> None:
        """Report one line of output."""

    def get_stop_reason(self) -> str:
        """Return the reason why the command must stop now, or ""."""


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
    progress: Progress | None = None,
    secrets: Sequence[str] = (),
) -> ProcessResult:
    """Run a command with a timeout, keeping the start and the end of its output, with `secrets` masked.

    Raises OSError if it cannot be started.
    """
    output_filter = Masker(secrets).create_filter()
    excerpt = OutputExcerpt()

    def handle_output(chunk: bytes) -> None:
        excerpt.append(output_filter.feed(chunk))
        if progress:
            progress.report(excerpt.get_last_line())

    get_stop_reason = progress.get_stop_reason if progress else lambda: ""
    result = stream(argv, directory, environment, timeout_seconds, get_stop_reason, handle_output)
    was_killed = result.exit_code < 0
    excerpt.append(output_filter.finish(was_cut_off=was_killed))
    return replace(result, output=excerpt.as_text())


def stream(
    argv: Sequence[str],
    directory: str,
    environment: Mapping[str, str],
    timeout_seconds: float,
    get_stop_reason: Callable[[], str],
    on_stdout: OutputHandler,
    on_stderr: OutputHandler | None = None,
    *,
    stdin: BinaryIO | None = None,
    stdout: BinaryIO | None = None,
) -> ProcessResult:
    """Run a command and pass its raw output to the handlers; the result holds none of it.

    Without `on_stderr`, both streams go to `on_stdout`. The command reads `stdin` and writes `stdout` directly, if they
    are given. Raises OSError if the command cannot be started.
    """
    started_at = time.monotonic()
    # The command runs under a guard process, which kills the whole group once our end of this socket pair closes.
    parent_socket, child_socket = socket.socketpair()
    with parent_socket:
        with child_socket:
            guard_arguments = [IMPORT_ROOT, str(child_socket.fileno()), str(GRACE_SECONDS), *argv]
            process = subprocess.Popen(
                [sys.executable, "-ISc", _GUARD_CODE, *guard_arguments],  # isolated mode, without site packages
                cwd=directory,
                env=dict(environment),
                stdin=stdin or subprocess.DEVNULL,
                stdout=stdout or subprocess.PIPE,
                stderr=subprocess.PIPE if on_stderr else subprocess.STDOUT,
                start_new_session=True,
                pass_fds=(child_socket.fileno(),),
            )
        try:
            with selectors.DefaultSelector() as selector:
                if process.stdout is not None:
                    selector.register(process.stdout, selectors.EVENT_READ, on_stdout)
                if process.stderr is not None:
                    selector.register(process.stderr, selectors.EVENT_READ, on_stderr)
                timed_out, stop_reason = _supervise(process, selector, started_at + timeout_seconds, get_stop_reason)
        finally:
            _kill_group(process)
        _raise_spawn_error(parent_socket, process.returncode, argv[0])
    seconds = time.monotonic() - started_at
    return ProcessResult(process.returncode, output="", timed_out=timed_out, seconds=seconds, stop_reason=stop_reason)


def _raise_spawn_error(parent_socket: socket.socket, exit_code: int, executable: str) -> None:
    """Re-raise the OSError that prevented the guard from starting the command, if any."""
    if exit_code != guard.EXIT_CANNOT_START:
        return
    errno_bytes = parent_socket.recv(16)  # empty if the command itself exited with that code
    if errno_bytes:
        error_number = int(errno_bytes)
        raise OSError(error_number, os.strerror(error_number), executable)


class _Interruption(NamedTuple):
    timed_out: bool = False
    stop_reason: str = ""


def _supervise(
    process: subprocess.Popen[bytes],
    selector: selectors.BaseSelector,
    deadline: float,
    get_stop_reason: Callable[[], str],
) -> _Interruption:
    """Read output until the process exits, times out or is cancelled."""
    while process.poll() is None:
        if stop_reason := get_stop_reason():
            return _Interruption(stop_reason=stop_reason)
        wait_seconds = min(PIPE_DRAIN_SECONDS, deadline - time.monotonic())
        if wait_seconds <= 0:
            return _Interruption(timed_out=True)
        has_open_pipes = bool(selector.get_map())
        if has_open_pipes:
            _read_pipes(selector, wait_seconds)
        else:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(wait_seconds)

    # Read the remaining output, but only briefly, because a descendant may hold a pipe open until it is killed.
    drain_deadline = time.monotonic() + PIPE_DRAIN_SECONDS
    while selector.get_map():
        wait_seconds = max(drain_deadline - time.monotonic(), 0)
        _read_pipes(selector, wait_seconds)
        if time.monotonic() >= drain_deadline:
            break
    return _Interruption()  # no interruption: the process exited by itself


def _read_pipes(selector: selectors.BaseSelector, wait_seconds: float) -> None:
    """Pass one chunk from each readable pipe to its handler, and unregister the pipes that have ended."""
    for key, _ in selector.select(wait_seconds):
        handle_output = key.data
        chunk = os.read(key.fd, READ_BYTES)
        if chunk:
            handle_output(chunk)
        else:
            selector.unregister(key.fileobj)


def _kill_group(process: subprocess.Popen[bytes]) -> None:
    """Send SIGTERM, then SIGKILL, to the process group, including any orphaned descendants."""
    if process.poll() is None:
        _signal_group(process, signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(GRACE_SECONDS)
    _signal_group(process, signal.SIGKILL)
    process.wait()
    for pipe in filter(None, (process.stdout, process.stderr)):
        pipe.close()


def _signal_group(process: subprocess.Popen[bytes], signal_number: int) -> None:
    """Signal the process group. The process is its leader, so the group ID is its PID."""
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(process.pid, signal_number)
