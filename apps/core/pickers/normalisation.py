"""Name normalisation in Python and Postgres, ignoring case, accents, whitespace and punctuation."""

from __future__ import annotations

import re
import unicodedata
from typing import Any

from django.db.models import CharField, Func

from apps.core.parsing.whitespace import normalise_whitespace

SEPARATOR_PATTERN = r"[\s!-/:-@\[-`{-~·–—]+"  # word separators, which never distinguish two names
ACCENT_PATTERN = "[\u0300-\u036f]"
STROKED_LETTERS, PLAIN_LETTERS = "øłđħ", "oldh"  # Unicode does not decompose a stroke into an accent
FOLD_SQL = (
    f"replace(translate(lower(regexp_replace(normalize(%(expressions)s, NFKD), '{ACCENT_PATTERN}', '', 'g')), "
    f"'{STROKED_LETTERS}', '{PLAIN_LETTERS}'), 'ß', 'ss')"
)


def sanitise_input(text: str) -> str:
    """Return the text as a single line, with unprintable characters replaced by spaces."""
    return normalise_whitespace("".join(char if char.isprintable() else " " for char in text))


def split_words(text: str) -> list[str]:
    """Split into normalised words: “Portal / Production” gives portal and production."""
    return [word for word in re.split(SEPARATOR_PATTERN, fold_text(text)) if word]


def normalise_name(text: str) -> str:
    """Normalise text the way `NormalisedName` normalises stored names."""
    return "".join(split_words(text))


class NormalisedName(Func):
    """SQL expression for a lowercase name without accents, whitespace or punctuation."""

    arity = 1
    output_field = CharField()
    template = f"regexp_replace({FOLD_SQL}, '{SEPARATOR_PATTERN}', '', 'g')"


class FoldedText(Func):
    """SQL expression for lowercase text without accents. ASCII text skips the much slower Unicode normalisation."""

    arity = 1
    output_field = CharField()
    template = (
        "CASE WHEN octet_length(%(expressions)s) = length(%(expressions)s) "
        f'THEN lower(%(expressions)s COLLATE "C") COLLATE "default" ELSE {FOLD_SQL} END'
    )

    def as_sql(self, *args: Any, **kwargs: Any) -> tuple[str, Any]:
        """Repeat the parameters for each use of the argument in the template."""
        sql, params = super().as_sql(*args, **kwargs)
        return sql, tuple(params) * self.template.count("%(expressions)s")


def fold_text(text: str) -> str:
    """Fold text the way `FoldedText` folds a column."""
    decomposed = unicodedata.normalize("NFKD", sanitise_input(text))
    lowercase = re.sub(ACCENT_PATTERN, "", decomposed).lower()
    return lowercase.translate(str.maketrans(STROKED_LETTERS, PLAIN_LETTERS)).replace("ß", "ss")
