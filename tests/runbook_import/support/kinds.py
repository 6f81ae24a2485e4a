"""Helpers shared by `documents/test_golden_imports.py` and related tests."""

from __future__ import annotations

import re
from pathlib import Path

CASES_FILE = Path(__file__).parents[1] / "kinds.txt"
CASE_RE = re.compile(r"^=== ([^\n]+)\n(.*?)^--- right\n(.*?)(?=^=== |\Z)", re.MULTILINE | re.DOTALL)


def load_cases() -> dict[str, tuple[str, str]]:
    """Map each case name to its document and expected output."""
    return {
        match[1]: (match[2], match[3].strip()) for match in CASE_RE.finditer(CASES_FILE.read_text(encoding="utf-8"))
    }
