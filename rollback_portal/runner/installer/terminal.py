"""The terminal on which the installer asks its questions."""

from __future__ import annotations

import sys
from typing import TextIO


def open_terminal() -> TextIO | None:
    """Return the terminal to read from, if there is one. Standard input is usually a pipe with the token."""
    try:
        return open("/dev/tty") if sys.stdout.isatty() else None
    except OSError:
        return None
