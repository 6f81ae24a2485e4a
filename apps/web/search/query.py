"""Parses a search query and matches it in Postgres, ignoring case, accents and punctuation."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import NamedTuple, TypeVar

from django.db.models import BooleanField, Case, CharField, F, Func, Model, QuerySet, Value, When
from django.db.models.expressions import Combinable, Expression
from django.db.models.lookups import StartsWith

from apps.core.exceptions import InvalidInputError
from apps.core.pickers.normalisation import FoldedText, fold_text, normalise_name, sanitise_input

ModelT = TypeVar("ModelT", bound=Model)
MAX_QUERY_LENGTH = 1000  # enough for a pasted error message
MIN_WORD_LENGTH = 3
QUERY_TOO_LONG_MESSAGE = f"The search is too long. Shorten it to {MAX_QUERY_LENGTH} characters or fewer."
TERM_RE = re.compile(r"[^\W_]+(?:\.\d[^\W_]*)*")  # a version such as v2.31.0 is one term
VERSION_RE = re.compile(r"v?(\d+\.\d.*)")
REFERENCE_RE = re.compile(r"(inc|rb|cr|)(\d{1,9})", re.ASCII)  # applied to the normalised query
EMBEDDED_REFERENCE_RE = re.compile(r"(?<![\w-])(?:(inc|rb|cr)[-\u2010-\u2015 #]{0,2}|#)([0-9]{1,9})(?!\w|\.\d)")
REFERENCE_SEPARATOR_RE = re.compile(r"[-#\u2010\u2012\u2013]")  # `normalise_search_text` removes these from documents


class ContainsAll(Func):
    """SQL condition that a text matches every LIKE pattern in an array. The text is evaluated once."""

    template = "(%(expressions)s::text[]))"
    arg_joiner = " LIKE ALL("
    output_field = BooleanField()


class Reference(NamedTuple):
    """An incident, rollback or change request number. The prefix is "inc" for “INC-7”, and empty for “#7”."""

    prefix: str
    number: int


@dataclass(frozen=True)
class QualifiedReference:
    """A query such as “INC-7 orders”, split into the reference and the other words."""

    reference: Reference
    spelling: str  # the reference as typed, folded
    remainder: SearchQuery

    @property
    def terms(self) -> tuple[str, ...]:
        """The terms of the query, with the reference as a single one."""
        return (REFERENCE_SEPARATOR_RE.sub("", self.spelling), *self.remainder.terms)


@dataclass(frozen=True)
class SearchQuery:
    """The text as typed, and its folded terms. A match contains every term."""

    text: str
    terms: tuple[str, ...]

    @property
    def has_version(self) -> bool:
        return any(VERSION_RE.fullmatch(term) for term in self.terms)

    @property
    def reference(self) -> Reference | None:
        """The record reference, such as RB-7, if the whole query is one."""
        if self.has_version:  # a version number is not a record number
            return None
        match = REFERENCE_RE.fullmatch(normalise_name(self.text))
        if match is None:
            return None
        prefix, number = match.groups()
        return Reference(prefix, int(number))

    @property
    def words(self) -> list[str]:
        """The terms without numbers, identifiers and very short words."""
        return [term for term in self.terms if term.isalpha() and len(term) >= MIN_WORD_LENGTH]

    def split_reference(self) -> QualifiedReference | None:
        """Separate the first record reference, such as INC-7, from the rest of the query. Return None without one."""
        folded_text = fold_text(self.text)
        match = EMBEDDED_REFERENCE_RE.search(folded_text)
        if match is None:
            return None
        prefix, number = match.groups(default="")
        remainder = EMBEDDED_REFERENCE_RE.sub(" ", folded_text, count=1)
        reference = Reference(prefix, int(number))
        return QualifiedReference(reference, match.group(), SearchQuery(remainder, split_terms(remainder)))

    def matches_text(self, text: str) -> bool:
        folded_text = fold_text(text)
        return all(term in folded_text for term in self.terms)

    def matches_columns(self, *columns: str | Combinable) -> Expression:
        """Return the SQL condition that every term occurs in one of the columns, given as names or expressions."""
        if not self.terms:
            return Value(False)
        expressions = [F(column) if isinstance(column, str) else column for column in columns]
        folded_columns = [FoldedText(expression) for expression in expressions]  # lowercase, without accents
        joined_text = Func(Value(" "), *folded_columns, function="concat_ws", output_field=CharField())
        like_patterns = [f"%{term}%" for term in self.terms]  # terms contain no wildcards
        return ContainsAll(joined_text, Value(like_patterns))

    def search_by_name(self, rows: QuerySet[ModelT], *other_columns: str | Combinable) -> QuerySet[ModelT]:
        """Return the matching rows in order of `name`, beginning with the names that start with the first term."""
        starts_with_term = StartsWith(FoldedText("name"), self.terms[0])
        rank = Case(When(starts_with_term, then=0), default=1)
        return rows.filter(self.matches_columns("name", *other_columns)).order_by(rank, "name", "pk")


def parse_query(text: str) -> SearchQuery:
    """Parse user input. Raises InvalidInputError if it is too long."""
    if len(text.strip()) > MAX_QUERY_LENGTH:
        raise InvalidInputError(QUERY_TOO_LONG_MESSAGE, field="q")
    return SearchQuery(sanitise_input(text), split_terms(text))


def split_terms(text: str) -> tuple[str, ...]:
    """Return the distinct folded terms of a text, in order."""
    terms = []
    for word in TERM_RE.findall(fold_text(text)):
        term = word.removeprefix("v") if VERSION_RE.fullmatch(word) else word  # so that "v1.2" also finds "1.2"
        if term not in terms:
            terms.append(term)
    return tuple(terms)
