"""What a kind of list declares: its columns, who may bring it, what a row means here, and how all of them are kept."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from django import forms

from apps.accounts.bulk_import.table import Column
from apps.accounts.models import Organisation
from apps.timeline.exceptions import Answer


@dataclass(frozen=True)
class Asked:
    """Who brings a list, and what they chose for all of its rows."""

    organisation: Organisation
    by: Any
    chosen: Mapping[str, Any] = field(default_factory=dict)

    @property
    def order(self) -> str:
        """What 03/04/2026 means in this list: `day` or `month` first; empty where nobody has said."""
        return str(self.chosen.get("dates") or "")


@dataclass(frozen=True)
class Entry:
    """What one row means. `key` tells it from the others; `known` says why nothing has to be made of it."""

    key: Any
    says: str
    value: Any = None
    known: str = ""


Cells = Mapping[str, str]
Judge = Callable[[Cells], Entry]  # raises Unreadable or Refused with the reason


@dataclass(frozen=True)
class Kind:
    """One kind of list.

    `judging` reads what is there already, once, and returns the function that judges each row. `keep` makes what is
    new, `at_once` so many rows in a transaction, and says what follows. `kept` gives what is there as the same list.
    `alone` names the columns of a list without headings, in their order.
    """

    slug: str
    one: str  # "person"
    many: str  # "people"
    lead: str
    place: str  # what the page that shows them is called
    back: str  # the name of its address
    columns: Sequence[Column]
    may: Callable[[Any], Answer]
    judging: Callable[[Asked], Judge]
    keep: Callable[[Asked, Sequence[Any]], str]
    kept: Callable[[Asked], Iterable[Mapping[str, str]]]
    most: int
    at_once: int = 1000
    alone: Sequence[str] = ()
    choices: Callable[[Any], Mapping[str, forms.Field]] = lambda person: {}
    takes_calendars: bool = False
    has_days: bool = False
    asks_who: bool = False  # a sign-in of long ago is not enough to bring it

    def count(self, number: int) -> str:
        """Return “1 person” or “12 people”."""
        return f"{number} {self.one if number == 1 else self.many}"
