"""Runs external commands quietly, and reports their output only if they fail."""

from __future__ import annotations

import shlex
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from rollback_portal.instance.terminal import LauncherError

MAX_REPORTED_LINES = 40


def run(command: Sequence[str | Path], *, env: Mapping[str, str] | None = None, stdin: str = "") -> str:
    """Run a command and return its stdout. Raises LauncherError with the end of its output if it fails."""
    process = subprocess.run(command, env=env, input=stdin, capture_output=True, text=True)
    if process.returncode:
        output = f"{_get_tail(process.stdout)}\n{_get_tail(process.stderr)}".strip()
        raise LauncherError(f"`{shlex.join(map(str, command))}` exited with {process.returncode}:\n{output}")
    return process.stdout


def require_binaries(*names: str) -> None:
    """Raise LauncherError if any of the executables is not on PATH."""
    if missing_names := [name for name in names if not shutil.which(name)]:
        raise LauncherError(
            f"not installed: {', '.join(missing_names)}. See “Test the image” in docs/architecture/testing.md."
        )


def read_tail(path: Path) -> str:
    """Return the last lines of a log file."""
    return _get_tail(path.read_text(errors="replace"))


def _get_tail(text: str) -> str:
    return "\n".join(text.splitlines()[-MAX_REPORTED_LINES:])
