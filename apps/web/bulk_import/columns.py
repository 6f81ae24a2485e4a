"""Maps the headings of a table to import columns, by preference and by content. No I/O."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from functools import cached_property
from typing import NamedTuple

from apps.core.parsing.whitespace import normalise_whitespace
from apps.core.parsing.zones import split_zone

MAX_HEADING_LENGTH = 120


class HeadingMatch(NamedTuple):
    """A heading that matches a column. The lowest rank is preferred."""

    rank: int
    position: int


class Selection(Enum):
    """How a column is read when several headings match it."""

    BEST = auto()  # only the preferred heading
    FIRST_VALUE = auto()  # in each row, the preferred heading whose cell is not empty
    ALL = auto()  # every heading, such as both “Status” and “Suspended”


@dataclass(frozen=True)
class Column:
    """An import column and the headings that spreadsheets and other systems use for it.

    - `aliases` are in order of preference. The column's own name comes first unless it is listed among them.
    - `accepts` tests a cell. A heading with mostly acceptable cells wins over a preferred one without.
    - `ambiguous_aliases` have other meanings too, so they match only if their cells are acceptable.
    - `has_zone` allows a time zone in the heading, as in `deployed_at_utc`.
    - A `qualifier` column modifies or excludes a row, and is exported only if its importer lists it.
    """

    name: str
    aliases: tuple[str, ...] = ()
    required: bool = False
    accepts: Callable[[str], bool] = bool
    ambiguous_aliases: tuple[str, ...] = ()
    selection: Selection = Selection.BEST
    has_zone: bool = False
    qualifier: bool = False

    @property
    def title(self) -> str:
        """The human-readable heading."""
        return format_column_name(self.name)

    @cached_property
    def ranks(self) -> dict[str, int]:
        """The preference for each accepted heading, where 0 is best. Ambiguous aliases come last."""
        headings = [*self.aliases, *self.ambiguous_aliases]
        if self.name not in self.aliases:  # the column's own name is preferred, unless `aliases` gives it a position
            headings.insert(0, self.name)
        unique_headings = dict.fromkeys(normalise_heading(heading) for heading in headings)
        return {heading: rank for rank, heading in enumerate(unique_headings)}

    def is_ambiguous(self, rank: int) -> bool:
        """Return whether the heading with this rank is one of `ambiguous_aliases`."""
        first_ambiguous_rank = len(self.ranks) - len(self.ambiguous_aliases)  # they are ranked last
        return rank >= first_ambiguous_rank


def format_column_name(name: str) -> str:
    """Return “Deployed at” for `deployed_at`."""
    return name.replace("_", " ").capitalize()


def count_known_columns(headings: Sequence[str], columns: Sequence[Column]) -> int:
    """Return the number of columns that the headings name unambiguously, to tell a header row from data."""
    count = 0
    for column, matches in zip(columns, _match_headings(headings, columns), strict=True):
        if any(not column.is_ambiguous(match.rank) for match in matches):
            count += 1
    return count


def select_positions(
    headings: Sequence[str], rows: Sequence[Sequence[str]], columns: Sequence[Column]
) -> dict[str, list[int]]:
    """Map each of the importer's `columns` to the indexes of the file's columns that supply it, best first.

    Columns that the file lacks are omitted. A heading that fits several columns goes to the first that selects it.
    """
    positions_by_column: dict[str, list[int]] = {}
    used_positions: set[int] = set()
    for column, all_matches in zip(columns, _match_headings(headings, columns), strict=True):
        unused_matches = [match for match in all_matches if match.position not in used_positions]
        positions = _select_column_positions(column, unused_matches, rows)
        if positions:
            positions_by_column[column.name] = positions
            used_positions.update(positions)
    return positions_by_column


def _select_column_positions(
    column: Column, matches: Sequence[HeadingMatch], rows: Sequence[Sequence[str]]
) -> list[int]:
    """Return which of the file's columns to read the importer's field `column` from, as indexes.

    `matches` are the headings that name the field, best first. A heading that has other meanings too is ambiguous, and
    counts only if at least half of its values are valid for the field.
    """
    with_valid_cells = [match.position for match in matches if _is_suitable(column, match.position, rows)]
    with_unambiguous_heading = [match.position for match in matches if not column.is_ambiguous(match.rank)]
    if column.selection is Selection.ALL:  # the field combines several columns, such as “Status” and “Suspended”
        return list(dict.fromkeys(with_unambiguous_heading + with_valid_cells))  # deduplicated, in order
    if not with_valid_cells:
        return with_unambiguous_heading[:1]  # read the best match anyway, to report its errors
    if column.selection is Selection.FIRST_VALUE:  # each row reads its first non-empty match; drop those never read
        used_positions = {_find_first_filled_position(row, with_valid_cells) for row in rows}
        return [position for position in with_valid_cells if position in used_positions]
    return with_valid_cells[:1]  # only the best match


def _find_first_filled_position(row: Sequence[str], positions: Sequence[int]) -> int | None:
    return next((position for position in positions if get_cell(row, position)), None)


def get_cell(row: Sequence[str], position: int) -> str:
    """Return a cell, or "" if the row is too short."""
    return row[position] if position < len(row) else ""


def normalise_heading(heading: str) -> str:
    """Normalise a heading for comparison: “E-Mail Address [Required]” is emailaddress, “Téléphone” telephone."""
    lowercase = normalise_whitespace(heading).casefold()
    without_brackets = re.sub(r"[\[(][^\[\](){}]*[\])]", "", lowercase)  # removes [text] and (text)
    decomposed = unicodedata.normalize("NFKD", without_brackets)
    without_accents = "".join(char for char in decomposed if not unicodedata.combining(char))
    return re.sub(r"[\W_]+", "", without_accents)


def _match_headings(headings: Sequence[str], columns: Sequence[Column]) -> list[list[HeadingMatch]]:
    """Return, for each column that the importer expects, the file's headings that match it, best (lowest rank) first.

    A column with `has_zone` also matches a heading that includes a time zone, such as `deployed_at_utc`.
    """
    any_column_has_zone = any(column.has_zone for column in columns)
    matches_per_column: list[list[HeadingMatch]] = [[] for _ in columns]
    for position, heading in enumerate(headings):
        if not heading or len(heading) > MAX_HEADING_LENGTH:
            continue
        name = normalise_heading(heading)
        name_without_zone = normalise_heading(split_zone(heading).label) if any_column_has_zone else name
        for column, matches in zip(columns, matches_per_column, strict=True):
            rank = column.ranks.get(name)  # None if the column does not accept this heading
            if rank is None and column.has_zone:
                rank = column.ranks.get(name_without_zone)
            if rank is not None:
                matches.append(HeadingMatch(rank, position))
    return [sorted(matches) for matches in matches_per_column]


def _is_suitable(column: Column, position: int, rows: Sequence[Sequence[str]]) -> bool:
    """Return whether the file's column at `position` has values, and at least half are valid for `column`."""
    cells = [cell for row in rows if (cell := get_cell(row, position))]
    accepted_cells = [cell for cell in cells if column.accepts(cell)]
    return bool(cells) and len(accepted_cells) >= len(cells) / 2
