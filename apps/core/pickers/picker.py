"""Picker classes. A picker lists all choices if there are few, and otherwise offers suggestions and search."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import chain, zip_longest
from typing import Any

from django.core.exceptions import ValidationError
from django.db.models import Case, CharField, F, Model, Q, QuerySet, Value, When
from django.db.models.expressions import Combinable
from django.db.models.functions import Concat

from apps.core.pickers.normalisation import NormalisedName, normalise_name, split_words

MAX_PLAIN_CHOICES = 15  # up to this many are shown as a plain list
MAX_SUGGESTIONS = 10  # shown at a time when there are more
MAX_QUERY_LENGTH = 300  # no name is longer


@dataclass(frozen=True)
class Choice:
    """A selectable option: its form value, display text, disambiguating note, object and alternative names."""

    value: str
    text: str
    note: str = ""
    instance: Any = field(default=None, compare=False)
    aliases: tuple[str, ...] = ()


class Picker(ABC):
    """The choices of one type that a person may select. They are loaded lazily and cached."""

    noun = "choice"  # singular name used in messages
    search_url = ""  # set by `registry`

    @property
    @abstractmethod
    def plain_choices(self) -> list[Choice] | None:
        """All choices in their default order, or None if there are too many for a plain list."""

    @property
    @abstractmethod
    def suggestions(self) -> list[Choice]:
        """The most likely choices, shown before anything is typed."""

    @property
    def is_empty(self) -> bool:
        return self.plain_choices == []

    def resolve(self, query: str) -> Choice | list[Choice]:
        """Return the one choice with this value or name, or else a list of possible matches."""
        if len(query) > MAX_QUERY_LENGTH:
            return []
        if choice := self.get_by_value(query):
            return choice
        exact_matches = self.find_by_name(query)
        if len(exact_matches) == 1:
            return exact_matches[0]
        return exact_matches or self.search(query)

    def resolve_instance(self, query: str) -> Any:
        """Return the object that a value or name identifies unambiguously, or None."""
        match = self.resolve(query) if query else None
        return match.instance if isinstance(match, Choice) else None

    def preload(self, values: Iterable[object]) -> None:
        """Load the choices for a form's current values before rendering."""
        for value in values:
            self.get_by_value(str(value))

    def explain_obstacles(self, values: Iterable[object]) -> list[str]:
        """Say why the picker does not offer some of these values, if it recognises more than it offers."""
        return []

    @abstractmethod
    def search(self, query: str) -> list[Choice]:
        """Return the choices containing every query word, best first, plus one extra if there are too many to show."""

    @abstractmethod
    def find_by_name(self, query: str) -> list[Choice]:
        """Return the choices with exactly this name, ignoring case, accents and punctuation."""

    @abstractmethod
    def get_by_value(self, value: str) -> Choice | None:
        """Return the choice with this form value, or None."""


