"""Who last changed each part of a document, so that a merge can follow renamed items and a conflict can name them.

Authors are stored as a tree that mirrors the changed parts: `{"by": person ID, "parts": {field or index: tree}}`. The
tree of a list also has `moved_by`, and `removed_by` by item name. That of an item has its `former_names`.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from apps.core.editing.matching import ListHistory, get_item_name, match_items

Authors = dict[str, Any]
MAX_FORMER_NAMES = 30  # typing a name produces several


class Item(NamedTuple):
    """A list item in a path. `position` is its index in their version, or None if they removed it."""

    name: str
    position: int | None


Path = tuple[str | Item, ...]


def track_authors(authors: Authors, old: Any, new: Any, author_id: str) -> Authors:
    """Return the `authors` of `old`, updated for one author's change from `old` to `new`."""
    if old == new:
        return authors
    parts = authors.get("parts", {})
    tracked: Authors = {"by": author_id}
    old_name = get_item_name(old) if isinstance(old, dict) else ""
    if old_name:
        names = [*authors.get("former_names", ()), *([old_name] if old_name != get_item_name(new) else [])]
        tracked["former_names"] = names[:1] + names[1:][-MAX_FORMER_NAMES:]
    if isinstance(old, dict) and isinstance(new, dict):
        changes = {name: (name, old.get(name), new.get(name)) for name in {**parts, **old, **new}}
    elif isinstance(old, list) and isinstance(new, list):
        matches = match_items(old, new)
        changes = {str(index): ("", None, item) for index, item in enumerate(new)}
        changes |= {str(j): (str(i), old[i], new[j]) for i, j in matches.items()}
        removed = {get_item_name(item): author_id for index, item in enumerate(old) if index not in matches}
        new_indexes = [matches[index] for index in sorted(matches)]
        tracked["removed_by"] = authors.get("removed_by", {}) | removed
        tracked["moved_by"] = authors.get("moved_by", "") if new_indexes == sorted(new_indexes) else author_id
    else:
        return tracked
    default = {"by": authors["by"]} if "by" in authors and "parts" not in authors else {}  # written as a whole
    children = {
        name: track_authors(parts.get(old_key, default), old_part, new_part, author_id)
        for name, (old_key, old_part, new_part) in changes.items()
    }
    return tracked | {"parts": {name: child for name, child in children.items() if child}}


def find_author(authors: Authors, path: Path, *, of_order: bool = False) -> str:
    """Return the ID of the person who wrote or removed the value at `path`, or "" if that is unknown."""
    last = path[-1] if path else ""
    if isinstance(last, Item) and last.position is None:
        parent = _find_tree(authors, path[:-1])
        return str(parent.get("removed_by", {}).get(last.name, "") if "parts" in parent else parent.get("by", ""))
    return str(_find_tree(authors, path).get("moved_by" if of_order else "by", ""))


def get_list_history(authors: Authors, path: Path) -> ListHistory:
    tree = _find_tree(authors, path)
    items = tree.get("parts", {}) if "removed_by" in tree else {}
    former_names = {int(index): item.get("former_names", ()) for index, item in items.items()}
    return ListHistory(former_names, tree.get("removed_by", {}).keys())


def _find_tree(authors: Authors, path: Path) -> Authors:
    for part in path:
        if "parts" not in authors:  # written as a whole
            break
        authors = authors["parts"].get(str(part.position) if isinstance(part, Item) else part, {})
    return authors
