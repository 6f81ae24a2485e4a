"""Finds the paths that a Compose file names. Compose does not list them, and the runner has no YAML parser."""

from __future__ import annotations

import re
from collections.abc import Iterator

FILE_KEY_PATTERN = re.compile(r"""(?<![\w.-])(["'])?(?P<key>include|extends|env_file|label_file)(?(1)\1\s*:|\s*:\s)""")
TOKEN_PATTERN = re.compile(
    r"""
      (?P<ignored>\#.*|[!&][\w!-]+)  # a comment, tag or anchor
    | (?P<key>"\w+"\s*:|'\w+'\s*:|\w+[ ]*:(?=\s))
    | (?P<punctuation>[\[\]{},]|-(?=\s))
    | (?P<quoted>"[^"]*"|'[^']*')
    | (?P<plain>[^\s\[\]{},]+(?:[ ]+[^\s\[\]{},\#][^\s\[\]{},]*)*)
    """,
    re.VERBOSE,
)
LITERAL_PATH_PATTERN = re.compile(r"(?!github\.com/)[\w ./+-]+")  # Compose reads that prefix as a Git URL
NON_PATH_KEYS = ("extends", "service", "required", "format")


class UnknownInputsError(Exception):
    """It cannot be determined what Compose reads for a project."""


def list_referenced_paths(text: str) -> set[str]:
    """Return the paths in `include`, `extends`, `env_file` and `label_file`, and possibly a few other strings.

    Raises UnknownInputsError for a value that is not a literal path, such as a variable, an alias or a URL.
    """
    if "\0" in text:  # UTF-16
        raise UnknownInputsError
    text = "\n".join(line for line in text.removeprefix("\ufeff").splitlines() if not line.lstrip().startswith("#"))
    paths = {path for key in FILE_KEY_PATTERN.finditer(text) for path in _read_paths(key)}
    if not all(map(LITERAL_PATH_PATTERN.fullmatch, paths)):
        raise UnknownInputsError
    return paths


def _read_paths(key: re.Match[str]) -> Iterator[str]:
    """Yield the scalars in a key's value, which may be in block or flow style."""
    depth = 0
    previous = key
    for token in TOKEN_PATTERN.finditer(key.string, key.end()):
        if token.lastgroup == "ignored":
            continue
        if depth == 0 and previous is not key:
            indent = _get_column(token) - _get_column(key)
            if indent < 0 or (indent == 0 and token[0] != "-"):
                return
            if previous.lastgroup == "plain" and token[0] in ("[", "]", "{", "}", ","):  # it may be part of the name
                raise UnknownInputsError
            if token[0] in ("]", "}", ","):
                return
        if token[0] in ("[", "{"):
            depth += 1
        elif token[0] in ("]", "}"):
            depth -= 1
        elif token.lastgroup in ("plain", "quoted"):
            if previous.lastgroup in ("plain", "quoted"):  # a folded line or an escaped quote
                raise UnknownInputsError
            if "*" in token[0]:  # an alias, which can stand for a mapping with a path
                raise UnknownInputsError
            if (previous["key"] or "").strip("\"': ") not in NON_PATH_KEYS:
                yield token[0][1:-1] if token.lastgroup == "quoted" else token[0]
        previous = token


def _get_column(match: re.Match[str]) -> int:
    return match.start() - match.string.rfind("\n", 0, match.start())
