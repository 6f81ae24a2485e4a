"""No edit is lost when two people, or two windows, edit one draft."""

from __future__ import annotations

import random

import pytest

from apps.playbooks import library, lifecycle
from apps.playbooks.editor import step_actions
from tests.playbooks.editor.conftest import CONTENT, DRAFT_URL, open_page, read_content, read_draft

pytestmark = pytest.mark.usefixtures("playbook")
CHECKLISTS = "sections/checklists/"


def list_items():
    return [item.text for item in read_draft().checklists[0].items]


def test_different_items_of_one_checklist_merge(rae, kim):
    first, second = open_page(rae, CHECKLISTS), open_page(kim, CHECKLISTS)
    assert first.type({"checklists-0-items-0-text": "Sign in with a passkey"}) == 200
    assert second.type({"checklists-0-items-2-text": "Upload a video"}) == 200
    assert "Your changes were merged with others." in second.text
    assert second.type({"checklists-0-items-3-text": "Sign out"}) == 200  # the page still shows the old first item
    assert list_items() == ["Sign in with a passkey", "Open a share link", "Upload a video", "Sign out"]


@pytest.mark.parametrize(("side", "expected"), [("ours", "Sign in with SSO"), ("theirs", "Sign in with a passkey")])
def test_conflict_shows_both_values_and_their_author(rae, kim, ada, side, expected):
    second = open_page(kim, CHECKLISTS)
    open_page(rae, CHECKLISTS).type({"checklists-0-items-0-text": "Sign in with a passkey"})
    open_page(ada, CHECKLISTS).type({"checklists-0-title": "Smoke test"})
    edits = {"checklists-0-items-0-text": "Sign in with SSO", "checklists-0-items-3-text": "Sign out"}
    assert second.type(edits) == 409
    assert "You, on this page Sign in with SSO Keep mine Rae Sign in with a passkey" in second.text
    assert second.press(operation="save") == 409  # saving again overwrites nothing
    assert second.keep(side) == 200
    assert list_items() == [expected, "Open a share link", "Upload a file", "Sign out"]
    assert read_draft().checklists[0].title == "Smoke test"


def test_single_author_never_conflicts_with_themselves(rae):
    page = open_page(rae, "steps/2/")
    assert page.type({"with-prefix": "ass"}) == page.type({"with-prefix": "asset:", "name": "Delete assets"}) == 200
    assert page.press(f"{DRAFT_URL}steps/2/move/?destination=up") == 200
    assert (page["position"], page["with-prefix"]) == ("1", "asset:")
    assert page.type({"with-prefix": "assets:"}) == 200
    assert '- name: Delete assets\n    use: cache.delete_prefix\n    with: {prefix: "assets:"} ' in read_content()


def test_own_other_window_is_named(rae):
    first, second = open_page(rae, "steps/2/"), open_page(rae, "steps/2/")
    first.type({"with-prefix": "a:"})
    assert second.type({"with-prefix": "b:"}) == 409
    assert "You, on another page a:" in second.text


def test_edit_follows_a_step_that_was_renamed_and_moved(rae, kim):
    second = open_page(kim, "steps/1/")
    first = open_page(rae, "steps/1/")
    first.fill({"name": "Tell support"}).press(f"{DRAFT_URL}steps/1/move/?destination=3")
    assert second.fill({"human": "Call them."}).press(operation="save") == 200
    assert second.url.endswith("steps/3/")
    assert "  # Support must know first.\n  - name: Tell support\n    manual: Call them.\nmessages:" in read_content()


def test_removal_of_an_edited_step_asks_first(rae, kim):
    second = open_page(kim, "steps/2/")
    open_page(rae, "steps/2/").type({"with-prefix": "asset:"})
    assert second.press(f"{DRAFT_URL}steps/2/removal/") == 409
    assert "Rae" in second.text
    assert "asset:" in second.text
    assert second.keep("ours") == 200
    assert [step.name for step in read_draft().steps] == ["Warn support", "Check the site"]


