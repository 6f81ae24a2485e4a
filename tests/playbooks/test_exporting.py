"""An exported playbook parses back to the same definition and content hash."""

import pytest
from hypothesis import example, given, seed, settings
from hypothesis import strategies as st

from apps.playbooks.file_format import writer
from apps.playbooks.file_format.parser import parse, parse_json
from apps.playbooks.yaml_text import reader
from apps.playbooks.yaml_text import writer as yaml_emitting
from apps.playbooks.yaml_text.nodes import INVISIBLE_CHARACTER_RE
from tests.playbooks.examples import FULL_PLAYBOOK, MINIMAL_PLAYBOOK


def test_export_round_trips():
    for text in (MINIMAL_PLAYBOOK, FULL_PLAYBOOK):
        playbook = parse(text)
        reparsed = parse(writer.to_yaml(playbook))
        assert reparsed == playbook
        assert writer.content_hash(reparsed) == writer.content_hash(playbook)
        assert parse_json(writer.to_document(playbook)) == playbook


def test_content_hash_ignores_formatting():
    # `continue` is the default for a message step, and a key without a value is ignored.
    reformatted = MINIMAL_PLAYBOOK.replace("on_failure: continue", "usual_seconds: ")
    assert writer.content_hash(parse(reformatted + "# a comment\n")) == writer.content_hash(parse(MINIMAL_PLAYBOOK))
    changed = MINIMAL_PLAYBOOK.replace("share:", "share2:")
    assert writer.content_hash(parse(changed)) != writer.content_hash(parse(MINIMAL_PLAYBOOK))


def test_example_content_hash_is_stable():
    assert (
        writer.content_hash(parse(MINIMAL_PLAYBOOK))
        == "a22895de574065de48e2f561c7dea7b3e78bfb083e47d536a0b24f5998e9a973"
    )


@pytest.mark.parametrize("text", ["yes", "No", "on", "OFF", "y", "n", "true", "null", "1.10", "12:30", "2027-01-01"])
def test_strings_that_look_like_other_types_are_quoted(text):
    assert yaml_emitting.emit({text: text}) == f'"{text}": "{text}"\n'


@pytest.mark.parametrize("symbol", ["é", "🚨"])
def test_text_is_neither_escaped_nor_wrapped(symbol):
    line = f"{symbol}{' word' * 50}"
    assert (
        yaml_emitting.emit({"name": line, "human": f"{line}\nend"}) == f'name: "{line}"\nhuman: |-\n  {line}\n  end\n'
    )


def test_repeated_value_is_written_without_an_alias():
    roles = ["admin"]
    assert yaml_emitting.emit({"b": roles, "a": roles}) == "b:\n- admin\na:\n- admin\n"


VALID_TEXT = st.one_of(
    st.text().filter(lambda text: not INVISIBLE_CHARACTER_RE.search(text) and "\r" not in text),
    st.lists(
        st.sampled_from(["a", " ", "\n", ":", "#", "- ", "|", "true", "1", "'", '"', "{", "}", "~", "\t", "é"])
    ).map("".join),
)
VALID_KEYS = VALID_TEXT.map(lambda name: name[:50])
VALID_VALUES = st.recursive(
    st.none()
    | st.booleans()
    | st.integers(-(10**15), 10**15)
    | VALID_TEXT
    | st.floats(allow_nan=False, allow_infinity=False, min_value=-1e15, max_value=1e15),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(VALID_KEYS, inner, max_size=4),
    max_leaves=12,
)


@seed(1)
@settings(max_examples=150, deadline=None)
@example({"message": "🚨 Alert\nsecond line", "name": "🚨\u00a0"})
@example({"{\u00a0": "first\n\u00a0second,\u00a0#third"})
@given(st.dictionaries(VALID_KEYS, VALID_VALUES, min_size=1, max_size=4))
def test_every_value_round_trips_through_yaml(document):
    parsed = reader.parse_yaml(yaml_emitting.emit(document)).to_python()
    assert parsed == document
    # Comparing reprs also catches type changes that == ignores, such as 1 becoming 1.0 or True.
    assert repr(parsed) == repr(document)
