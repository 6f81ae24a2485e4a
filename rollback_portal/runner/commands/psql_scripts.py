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
    for sql in _iter_sql_sources(argv, directory):
        if len(sql) > MAX_SCRIPT_LENGTH:
            return True  # too long to check, so assume the worst
        without_literals_and_comments = _QUOTED_OR_COMMENT_RE.sub(" ", sql)
        if _TRANSACTION_CONTROL_RE.search(without_literals_and_comments):
            return True
    return False


def _iter_sql_sources(argv: Sequence[str], directory: str) -> Iterator[str]:
    """Yield every text that psql might run as SQL, given its command line.

    Options are not parsed. Each argument is tried both as SQL (`-c`) and as a file name (`-f x`, `-fx`, `--file=x`).
    """
    for arg in argv[1:]:
        yield arg
        yield re.sub(r"\A(--[\w-]+=|-\w*?c)", "", arg)  # strips the option from `--command=SQL`, `-cSQL` or `-1cSQL`
        yield from _iter_file_contents(arg, directory)


def _iter_file_contents(arg: str, directory: str) -> Iterator[str]:
    """Yield the content of each readable file that a psql argument might name."""
    _, _, long_option_value = arg.partition("=")  # `--file=FILE`
    short_option_value = re.sub(r"\A-\w*?f", "", arg)  # `-fFILE` or `-1fFILE`
    possible_file_names = {name for name in (arg, long_option_value, short_option_value) if name}
    for file_name in possible_file_names:
        try:
            with (Path(directory) / file_name).open(errors="replace") as file:
                yield file.read(MAX_SCRIPT_LENGTH + 1)  # the extra character reveals an oversized script
        except OSError:
            continue  # not a file, or one that psql, running as the same user, cannot read either
