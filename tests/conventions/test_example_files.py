"""The files that the guides say to copy can be obtained without a checkout."""

import re
from io import StringIO

import pytest
from django.core.management import CommandError, call_command

from tests.conventions.sources import DOCUMENTS

CHECKOUT_FILE_RE = re.compile(r"(?:pipelines/|docs/examples/|apps/)[\w/-]+\.(?:ya?ml|toml|sh|service)\b")


def test_every_example_in_the_manual_can_be_printed() -> None:
    manual = "\n".join(path.read_text() for path in DOCUMENTS)
    names = set(re.findall(r"rollback-portal examples ([a-z][\w./-]+)", manual))
    assert names
    for name in names:
        stdout = StringIO()
        call_command("examples", name, stdout=stdout)
        assert stdout.getvalue()


def test_guides_do_not_copy_files_from_a_checkout() -> None:
    guides = [
        path
        for path in DOCUMENTS
        if {"start", "respond", "configure", "administer"} & set(path.parts) or "adapters" in path.parts
    ]
    assert guides
    assert [name for path in guides for name in CHECKOUT_FILE_RE.findall(path.read_text())] == []


@pytest.mark.parametrize("name", ["action.yml", "../manage.py"])
def test_ambiguous_or_unknown_name_lists_the_examples(name: str) -> None:
    with pytest.raises(CommandError, match=r"github/playbooks/action\.yml"):
        call_command("examples", name)
