"""The input of the `bar_chart` and `line_chart` template tags."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True)
class Series:
    """A legend entry. `css_class` sets its colour."""

    label: str
    css_class: str


@dataclass(frozen=True)
class Column:
    """One position on the x-axis, with a value for each series. `description` is its tooltip."""

    label: str
    values: Sequence[float]
    description: str

    @property
    def total(self) -> float:
        return sum(self.values)


@dataclass(frozen=True)
class ColumnChart:
    """A chart with evenly spaced columns. Values without a `unit` are counts."""

    title: str
    series: Sequence[Series]
    columns: Sequence[Column]
    empty_text: str
    unit: str = ""
    threshold: float | None = None
    threshold_label: str = ""
    note: str = ""

    @property
    def peak(self) -> float:
        return max((column.total for column in self.columns), default=0)
