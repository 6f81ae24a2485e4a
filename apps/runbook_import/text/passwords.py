"""Redact passwords, tokens and keys from an imported document before it is stored."""

from __future__ import annotations

import re
from collections.abc import Sequence

from apps.core.parsing.secrets import REDACTED, redact_secrets
from apps.runbook_import.text.source import decode_source

LINE_BREAK_RE = re.compile(r"(\r\n|\r|\n)")


def redact_document(data: bytes) -> bytes:
    """Return the document without its secrets. Every line keeps its number.

    A document without secrets is returned byte for byte.
    """
    lines = decode_source(data).lines
    redacted_lines = redact_secrets(lines)
    if redacted_lines == lines:
        return data
    # `lines` are normalised, so patch the original text to keep its other lines and its line endings as they are.
    parts = LINE_BREAK_RE.split(data.decode("utf-8-sig"))  # [line, line break, line, line break, ...]
    for line_index, redacted_line in enumerate(redacted_lines):
        if redacted_line != lines[line_index]:
            part_index = 2 * line_index
            parts[part_index] = redacted_line
    return "".join(parts).encode()


def find_redacted_lines(lines: Sequence[str]) -> frozenset[int]:
    """Return the numbers of the lines from which a secret was removed."""
    return frozenset(line_number for line_number, line in enumerate(lines, start=1) if REDACTED in line)
