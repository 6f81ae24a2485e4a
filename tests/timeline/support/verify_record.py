"""Helpers shared by `test_audit_export.py` and related tests."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from django.core.management import call_command

from apps.accounts.models import Organisation

SCRIPT = Path(__file__).resolve().parents[3] / "bin" / "verify-audit-log"
ISOLATED_COMMAND = (sys.executable, "-I", "-S", str(SCRIPT))


def verify_record(*args: object, command: tuple[str, ...] = ISOLATED_COMMAND) -> tuple[int, str]:
    """Run the script without our packages or environment variables; return its exit code and output."""
    process = subprocess.run([*command, *map(str, args)], capture_output=True, text=True, env={}, cwd="/", timeout=60)
    return process.returncode, process.stdout + process.stderr


def export(organisation: Organisation, path: Path) -> Path:
    call_command("audit", "export", "--organisation", organisation.slug, "--output", str(path))
    return path
