"""Compares names as people type them: any case, accents, blanks and signs between the words, here and in Postgres."""

from __future__ import annotations

import re
import unicodedata

from django.db.models import CharField, Func

from apps.accounts.parsing.whitespace import one_line

SIGNS = r"[\s!-/:-@\[-`{-~·–—]+"  # what stands between words, and never tells two names apart
ACCENTS = "[\u0300-\u036f]"


def legible(text: str) -> str:
    """Return what somebody sent as one line, with a blank for each sign that cannot be written."""
    return one_line("".join(sign if sign.isprintable() else " " for sign in text))


def words_of(typed: str) -> list[str]:
    """Return the words of what was typed: “Portal / Production” are portal and production."""
    return [word for word in re.split(SIGNS, _plain(typed)) if word]


def run_together(typed: str) -> str:
    """Return what was typed as `RunTogether` writes the names that are kept."""
    return "".join(words_of(typed))


class RunTogether(Func):
    """A name without accents, blanks and signs, in small letters."""

    arity = 1
    output_field = CharField()
    template = (
        f"regexp_replace(lower(regexp_replace(normalize(%(expressions)s, NFKD), '{ACCENTS}', '', 'g')), "
        f"'{SIGNS}', '', 'g')"
    )


def _plain(typed: str) -> str:
    return re.sub(ACCENTS, "", unicodedata.normalize("NFKD", legible(typed))).lower()
