"""Helpers shared by `test_portal_command.py` and related tests."""

import subprocess

from rollback_portal.instance.data_dir import ROOT


def run_portal(env: dict[str, str], *arguments: str) -> "subprocess.CompletedProcess[str]":
    """Run bin/portal with these arguments and capture its output."""
    return subprocess.run([ROOT / "bin" / "portal", *arguments], env=env, capture_output=True, text=True)
