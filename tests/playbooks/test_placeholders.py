"""Placeholders are filled from a fixed list of names and nothing is ever evaluated."""

import re

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from apps.playbooks.definition.placeholders import (
    PLACEHOLDER_TYPES,
    escape_braces,
    get_name_error,
    iter_names,
)
from apps.playbooks.definition.rendering import MissingPlaceholderError, substitute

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


@pytest.mark.parametrize(
    "text",
    [
        "curl https://${API_HOST}/users/{id} -w '%{http_code}' ${TAG:-latest} ${var.region} ${service.port}",
        "kubectl get pods -o jsonpath='{.items[0].metadata.name}{range .items[*]}{end}'",
        "kubectl get pods -o go-template='{{range .items}}{{.metadata.name}}{{end}}'",
        "docker ps --format '{{.Names}} {{ .Status }} {{json .State}}'",
        "${{ secrets.TOKEN }} ${{github.sha}} ${{ inputs.version }}",
        "awk '{print}' | awk '{ print }'; find . -exec rm {} \\; ; git reset HEAD@{1}; echo {1..5}",
    ],
)
def test_braces_in_commands_are_literal(text):
    assert substitute(text, {}) == text
    assert escape_braces(text) == text


@pytest.mark.parametrize("name", ["target.verison", "taget.version", "target_version", " target.version ", "inputs.x"])
def test_mistyped_placeholder_is_reported(name):
    assert list(iter_names(f"Deploy {{{name}}}.")) == [name]
    assert get_name_error(name, ())


def test_dollar_sign_before_a_placeholder_is_kept():
    assert substitute("Refund ${inputs.amount}", {"inputs.amount": 5}) == "Refund $5"


@pytest.mark.parametrize(
    "text",
    [
        "${VAR} %{http_code} ${TAG:-latest} ${var.region} ${inputs.amount} ${{ secrets.TOKEN }}",
        "jsonpath='{range .items[*]}{.metadata.name}{end}' awk '{ print }' {id}",
        "docker ps --format '{{.Names}}' {{ name }} {target.version}",
    ],
)
def test_escapes_written_by_earlier_imports_render_as_before(text):
    stored = re.sub(r"\{([ ]{0,8}[\w.\[\]!:-]{1,80}[ ]{0,8})\}", r"{{\1}}", text)
    assert substitute(stored, {}) == text


FRAGMENTS = [*"{{{}}}$% .\n", "target.version", "inputs.a", "a.b", "VAR", ".Names", "end", "secrets.X", "-template"]


@seed(1)
@settings(max_examples=500, deadline=None, database=None)
@given(st.lists(st.sampled_from(FRAGMENTS), max_size=14).map("".join))
def test_escaped_text_renders_as_the_original(text):
    assert substitute(escape_braces(text), {}) == text
