"""Reads the enrolment token. It is never an argument, because other users can see those."""

from __future__ import annotations

import getpass
import os
import sys
from pathlib import Path

from rollback_portal.runner.targets.base import ConfigurationError

#: RUNNER_ENROLMENT_TOKEN [cli]: The single-use token with which a runner enrols.
TOKEN_VARIABLE = "RUNNER_ENROLMENT_TOKEN"  # noqa: S105 (the variable's name)


def read_token(token_file: Path | None) -> str:
    if token_file:
        return token_file.read_text(encoding="utf-8-sig", errors="replace").strip()
    return os.environ.get(TOKEN_VARIABLE, "").strip()


def prompt_for_token() -> str:
    try:
        token = getpass.getpass("Enrolment token: ") if sys.stdin.isatty() else sys.stdin.readline()
    except EOFError:
        token = ""
    if not token.strip():
        raise ConfigurationError(f"Give the enrolment token with --token-file, {TOKEN_VARIABLE} or on standard input.")
    return token.strip()
