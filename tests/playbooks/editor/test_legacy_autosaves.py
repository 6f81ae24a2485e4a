"""The upgrade moves the form posts that earlier versions autosaved into drafts."""

from __future__ import annotations

import pytest
from django.utils import timezone

from apps.people.users.erasure import erase
from apps.playbooks import library, lifecycle
from apps.playbooks.editor import drafts
from apps.playbooks.legacy_autosaves import migrate_all
from apps.playbooks.lifecycle import review
from apps.playbooks.models import AutosavedForm, GitSource, Playbook, Revision
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.playbooks.editor.conftest import CONTENT, has_draft, read_content, read_draft

# The hashes are those that version 0.6.0 computed for CONTENT.
STEP_PAGE = "steps/8a150e735337e91cb83dd98f3ecbac99"
VERSION = {"number": "1", "edits": ""}
STEP = {**VERSION, "original_name": "Delete keys", "name": "Delete keys", "with-prefix": "share:", "on_failure": "halt"}
ABOUT = {"digest": "36540ca8e1578002437392b0ae72d3c1", "name": "Cache flush", "kind": "rollback", "summary": ""}
MESSAGE = {
    "original_name": "Started",
    "digest": "ce95a99796b6aaa0f0c1b09878079875",
    "name": "Started",
    "audience": "internal",
    "text": "We are clearing a cache.",
}
AFTERWARDS = {
    "digest": "cfca0573cbfa95ab0112b5df46b36d85",
    "checklists-0-title": "Manual verification",
    "checklists-0-items-0-text": "Sign in",
    "checklists-0-items-1-id": "share",  # jsonb sorts this shorter key first
    "checklists-0-items-1-text": "Open a share link",
    "checklists-0-items-1-role": "technical-lead",
    "checklists-0-items-2-text": "Upload a file",
}
PAGES = {  # the untouched form, and a field to change
    "yaml": ("text", {**VERSION, "content": CONTENT.replace("\n", "\r\n"), "comment": ""}, "content"),
    "step": (STEP_PAGE, STEP, "with-prefix"),
    "section": ("parts/about", ABOUT, "summary"),
    "checklists": ("parts/afterwards", AFTERWARDS, "checklists-0-items-2-text"),
    "message": ("parts/messages", MESSAGE, "text"),
    "section of 0.1.0": (
        "parts/about",
        {"seen": "274a522708eaebcd7f8f0ccf27a54188", "name": "Cache flush", "kind": "rollback"},
        "owner",
    ),
    "messages of 0.5.0": (
        "parts/messages",
        {
            "seen": "cbd59b8d0f19140c1a145c8f33859254",
            "messages-0-name": "Started",
            "messages-0-text": "We are clearing a cache.",
        },
        "messages-0-text",
    ),
}


def store(person, playbook, page, fields):
    posted = fields and {name: [value] if isinstance(value, str) else value for name, value in fields.items()}
    AutosavedForm.objects.create(
        organisation=person.organisation, person=person, playbook=playbook, page=page, fields=posted or "unreadable"
    )


def read_separate_draft():
    return Revision.objects.get(playbook__slug__startswith="unsaved-input-", state="draft").content


@pytest.mark.parametrize(("page", "fields", "changed_field"), PAGES.values(), ids=PAGES)
def test_only_changed_input_starts_a_draft(playbook, kim, page, fields, changed_field):
    store(kim, playbook, page, fields)
    migrate_all()
    assert (has_draft(), AutosavedForm.objects.count()) == (False, 0)

    value = CONTENT.replace("share:", "typed") if page == "text" else "typed"
    store(kim, playbook, page, fields | {changed_field: value})
    migrate_all()
    migrate_all()
    draft = library.find_latest_draft(playbook)
    assert "typed" in repr(read_draft())
    assert [item.text for item in read_draft().checklists[0].items][:2] == ["Sign in", "Open a share link"]
    assert (draft.created_by, draft.edits, AutosavedForm.objects.count()) == (kim, 0, 0)
    assert Event.objects.filter(kind="playbook.drafted", actor_id=kim.pk).count() == 1


def test_order_of_checkboxes_is_not_a_change(mavericks, kim):
    content = CONTENT + "reviewers: [technical-lead, admin]\n"
    draft = lifecycle.create_draft(mavericks, by=kim, content=content)
    store(kim, draft.playbook, "parts/about", ABOUT | {"reviewers": ["admin", "technical-lead"]})
    migrate_all()
    assert read_content() == content


