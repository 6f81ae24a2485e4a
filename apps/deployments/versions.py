"""Version names: v2.30.4 and 2.30.4 are the same version, whichever form a pipeline, provider or user gives."""

from __future__ import annotations

import re

SHORT_COMMIT_LENGTH = 7
V_PREFIX_RE = re.compile(r"[vV](?=[0-9])")


def is_same_version(version: str, other_version: str) -> bool:
    """Return True if two names are equal apart from a leading "v"."""
    return _strip_v_prefix(version) == _strip_v_prefix(other_version)


def list_spellings(version: str) -> tuple[str, ...]:
    """Return every spelling under which a version may be registered, starting with the given one."""
    unprefixed = _strip_v_prefix(version)
    return (
        tuple(dict.fromkeys((version, unprefixed, f"v{unprefixed}", f"V{unprefixed}")))
        if unprefixed[:1].isdecimal()
        else (version,)
    )


def _strip_v_prefix(version: str) -> str:
    return version[1:] if V_PREFIX_RE.match(version) else version
