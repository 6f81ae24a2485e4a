"""Typed and pasted playbooks: phone numbers stay intact; non-breaking spaces and code fences are tolerated."""

from __future__ import annotations

import pytest

from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import to_yaml
from apps.playbooks.yaml_text.problems import InvalidPlaybookError

TILL_PLAYBOOK = """\
version: 1
slug: till-rollback
name: Till rollback
steps:
  - {name: Close the till, human: Close it.}
"""
APPROVALS_TEMPLATE = "approvals: {all_of: [cto], due_minutes: %s}\n"


def test_phone_numbers_keep_leading_zero_and_plus() -> None:
    contacts_yaml = "contacts:\n  - {name: Bank, phone: 02079460000}\n  - {name: Host, phone: +442079460000}\n"
    definition = parse(TILL_PLAYBOOK + contacts_yaml)
    assert [contact.phone for contact in definition.contacts] == ["02079460000", "+442079460000"]
    assert parse(to_yaml(definition)) == definition


@pytest.mark.parametrize(
    ("duration", "minutes"), [("15m", 15), ("1 h", 60), ("90 minutes", 90), ("1h30", 90), ('"5"', 5)]
)
def test_durations_accept_units(duration: str, minutes: int) -> None:
    assert parse(TILL_PLAYBOOK + APPROVALS_TEMPLATE % duration).approvals.due_minutes == minutes


def test_invalid_duration_error_gives_example() -> None:
    with pytest.raises(
        InvalidPlaybookError, match=r"line 6: approvals.due_minutes.*between 1 and 10080.*such as 15m or 1h30"
    ):
        parse(TILL_PLAYBOOK + APPROVALS_TEMPLATE % "soon")


@pytest.mark.parametrize(
    "text",
    [
        TILL_PLAYBOOK.replace("version: 1", 'version: "1"') + "language: EN\n",
        f"# From our wiki\n```yaml\n{TILL_PLAYBOOK}```\n",
        TILL_PLAYBOOK.replace("version: 1", "version:\u00a01"),
        TILL_PLAYBOOK.replace("version: 1", "version:\u00a01").replace(
            "  - {name: Close", "\u00a0\u00a0-\u00a0{name:\u00a0Close"
        ),
        TILL_PLAYBOOK.replace(" ", "\u00a0").replace("Till\u00a0rollback", "Till rollback"),
    ],
    ids=["quoted", "fenced", "one NBSP", "several NBSPs", "only NBSPs"],
)
def test_pasted_variants_parse_to_same_playbook(text: str) -> None:
    definition = parse(text)
    assert (definition.slug, definition.name, len(definition.steps)) == ("till-rollback", "Till rollback", 1)
    assert definition.language in ("", "en")


def test_non_breaking_space_in_text_is_preserved() -> None:
    text = TILL_PLAYBOOK.replace("Close it.", '"Attention\u00a0: fermez"')
    assert parse(text).steps[0].instructions == "Attention\u00a0: fermez"  # type: ignore[union-attr]


def test_error_in_fenced_block_uses_original_line_number() -> None:
    # The opening fence is line 1, so the misspelt "nam" key is on line 4.
    with pytest.raises(InvalidPlaybookError, match="line 4"):
        parse(
            f"```yaml\n{TILL_PLAYBOOK.replace('name: Till', 'nam: Till')}```\n".replace(
                "slug: till-rollback\n", "slug: till rollback\n"
            )
        )


def test_lowercase_severity_is_accepted() -> None:
    definition = parse(TILL_PLAYBOOK + "approvals: {all_of: [cto], by_severity: {p0: {all_of: []}}}\n")
    assert list(definition.approvals_by_severity) == ["P0"]
