"""Find the same item in two versions of a list whose items have no IDs."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from difflib import SequenceMatcher

NAME_FIELDS = ("name", "title", "text")
TYPE_FIELD = "use"
MAX_COMPARED_PAIRS = 50_000  # beyond this, the list was rewritten rather than edited


@dataclass(frozen=True)
class ListHistory:
    """What earlier edits did to a list: the former names of its items by index, and the names of removed items."""

    former_names: Mapping[int, Collection[str]]
    removed_names: Collection[str]


def get_item_name(item: object) -> str:
    """Return what a person would call a list item: its name, title or text."""
    if isinstance(item, dict):
        return next((str(item[field]) for field in NAME_FIELDS if field in item), "")
    return str(item)


def match_items(old: Sequence[object], new: Sequence[object], history: ListHistory | None = None) -> dict[int, int]:
    """Map the index of each item in `old` to its index in `new`. Removed items are left out.

    Items match if they are equal, have the same name, are mostly alike, or took each other's place, in that order.
    Pass a `history` if `new` is the result of several edits. An item that took another's place may then be a new one,
    and a concurrent edit of the old item must not be applied to it.
    """
    old_keys, new_keys = ([json.dumps(item, sort_keys=True) for item in items] for items in (old, new))
    blocks = SequenceMatcher(None, old_keys, new_keys, autojunk=False).get_matching_blocks()
    matches = {block.a + offset: block.b + offset for block in blocks for offset in range(block.size)}

    def match_remaining(score: Callable[[int, int], float]) -> None:
        unmatched_old = set(range(len(old))) - matches.keys()
        unmatched_new = set(range(len(new))) - set(matches.values())
        if len(unmatched_old) * len(unmatched_new) > MAX_COMPARED_PAIRS:
            return
        pairs = [(value, i, j) for i in unmatched_old for j in unmatched_new if (value := score(i, j))]
        for _, i, j in sorted(pairs, key=lambda pair: (-pair[0], abs(pair[1] - pair[2]), pair[1])):
            if i not in matches and j in unmatched_new:
                matches[i] = j
                unmatched_new.remove(j)

    old_parts, new_parts = ([frozenset(_iter_parts(item)) for item in items] for items in (old, new))
    match_remaining(lambda i, j: old_keys[i] == new_keys[j])
    names = [get_item_name(item) for item in old]
    match_remaining(lambda i, j: names[i] == get_item_name(new[j]) != "")
    if history:
        match_remaining(lambda i, j: names[i] in history.former_names.get(j, ()))
    removed_names = history.removed_names if history else ()
    match_remaining(lambda i, j: names[i] not in removed_names and _score_similarity(old_parts[i], new_parts[j]))
    for i, item in enumerate(old):
        j = matches.get(i - 1, len(new)) + 1 if i else 0
        is_open = i not in matches and names[i] not in removed_names and j < len(new) and j not in matches.values()
        if is_open and _can_replace(item, new[j], history):
            matches[i] = j
    return matches


def _can_replace(old: object, new: object, history: ListHistory | None) -> bool:
    if isinstance(old, dict) and isinstance(new, dict):
        has_same_fields = old.keys() <= new.keys() or new.keys() <= old.keys()
        return history is None and has_same_fields and old.get(TYPE_FIELD) == new.get(TYPE_FIELD)
    return True


def _iter_parts(value: object, field: str = "") -> Iterator[tuple[str, str]]:
    """Yield the words of a text item, or each value in a mapping with its field name."""
    if isinstance(value, dict):
        for name, child in value.items():
            yield from _iter_parts(child, name)
    elif isinstance(value, list):
        for child in value:
            yield from _iter_parts(child, field)
    elif field:
        yield field, str(value)
    else:
        yield from (("", word) for word in str(value).split())


def _score_similarity(old: frozenset[object], new: frozenset[object]) -> float:
    """Return the share of common parts, or 0 unless `new` kept most parts of `old`, or all but one."""
    shared = len(old & new)
    return shared / len(old | new) if shared and (2 * shared > len(old) or shared == len(old) - 1) else 0
