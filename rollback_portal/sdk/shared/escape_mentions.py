"""Escape user text so that it triggers nothing in a code host's commits, issues and pull requests.

Unescaped, “Checkout broken, fixes #482 did not help” would close the issue, “@org/team” would notify a team, “[skip
ci]” would skip the checks, and a line “/close” would run a GitLab quick action. Inserting a zero-width word joiner
breaks these patterns without changing how the text looks.
"""

from __future__ import annotations

import re

WORD_JOINER = "\u2060"
CODE_HOST_TRIGGER_RE = re.compile(
    r"#(?=\d)|(?<!\w)@(?=\w)|\bGH-(?=\d)|\[(?=(?:skip|ci|no|actions) )"
    r"|\b(?:clos|fix|resolv)(?=(?:e|es|ed|ing)?:?\s{1,9}https?://)|^[ \t]*/(?=[a-z])",
    re.IGNORECASE | re.MULTILINE,
)


def escape_code_host_text(text: str) -> str:
    """Neutralise mentions, issue references, closing keywords, quick actions and CI skip directives."""
    return CODE_HOST_TRIGGER_RE.sub(lambda match: match[0] + WORD_JOINER, text)
