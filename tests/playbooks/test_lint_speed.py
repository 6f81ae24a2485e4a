"""The linter answers while one types, also for a long playbook among many."""

from __future__ import annotations

import sys
from collections import Counter
from dataclasses import replace
from typing import Any

from apps.accounts.models import Organisation
from apps.playbooks import library
from apps.playbooks.definition.catalogue import Around, installed
from apps.playbooks.file_format.parser import parse
from apps.playbooks.linter.linter import report
from apps.playbooks.models import Revision
from tests.playbooks.examples import FULLEST, SMALLEST
from tests.playbooks.factories import RevisionFactory
from tests.unguarded import without_rules

STEP = """\
  - name: Put part {0} back
    use: hosting.rollback
    with: {{deployment: "{{target.reference}}"}}
    usual_seconds: 5
  - {{name: Part {0} answers, check: {{path: /part-{0}, status: 200}}}}
"""


def test_twice_the_playbook_among_twice_as_many_is_twice_the_work() -> None:
    _calls(steps=2, others=2)  # what is read once per process
    small, large = _calls(steps=100, others=50), _calls(steps=200, others=100)
    assert large < 2.1 * small


def test_what_is_around_a_playbook_is_read_once(mavericks: Organisation, django_assert_num_queries: Any) -> None:
    for number in range(3):
        RevisionFactory(organisation=mavericks, content=SMALLEST.replace("portal", f"s{number}"), published=True)
    with django_assert_num_queries(4):  # the fourth reads the texts
        library.catalogue_for(mavericks.pk)
    with django_assert_num_queries(3):
        around = library.catalogue_for(mavericks.pk).around
    assert [one.slug for one in (around.playbooks or {}).values() if one] == list(around.playbooks or {})
    assert len(around.playbooks or {}) == 3


def test_a_text_in_which_a_name_was_erased_is_read_again(mavericks: Organisation) -> None:
    revision = RevisionFactory(organisation=mavericks, content=SMALLEST, published=True)
    (before,) = library.published_in(mavericks.pk)
    with without_rules():
        Revision.objects.filter(pk=revision.pk).update(content=SMALLEST.replace("name: Portal", "name: Erased"))
    (after,) = library.published_in(mavericks.pk)
    names = [one.definition.name for one in (before, after)]
    assert names == ["Portal release rollback", "Erased release rollback"]


def _calls(*, steps: int, others: int) -> int:
    """Return how many functions are called to lint a playbook of so many steps among so many others."""
    long = parse("version: 1\nslug: long\nname: Long\nsteps:\n" + "".join(STEP.format(at) for at in range(steps // 2)))
    assert len(long.steps) == steps
    fullest = parse(FULLEST)
    around = Around(playbooks={f"other-{number}": replace(fullest, slug=f"other-{number}") for number in range(others)})
    catalogue, calls = replace(installed(), around=around), Counter[str]()
    sys.setprofile(lambda frame, event, called: calls.update([event]))
    try:
        report(long, catalogue)
    finally:
        sys.setprofile(None)
    return calls["call"] + calls["c_call"]
