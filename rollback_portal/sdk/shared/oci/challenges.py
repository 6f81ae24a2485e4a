"""Parses the `WWW-Authenticate` header (RFC 9110, section 11.6.1)."""

from __future__ import annotations

import re
from dataclasses import dataclass, field

# A scheme, or a parameter with a quoted or bare value.
ELEMENT_RE = re.compile(
    r"(?P<name>[A-Za-z0-9!#$%&'*+.^_`|~-]+)"
    r'(?P<assignment>[ \t]*=[ \t]*(?:"(?P<quoted>(?:[^"\\]|\\.)*)"?|(?P<bare>[^\s,]*)))?'
)
ESCAPE_RE = re.compile(r"\\(.)")


@dataclass(frozen=True)
class Challenge:
    """One authentication scheme that a server accepts. The scheme and the parameter names are in lower case."""

    scheme: str
    parameters: dict[str, str] = field(default_factory=dict)


def parse_challenges(header: str) -> list[Challenge]:
    """Return the header's challenges in order. Malformed text is skipped, and a repeated parameter is ignored."""
    challenges: list[Challenge] = []
    for element in ELEMENT_RE.finditer(header):
        name = element["name"].lower()
        if element["assignment"] is None:  # a name without a value is a scheme, and starts a challenge
            challenges.append(Challenge(name))
        elif challenges:  # a parameter of the latest challenge
            value = element["bare"]
            if element["quoted"] is not None:
                value = ESCAPE_RE.sub(r"\1", element["quoted"])  # removes backslash escapes
            challenges[-1].parameters.setdefault(name, value)
    return challenges
