"""Placeholders are filled from a fixed list of names and nothing is ever evaluated."""

import time

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apps.playbooks.definition.placeholders import (
    PLACEHOLDER_TYPES,
    MissingPlaceholderError,
    get_name_error,
    iter_names,
    substitute,
)

VALUES = {
    "release.version": "v2.31.0",
    "release.flags": ["a", "b"],
    "target.reference": "dpl_1",
    "incident.title": "x",
}


def test_lone_placeholder_keeps_type_and_embedded_list_is_joined():
    assert substitute("{release.flags}", VALUES) == ["a", "b"]
    assert substitute("Flags: {release.flags}.", VALUES) == "Flags: a, b."
    assert substitute({"flags": ["{release.flags}", "c"], "n": 3}, VALUES) == {
        "flags": ["a", "b", "c"],
        "n": 3,
    }


def test_doubled_braces_escape_and_other_braces_are_literal():
    assert substitute("{{release.version}} {release.version}", VALUES) == "{release.version} v2.31.0"
    for text in ('{"a":{"b":1}}', "{}", "{{", "}}", "{a: 1}", "${", "%(x)s", "{% if %}"):
        assert substitute(text, VALUES) == text
        assert list(iter_names(text)) == []


def test_substitution_is_not_recursive():
    assert substitute("{incident.title}", {"incident.title": "{release.version}"}) == "{release.version}"


def test_missing_value_error_names_placeholder():
    with pytest.raises(MissingPlaceholderError, match=r"No value is available for \{previous.version\}\."):
        substitute("{previous.version} {release.version}", VALUES)
    with pytest.raises(MissingPlaceholderError):
        substitute("{release.version}", {"release.version": None})


@pytest.mark.parametrize(
    "name", ["x.__class__", "0.__class__", "release", "release.version.x", "inputs.b", "__import__"]
)
def test_unknown_names_are_rejected(name):
    # The second argument holds the declared input names.
    assert get_name_error(name, {"a"})


def test_known_names_are_accepted():
    assert not any(get_name_error(name, ()) for name in PLACEHOLDER_TYPES)
    assert not get_name_error("inputs.a", {"a"})


@given(st.text(alphabet="{}ab. _"))
def test_arbitrary_text_is_substituted_or_reports_missing_names(text):
    try:
        assert isinstance(substitute(text, VALUES), str)
    except MissingPlaceholderError as error:
        names = error.names
        assert len(names) > 0


def test_placeholder_scan_is_fast_on_pathological_input():
    start = time.perf_counter()
    for text in ("{" * 200_000, "{ " * 100_000, "{a" * 100_000, "{{a}" * 50_000):
        list(iter_names(text))
    assert time.perf_counter() - start < 5
