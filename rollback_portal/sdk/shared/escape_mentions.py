"""Keeps words of people from doing anything at a host of code, where they stand in commits, issues and merges.

“Checkout broken, fixes #482 did not help” would close the issue, “@org/team” would call a team, and “[skip ci]” would
keep the checks of a merge from running; a line “/close” is an order at GitLab. A joiner without width parts what is
looked for; people read the same.
"""

from __future__ import annotations

import re

JOINER = "\u2060"
MEANT = re.compile(
    r"#(?=\d)|(?<!\w)@(?=\w)|\bGH-(?=\d)|\[(?=(?:skip|ci|no|actions) )"
    r"|\b(?:clos|fix|resolv)(?=(?:e|es|ed|ing)?:?\s{1,9}https?://)|^[ \t]*/(?=[a-z])",
    re.IGNORECASE | re.MULTILINE,
)


def quiet(text: str) -> str:
    """Return the text so that it closes no issue, calls nobody, gives no order and skips no check."""
    return MEANT.sub(lambda found: found[0] + JOINER, text)
