"""Playbooks and edits that are unusual, but that people really write."""

from __future__ import annotations

import pytest

from apps.playbooks import library, lifecycle
from tests.playbooks.editor.conftest import CONTENT, DRAFT_URL, open_page, read_content, read_draft
from tests.support.clients import sign_in

pytestmark = pytest.mark.usefixtures("playbook")
CHECKLISTS = "sections/checklists/"


def start_from(person, old, new):
    assert open_page(person).type({"content": CONTENT.replace(old, new)}) == 200


def test_replaced_draft_with_the_same_number_is_not_published_unseen(rae, kim, playbook):
    open_page(rae, "steps/2/").type({"with-prefix": "asset:"})
    seen = library.find_latest_draft(playbook)
    lifecycle.discard(seen, by=kim)
    open_page(kim, "steps/2/").type({"with-prefix": "session:"})
    assert seen.content_hash not in sign_in(rae, force=True).get("/playbooks/flush/revisions/2/").text
    data = {"comment": "Assets.", "edits": 0, "content_hash": seen.content_hash}
    assert sign_in(rae, force=True).post("/playbooks/flush/revisions/2/publication/", data).status_code == 409


def test_unquoted_date_stays_text(rae):
    start_from(rae, '"share:"', "2026-01-05")
    assert open_page(rae, "steps/2/").type({"name": "Delete a day"}) == 200
    assert read_draft().steps[1].parameters == {"prefix": "2026-01-05"}


def test_owner_of_a_removed_item_is_not_given_to_its_successor(rae, kim):
    first, second = open_page(rae, CHECKLISTS), open_page(kim, CHECKLISTS)
    assert second.type({"checklists-0-items-2-text": ""}) == second.type({"checklists-0-items-3-text": "Call"}) == 200
    assert first.type({"checklists-0-items-2-role": "technical-lead"}) == 409
    assert "Kim Removed" in first.text


def test_input_that_cannot_be_stored_is_not_reported_as_saved(rae):
    start_from(rae, "steps:", "inputs: {flag: {title: Flag}, region: {title: Region}}\nsteps:")
    assert open_page(rae, "sections/use/").type({"inputs-1-name": "flag"}) == 422
    assert open_page(rae, CHECKLISTS).type({"checklists-1-title": "Later"}) == 422


def test_long_checklist_with_a_multi_line_item_is_unchanged(rae):
    items = "".join(f"      - Item {number}\n" for number in range(190))
    start_from(rae, "      - Sign in\n", f'      - "Two\\nlines"\n{items}')
    before = read_content()
    assert open_page(rae, CHECKLISTS).type({}) == 200
    assert read_content() == before


def test_comment_survives_clearing_its_field_but_a_heading_does_not(rae):
    page = open_page(rae, "steps/2/")
    assert page.type({"with-prefix": ""}) == page.type({"with-prefix": "asset:"}) == 200
    page = open_page(rae, "steps/1/")
    assert page.type({"human": "Call.\n# Heading\nWait."}) == page.type({"human": "Call."}) == 200
    content = read_content()
    assert content.index("Delete keys") < content.index("# not the sessions") < content.index("Check the site")
    assert "Heading" not in content


def test_comment_on_a_line_that_someone_else_changed(rae, kim):
    yaml_page = open_page(rae)
    open_page(kim, "steps/2/").type({"with-prefix": "asset:"})
    for comment in ("#not the users", "#not the users or carts"):
        assert yaml_page.type({"content": CONTENT.replace("# not the sessions", comment)}) == 200
    assert read_content() == CONTENT.replace("# not the sessions", comment).replace("share:", "asset:")


def test_refused_removal_offers_no_restore(rae, kim):
    page = open_page(rae, "steps/2/")
    open_page(kim, "steps/2/").type({"with-prefix": "asset:"})
    page.fill({"name": ""}).press(f"{DRAFT_URL}steps/2/removal/")
    assert "Changed while you were editing" in page.text
    assert page.response.context["removal"] is None


def test_checklist_item_follows_its_renamed_step(rae):
    assert open_page(rae, CHECKLISTS).type({"checklists-0-items-0-proven_by": "Check the site"}) == 200
    assert open_page(rae, "steps/3/").type({"name": "Check the home page"}) == 200
    assert read_draft().checklists[0].items[0].verified_by == "Check the home page"


def test_unrelated_edit_needs_no_justification_of_default_approvers(rae):
    page = open_page(rae, "steps/2/").fill({"name": "Delete cached keys"})
    page.press(operation="publish")
    assert "1 warning already justified" in page.text
    assert "needs a justification" not in page.text
