"""Say whether a script that psql runs ends transactions by itself.

With `--single-transaction` a failed script is taken back whole, but not where it has a BEGIN, COMMIT or ROLLBACK of its
own: what it had committed by then stays. Source: psql's manual page, at that option.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from pathlib import Path

LONGEST_READ = 5_000_000  # characters; a longer script is not looked at, and counts as one that may
_QUOTED = re.compile(r"""--[^\n]*|/\*.*?\*/|\$(?P<tag>\w*)\$.*?\$(?P=tag)\$|'(?:[^']|'')*'|"[^"]*\"""", re.DOTALL)
_ENDS_ONE = re.compile(
    r"(?:\A|;|\n)[^\S\n]*(?:(?:begin|start\s+transaction|commit|end|abort|prepare\s+transaction)\b"
    r"|rollback\b(?!\s+(?:work\s+|transaction\s+)?to\b))"
    r"|\\(?:c|connect|i|ir|include|include_relative|gexec)\b",
    re.IGNORECASE,
)


def may_keep_a_part(line: Sequence[str], directory: str) -> bool:
    """Say whether something that the command line runs may stay although psql failed later."""
    return any(len(text) > LONGEST_READ or _ENDS_ONE.search(_QUOTED.sub(" ", text)) for text in _texts(line, directory))


def _texts(line: Sequence[str], directory: str) -> Iterator[str]:
    """Yield every word that may be SQL itself (`-c`), and every file that a word names (`-f x`, `-fx`, `--file=x`)."""
    for word in line[1:]:
        yield word
        for name in {word, word.partition("=")[2], re.sub(r"\A-\w*?f", "", word)} - {""}:
            try:
                with (Path(directory) / name).open(errors="replace") as file:
                    yield file.read(LONGEST_READ + 1)
            except OSError:
                continue  # psql, which runs as the same user, cannot read it either
