"""Adding, moving, duplicating and removing steps with plain buttons, and undoing a removal."""

from __future__ import annotations

import pytest

from apps.core.exceptions import ApplicationError, InvalidInputError, NotFoundError
from apps.playbooks.editor import step_actions
from apps.playbooks.file_format.parser import parse
from tests.html import compact_html
from tests.playbooks.editor.conftest import CONTENT, DRAFT_URL, open_page, read_content, read_draft

STEPS_URL = f"{DRAFT_URL}steps/"
WARN, DELETE, CHECK = (step.name for step in parse(CONTENT).steps)


def read_step_names() -> list[str]:
    return [step.name for step in read_draft().steps]


@pytest.mark.usefixtures("playbook")
def test_move_button_reorders_step_and_keeps_focus(rae):
    page = open_page(rae, "steps/1/")
    page.press("move/?destination=down")
    assert page.url == f"{STEPS_URL}2/?pressed=down"
    assert read_step_names() == [DELETE, WARN, CHECK]
    assert 'aria-label="Move step 2 down" autofocus' in compact_html(page.response)


@pytest.mark.usefixtures("playbook")
def test_stale_page_removes_the_step_that_it_showed(rae, kim):
    page = open_page(rae, "steps/1/")
    open_page(kim, "steps/1/").press("move/?destination=down")
    assert page.press("removal/") == 200
    assert read_step_names() == [DELETE, CHECK]


@pytest.mark.usefixtures("playbook")
def test_removed_step_can_be_restored(rae):
    page = open_page(rae, "steps/1/")
    page.press("removal/")
    assert f"“{WARN}” was removed." in page.text
    assert read_step_names() == [DELETE, CHECK]
    for _ in range(2):  # the second time, there is nothing left to restore
        assert page.client.post(f"{STEPS_URL}restore/").status_code == 302
        assert read_content() == CONTENT


@pytest.mark.usefixtures("playbook")
def test_duplicated_step_gets_unique_name(rae):
    for _ in range(2):
        open_page(rae, "steps/1/").press("copy/")
    assert read_step_names() == [WARN, f"{WARN} (3)", f"{WARN} (2)", DELETE, CHECK]


def test_position_past_the_end_moves_step_to_last_place():
    assert step_actions.move(CONTENT, 1, "99").position == 3


@pytest.mark.parametrize("step_type", ["", "use:nothing.here", "ask:x"])
def test_unknown_step_type_is_rejected(step_type):
    with pytest.raises(InvalidInputError):
        step_actions.add(CONTENT, step_type)


def test_removing_last_step_or_moving_unknown_step_fails():
    content = step_actions.remove(step_actions.remove(CONTENT, 1).content, 1).content
    with pytest.raises(ApplicationError, match="at least one step"):
        step_actions.remove(content, 1)
    with pytest.raises(NotFoundError):
        step_actions.move(content, 7, "up")
