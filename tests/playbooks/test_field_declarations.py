"""A simple playbook field is declared once; parsing, schema, diffs and the editor pick it up."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import make_dataclass
from typing import Any

import jsonschema
import pytest

from apps.playbooks.definition import playbook
from apps.playbooks.definition.plain_field import (
    boolean_field,
    choice_field,
    integer_field,
    line_field,
    text_list_field,
)
from apps.playbooks.definition.vocabulary import TriggerLevel
from apps.playbooks.editor import sections
from apps.playbooks.editor.field_specs import get_playbook_specs
from apps.playbooks.editor.section_form import SectionForm
from apps.playbooks.file_format.difference import diff_playbooks
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.schema import json_schema
from apps.playbooks.file_format.writer import to_document, to_yaml
from apps.playbooks.yaml_text.problems import InvalidPlaybookError
from apps.playbooks.yaml_text.reader import parse_yaml
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.factories import RevisionFactory
from tests.playbooks.support.shipped import load_shipped

EXTRA_YAML = "motto: Calm is contagious\nproverbs: [One step at a time]\nringers: 3\nsung: true\nloudness: critical\n"
EXTRA_VALUES = {
    "motto": "Calm is contagious",
    "proverbs": ["One step at a time"],
    "ringers": 3,
    "sung": True,
    "loudness": "critical",
}


@pytest.fixture
def _extra_fields(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Add five fields to the playbook definition, one of each kind."""
    field_specs = [
        ("motto", str, line_field("What people say then", "Shown nowhere else.", page="about")),
        ("proverbs", tuple, text_list_field("Wise words", page="use")),
        (
            "ringers",
            int,
            integer_field("How many ring the bell", maximum=12, page="cost"),
        ),
        ("sung", bool, boolean_field("It is sung", page="agreement")),
        ("loudness", TriggerLevel, choice_field(TriggerLevel.WARNING, "How loud", page="afterwards")),
    ]
    monkeypatch.setattr(
        playbook, "Definition", make_dataclass("More", field_specs, bases=(playbook.Definition,), frozen=True)
    )
    get_playbook_specs.cache_clear()
    yield
    get_playbook_specs.cache_clear()


@pytest.mark.usefixtures("_extra_fields")
def test_new_field_round_trips_and_is_in_schema() -> None:
    text = MINIMAL_PLAYBOOK + EXTRA_YAML
    definition: Any = parse(text)
    assert (definition.motto, definition.ringers, definition.loudness) == (
        "Calm is contagious",
        3,
        TriggerLevel.CRITICAL,
    )
    assert to_document(definition).items() >= EXTRA_VALUES.items()
    assert parse(to_yaml(definition)) == definition
    jsonschema.Draft202012Validator(json_schema()).validate(parse_yaml(text).to_python())
    with pytest.raises(InvalidPlaybookError, match="“ringers” must be an integer between 1 and 12"):
        parse(MINIMAL_PLAYBOOK + "ringers: 13\n")


@pytest.mark.usefixtures("_extra_fields")
def test_new_field_appears_in_diff() -> None:
    sentences = diff_playbooks(parse(MINIMAL_PLAYBOOK), parse(MINIMAL_PLAYBOOK + EXTRA_YAML)).sentences
    assert "What people say then added: “Calm is contagious”." in sentences
    assert "Wise words: Entry “One step at a time” added." in sentences
    assert "How many ring the bell added: “3”." in sentences


@pytest.mark.usefixtures("_extra_fields")
@pytest.mark.parametrize(
    ("page", "name", "label"),
    [
        ("about", "motto", "What people say then"),
        ("use", "proverbs", "Wise words"),
        ("cost", "ringers", "How many ring the bell"),
        ("agreement", "sung", "It is sung"),
        ("afterwards", "loudness", "How loud"),
    ],
)
def test_new_field_appears_in_editor(mavericks: Any, rae: Any, page: str, name: str, label: str) -> None:
    playbook = RevisionFactory(organisation=mavericks, content=MINIMAL_PLAYBOOK + EXTRA_YAML).playbook
    form = SectionForm(playbook, sections.SECTIONS_BY_SLUG[page], None, rae)
    assert form.fields[name].label == label
    assert form[name].value()


def test_shipped_playbooks_round_trip() -> None:
    assert [
        playbook.definition.slug
        for playbook in load_shipped()
        if parse(to_yaml(playbook.definition)) != playbook.definition
    ] == []
