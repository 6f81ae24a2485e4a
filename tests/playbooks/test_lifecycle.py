"""Drafts are editable, published revisions are immutable, and concurrent edits are never silently lost."""

import pytest
from django.db import DatabaseError, transaction

from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.playbooks import library, lifecycle
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import content_hash
from apps.playbooks.models import Playbook, Revision
from apps.timeline.models import Event
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.factories import RevisionFactory

LONGER_TIMEOUT_PLAYBOOK = MINIMAL_PLAYBOOK.replace("within_seconds: 60", "within_seconds: 90")
DELETE_ALL_PLAYBOOK = MINIMAL_PLAYBOOK.replace('prefix: "share:"', 'prefix: "*"')


def get_event_kinds():
    return list(Event.objects.filter(kind__startswith="playbook.").order_by("id").values_list("kind", flat=True))


def test_first_draft_creates_playbook(mavericks, rae):
    revision = lifecycle.create_draft(mavericks, by=rae, content=MINIMAL_PLAYBOOK.replace("\n", "\r\n"))
    assert (revision.number, revision.state, revision.created_by) == (1, "draft", rae)
    assert revision.content == MINIMAL_PLAYBOOK
    assert revision.content_hash == content_hash(parse(MINIMAL_PLAYBOOK))
    assert (revision.playbook.slug, revision.playbook.published) == ("portal-release-rollback", None)
    assert get_event_kinds() == ["playbook.drafted"]
    assert Event.objects.get(kind="playbook.drafted").text == "Rae drafted revision 1 of Portal release rollback."


def test_next_draft_increments_revision_number(mavericks, rae):
    first_revision = RevisionFactory(organisation=mavericks, published=True)
    second_revision = lifecycle.create_draft(mavericks, by=rae, content=LONGER_TIMEOUT_PLAYBOOK)
    assert (second_revision.number, second_revision.playbook, second_revision.based_on) == (
        2,
        first_revision.playbook,
        first_revision,
    )


def test_invalid_text_is_rejected_with_line_numbers(mavericks, rae):
    with pytest.raises(InvalidInputError) as exc_info:
        lifecycle.create_draft(mavericks, by=rae, content="version: 1\nslug: a\nname: A\nsteps:\n  - {name: b}\n")
    assert exc_info.value.extra["problems"][0]["line"] == 5
    assert "Line 5" in exc_info.value.message
    assert not Playbook.objects.exists()


def test_slug_that_shadows_a_route_is_rejected(mavericks, rae):
    with pytest.raises(InvalidInputError):
        lifecycle.create_draft(mavericks, by=rae, content=MINIMAL_PLAYBOOK.replace("portal-release-rollback", "new"))


def test_publishing_activates_revision_and_makes_it_immutable(mavericks, rae):
    revision = lifecycle.create_draft(mavericks, by=rae, content=MINIMAL_PLAYBOOK)
    lifecycle.publish(revision, by=rae, comment="First one.")
    revision.refresh_from_db()
    assert (revision.state, revision.published_by, revision.comment) == ("published", rae, "First one.")
    assert revision.playbook.published == revision
    # Immutability is enforced by the database as well as by the application.
    with pytest.raises(DatabaseError), transaction.atomic():
        Revision.objects.filter(pk=revision.pk).update(content="x")
    with pytest.raises(ApplicationError) as exc_info:
        lifecycle.publish(revision, by=rae, comment="Again.")
    assert exc_info.value.status == 409
    with pytest.raises(ApplicationError):
        lifecycle.revise(revision, by=rae, content=LONGER_TIMEOUT_PLAYBOOK, edits=0)
    with pytest.raises(ApplicationError):
        lifecycle.discard(revision, by=rae)


def test_publishing_needs_a_comment(mavericks, rae):
    revision = RevisionFactory(organisation=mavericks)
    with pytest.raises(InvalidInputError) as exc_info:
        lifecycle.publish(revision, by=rae, comment="  ")
    assert exc_info.value.extra["field"] == "comment"


