"""A metrics scrape finds the same latest anchors as a full read, from the end of the file."""

import json
import os
from unittest.mock import patch

import pytest

from apps.timeline.anchors import lines, tail, writer
from apps.timeline.anchors.tail import find_latest_anchors

ORGANISATIONS = ("org-busy", "org-idle", "org-none")


def build_lines(organisation, *numbers):
    fields = {**dict.fromkeys(lines.FIELD_TYPES, "x"), "previous": None, "organisation": organisation}
    return "".join(json.dumps({**fields, "seq": number}) + "\n" for number in numbers)


@pytest.fixture
def path(settings, tmp_path):
    settings.ANCHOR_FILE = tmp_path / "anchors.jsonl"
    settings.ANCHOR_FILE.write_text(build_lines("org-idle", 1, 2) + build_lines("org-busy", *range(1000)))
    return settings.ANCHOR_FILE


def test_first_scrape_reads_one_block(audited_org, path):
    assert writer.write_due_anchors() == 1
    with patch("os.pread", wraps=os.pread) as pread:
        assert writer.find_oldest_unanchored_at() is None
    assert sum(call.args[1] for call in pread.call_args_list) == tail.BLOCK_BYTES < path.stat().st_size

    path.write_text("")
    assert writer.find_oldest_unanchored_at() is not None


def test_idle_and_unanchored_organisations_are_searched_for_once(path):
    find_latest_anchors(path, ORGANISATIONS)
    path.write_text(path.read_text() + build_lines("org-busy", 1000))
    with patch("os.pread", wraps=os.pread) as pread:
        anchors = find_latest_anchors(path, ORGANISATIONS)
    assert {name: anchor.seq for name, anchor in anchors.items()} == {"org-busy": 1000, "org-idle": 2}
    assert sum(call.args[1] for call in pread.call_args_list) < 2 * tail.BLOCK_BYTES < path.stat().st_size


EDITS = {
    "appended": lambda text: text + build_lines("org-none", 1) + build_lines("org-idle", 3),
    "truncated": lambda text: text[: len(text) // 2],
    "emptied": lambda text: "",
    "rewritten and longer": lambda text: build_lines("org-none", 7) + build_lines("org-busy", *range(2000)),
    "old line edited": lambda text: text.replace(build_lines("org-idle", 2), build_lines("org-idle", 9)),
    "old line damaged": lambda text: text.replace('"seq": 2,', '"seq": ?,'),
    "invalid lines": lambda text: text + "\n\n" + "org-idle" * tail.BLOCK_BYTES + "\n",
    "CRLF": lambda text: text.replace("\n", "\r\n"),
}


@pytest.mark.parametrize("edit", EDITS.values(), ids=list(EDITS))
def test_changed_file_gives_the_same_anchors_as_a_full_read(path, edit):
    assert find_latest_anchors(path, ORGANISATIONS) == writer.read_latest_anchors()
    path.write_text(edit(path.read_text()))
    assert find_latest_anchors(path, ORGANISATIONS) == writer.read_latest_anchors()


def test_partial_line_counts_once_it_is_complete(path):
    text = path.read_text() + build_lines("org-idle", 3)
    for content, expected_seq in ((text[:-20], 2), (text, 3)):
        path.write_text(content)
        assert find_latest_anchors(path, ORGANISATIONS)["org-idle"].seq == expected_seq


def test_deleted_file_has_no_anchors(path):
    assert find_latest_anchors(path, ORGANISATIONS)
    path.unlink()
    assert find_latest_anchors(path, ORGANISATIONS) == {}
