"""A plain field of a playbook is declared once; files, schema, differences and the editor follow."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import make_dataclass
from typing import Any

import jsonschema
import pytest

from apps.playbooks.definition import playbook
from apps.playbooks.definition.plain_field import choice, line, texts, whole, yes_no
from apps.playbooks.definition.vocabulary import Level
from apps.playbooks.editor import sections
from apps.playbooks.editor.form_fields import Offered
from apps.playbooks.editor.form_shapes import shapes
from apps.playbooks.editor.section_form import PartForm
from apps.playbooks.file_format.difference import difference
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.schema import json_schema
from apps.playbooks.file_format.writer import document, to_yaml
from apps.playbooks.shipped import shipped
from apps.playbooks.yaml_text.problems import Invalid
from apps.playbooks.yaml_text.reader import read
from tests.conventions.sources import document as page_of
from tests.conventions.sources import quoted
from tests.playbooks.examples import SMALLEST

SAID = "motto: Calm is contagious\nproverbs: [One step at a time]\nringers: 3\nsung: true\nloudness: critical\n"
SAYS = {
    "motto": "Calm is contagious",
    "proverbs": ["One step at a time"],
    "ringers": 3,
    "sung": True,
    "loudness": "critical",
}


@pytest.fixture
def _made_up(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Declare five more fields, one of each kind, in the one place."""
    more = [
        ("motto", str, line("What people say then", "Shown nowhere else.", page="about")),
        ("proverbs", tuple, texts("Wise words", page="use")),
        ("ringers", int, whole("How many ring the bell", most=12, page="cost", changed="The ringers of the bell")),
        ("sung", bool, yes_no("It is sung", page="messages")),
        ("loudness", Level, choice(Level.WARNING, "How loud", page="afterwards")),
    ]
    monkeypatch.setattr(playbook, "Definition", make_dataclass("More", more, bases=(playbook.Definition,), frozen=True))
    shapes.cache_clear()
    yield
    shapes.cache_clear()


@pytest.mark.usefixtures("_made_up")
def test_a_new_field_is_read_written_and_in_the_schema() -> None:
    text = SMALLEST + SAID
    definition: Any = parse(text)
    assert (definition.motto, definition.ringers, definition.loudness) == ("Calm is contagious", 3, Level.CRITICAL)
    assert document(definition).items() >= SAYS.items()
    assert parse(to_yaml(definition)) == definition
    jsonschema.Draft202012Validator(json_schema()).validate(read(text).plain())
    with pytest.raises(Invalid, match="“ringers” must be a whole number from 1 to 12"):
        parse(SMALLEST + "ringers: 13\n")


@pytest.mark.usefixtures("_made_up")
def test_a_new_field_is_in_the_difference() -> None:
    found = difference(parse(SMALLEST), parse(SMALLEST + SAID)).sentences
    assert "The motto: it was nothing, now Calm is contagious." in found
    assert "Proverbs: added One step at a time." in found
    assert "The ringers of the bell: it was nothing, now 3." in found


@pytest.mark.usefixtures("_made_up")
@pytest.mark.parametrize(
    ("page", "name", "label"),
    [
        ("about", "motto", "What people say then"),
        ("use", "proverbs", "Wise words"),
        ("cost", "ringers", "How many ring the bell"),
        ("messages", "sung", "It is sung"),
        ("afterwards", "loudness", "How loud"),
    ],
)
def test_a_new_field_is_in_the_editor(page: str, name: str, label: str) -> None:
    part = sections.BY_SLUG[page]
    form = PartForm(part.shapes, sections.said_in(part, SMALLEST + SAID), Offered())
    assert form.fields[name].label == label
    assert form[name].value()


def test_every_shipped_playbook_is_the_same_after_writing_and_reading() -> None:
    assert [one.definition.slug for one in shipped() if parse(to_yaml(one.definition)) != one.definition] == []


def test_the_guide_names_every_field() -> None:
    told = {name.partition(":")[0] for name in quoted(page_of("write-a-playbook.md"))}
    assert json_schema()["properties"].keys() - told == set(), "Say in docs/write-a-playbook.md what it means."