def test_lint_errors_block_publishing(mavericks, rae):
    revision = RevisionFactory(organisation=mavericks, content=DELETE_ALL_PLAYBOOK)
    with pytest.raises(InvalidInputError, match="would delete every key") as exc_info:
        lifecycle.publish(revision, by=rae, comment="Wide.")
    assert exc_info.value.extra["findings"][0]["code"] == "deletes_everything"
    revision.refresh_from_db()
    assert revision.state == "draft"


def test_superseded_draft_cannot_be_published(mavericks, rae):
    stale_draft = RevisionFactory(organisation=mavericks)
    RevisionFactory(organisation=mavericks, content=LONGER_TIMEOUT_PLAYBOOK, published=True)
    with pytest.raises(ApplicationError) as exc_info:
        lifecycle.publish(stale_draft, by=rae, comment="Late.")
    assert exc_info.value.code == "overtaken"


def test_concurrent_edit_is_not_overwritten(mavericks, rae):
    revision = RevisionFactory(organisation=mavericks)
    # Both edits start from the same version (`edits=0`), so the second one is stale.
    lifecycle.revise(revision, by=rae, content=LONGER_TIMEOUT_PLAYBOOK, edits=0)
    with pytest.raises(ApplicationError) as exc_info:
        lifecycle.revise(revision, by=rae, content=DELETE_ALL_PLAYBOOK, edits=0)
    assert exc_info.value.code == "changed_meanwhile"
    assert exc_info.value.extra["edits"] == 1
    assert any("Prefix changed from “share:” to “*”" in change for change in exc_info.value.extra["difference"])
    # Publishing from the stale version is rejected too.
    with pytest.raises(ApplicationError):
        lifecycle.publish(revision, by=rae, comment="Unread.", edits=0)
    revision.refresh_from_db()
    assert revision.content == LONGER_TIMEOUT_PLAYBOOK


def test_draft_slug_cannot_change(mavericks, rae):
    revision = RevisionFactory(organisation=mavericks)
    with pytest.raises(InvalidInputError):
        lifecycle.revise(revision, by=rae, content=MINIMAL_PLAYBOOK.replace("slug: portal", "slug: other"), edits=0)


def test_earlier_revision_can_be_restored_as_draft(mavericks, rae):
    first_revision = RevisionFactory(organisation=mavericks, published=True)
    second_revision = RevisionFactory(organisation=mavericks, content=LONGER_TIMEOUT_PLAYBOOK, published=True)
    restored = lifecycle.restore(first_revision, by=rae)
    assert (restored.number, restored.state, restored.content) == (3, "draft", MINIMAL_PLAYBOOK)
    assert library.find_latest_draft(Playbook.objects.get()) == restored
    assert Playbook.objects.get().published == second_revision
    lifecycle.discard(restored, by=rae)
    assert library.find_latest_draft(Playbook.objects.get()) is None
    assert get_event_kinds()[-2:] == ["playbook.revision_restored", "playbook.draft_discarded"]


def test_changes_require_edit_permission(mavericks, ivo, sam, mallory):
    """A read-only user, a stakeholder and another organisation's admin are all denied."""
    revision = RevisionFactory(organisation=mavericks)
    for person in (ivo, sam, mallory):
        for action in (
            lambda by: lifecycle.create_draft(mavericks, by=by, content=LONGER_TIMEOUT_PLAYBOOK),
            lambda by: lifecycle.revise(revision, by=by, content=LONGER_TIMEOUT_PLAYBOOK, edits=0),
            lambda by: lifecycle.publish(revision, by=by, comment="Mine."),
            lambda by: lifecycle.restore(revision, by=by),
            lambda by: lifecycle.discard(revision, by=by),
        ):
            with pytest.raises(ForbiddenError):
                action(person)
    assert Revision.objects.count() == 1
