"""Redact passwords, tokens and keys from an imported document so that they never reach a draft."""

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
        rf"(\bmysql\w{{0,8}}\b[^\n|;]{{0,200}}?\s-p){NOT_DUMMY_PATTERN}([^\s'\"]{{4,}}|'[^']+'|\"[^\"]+\")",
        rf"(\bredis-cli\b[^\n|;]{{0,200}}?\s-a ){NOT_DUMMY_PATTERN}([^\s\"'<>|;]{{4,}})",
        rf"((?:\s-u|--user)[ =]?[\"']?[^\s:\"'$<]+:){NOT_DUMMY_PATTERN}([^\s\"']{{3,}})",
        rf"(\b[a-z][a-z0-9+.-]{{0,12}}://[^\s/:@\"'<>$]{{0,60}}:){NOT_DUMMY_PATTERN}([^\s/@\"'<>]+)(?=@)",
        rf"(\b(?:bearer|basic)\s+){NOT_DUMMY_PATTERN}([\w+/=.~-]{{12,}})",
        r"()\b((?:AKIA|ASIA)[0-9A-Z]{16}|gh[opsur]_\w{20,}|github_pat_\w{20,}|glpat-[\w-]{16,}|xox[abprs]-[\w-]{10,}|[sr]k_(?:live|test)_\w{10,}"
        r"|sk-[\w-]{20,}|AIza[\w-]{30,}|eyJ[\w-]{10,}\.[\w-]{10,}\.[\w-]*|npm_\w{30,}|dop_v1_\w{30,})",
        r"(hooks\.slack\.com/services/)([\w/]{16,})",
    )
)
PRIVATE_KEY_START_RE = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----")
PRIVATE_KEY_END_RE = re.compile(r"-----END [A-Z ]*PRIVATE KEY-----")


def redact_secrets(lines: Sequence[str]) -> tuple[list[str], frozenset[int]]:
    """Return the lines with secrets replaced by `REDACTED`, and the numbers of the changed lines."""
    secret_lines: set[int] = set()
    redacted_lines: list[str] = []
    in_private_key = False
    for line_number, line in enumerate(lines, start=1):
        in_private_key = in_private_key or bool(PRIVATE_KEY_START_RE.search(line))
        redacted = REDACTED if in_private_key else line
        if not in_private_key and len(line) < 5_000:
            for pattern in SECRET_PATTERNS:
                redacted = pattern.sub(rf"\1{REDACTED}", redacted)
        in_private_key = in_private_key and not PRIVATE_KEY_END_RE.search(line)
        if redacted != line:
            secret_lines.add(line_number)
        redacted_lines.append(redacted)
    return redacted_lines, frozenset(secret_lines)
