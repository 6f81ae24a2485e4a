"""Steps are added, moved, repeated and removed by plain buttons; what was removed comes back."""

from __future__ import annotations

from typing import Any

import pytest

from apps.playbooks.editor import drafts, step_actions
from apps.playbooks.editor.new_steps import new_step, offered_steps
from apps.playbooks.file_format.parser import parse
from apps.playbooks.models import Playbook
from apps.timeline.exceptions import Missing, Refused, Unacceptable
from tests.html import html_of
from tests.playbooks.conftest import browser
from tests.playbooks.examples import SMALLEST
from tests.playbooks.factories import RevisionFactory

HOME = "/playbooks/portal-release-rollback/draft/steps"
NAMES = [step.name for step in parse(SMALLEST).steps]


@pytest.fixture
def playbook(mavericks: Any) -> Playbook:
    return RevisionFactory(organisation=mavericks, published=True).playbook


def text(playbook: Playbook) -> str:
    return drafts.starting_text(playbook)[0]


def names(playbook: Playbook) -> list[str]:
    return [step.name for step in parse(text(playbook)).steps]


def seen(playbook: Playbook) -> str:
    return step_actions.digest_of_steps(text(playbook))


def test_a_step_moves_by_its_buttons_which_keep_the_focus(playbook: Playbook, rae: Any) -> None:
    client = browser(rae)
    answer = client.post(f"{HOME}/1/place/", {"to": "down", "seen": seen(playbook)})
    assert answer.headers["Location"] == f"{HOME}/2/?pressed=down"
    assert names(playbook)[:2] == [NAMES[1], NAMES[0]]
    assert 'aria-label="Move step 2 down" autofocus' in html_of(client.get(answer.headers["Location"]))
    assert step_actions.move(playbook, 2, "99", by=rae, seen=seen(playbook)) == len(NAMES)


def test_an_order_that_somebody_changed_meanwhile_is_not_overwritten(playbook: Playbook, rae: Any, ada: Any) -> None:
    old = seen(playbook)
    step_actions.move(playbook, 1, "down", by=ada, seen=old)
    with pytest.raises(Refused, match="Somebody changed the steps meanwhile"):
        step_actions.remove(playbook, 1, by=rae, seen=old)
    page = browser(rae).post(f"{HOME}/1/removal/", {"seen": old}, follow=True)
    assert "nothing was changed" in page.content.decode()
    assert len(names(playbook)) == len(NAMES)


def test_a_removed_step_is_offered_back(playbook: Playbook, rae: Any) -> None:
    client = browser(rae)
    page = client.post(f"{HOME}/3/removal/", {"seen": seen(playbook)}, follow=True).content.decode()
    assert f"“{NAMES[2]}” was removed." in page
    assert NAMES[2] not in names(playbook)
    client.post(f"{HOME}/return/")
    assert text(playbook) == SMALLEST
    assert client.post(f"{HOME}/return/").status_code == 302


def test_a_copy_gets_a_name_of_its_own(playbook: Playbook, rae: Any) -> None:
    for _ in range(2):
        step_actions.repeat(playbook, 1, by=rae, seen=seen(playbook))
    assert names(playbook)[:3] == [NAMES[0], f"{NAMES[0]}, again 2", f"{NAMES[0]}, again"]


def test_every_step_that_is_offered_can_be_added(playbook: Playbook, rae: Any) -> None:
    for _, choices in offered_steps(playbook.organisation_id):
        for what, _ in choices:
            step_actions.add(playbook, what, by=rae, seen=seen(playbook))
    step_actions.add(playbook, "use:cache.delete_prefix", by=rae, seen=seen(playbook))
    assert parse(text(playbook)).steps[-1].parameters  # as a shipped playbook has them
    for what in ("", "use:nothing.here", "ask:x"):
        with pytest.raises(Unacceptable):
            new_step(what)


def test_the_last_step_stays_and_there_is_no_other(playbook: Playbook, rae: Any) -> None:
    while len(names(playbook)) > 1:
        step_actions.remove(playbook, 1, by=rae, seen=seen(playbook))
    with pytest.raises(Refused, match="at least one step"):
        step_actions.remove(playbook, 1, by=rae, seen=seen(playbook))
    with pytest.raises(Missing):
        step_actions.move(playbook, 7, "up", by=rae, seen=seen(playbook))
