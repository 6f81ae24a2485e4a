"""The spellings of a version, for searches: v2.30.4 and 2.30.4 are the same one."""

from __future__ import annotations

import re

SHORT_COMMIT_LENGTH = 7
V_PREFIX_RE = re.compile(r"[vV](?=[0-9])")


def list_spellings(version: str) -> tuple[str, ...]:
    """Return every spelling under which a version may be registered, starting with the given one."""
    unprefixed = strip_v_prefix(version)
    starts_with_digit = unprefixed[:1].isdecimal()
    if not starts_with_digit:
        return (version,)
    spellings = (version, unprefixed, f"v{unprefixed}", f"V{unprefixed}")
    return tuple(dict.fromkeys(spellings))  # deduplicate, preserving order


def strip_v_prefix(version: str) -> str:
    return version[1:] if V_PREFIX_RE.match(version) else version
