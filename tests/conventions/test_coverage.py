"""coverage.tsv says where the product does what the five sample runbooks ask for; every place in it is there.

A demand may have several rows. Where the place is a shipped playbook, `words` stand in its file.
"""

from __future__ import annotations

import csv
from typing import NamedTuple

import pytest
from django.urls import Resolver404, resolve

from apps.playbooks.shipped import shipped
from tests.conventions.sources import ROOT
from tests.playbooks.seeds import demands


class Place(NamedTuple):
    """One row: what a demand is met by."""

    id: str
    place: str
    words: str


def places() -> list[Place]:
    """Return every row of the file."""
    with (ROOT / "tests/conventions/coverage.tsv").open(encoding="utf-8", newline="") as lines:
        return [Place(**row) for row in csv.DictReader(lines, delimiter="\t", quoting=csv.QUOTE_NONE)]


def test_every_demand_has_a_place() -> None:
    assert list(dict.fromkeys(row.id for row in places())) == list(demands())


def test_the_playbooks_say_what_is_told_of_them() -> None:
    texts = {one.definition.slug: one.text for one in shipped()}
    assert [row for row in places() if row.place in texts and row.words not in texts[row.place]] == []


@pytest.mark.parametrize("place", sorted({row.place for row in places()}))
def test_every_place_is_there(place: str) -> None:
    if place.startswith("/"):
        try:
            resolve(place)
        except Resolver404:
            pytest.fail(f"There is no page {place}.")
    elif "/" in place and not place.startswith("bin/"):
        assert (ROOT / place).exists()
    else:
        assert place.startswith("bin/portal ") or place in {one.definition.slug for one in shipped()}
