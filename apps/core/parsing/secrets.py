"""Recognise and redact passwords, tokens and keys in free text."""

from __future__ import annotations

import re
from collections.abc import Sequence

REDACTED = "<secret redacted>"
SECRET_NAME_PATTERN = (
    r"pass(?:word|wd|phrase|wort)?|pwd|kennwort|mot[_ -]de[_ -]passe|contraseña|senha|secret(?:[_-]?(?:key"  # noqa: S105
    r"|access[_-]?key))?"
    r"|(?:api|access|auth|client|private|admin|bearer|refresh|deploy|bot|service)[_-]?(?:key|token|secret)|token"
    r"|credentials?|pgpassword"
)
# Negative lookahead for values that are not secrets: variables, fill-in blanks and dummy words.
NOT_DUMMY_PATTERN = (
    r"(?![\"']?(?:[$<{\[%(*•]|x{3,}|your\b|my\b|the\b|changeme\b|example\b|null\b|none\b|true\b|false\b|redacted"
    r"|secret left))"
)
SECRET_PATTERNS = tuple(
    re.compile(pattern, re.IGNORECASE)
    for pattern in (
        # name = value, name: "value", --name value. An ordinary word is not treated as a secret.
        rf"((?<![\w-])[\w-]{{0,40}}?(?:{SECRET_NAME_PATTERN})[\"']?\s*(?::=|=>|[:=])\s*){NOT_DUMMY_PATTERN}([\"'][^\"'\s]{{4,}}[\"']"
        r"|(?=[^\s,;]{0,80}[\d!@#%^&*+/=_.~-])[^\s,;\"'<>]{6,200})",
        rf"((?:^|\s)--?(?:[\w-]{{0,30}}-)?(?:{SECRET_NAME_PATTERN})[ =]){NOT_DUMMY_PATTERN}([\"'][^\"'\s]{{4,}}[\"']"
        r"|[^\s\"'<>|;&-][^\s\"'<>|;&]{3,})",
        # In a shell assignment, a word or a quoted phrase is a password too. An upper-case value is a placeholder.
        rf"((?-i:PASSWORD|PASSWD|_PASS|_PWD)=){NOT_DUMMY_PATTERN}(?!(?-i:[\"']?[A-Z_]+\b))"
        r"('[^'\s][^']{3,200}'|\"[^\"\s][^\"]{3,200}\"|[^\s,;\"'<>`]{4,200})",
        rf"(\bmysql\w{{0,8}}\b[^\n|;]{{0,200}}?\s-p){NOT_DUMMY_PATTERN}([^\s'\"]{{4,}}|'[^']+'|\"[^\"]+\")",
        rf"(\bredis-cli\b[^\n|;]{{0,200}}?\s-a ){NOT_DUMMY_PATTERN}([^\s\"'<>|;]{{4,}})",
        rf"((?:\s-u|--user)[ =]?[\"']?[^\s:\"'$<]{{1,200}}:){NOT_DUMMY_PATTERN}([^\s\"']{{3,}})",
        rf"(\b[a-z][a-z0-9+.-]{{0,12}}://[^\s/:@\"'<>$]{{0,60}}:){NOT_DUMMY_PATTERN}([^\s/@\"'<>]+)(?=@)",
        # Basic credentials are Base64, so the word in “basic troubleshooting” is not one.
        rf"(\b(?:bearer\s+|basic\s+(?!(?-i:[A-Z]?[a-z]+)(?![\w+/=])))){NOT_DUMMY_PATTERN}([\w+/=.~-]{{12,}})",
        r"()\b((?:AKIA|ASIA)[0-9A-Z]{16}|gh[opsur]_\w{20,}|github_pat_\w{20,}|glpat-[\w-]{16,}|xox[abprs]-[\w-]{10,}|[sr]k_(?:live|test)_\w{10,}"
        r"|sk-[\w-]{20,}|AIza[\w-]{30,}|eyJ[\w-]{10,2000}\.[\w-]{10,}\.[\w-]*"
        r"|npm_\w{30,}|dop_v1_\w{30,})",
        r"(hooks\.slack\.com/services/)([\w/]{16,})",
    )
)
PRIVATE_KEY_START_RE = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----")
PRIVATE_KEY_END_RE = re.compile(r"-----END [A-Z ]*PRIVATE KEY-----")
KEY_MATERIAL_RE = re.compile(r"[A-Za-z0-9+/]{40}|[A-Za-z0-9+/]{2}=\W*$|^\W*(?:Proc-Type|DEK-Info):")


def redact_secrets(lines: Sequence[str]) -> tuple[str, ...]:
    key_indexes = _find_private_keys(lines)
    return tuple(REDACTED if index in key_indexes else _redact_line(line) for index, line in enumerate(lines))


def _redact_line(line: str) -> str:
    for pattern in SECRET_PATTERNS:
        line = pattern.sub(rf"\1{REDACTED}", line)
    return line


def _find_private_keys(lines: Sequence[str]) -> set[int]:
    """Return the indexes of the lines that belong to a private key.

    After a header that is never closed, only lines that look like key material count. The text may merely quote the
    header, and the rest of the document must not be lost.
    """
    key_indexes: set[int] = set()
    start = None  # the header line of the key that is currently open
    for index, line in enumerate(lines):
        if start is None and PRIVATE_KEY_START_RE.search(line):
            start = index
        if start is not None and PRIVATE_KEY_END_RE.search(line):
            key_indexes.update(range(start, index + 1))
            start = None
    if start is not None:
        key_indexes.add(start)
        key_indexes.update(index for index in range(start, len(lines)) if KEY_MATERIAL_RE.search(lines[index]))
    return key_indexes
