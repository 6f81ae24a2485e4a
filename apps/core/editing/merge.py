"""Three-way merge of JSON-like values. Changes to different fields combine, also inside list items that moved.

`base` is the version that the user started from, `local` is `base` with the user's changes ("ours"), and `remote` is
the stored version ("theirs"). None means that a field is absent. Merging the same changes twice has no further effect.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any

from apps.core.editing.authors import Authors, Item, Path, find_author, get_list_history
from apps.core.editing.matching import get_item_name, match_items


class Side(StrEnum):
    LOCAL = "ours"
    REMOTE = "theirs"


@dataclass(frozen=True)
class Conflict:
    """A value that both sides changed differently. If `is_order`, the values are the names of a list's items."""

    path: Path
    local: Any
    remote: Any
    is_order: bool = False
    author_id: str = ""  # of their value, if known

    @property
    def key(self) -> str:
        """Identifies the conflict in a form. A choice applies only to the two values that the user saw."""
        names = [part.name if isinstance(part, Item) else part for part in self.path]
        return hashlib.sha256(json.dumps([names, self.local, self.remote], sort_keys=True).encode()).hexdigest()[:16]


@dataclass
class Merger:
    """Merges values, and collects the `conflicts` for which `choices` has no side. Those keep their value.

    Each group of `atomic_fields` is merged as one value, because a combination could mean what neither side wanted.
    """

    choices: Mapping[str, Side] = field(default_factory=dict)
    atomic_fields: Sequence[Sequence[str]] = ()
    their_authors: Authors = field(default_factory=dict)
    conflicts: list[Conflict] = field(default_factory=list)

    def merge(self, base: Any, local: Any, remote: Any, path: Path = ()) -> Any:
        if local in (base, remote):
            return remote
        if remote == base:
            return local
        types = {type(value) for value in (base, local, remote) if value is not None}
        if types == {dict}:
            return self._merge_mappings(base or {}, local or {}, remote or {}, path) or None
        if types == {list}:
            return self._merge_lists(base or [], local or [], remote or [], path) or None
        return self._resolve(Conflict(path, local, remote))

    def _resolve(self, conflict: Conflict) -> Any:
        return conflict.local if self._choose(conflict) is Side.LOCAL else conflict.remote

    def _choose(self, conflict: Conflict) -> Side:
        if conflict.key not in self.choices:
            author_id = find_author(self.their_authors, conflict.path, of_order=conflict.is_order)
            self.conflicts.append(replace(conflict, author_id=author_id))
        return self.choices.get(conflict.key, Side.REMOTE)

    def _merge_mappings(
        self, base: dict[str, Any], local: dict[str, Any], remote: dict[str, Any], path: Path
    ) -> dict[str, Any]:
        for names in self.atomic_fields:
            old, our_group, their_group = ({n: side[n] for n in names if n in side} for side in (base, local, remote))
            if our_group not in (old, their_group) and their_group != old:
                name = next(iter(their_group or old))
                group = self._resolve(Conflict((*path, name), our_group or None, their_group or None)) or {}
                base, local, remote = (
                    {n: side[n] for n in side if n not in names} | group for side in (base, local, remote)
                )
        merged = {
            name: self.merge(base.get(name), local.get(name), remote.get(name), (*path, name))
            for name in remote | local
        }
        explicit_nulls = {name for name in local.keys() & remote.keys() if local[name] is None and remote[name] is None}
        return {name: value for name, value in merged.items() if value is not None or name in explicit_nulls}

    def _merge_lists(self, base: list[Any], local: list[Any], remote: list[Any], path: Path) -> list[Any]:
        """Merge the items, then their order. An item's ID is its index in `base`, or a higher number if it is new."""
        their_matches = match_items(base, remote, get_list_history(self.their_authors, path))
        our_ids = _identify(match_items(base, local), len(local), first_new_id=len(base))
        their_ids = _identify(their_matches, len(remote), first_new_id=len(base) + len(local))
        our_items = dict(zip(our_ids, local, strict=True))
        their_items = dict(zip(their_ids, remote, strict=True))
        their_additions = [item for item_id, item in their_items.items() if item_id >= len(base)]

        items = {}
        for item_id, item in enumerate(base):
            item_path = (*path, Item(get_item_name(item), their_matches.get(item_id)))
            items[item_id] = self._merge_item(item, our_items.get(item_id), their_items.get(item_id), item_path)
        items |= {item_id: item for item_id, item in their_items.items() if item_id >= len(base)}
        for item_id, item in our_items.items():
            if item_id >= len(base) and not any(_is_part_of(item, other) for other in their_additions):
                items[item_id] = item

        our_order = [item_id for item_id in our_ids if item_id in their_items]
        their_order = [item_id for item_id in their_ids if item_id in our_items]
        order = _combine_moves(our_order, their_order)
        if order is None:
            our_names, their_names = ([get_item_name(items[i]) for i in ids] for ids in (our_order, their_order))
            side = self._choose(Conflict(path, our_names, their_names, is_order=True))
            order = our_order if side is Side.LOCAL else their_order
        _insert_missing(order, their_ids)
        _insert_missing(order, our_ids)
        return [items[item_id] for item_id in order if items.get(item_id) is not None]

    def _merge_item(self, base: Any, local: Any, remote: Any, path: Path) -> Any:
        versions = (base, local, remote)
        if len({json.dumps(version, sort_keys=True) for version in versions}) == 3:
            if local is None or remote is None:  # one side edited what the other removed
                return self._resolve(Conflict(path, local, remote))
            if any(isinstance(version, dict) and "text" in version for version in versions):
                # A string is shorthand for an item that has only a text.
                base, local, remote = (item if isinstance(item, dict) else {"text": item} for item in versions)
        return self.merge(base, local, remote, path)


def _is_part_of(item: object, other: object) -> bool:
    """Return True if `other` is `item`, perhaps with more fields, as when a save is repeated after another's edit."""
    if not isinstance(other, dict):
        return item == other
    return item.items() <= other.items() if isinstance(item, dict) else item == other.get("text")


def _identify(matches: Mapping[int, int], length: int, first_new_id: int) -> list[int]:
    base_indexes = {index: base_index for base_index, index in matches.items()}
    return [base_indexes.get(index, first_new_id + index) for index in range(length)]


def _combine_moves(local: list[int], remote: list[int]) -> list[int] | None:
    """Return the order that reverses exactly the pairs that either side reversed, or None if there is none.

    Both lists hold the same IDs, which were in ascending order before.
    """
    if local == sorted(local) or remote == sorted(remote):
        return list(remote if local == sorted(local) else local)
    our_rank, their_rank = ({item_id: rank for rank, item_id in enumerate(ids)} for ids in (local, remote))
    ranks = dict.fromkeys(local, 0)
    for first in local:
        for second in (item_id for item_id in local if item_id > first):
            is_reversed = our_rank[second] < our_rank[first] or their_rank[second] < their_rank[first]
            ranks[first if is_reversed else second] += 1
    has_cycle = len(set(ranks.values())) < len(ranks)
    return None if has_cycle else sorted(ranks, key=ranks.__getitem__)


def _insert_missing(order: list[int], ids: list[int]) -> None:
    """Insert the `ids` that `order` lacks, each after its predecessor in `ids`. Trailing ones stay at the end."""
    placed = set(order)
    last_placed = max((index for index, item_id in enumerate(ids) if item_id in placed), default=-1)
    for index, item_id in enumerate(ids):
        if index > last_placed:
            order.append(item_id)
        elif item_id not in placed:
            order.insert(order.index(ids[index - 1]) + 1 if index else 0, item_id)
