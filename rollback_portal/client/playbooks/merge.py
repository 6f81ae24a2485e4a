"""Line-based three-way merge. It does not need Git, so that `pull` works in any folder."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from difflib import SequenceMatcher
from typing import NamedTuple

OURS_MARKER, SEPARATOR, THEIRS_MARKER = "<<<<<<< local file", "=======", ">>>>>>> portal"


@dataclass(frozen=True)
class Hunk:
    """One side's replacement of the base lines from `start` up to `end`."""

    start: int
    end: int
    lines: Sequence[str]
    is_ours: bool


class MergeResult(NamedTuple):
    text: str
    has_conflicts: bool


def merge(base: str, our_text: str, their_text: str) -> MergeResult:
    """Return the text with both sides' changes, and whether it has conflict markers."""
    base_lines = _split(base)
    hunks = [*_iter_hunks(base_lines, our_text, is_ours=True), *_iter_hunks(base_lines, their_text, is_ours=False)]
    merged: list[str] = []
    position = 0  # the next base line to copy
    has_conflicts = False
    for group in _group_overlapping(hunks):
        start = group[0].start
        end = max(hunk.end for hunk in group)
        our_hunks = [hunk for hunk in group if hunk.is_ours]
        their_hunks = [hunk for hunk in group if not hunk.is_ours]
        original_lines = base_lines[start:end]
        our_lines = _apply(base_lines, start, end, our_hunks)
        their_lines = _apply(base_lines, start, end, their_hunks)

        merged += base_lines[position:start]
        is_same_change = our_lines == their_lines
        if is_same_change or their_lines == original_lines:
            merged += our_lines
        elif our_lines == original_lines:
            merged += their_lines
        else:
            merged += [OURS_MARKER, *our_lines, SEPARATOR, *their_lines, THEIRS_MARKER]
            has_conflicts = True
        position = end
    merged += base_lines[position:]
    return MergeResult("".join(f"{line}\n" for line in merged), has_conflicts)


def _split(text: str) -> list[str]:
    return text.rstrip("\n").split("\n")


def _iter_hunks(base_lines: list[str], text: str, *, is_ours: bool) -> Iterator[Hunk]:
    lines = _split(text)
    for tag, start, end, new_start, new_end in SequenceMatcher(None, base_lines, lines).get_opcodes():
        if tag != "equal":
            yield Hunk(start, end, lines[new_start:new_end], is_ours)


def _group_overlapping(hunks: list[Hunk]) -> list[list[Hunk]]:
    """Group hunks that overlap or touch. As in Git, adjacent changes conflict, because their order is unknown."""
    groups: list[list[Hunk]] = []
    group_end = -1
    for hunk in sorted(hunks, key=lambda hunk: (hunk.start, hunk.end)):
        if hunk.start > group_end:
            groups.append([])
        groups[-1].append(hunk)
        group_end = max(group_end, hunk.end)
    return groups


def _apply(base_lines: list[str], start: int, end: int, hunks: list[Hunk]) -> list[str]:
    """Return `base_lines[start:end]` with the hunks applied. The hunks must be in order."""
    lines: list[str] = []
    position = start
    for hunk in hunks:
        lines += base_lines[position : hunk.start]
        lines += hunk.lines
        position = hunk.end
    return lines + base_lines[position:end]
