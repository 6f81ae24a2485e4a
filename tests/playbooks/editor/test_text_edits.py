"""Form edits change only the affected lines of a playbook's text."""

from __future__ import annotations

import pytest

from apps.playbooks.editor import step_order
from apps.playbooks.editor.edit_text import set_fields
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import to_document
from apps.playbooks.yaml_text import reader
from tests.playbooks.support.shipped import load_shipped

TEXT = """\
# The shop's own procedure.
version: 1
slug: shop
name: Shop rollback  # as people call it

# Agreed on 3 August.
approvals: {all_of: [founder], due_minutes: 5}  # nobody at night
contacts:
  # Call them first.
  - name: Payments
    phone: "+44 20 7946 0000"  # the hotline
  - {name: Hosting, email: help@example.com}

steps:
  # Flags first.
  - name: Turn off the flags
    human: Do it.

  - {name: Put it back, use: hosting.rollback, with: {deployment: "{target.reference}"}}  # the way back
  - name: Look
    check: {path: /}

# What people read.
messages:
  - {name: Back, text: This is resolved.}
"""


def get_step_names(text: str) -> list[str]:
    return [step.name for step in parse(text).steps]


def diff_lines(text: str) -> list[tuple[str, str]]:
    """Return the lines removed from and added to TEXT."""
    old, new = TEXT.split("\n"), text.split("\n")
    return [("-", line) for line in old if line not in new] + [("+", line) for line in new if line not in old]


def test_set_fields_changes_only_affected_lines() -> None:
    contacts = reader.parse_yaml(TEXT).to_python()["contacts"]
    contacts[1]["email"] = "ops@example.com"
    assert diff_lines(set_fields(TEXT, {"contacts": contacts})) == [
        ("-", "  - {name: Hosting, email: help@example.com}"),
        ("+", '  - {name: Hosting, email: "ops@example.com"}'),
    ]


def test_unchanged_values_leave_text_intact() -> None:
    assert set_fields(TEXT, reader.parse_yaml(TEXT).to_python()) == TEXT


def test_new_field_is_inserted_in_canonical_order() -> None:
    text = set_fields(TEXT, {"owner": "Rae", "when_to_use": ["Nobody can pay."], "records": ["The log"]})
    assert list(reader.parse_yaml(text).to_python()) == [
        "version",
        "slug",
        "name",
        "owner",
        "approvals",
        "contacts",
        "when_to_use",
        "steps",
        "messages",
        "documentation_tasks",  # the standard name of "records"
    ]
    assert [sign for sign, _ in diff_lines(text)] == ["+"] * 5  # no line is removed


def test_emptied_field_is_removed_and_adjacent_comments_remain() -> None:
    text = set_fields(TEXT, {"contacts": [], "messages": None})
    assert list(reader.parse_yaml(text).to_python()) == ["version", "slug", "name", "approvals", "steps"]
    assert "# Agreed on 3 August." in text
    assert "# What people read." in text


def test_flow_style_document_is_rewritten() -> None:
    text = set_fields("{version: 1, slug: a, name: A, steps: [{name: B, human: C}]}", {"owner": "Rae"})
    assert parse(text).owner == "Rae"


def test_comments_move_with_their_step() -> None:
    # Move step 1 to position 3.
    text = step_order.move(TEXT, 1, 3)
    assert get_step_names(text) == ["Put it back", "Look", "Turn off the flags"]
    assert "  # Flags first.\n  - name: Turn off the flags" in text
    assert sorted(text.split("\n")) == sorted(TEXT.split("\n"))
    assert step_order.move(text, 3, 1) == TEXT


def test_block_scalar_is_intact_when_next_step_moves() -> None:
    """A line of a block scalar that starts with “#” must not be mistaken for the next step's comment."""
    text = TEXT.replace("human: Do it.\n\n", "human: |\n      Type this:\n      # and nothing else\n")
    assert parse(step_order.move(text, 2, 3)).steps[0] == parse(text).steps[0]
    assert parse(step_order.remove(text, 2)).steps[0] == parse(text).steps[0]


def test_removed_step_can_be_reinserted() -> None:
    text, removed = step_order.remove(TEXT, 2), step_order.get_lines(TEXT, range(2, 3))
    assert get_step_names(text) == ["Turn off the flags", "Look"]
    assert "# the way back" in removed
    assert to_document(parse(step_order.insert(text, 2, removed))) == to_document(parse(TEXT))


def test_new_step_is_inserted_at_position() -> None:
    step_lines = step_order.render_step({"name": "Ask the shop", "human": "Call them."})
    # A position past the end appends.
    assert get_step_names(step_order.insert(TEXT, 99, step_lines))[-1] == "Ask the shop"


def test_flow_style_steps_can_be_moved() -> None:
    text = "version: 1\nslug: a\nname: A\nsteps: [{name: B, human: C}, {name: D, human: E}]\nowner: Rae\n"
    assert get_step_names(step_order.move(text, 2, 1)) == ["D", "B"]
    assert get_step_names(
        step_order.move('{"version":1,"slug":"a","name":"A","steps":[{"name":"B","human":"C"}]}', 1, 1)
    ) == ["B"]


@pytest.mark.parametrize("playbook", load_shipped(), ids=lambda playbook: playbook.definition.slug)
def test_every_built_in_playbook_can_be_rearranged(playbook: object) -> None:
    text, count = playbook.text, len(playbook.definition.steps)  # type: ignore[attr-defined]
    # Moving the first step to the end and back must restore the exact text.
    assert step_order.move(step_order.move(text, 1, count), count, 1) == text
    fields = reader.parse_yaml(text).to_python()
    assert set_fields(text, fields) == text
