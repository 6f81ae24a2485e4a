"""Formats tables, and reads and writes them between the markers of a document."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from tests.conventions.sources import ROOT


@dataclass(frozen=True)
class GeneratedTable:
    """The Markdown that `build` returns, kept between `<!-- marker -->` and `<!-- end -->` in a document."""

    document: str  # the path from the repository root
    marker: str
    build: Callable[[], str]

    def read(self) -> str:
        """Return the text that is now between the markers."""
        return self._find()[1].strip()

    def write(self) -> None:
        """Update the document. Blank lines separate the table from the markers, as MkDocs requires."""
        match = self._find()
        before, after = match.string[: match.start(1)], match.string[match.end(1) :]
        (ROOT / self.document).write_text(f"{before}\n{self.build()}\n\n{after}")

    def _find(self) -> re.Match[str]:
        text = (ROOT / self.document).read_text()
        match = re.search(rf"<!-- {re.escape(self.marker)} -->\n(.*?)<!-- end -->", text, re.DOTALL)
        assert match, f"{self.document} has no marker <!-- {self.marker} -->."
        return match


def format_table(headers: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a Markdown table. Pipes in the cells are escaped."""
    header, *body = ("| " + " | ".join(cell.replace("|", r"\|") for cell in cells) + " |" for cells in (headers, *rows))
    return "\n".join([header, "|---" * len(headers) + "|", *body])


def format_code_list(values: Iterable[object]) -> str:
    """Return the values as code spans, separated by commas."""
    return ", ".join(f"`{value}`" for value in values)
