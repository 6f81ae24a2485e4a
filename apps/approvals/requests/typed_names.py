"""Checks the service names that an approver types to confirm a destructive plan."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from apps.core.pickers.normalisation import fold_text

# Phones replace quotes and hyphens as the user types, and most keyboards have no key for the replacements.
PLAIN_PUNCTUATION = str.maketrans("‘’“”‐–—", "''\"\"---")


def names_every_service(typed_text: str, accepted_names: Sequence[Sequence[str]]) -> bool:
    """Return whether the text has one of each service's accepted names, in any order, and nothing else."""
    remaining = _split(typed_text)
    for names in accepted_names:
        match = next((parts for parts in map(_split, names) if parts and parts <= remaining), None)
        if match is None:
            return False
        remaining -= match
    return not remaining


def _split(text: str) -> Counter[str]:
    """Return the comma-separated parts, ignoring case, accents and spacing. A name with a comma has several."""
    # Other punctuation counts, because it can be all that distinguishes two services, such as "C API" and "C++ API".
    parts = fold_text(text).translate(PLAIN_PUNCTUATION).split(",")
    return Counter(part.strip() for part in parts if part.strip())