class QuerySetPicker(Picker):
    """A picker over a queryset, which must be ordered and restricted to what the person may choose."""

    value_field = "pk"  # the column used as the form value
    value_lookup = "exact"  # how a submitted value is compared with that column
    name_fields: Sequence[Sequence[str | Value]] = (("name",),)  # the columns of each form of the name
    extra_search_fields: Sequence[str] = ()  # searched in addition to the names

    def __init__(self, rows: QuerySet[Any]) -> None:
        self.rows = rows
        self.choice_cache: dict[str, Choice | None] = {}

    @cached_property
    def plain_choices(self) -> list[Choice] | None:
        """All choices, or None if there are too many. One query."""
        choices = self._load_choices(self.rows[: MAX_PLAIN_CHOICES + 1])
        return choices if len(choices) <= MAX_PLAIN_CHOICES else None

    @cached_property
    def suggestions(self) -> list[Choice]:
        """The first rows of `order_by_likelihood`. One query."""
        return self._load_choices(self.order_by_likelihood()[:MAX_SUGGESTIONS])

    def order_by_likelihood(self) -> QuerySet[Any]:
        """Return the rows with the most likely choices first."""
        return self.rows

    def search(self, query: str) -> list[Choice]:
        """Return the choices that have every query word in some searchable column, best match first. One query."""
        terms = split_words(query)
        # Each searchable column gets a normalised alias: search_0, search_1 and so on.
        search_aliases = {
            f"search_{index}": NormalisedName(F(column)) for index, column in enumerate(self._list_search_columns())
        }
        rows = self.order_by_likelihood().alias(**search_aliases)
        for term in terms:
            word_filter = Q()
            for alias in search_aliases:
                word_filter |= Q(**{f"{alias}__contains": term})
            rows = rows.filter(word_filter)
        first_word = terms[0] if terms else ""
        normalised_query = "".join(terms)
        relevance = Case(  # best match first; `search_0` is the first name column
            When(search_0__startswith=normalised_query, then=0),
            When(search_0__startswith=first_word, then=1),
            When(search_0__contains=first_word, then=2),
            default=3,
        )
        ranked_rows = rows.order_by(relevance, *rows.query.order_by)
        return self._load_choices(ranked_rows[: MAX_SUGGESTIONS + 1])

    def _list_search_columns(self) -> list[str]:
        """Return the distinct columns of the name fields, followed by the extra search fields."""
        name_columns = [part for part in chain.from_iterable(self.name_fields) if isinstance(part, str)]
        return [*dict.fromkeys(name_columns), *self.extra_search_fields]

    def find_by_name(self, query: str) -> list[Choice]:
        """Return the choices for which one of `name_fields` equals the query, after normalisation. One query."""
        normalised_query = normalise_name(query)
        if not normalised_query:
            return []
        name_aliases = {
            f"name_{index}": NormalisedName(_concat_name(name)) for index, name in enumerate(self.name_fields)
        }
        name_filter = Q()
        for name in name_aliases:
            name_filter |= Q(**{name: normalised_query})
        matching_rows = self.rows.alias(**name_aliases).filter(name_filter)
        return self._load_choices(matching_rows[: MAX_SUGGESTIONS + 1])  # the extra row reveals that there are more

    def get_by_value(self, value: str) -> Choice | None:
        """Look up by `value_field`, falling back to the primary key. At most two queries per value."""
        if value not in self.choice_cache:
            choice = self._get_by_column(f"{self.value_field}__{self.value_lookup}", value)
            if choice is None and self.value_field != "pk":
                choice = self._get_by_column("pk", value)
            self.choice_cache[value] = choice
        return self.choice_cache[value]

    def preload(self, values: Iterable[object]) -> None:
        """Load all uncached values with at most one query."""
        if missing_values := {str(value) for value in values} - self.choice_cache.keys():
            self._load_choices(self.rows.filter(**{f"{self.value_field}__in": missing_values}))

    def get_text(self, row: Any) -> str:
        return str(row)

    def get_note(self, row: Any) -> str:
        """Return a note that distinguishes the row from others with the same name."""
        return ""

    def get_resolvable_rows(self) -> QuerySet[Any]:
        """Return the rows that a submitted value may identify, which can include rows that are not offered."""
        return self.rows

    def _get_by_column(self, column: str, value: str) -> Choice | None:
        if not value.isprintable():  # Postgres would reject it, and no row has such a value
            return None
        try:
            rows = self.get_resolvable_rows().filter(**{column: value})
            choices = self._load_choices(rows[:1])
        except ValueError, ValidationError:  # invalid for this column, such as a name for an ID
            return None
        return choices[0] if choices else None

    def _load_choices(self, rows: Iterable[Model]) -> list[Choice]:
        choices = [
            Choice(str(getattr(row, self.value_field)), self.get_text(row), self.get_note(row), row) for row in rows
        ]
        self.choice_cache |= {choice.value: choice for choice in choices}
        return choices


