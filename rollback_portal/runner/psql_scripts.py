"""Detects psql scripts that manage their own transactions.

`--single-transaction` rolls a failed script back completely, unless the script contains BEGIN, COMMIT or ROLLBACK: then
whatever it has committed remains. Source: that option in the psql manual.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from pathlib import Path

MAX_SCRIPT_LENGTH = 5_000_000  # characters; a longer script is assumed to commit partially
_QUOTED_OR_COMMENT_RE = re.compile(
    r"""--[^\r\n]*|/\*.*?\*/|\$(?P<tag>\w*)\$.*?\$(?P=tag)\$|'(?:[^']|'')*'|"[^"]*\"""", re.DOTALL
)
_TRANSACTION_CONTROL_RE = re.compile(
    r"(?:\A|;|\n)[^\S\n]*(?:(?:begin|start\s+transaction|commit|end|abort|prepare\s+transaction)\b"
    r"|rollback\b(?!\s+(?:work\s+|transaction\s+)?to\b))"
    r"|\\(?:c|connect|i|ir|include|include_relative|gexec)\b",
    re.IGNORECASE,
)


def may_commit_partially(argv: Sequence[str], directory: str) -> bool:
    """Return True if some changes may remain even though psql fails later."""
    return any(
        len(sql) > MAX_SCRIPT_LENGTH or _TRANSACTION_CONTROL_RE.search(_QUOTED_OR_COMMENT_RE.sub(" ", sql))
        for sql in _iter_sql_sources(argv, directory)
    )


def _iter_sql_sources(argv: Sequence[str], directory: str) -> Iterator[str]:
    """Yield each argument, since it may be SQL (`-c`), and each file it names (`-f x`, `-fx`, `--file=x`)."""
    for arg in argv[1:]:
        yield arg
        for file_name in {arg, arg.partition("=")[2], re.sub(r"\A-\w*?f", "", arg)} - {""}:
            try:
                with (Path(directory) / file_name).open(errors="replace") as file:
                    yield file.read(MAX_SCRIPT_LENGTH + 1)
            except OSError:
                continue  # psql runs as the same user and cannot read it either