def test_two_new_steps_of_one_type_are_both_kept(rae, kim):
    pages = [open_page(person, "steps/1/") for person in (rae, kim)]
    for page in pages:
        page.press(f"{DRAFT_URL}steps/", step_type="human")
    assert [page["name"] for page in pages] == ["Manual step", "Manual step (2)"]


def test_yaml_comments_merge_with_a_form_edit(rae, kim):
    yaml_page = open_page(kim)
    open_page(rae, "steps/3/").type({"status": 204})
    commented = CONTENT.replace("messages:", "# Approved by legal.\nmessages:")
    assert yaml_page.type({"content": commented}) == 200
    assert read_content() == commented.replace("200", "204")


def test_edit_after_publication_starts_the_next_draft(rae, kim, playbook):
    second = open_page(kim, "sections/about/")
    open_page(rae, "sections/about/").type({"owner": "Platform"})
    lifecycle.publish(library.find_latest_draft(playbook), by=rae, comment="Add an owner.")
    assert second.type({"owner": "Support"}) == 409
    assert "Rae Platform" in second.text
    assert second.type({"owner": "", "summary": "Clears the cache."}) == 200
    assert (read_draft().owner, read_draft().summary) == ("Platform", "Clears the cache.")


def test_message_fields_merge_and_conflict(rae, kim):
    first, second = open_page(rae, "sections/messages/"), open_page(kim, "sections/messages/")
    assert first.type({"name": "Begun", "subject": "Cache"}) == 200
    assert second.type({"text": "A cache is being cleared."}) == 200
    [message] = read_draft().messages
    assert (message.name, message.subject, message.text) == ("Begun", "Cache", "A cache is being cleared.")
    assert first.press(operation="delete") == 409
    assert "Kim" in first.text
    assert first.keep("ours") == 200
    assert read_draft().messages == ()


def test_removing_different_approvers_does_not_waive_approval(rae, kim):
    roles = ["incident-commander", "technical-lead"]
    open_page(rae, "sections/agreement/").type({"approvals-who": "all", "approvals-voters": roles})
    first, second = open_page(rae, "sections/agreement/"), open_page(kim, "sections/agreement/")
    assert first.type({"approvals-voters": roles[:1]}) == 200
    assert second.type({"approvals-voters": roles[1:]}) == 409


@pytest.mark.parametrize("seed", range(2))
def test_interleaved_edits_are_saved_or_shown_in_a_conflict(rae, kim, seed):
    """Each editor keeps a page open while the other works. A value may only disappear if someone saw it first."""
    rng = random.Random(seed)
    pages = {person: open_page(person, "steps/1/") for person in (rae, kim)}
    for _ in range(3):
        pages[rae].press(f"{DRAFT_URL}steps/1/copy/")
    expected = set()
    for number in range(16):
        person = rng.choice([rae, kim])
        page, value = pages[person], f"edit {number}!"
        seen, position = page["base"], int(page["position"])
        name = step_actions.get_step(seen, position)["name"]
        operation = rng.choice(["edit", "edit", "edit", "move", "remove", "open"])
        if operation == "edit":
            page.type({rng.choice([field for field in ("name", "human", "with-prefix") if field in page.data]): value})
        elif operation == "move":
            page.press(f"{DRAFT_URL}steps/{position}/move/?destination={rng.randint(1, 6)}")
        elif operation == "remove" and len(read_draft().steps) > 2:
            page.press(f"{DRAFT_URL}steps/{position}/removal/")
        else:
            pages[person] = open_page(person, f"steps/{rng.randint(1, 2)}/")
            continue

        conflict_text = page.text if page.response.status_code == 409 else ""
        if conflict_text:
            assert operation != "edit" or value in conflict_text
            page.keep(rng.choice(["ours", "theirs"]))
        assert page.response.status_code == 200
        content = read_content()
        assert conflict_text or operation != "edit" or value in content
        assert conflict_text or operation != "remove" or name not in [step.name for step in read_draft().steps]
        lost = {earlier for earlier in expected if earlier not in content}
        assert all(earlier in conflict_text or (earlier in seen and operation != "move") for earlier in lost)
        expected = {earlier for earlier in {*expected, value} if earlier in content}