class StaticPicker(Picker):
    """A picker over a fixed list of choices, ordered by likelihood."""

    def __init__(self, noun: str, choices: Sequence[Choice]) -> None:
        self.noun = noun
        self.choices = choices

    @property
    def plain_choices(self) -> list[Choice] | None:
        return list(self.choices) if len(self.choices) <= MAX_PLAIN_CHOICES else None

    @property
    def suggestions(self) -> list[Choice]:
        return list(self.choices[:MAX_SUGGESTIONS])

    def search(self, query: str) -> list[Choice]:
        """Return the choices whose text contains every query word."""
        terms = split_words(query)
        matches = [choice for choice in self.choices if all(term in normalise_name(choice.text) for term in terms)]
        return matches[: MAX_SUGGESTIONS + 1]  # the extra match tells the caller that there are more

    def find_by_name(self, query: str) -> list[Choice]:
        """Return the choices whose text or alias matches."""
        normalised_query = normalise_name(query)
        return [
            choice for choice in self.choices if normalised_query in map(normalise_name, (choice.text, *choice.aliases))
        ]

    def get_by_value(self, value: str) -> Choice | None:
        return next((choice for choice in self.choices if choice.value == value), None)


class CompositePicker(Picker):
    """Combines fixed choices and the rows of several pickers in one field.

    Each row's value is prefixed with the key of its picker, as in “service:…”.
    """

    def __init__(
        self, pickers: dict[str, QuerySetPicker], first: Sequence[Choice] = (), last: Sequence[Choice] = ()
    ) -> None:
        self.pickers = pickers
        self.leading_choices = first
        self.trailing_choices = last
        self.static_picker = StaticPicker("", [*first, *last])

    @cached_property
    def plain_choices(self) -> list[Choice] | None:
        """All choices of the combined pickers, or None if there are too many to list without a search box."""
        choices_by_prefix = {prefix: picker.plain_choices for prefix, picker in self.pickers.items()}
        all_choices = list(self.leading_choices)
        for prefix, choices in choices_by_prefix.items():
            if choices is None:
                return None
            all_choices += _prefix_values(prefix, choices)
        all_choices += self.trailing_choices
        return all_choices if len(all_choices) <= MAX_PLAIN_CHOICES else None

    @cached_property
    def suggestions(self) -> list[Choice]:
        """The fixed choices, then the top suggestions of each picker."""
        suggestions_by_prefix = {prefix: picker.suggestions for prefix, picker in self.pickers.items()}
        return self._interleave(self.static_picker.suggestions, suggestions_by_prefix)[:MAX_SUGGESTIONS]

    def search(self, query: str) -> list[Choice]:
        """Search all pickers, with one query each."""
        matches_by_prefix = {prefix: picker.search(query) for prefix, picker in self.pickers.items()}
        return self._interleave(self.static_picker.search(query), matches_by_prefix)[: MAX_SUGGESTIONS + 1]

    def find_by_name(self, query: str) -> list[Choice]:
        """Return the fixed choices with this name or, if there are none, the matching rows. One query per picker."""
        row_matches: list[Choice] = []
        for prefix, picker in self.pickers.items():
            row_matches += _prefix_values(prefix, picker.find_by_name(query))
        fixed_matches = self.static_picker.find_by_name(query)
        return fixed_matches or row_matches

    def get_by_value(self, value: str) -> Choice | None:
        """Look up "prefix:value" in the picker for that prefix, or else among the fixed choices. At most one query."""
        prefix, _, row_value = value.partition(":")
        picker = self.pickers.get(prefix)
        choice = picker.get_by_value(row_value) if picker else None
        if choice:
            return replace(choice, value=f"{prefix}:{choice.value}")
        return self.static_picker.get_by_value(value)

    def _interleave(self, static_choices: Sequence[Choice], choices_by_prefix: dict[str, list[Choice]]) -> list[Choice]:
        """Return the fixed choices, followed by those of each picker in round-robin order."""
        choice_lists = [_prefix_values(prefix, choices) for prefix, choices in choices_by_prefix.items()]
        interleaved = list(static_choices)
        for round_choices in zip_longest(*choice_lists):
            interleaved += [choice for choice in round_choices if choice is not None]
        return interleaved


def _prefix_values(prefix: str, choices: Iterable[Choice]) -> list[Choice]:
    return [replace(choice, value=f"{prefix}:{choice.value}") for choice in choices]


def _concat_name(name_parts: Sequence[str | Value]) -> Combinable:
    """Return an expression that concatenates the name parts, each a column name or a Value."""
    expressions = [part if isinstance(part, Value) else F(part) for part in name_parts]
    return Concat(*expressions, output_field=CharField()) if len(expressions) > 1 else expressions[0]
