"""Every editor page saves to the one draft, which validation, the dry run and publication read."""

from __future__ import annotations

import pytest
from django.urls import reverse

from apps.accounts import grants
from apps.accounts.permission_codes import EDIT_PLAYBOOKS, SEE_INTERNAL
from apps.playbooks import events, library, lifecycle
from apps.playbooks.editor import sections
from apps.playbooks.lifecycle import review
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.playbooks.editor.conftest import CONTENT, DRAFT_URL, has_draft, open_page, read_content, read_draft

pytestmark = pytest.mark.usefixtures("playbook")
PAGES = ["", "steps/1/", "steps/2/", "steps/3/", "sections/messages/"]


@pytest.mark.parametrize("path", [*PAGES, *(f"sections/{slug}/" for slug in sections.SECTIONS_BY_SLUG)])
def test_untouched_page_starts_no_draft(rae, path):
    assert open_page(rae, path).type({}) == 200
    assert not has_draft()


def test_typed_text_reaches_validation_dry_run_and_review(rae):
    page = open_page(rae, "steps/2/")
    assert (
        page.type({"name": "Delete assets", "only_if": ["incident.severity is P0", "incident.severity is P1"]}) == 200
    )
    assert "never" in page.client.get("/playbooks/flush/preview/?tab=steps").text
    assert "1 issue blocks publishing" in page.client.get(reverse("rollbacks:dry_run", args=["flush"])).text
    assert page.fill({"with-prefix": "asset:"}).press(operation="publish") == 200
    assert page.url == "/playbooks/flush/revisions/2/"
    assert "asset:" in page.text


@pytest.mark.parametrize("operation", ["autosave", "save", "dry_run", "publish"])
def test_invalid_input_is_kept_and_goes_no_further(rae, operation):
    page = open_page(rae, "steps/1/").fill({"human": "Tell {inputs.nobody}"})
    response = page.client.post(page.action, {**page.data, "operation": operation})
    assert response.status_code == 422
    assert 'href="#id_human"' in response.text
    assert operation == "autosave" or "Tell {inputs.nobody}</textarea>" in response.text
    assert not has_draft()


def test_invalid_yaml_names_its_line(rae):
    page = open_page(rae)
    assert page.type({"content": CONTENT.replace("manual:", "manuel:")}) == 422
    assert 'href="#line-' in page.response.text


def test_autosaves_are_one_audit_event_per_author(rae, kim):
    for person, owner in [(rae, "a"), (rae, "ab"), (kim, "abc"), (kim, "abcd")]:
        open_page(person, "sections/about/").type({"owner": owner})
    assert Event.objects.filter(kind=events.REVISED.name).count() == 1  # Rae's edits belong to creating the draft


def test_checklist_without_javascript(rae):
    page = open_page(rae, "sections/checklists/")
    assert "Slug" not in page.text
    page.fill({"checklists-0-items-3-text": "Sign out\r\n\r\nClose the window"}).press(operation="save")
    page.press(move_up="checklists-0-items-1")
    page.press(remove_row="checklists-0-items-2")
    page.press(add_row="checklists")
    page.fill({"checklists-1-when": "before", "checklists-1-items-0-text": "Take a backup"}).press(operation="save")
    first, second = read_draft().checklists
    assert [item.text for item in first.items] == ["Open a share link", "Sign in", "Sign out", "Close the window"]
    assert (first.items[0].id, first.items[0].role) == ("share", "technical-lead")
    assert (second.title, second.when, second.items[0].text) == ("Checklist", "before", "Take a backup")


def test_new_message_is_created_once(rae):
    page = open_page(rae, "sections/messages/?new=1")
    assert page.type({"name": "Done"}) == 422
    assert page.type({"text": "The cache"}) == page.type({"name": "Finished", "text": "The cache is clear."}) == 200
    assert [message.name for message in read_draft().messages] == ["Started", "Finished"]


def test_examples_and_instructions_of_a_new_step(rae):
    page = open_page(rae, "steps/1/")
    page.press(f"{DRAFT_URL}steps/", step_type="use:cache.delete_prefix")
    assert 'placeholder="For example, pages:"' in page.response.text
    assert page.type({"name": "Delete more"}) == 200
    assert read_draft().steps[3].parameters == {}
    page.press(f"{DRAFT_URL}steps/", step_type="human")
    assert page["human"] == ""
    assert page.type({"name": "Call"}) == page.type({"name": "Call support"}) == 200
    assert read_draft().steps[4].instructions == "Call support"
    assert read_content().startswith(CONTENT[: CONTENT.index("messages:")])


def test_only_a_change_withdraws_the_review(rae, kim, playbook):
    open_page(rae, "sections/about/").type({"reviewers": ["reliability-partner"]})
    draft = lifecycle.publish(library.find_latest_draft(playbook), by=rae, comment="Add a reviewer.")
    page = open_page(kim, "steps/2/")
    assert "Any change withdraws the review request" in page.text
    assert page.press(operation="dry_run") == 200
    assert review.get_open_requests(draft).exists()
    assert open_page(kim, "steps/2/").type({"with-prefix": "asset:"}) == 200
    assert not review.get_open_requests(draft).exists()


def test_editor_without_the_publish_permission_can_only_review_changes(mavericks):
    role = RoleFactory(organisation=mavericks, slug="writer", permission_codes=[EDIT_PLAYBOOKS, SEE_INTERNAL])
    role.group = grants.create_group(role)
    role.save()
    grants.sync_permissions([role])
    page = open_page(PersonFactory(organisation=mavericks, roles=["writer"]), "steps/2/")
    assert "Review and publish" not in page.text
    assert page.fill({"with-prefix": "asset:"}).press(operation="publish") == 200
    assert "Prefix changed" in page.text
    assert page.client.post(f"{page.url}publication/", {"comment": "Assets."}).status_code == 403


def test_crlf_and_deprecated_names_are_edited_in_place(rae):
    legacy = CONTENT.replace("manual:", "human:").replace("\n", "\r\n")
    assert open_page(rae).type({"content": legacy}) == 200
    assert open_page(rae, "steps/1/").type({"human": "Call them."}) == 200
    assert read_content() == CONTENT.replace("Post in the support channel.", "Call them.")
