"""Name normalisation in Python and Postgres, ignoring case, accents, whitespace and punctuation."""

from __future__ import annotations

import re
import unicodedata

from django.db.models import CharField, Func

from apps.accounts.parsing.whitespace import normalise_whitespace

SEPARATOR_PATTERN = r"[\s!-/:-@\[-`{-~·–—]+"  # word separators, which never distinguish two names
ACCENT_PATTERN = "[\u0300-\u036f]"


def sanitise_input(text: str) -> str:
    """Return the text as a single line, with unprintable characters replaced by spaces."""
    return normalise_whitespace("".join(char if char.isprintable() else " " for char in text))


def split_words(text: str) -> list[str]:
    """Split into normalised words: “Portal / Production” gives portal and production."""
    return [word for word in re.split(SEPARATOR_PATTERN, _fold_case_and_accents(text)) if word]


def normalise_name(text: str) -> str:
    """Normalise text the way `NormalisedName` normalises stored names."""
    return "".join(split_words(text))


class NormalisedName(Func):
    """SQL expression for a lowercase name without accents, whitespace or punctuation."""

    arity = 1
    output_field = CharField()
    template = (
        f"regexp_replace(lower(regexp_replace(normalize(%(expressions)s, NFKD), '{ACCENT_PATTERN}', '', 'g')), "
        f"'{SEPARATOR_PATTERN}', '', 'g')"
    )


def _fold_case_and_accents(text: str) -> str:
    return re.sub(ACCENT_PATTERN, "", unicodedata.normalize("NFKD", sanitise_input(text))).lower()