def test_edits_by_two_people_merge_and_the_conflicting_one_becomes_comments(playbook, kim, rae):
    store(kim, playbook, STEP_PAGE, STEP | {"with-prefix": "kim:"})
    store(rae, playbook, STEP_PAGE, STEP | {"with-prefix": "rae:"})
    store(rae, playbook, "text", {**VERSION, "content": CONTENT.replace("Cache flush", "Renamed")})
    migrate_all()
    assert (read_draft().name, read_draft().steps[1].parameters) == ("Renamed", {"prefix": "kim:"})
    assert "rae:" in read_content()


@pytest.mark.parametrize(
    ("page", "fields"),
    [
        (STEP_PAGE, STEP | {"with-prefix": "typed", "gives_up_seconds": "soon"}),
        ("steps/" + "0" * 32, STEP | {"with-prefix": "typed"}),
        ("steps/3", {"called": "Removed", "human": "typed\r\nslug: other\x1b\u2028name: Other"}),
        ("parts/about", ABOUT | {"digest": "0" * 32, "summary": "typed"}),
        ("text", {**VERSION, "content": "steps: [typed"}),
        ("text", {"number": "1", "edits": "3", "content": CONTENT.replace("share:", "typed")}),
    ],
)
def test_invalid_or_stale_input_becomes_comments(playbook, kim, page, fields):
    store(kim, playbook, page, fields)
    migrate_all()
    draft = library.find_latest_draft(playbook)
    assert draft.content_hash == Playbook.objects.get(pk=playbook.pk).published.content_hash
    assert "typed" in draft.content.removeprefix(CONTENT)
    assert AutosavedForm.objects.count() == 0


def test_input_of_former_editor_becomes_comments(playbook, ivo):
    store(ivo, playbook, STEP_PAGE, STEP | {"with-prefix": "typed"})
    migrate_all()
    assert "typed" in read_content()
    assert "typed" not in repr(read_draft())


@pytest.mark.parametrize("state", ["review", "retired", "git"])
def test_protected_playbook_is_unchanged(playbook, kim, state):
    if state == "review":
        PersonFactory(organisation=kim.organisation, roles=["technical-lead"])
        approve_configuration()
        draft = lifecycle.create_draft(kim.organisation, by=kim, content=CONTENT + "reviewers: [technical-lead]\n")
        lifecycle.publish(draft, by=kim, comment="Require a review.")
    elif state == "retired":
        Playbook.objects.filter(pk=playbook.pk).update(retired_at=timezone.now(), retirement_reason="Replaced")
    else:
        GitSource.objects.create(
            organisation=kim.organisation, playbook=playbook, revision_number=1, pushed_by=kim, pushed_at=timezone.now()
        )
    content = read_content()
    store(kim, playbook, "parts/afterwards", AFTERWARDS | {"checklists-0-title": "first"})
    store(kim, playbook, "parts/messages", MESSAGE | {"text": "second"})
    migrate_all()
    assert read_content() == content
    assert "first" in read_separate_draft()
    assert "second" in read_separate_draft()
    assert state != "review" or review.get_open_requests(draft).exists()


def test_new_playbook_becomes_a_draft_unless_its_slug_is_taken(playbook, kim, rae, ada):
    store(kim, None, "text", {"content": CONTENT.replace("slug: flush", "slug: other"), "comment": "Why"})
    store(rae, None, "text", {"content": CONTENT.replace("share:", "typed")})
    store(ada, None, "text", {"content": drafts.STARTER_PLAYBOOK})
    migrate_all()
    draft = Revision.objects.get(playbook__slug="other", state="draft", created_by=kim)
    assert draft.content.endswith("# Change description: Why\n")
    assert "typed" in read_separate_draft()
    assert (Playbook.objects.count(), has_draft()) == (3, False)


def test_unreadable_row_remains_until_its_author_is_erased(playbook, kim, ada):
    store(kim, playbook, "text", [])
    store(kim, playbook, "parts/about", ABOUT | {"summary": "typed"})
    migrate_all()
    assert (read_draft().summary, AutosavedForm.objects.count()) == ("typed", 1)
    erase(kim, by=ada)
    assert AutosavedForm.objects.count() == 0
