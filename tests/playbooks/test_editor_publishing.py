"""Publishing from the editor's tabs, the review state, and errors in the side panel."""

from __future__ import annotations

from typing import Any

import pytest

from apps.accounts.models import Person
from apps.playbooks import lifecycle, review
from apps.playbooks.editor.sections import SECTIONS
from apps.playbooks.models import Revision
from tests.accounts.factories import PersonFactory
from tests.playbooks.conftest import browser_for
from tests.playbooks.examples import MINIMAL_PLAYBOOK

URL = "/playbooks/portal-release-rollback"
TAB_PATHS = ["draft/", "draft/steps/1/", *(f"draft/sections/{section.slug}/" for section in SECTIONS)]


@pytest.fixture
def published(rae: Person) -> Revision:
    draft = lifecycle.create_draft(rae.organisation, by=rae, content=MINIMAL_PLAYBOOK)
    return lifecycle.publish(draft, by=rae, comment="First")


def build_message_form(browser: Any, text: str, action: str) -> dict[str, str]:
    form = browser.get(f"{URL}/draft/sections/messages/").context["form"]
    row = {"messages-0-name": "started", "messages-0-text": text, "messages-0-audience": "internal"}
    return {"seen": form["seen"].value(), "deed": action, **row}


def test_every_tab_can_publish(published: Revision, rae: Person) -> None:
    browser = browser_for(rae)
    assert [path for path in TAB_PATHS if b'value="publish"' not in browser.get(f"{URL}/{path}").content] == []
    response = browser.post(f"{URL}/draft/sections/messages/", build_message_form(browser, "Started.", "publish"))
    assert response["Location"] == f"{URL}/revisions/2/#publish"
    assert "Started." in Revision.objects.get(number=2, state="draft").content


@pytest.mark.parametrize("action", ["save", "keep"])
@pytest.mark.parametrize("text", ["{release.nope}", ""])
def test_side_panel_reports_rejected_input(published: Revision, rae: Person, action: str, text: str) -> None:
    browser = browser_for(rae)
    response = browser.post(f"{URL}/draft/sections/messages/", build_message_form(browser, text, action))
    assert response.context["input_errors"] or response.context["preview"].blocker_count


def test_side_panel_reports_missing_change_description(published: Revision, rae: Person) -> None:
    form_data = {"content": MINIMAL_PLAYBOOK, "number": 1, "deed": "publish"}
    response = browser_for(rae).post(f"{URL}/draft/", form_data)
    assert len(response.context["input_errors"]) == 1
    assert b"(required to publish)" in response.content


def test_messages_tab_lists_placeholders(published: Revision, rae: Person) -> None:
    assert b"{now.error_rate}" in browser_for(rae).get(f"{URL}/draft/sections/messages/").content


def test_review_shows_in_editor_and_diff_beside_approve(published: Revision, rae: Person) -> None:
    reviewer = browser_for(PersonFactory(organisation=rae.organisation, name="Tess", roles=["technical-lead"]))
    content = MINIMAL_PLAYBOOK.replace("approvals:", "reviewers: [technical-lead]\napprovals:", 1)
    draft = lifecycle.publish(lifecycle.create_draft(rae.organisation, by=rae, content=content), by=rae, comment="Why")
    author = browser_for(rae)
    assert [path for path in TAB_PATHS if b"In review" not in author.get(f"{URL}/{path}").content] == []
    request_url = f"/approvals/{review.get_open_requests(draft).get().pk}/"
    html = reviewer.get(request_url).content.decode()
    assert "reviewers: [technical-lead]" in html
    assert "data-approve" in html
    lifecycle.discard(draft, by=rae)
    assert reviewer.get(request_url).context["section"] is None
