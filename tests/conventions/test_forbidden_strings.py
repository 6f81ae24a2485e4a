"""The repository contains no machine-specific paths or package mirror URLs."""

from __future__ import annotations

import re

from tests.conventions.sources import iter_text_files

# Each pattern is written so that it does not match itself.
FORBIDDEN_PATTERNS = {
    "machine-specific path": r"(?<![\w./>-])/(?:hom[e]/\w|User[s]/\w|roo[t]/|mn[t]/|va[r]/folders)",
    "package index URL": r"index-ur[l] *=|extra-inde[x]|https?://(?:registr[y]|pyp[i]|mirro[r])\b",
}


def test_repository_has_no_forbidden_strings() -> None:
    texts = dict(iter_text_files())
    # Guard against the scan skipping the project's files.
    assert {"README.md", "pyproject.toml", "rollback_portal/sdk/contract.py"} <= set(texts)
    violations = [
        f"{name}:{text[: match.start()].count(chr(10)) + 1} {label}: {match[0]}"
        for name, text in texts.items()
        for label, pattern in FORBIDDEN_PATTERNS.items()
        for match in re.finditer(pattern, text)
    ]
    assert violations == []
