"""Installs and builds the sample applications that need Node.js."""

from __future__ import annotations

import hashlib
import os
import shlex
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

from tests.simulators.vercel_command_line import ROOT, find_node, lock_directory

# Not `npm ci`: it asks for the native builds of every platform, which not every registry carries.
INSTALL_COMMAND = ("npm", "install", "--ignore-scripts", "--no-audit", "--no-fund", "--no-save")
STEP_TIMEOUT_SECONDS = 600


def ensure_project_built(name: str, source: Path, build_command: Sequence[str]) -> Path:
    """Return a built copy of the project, creating it on first use and after a source file or the command changes."""
    files = sorted(path for path in source.rglob("*") if path.is_file())
    digest = hashlib.sha256(b"".join(bytes(path.relative_to(source)) + path.read_bytes() for path in files))
    digest.update(shlex.join(build_command).encode())
    directory = ROOT / ".data-test" / f"{name}-{digest.hexdigest()[:12]}"
    with lock_directory(directory):
        if not (directory / "complete").exists():
            shutil.copytree(source, directory, dirs_exist_ok=True)
            for command in (INSTALL_COMMAND, build_command):
                subprocess.run(build_node_command(*command), cwd=directory, check=True, timeout=STEP_TIMEOUT_SECONDS)
            (directory / "complete").touch()
    return directory


def build_node_command(*command: str) -> list[str]:
    """Return the command with Node.js on its PATH. It may start with `NAME=value` variables."""
    return ["env", f"PATH={find_node()}{os.pathsep}{os.environ['PATH']}", "NEXT_TELEMETRY_DISABLED=1", *command]
