"""The repository contains no machine-specific paths, package mirror URLs or unfinished-work markers."""

from __future__ import annotations

import re

from tests.conventions.sources import iter_text_files

# Each pattern is written so that it does not match itself.
FORBIDDEN_PATTERNS = {
    "a place on one machine": r"(?<![\w./>-])/(?:wor[k]|hom[e]/\w|User[s]/\w|roo[t]/|mn[t]/|va[r]/folders)",
    "a folder beside the project": r"\.\./share[d]\b|\bshare[d]/(?:reference|seeds|look|design|contract)",
    "where packages come from": r"index-ur[l] *=|extra-inde[x]|https?://(?:registr[y]|pyp[i]|mirro[r])\b",
    "something left undone": r"\bTO[D]O\b|\bFIXM[E]\b|\bXX[X]\b|\bHAC[K]\b",
}
# Intentional matches, with the reason.
ALLOWED_MATCHES = {
    ("apps/playbooks/linter/messages.py", "something left undone"): "finds placeholders that authors forgot",
}


def test_repository_has_no_forbidden_strings() -> None:
    violations = [
        f"{name}:{text[: match.start()].count(chr(10)) + 1} {label}: {match[0]}"
        for name, text in iter_text_files()
        for label, pattern in FORBIDDEN_PATTERNS.items()
        for match in re.finditer(pattern, text)
        if (name, label) not in ALLOWED_MATCHES
    ]
    assert violations == []
