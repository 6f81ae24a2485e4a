"""Clean up pasted playbooks: remove Markdown code fences and the Unicode spaces that wikis insert.

Line numbers are preserved, so that problems refer to the lines that the user sees.
"""

from __future__ import annotations

import re

FENCE_RE = re.compile(r"(```+|~~~+)[ \t]*[\w./+-]*[ \t]*")
UNICODE_SPACES = "\u00a0\u2000-\u200a\u202f\u205f\u3000"
UNICODE_SPACE_RE = re.compile(f"[{UNICODE_SPACES}]")
# Only structural spaces are replaced: indentation, after a list dash, around a key's colon and before a comment. Spaces
# inside values are kept.
KEY_PATTERN = r"""(?:[\w.-]+|"[^"\n]*"|'[^'\n]*')"""
INDENT_RE = re.compile(f"^(?:[ {UNICODE_SPACES}]|-[ {UNICODE_SPACES}])+", re.MULTILINE)
KEY_SEPARATOR_RE = re.compile(f"((?:^|[{{,])[ -]*{KEY_PATTERN})[{UNICODE_SPACES} ]*:[{UNICODE_SPACES} ]+", re.MULTILINE)
FLOW_SEPARATOR_RE = re.compile(f"([{{\\[,])[ ]*[{UNICODE_SPACES}][{UNICODE_SPACES} ]*")
BEFORE_COMMENT_RE = re.compile(f"[{UNICODE_SPACES}]+(?=#)")


def strip_code_fences(text: str) -> str:
    """Return the YAML inside a pasted Markdown code block, blanking the other lines to preserve line numbers.

    The text is unchanged unless it has exactly one code block, preceded only by blank lines and `#` comments.
    """
    lines = text.split("\n")
    fences = [index for index, line in enumerate(lines) if FENCE_RE.fullmatch(line)]
    if len(fences) != 2:
        return text
    opening, closing = fences
    has_content_before = any(line.strip() and not line.startswith("#") for line in lines[:opening])
    if has_content_before:
        return text
    return "\n".join(line if opening < index < closing else "" for index, line in enumerate(lines))


def normalise_spaces(text: str) -> str:
    """Replace Unicode spaces with ASCII spaces wherever YAML syntax requires them."""
    text = INDENT_RE.sub(lambda match: UNICODE_SPACE_RE.sub(" ", match[0]), text)
    text = FLOW_SEPARATOR_RE.sub(r"\1 ", text)
    text = KEY_SEPARATOR_RE.sub(r"\1: ", text)
    return BEFORE_COMMENT_RE.sub(" ", text)
