"""The three-way merge of documents, and who is named in a conflict."""

from __future__ import annotations

import copy
import random

import pytest

from apps.core.editing.authors import track_authors
from apps.core.editing.merge import Merger, Side


def merge(base, local, remote, **options):
    merger = Merger(**options)
    return merger.merge(base, local, remote), merger.conflicts


def step(name, **fields):
    return {"name": name, "use": "cache.delete", "with": {"prefix": name}, **fields}


A, B, C = step("a"), step("b"), step("c")


@pytest.mark.parametrize(
    ("base", "local", "remote", "expected"),
    [
        ({"a": 1, "b": 1}, {"a": 2, "b": 1}, {"a": 1}, {"a": 2}),
        ({}, {"list": ["x"]}, {"list": ["y"]}, {"list": ["y", "x"]}),
        (["one", "two"], ["uno", "two"], ["one", "dos"], ["uno", "dos"]),
        (["one"], ["one", "two"], ["one", "two"], ["one", "two"]),
        (["a"], ["a", "b"], ["a", {"text": "b", "role": "x"}], ["a", {"text": "b", "role": "x"}]),
        (["same", "same"], ["same", "mine"], ["theirs", "same"], None),
        (["Call Ann"], ["Call Bob"], [{"text": "Call Ann", "role": "x"}], [{"text": "Call Bob", "role": "x"}]),
        ([A, B, C], [step("a", x=1), B, C], [C, B, A], [C, B, step("a", x=1)]),
        ([A, B, C], [step("a", x=1), B, C], [B, A | {"name": "z"}], [B, step("a", x=1) | {"name": "z"}]),
        ([A, B], [A, B, C], [B, A], [B, A, C]),
        (list("abcd"), list("bacd"), list("abdc"), list("badc")),
    ],
)
def test_different_changes_merge(base, local, remote, expected):
    merged, conflicts = merge(base, local, remote)
    if expected is None:  # equal items cannot be told apart, but nothing may be lost
        assert conflicts or {"mine", "theirs"} <= set(merged)
    else:
        assert (merged, conflicts) == (expected, [])


@pytest.mark.parametrize(
    ("base", "local", "remote"),
    [
        ({"a": 1}, {"a": 2}, {"a": 3}),
        (["one", "two"], ["one", "mine"], ["one", "theirs"]),
        ([A, B], [A, step("b", x=1)], [A]),
        ([A, B], [A], [A, step("b", x=1)]),
        (list("abc"), list("bac"), list("acb")),
        ({"all_of": ["x", "y"]}, {"all_of": ["x"]}, {"all_of": ["y"]}),
        ({"any_of": ["x", "y"]}, {"any_of": ["x"]}, {"all_of": ["x", "y"]}),
    ],
)
def test_conflict_is_resolved_either_way(base, local, remote):
    _, [conflict] = merge(base, local, remote, atomic_fields=[("all_of", "any_of")])
    for side, expected in [(Side.LOCAL, local), (Side.REMOTE, remote)]:
        assert merge(base, local, remote, atomic_fields=[("all_of", "any_of")], choices={conflict.key: side}) == (
            expected,
            [],
        )


def test_edit_is_not_applied_to_a_replacement():
    merged, [conflict] = merge([A, B], [A, step("b", x=1)], [A, C])
    assert (merged, conflict.local, conflict.remote) == ([A, C], step("b", x=1), None)


def test_choice_does_not_overwrite_a_value_that_was_not_shown():
    _, [conflict] = merge({"a": 1}, {"a": 2}, {"a": 3})
    merged, [next_conflict] = merge({"a": 1}, {"a": 2}, {"a": 4}, choices={conflict.key: Side.LOCAL})
    assert (merged, next_conflict.remote) == ({"a": 4}, 4)


def test_conflict_names_the_author_of_the_value_after_later_changes():
    base = {"steps": [A, B, C]}
    versions = {
        "ann": {"steps": [step("a", x=1), B, C]},
        "bob": {"steps": [step("a", x=1), C]},
        "cat": {"steps": [C, step("a", x=1, y=1) | {"name": "z"}]},
    }
    authors, current = {"by": "first"}, base
    for author, version in versions.items():
        authors, current = track_authors(authors, current, version, author), version
    _, conflicts = merge(base, {"steps": [step("a", x=2, y=2), step("b", x=2), C]}, current, their_authors=authors)
    assert [conflict.author_id for conflict in conflicts] == ["ann", "cat", "bob"]


def test_edit_follows_an_item_that_was_rewritten_and_moved():
    old, new = {"name": "Manual step", "manual": "To do"}, {"name": "Call", "manual": "Use the phone."}
    authors = track_authors(track_authors({}, [old, A], [new, A], "ann"), [new, A], [A, new], "ann")
    assert merge([old, A], [old | {"x": 1}, A], [A, new], their_authors=authors) == ([A, new | {"x": 1}], [])


@pytest.mark.parametrize("seed", range(5))
def test_random_edits_are_merged_or_reported(seed):
    rng = random.Random(seed)
    for _ in range(200):
        base = [step(f"step {number}", marker=number) for number in range(rng.randint(1, 6))]
        local, remote, authors = edit(base, rng, "local"), base, {}
        for number in range(rng.randint(1, 4)):
            previous, remote = remote, edit(remote, rng, f"remote {number}")
            authors = track_authors(authors, previous, remote, "them")
        merged, conflicts = merge(base, local, remote, their_authors=authors)
        assert all(conflict.author_id in ("them", "") for conflict in conflicts)
        merged = merged or []
        markers = [item["marker"] for item in merged]
        assert len(set(markers)) == len(markers)
        for side, items in [("local", local), ("remote", remote)]:
            conflict_text = str([getattr(conflict, side) for conflict in conflicts])
            for item in items:
                result = next((other for other in merged if other["marker"] == item["marker"]), {})
                for field, value in item.items():
                    assert side not in str(value) or result.get(field) == value or str(value) in conflict_text
        if not conflicts:
            authors = track_authors(authors, remote, merged, "us")
            assert not merged or merge(base, local, merged, their_authors=authors) == (
                merged,
                [],
            )  # a repeated request changes nothing
            remaining_markers = [{item["marker"] for item in items} for items in (local, remote)]
            assert all(
                marker in remaining_markers[0] & remaining_markers[1] for marker in markers if isinstance(marker, int)
            )


def edit(base, rng, value):
    """Return the list after one save, which may change several fields of an item."""
    items = copy.deepcopy(base)
    index = rng.randrange(len(items))
    match rng.choice(["set", "set", "move", "remove", "add"]):
        case "set":
            items[index] |= dict.fromkeys(rng.sample(["name", "with", "x", "y"], rng.randint(1, 3)), value)
        case "move":
            items.insert(rng.randrange(len(items)), items.pop(index))
        case "remove" if len(items) > 1:
            del items[index]
        case "add":
            items.insert(index, step(f"new by {value}", marker=value))
    return items
