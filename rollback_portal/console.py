"""Sets up standard output for the portal's commands, the runner and the CLI, whatever the locale."""

from __future__ import annotations

import io
import sys


def replace_unencodable_output() -> None:
    """Print "?" for a character that the terminal's encoding lacks, instead of raising UnicodeEncodeError."""
    if isinstance(sys.stdout, io.TextIOWrapper):  # stderr already escapes such characters
        sys.stdout.reconfigure(errors="replace")


def use_utf8_output() -> None:
    """Print a document that a program reads, such as JSON, without losing characters."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(encoding="utf-8", errors=sys.stdout.errors)
