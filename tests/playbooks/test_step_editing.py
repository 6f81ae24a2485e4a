"""Adding, moving, duplicating and removing steps with plain buttons, and undoing a removal."""

from __future__ import annotations

from typing import Any

import pytest

from apps.core.exceptions import ApplicationError, InvalidInputError, NotFoundError
from apps.playbooks.editor import drafts, step_actions
from apps.playbooks.editor.new_steps import build_new_step, list_step_choices
from apps.playbooks.file_format.parser import parse
from apps.playbooks.models import Playbook
from tests.html import compact_html
from tests.playbooks.conftest import browser_for
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.factories import RevisionFactory

STEPS_URL = "/playbooks/portal-release-rollback/draft/steps"
STEP_NAMES = [step.name for step in parse(MINIMAL_PLAYBOOK).steps]


@pytest.fixture
def playbook(mavericks: Any) -> Playbook:
    return RevisionFactory(organisation=mavericks, published=True).playbook


def get_draft_text(playbook: Playbook) -> str:
    return drafts.get_editor_content(playbook).text


def get_step_names(playbook: Playbook) -> list[str]:
    return [step.name for step in parse(get_draft_text(playbook)).steps]


def get_steps_digest(playbook: Playbook) -> str:
    """Return the digest of the current steps, which forms post as "digest" to detect concurrent changes."""
    return step_actions.compute_steps_digest(get_draft_text(playbook))


def test_move_button_reorders_step_and_keeps_focus(playbook: Playbook, rae: Any) -> None:
    client = browser_for(rae)
    response = client.post(f"{STEPS_URL}/1/move/", {"destination": "down", "digest": get_steps_digest(playbook)})
    assert response.headers["Location"] == f"{STEPS_URL}/2/?pressed=down"
    assert get_step_names(playbook)[:2] == [STEP_NAMES[1], STEP_NAMES[0]]
    assert 'aria-label="Move step 2 down" autofocus' in compact_html(client.get(response.headers["Location"]))
    # A position past the end moves the step to the last place.
    assert step_actions.move(playbook, 2, "99", by=rae, expected_digest=get_steps_digest(playbook)) == len(STEP_NAMES)


def test_stale_digest_does_not_overwrite_concurrent_change(playbook: Playbook, rae: Any, ada: Any) -> None:
    stale_digest = get_steps_digest(playbook)
    step_actions.move(playbook, 1, "down", by=ada, expected_digest=stale_digest)
    with pytest.raises(ApplicationError, match="Someone else changed the steps"):
        step_actions.remove(playbook, 1, by=rae, expected_digest=stale_digest)
    response = browser_for(rae).post(f"{STEPS_URL}/1/removal/", {"digest": stale_digest}, follow=True)
    assert "Nothing was changed" in response.content.decode()
    assert len(get_step_names(playbook)) == len(STEP_NAMES)


def test_removed_step_can_be_restored(playbook: Playbook, rae: Any) -> None:
    client = browser_for(rae)
    html = client.post(f"{STEPS_URL}/3/removal/", {"digest": get_steps_digest(playbook)}, follow=True).content.decode()
    assert f"“{STEP_NAMES[2]}” was removed." in html
    assert STEP_NAMES[2] not in get_step_names(playbook)
    client.post(f"{STEPS_URL}/restore/")
    assert get_draft_text(playbook) == MINIMAL_PLAYBOOK
    # With nothing left to restore, a second attempt just redirects.
    assert client.post(f"{STEPS_URL}/restore/").status_code == 302


def test_duplicated_step_gets_unique_name(playbook: Playbook, rae: Any) -> None:
    for _ in range(2):
        step_actions.duplicate(playbook, 1, by=rae, expected_digest=get_steps_digest(playbook))
    assert get_step_names(playbook)[:3] == [STEP_NAMES[0], f"{STEP_NAMES[0]} (copy 2)", f"{STEP_NAMES[0]} (copy)"]


def test_every_offered_step_can_be_added(playbook: Playbook, rae: Any) -> None:
    for _, choices in list_step_choices(playbook.organisation_id):
        for step_type, _ in choices:
            step_actions.add(playbook, step_type, by=rae, expected_digest=get_steps_digest(playbook))
    step_actions.add(playbook, "use:cache.delete_prefix", by=rae, expected_digest=get_steps_digest(playbook))
    assert parse(get_draft_text(playbook)).steps[-1].parameters  # copied from a built-in playbook
    for step_type in ("", "use:nothing.here", "ask:x"):
        with pytest.raises(InvalidInputError):
            build_new_step(step_type)


def test_removing_last_step_or_moving_unknown_step_fails(playbook: Playbook, rae: Any) -> None:
    while len(get_step_names(playbook)) > 1:
        step_actions.remove(playbook, 1, by=rae, expected_digest=get_steps_digest(playbook))
    with pytest.raises(ApplicationError, match="at least one step"):
        step_actions.remove(playbook, 1, by=rae, expected_digest=get_steps_digest(playbook))
    with pytest.raises(NotFoundError):
        step_actions.move(playbook, 7, "up", by=rae, expected_digest=get_steps_digest(playbook))
