"""Review before publication, staleness tracking from use, drills and reviews, and retirement."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from django.utils import timezone

from apps.accounts.models import Person
from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.playbooks import library, lifecycle
from apps.playbooks.file_format.parser import parse
from apps.playbooks.lifecycle import review, upkeep
from apps.playbooks.models import Playbook
from tests.accounts.factories import PersonFactory
from tests.errors import raises_code
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.support.review_and_retirement import cast_review_vote
from tests.support.clients import make_api_client, sign_in

REVIEWED = MINIMAL_PLAYBOOK.replace("approvals:", "reviewers: [technical-lead]\nreview_every_days: 90\napprovals:", 1)
NOW = datetime(2026, 8, 18, 4, 2, tzinfo=UTC)


@pytest.fixture
def tess(mavericks: Any) -> Person:
    """Return the technical lead, who reviews."""
    return PersonFactory(organisation=mavericks, name="Tess", roles=["technical-lead"])


@pytest.fixture
def published_playbook(mavericks: Any, rae: Person) -> Playbook:
    """Return a published playbook without reviewers."""
    return lifecycle.publish(
        lifecycle.create_draft(mavericks, by=rae, content=MINIMAL_PLAYBOOK), by=rae, comment="First"
    ).playbook


def test_publication_waits_for_reviewer_approval(mavericks: Any, rae: Person, tess: Person) -> None:
    draft = lifecycle.publish(lifecycle.create_draft(mavericks, by=rae, content=REVIEWED), by=rae, comment="First")
    assert draft.state == "draft"
    # The reviewer requests changes.
    cast_review_vote(draft, tess, "reject", "Name the cache in step 3.")
    assert draft.state == "draft"
    html = sign_in(rae, force=True).get(f"/playbooks/{draft.playbook.slug}/revisions/1/").content.decode()
    assert "Tess requested changes." in html
    assert "Name the cache in step 3." in html
    # The author resubmits and the reviewer approves.
    lifecycle.publish(draft, by=rae, comment="Named it")
    assert review.find_rejecting_vote(draft) is None
    cast_review_vote(draft, tess, "approve")
    assert (draft.state, draft.published_by) == ("published", rae)
    due_at = Playbook.objects.get(pk=draft.playbook_id).review_due_at
    assert due_at is not None
    assert due_at - draft.published_at == timedelta(days=90)


def test_draft_cannot_bypass_reviewers_of_published_revision(mavericks: Any, rae: Person, tess: Person) -> None:
    first_revision = lifecycle.publish(
        lifecycle.create_draft(mavericks, by=rae, content=REVIEWED), by=rae, comment="First"
    )
    cast_review_vote(first_revision, tess, "approve")
    # The new draft names no reviewers, but those of the published revision must still approve it.
    second_revision = lifecycle.create_draft(mavericks, by=rae, content=MINIMAL_PLAYBOOK)
    assert lifecycle.publish(second_revision, by=rae, comment="Alone").state == "draft"


def test_production_use_brings_next_review_forward(published_playbook: Playbook) -> None:
    """A production run makes a review due within seven days. Any other run counts as a drill."""
    upkeep.record_use(published_playbook.pk, ended_at=NOW, in_production=True)
    upkeep.record_use(published_playbook.pk, ended_at=NOW - timedelta(days=1), in_production=True)
    upkeep.record_use(published_playbook.pk, ended_at=NOW, in_production=False)
    published_playbook.refresh_from_db()
    assert (published_playbook.last_used_at, published_playbook.last_drilled_at) == (NOW, NOW)
    # Seven days after the earlier production run.
    assert published_playbook.review_due_at == NOW + timedelta(days=6)


def test_stale_playbook_lists_overdue_review_and_drill() -> None:
    definition = parse(MINIMAL_PLAYBOOK.replace("approvals:", "drill_every_days: 30\napprovals:", 1))
    playbook = Playbook(review_due_at=NOW - timedelta(days=3), last_drilled_at=NOW - timedelta(days=40))
    assert list(upkeep.list_stale_reasons(playbook, definition, NOW).values()) == [
        "Review was due 3 days ago.",
        "Last drilled 40 days ago. A drill is due every 30 days.",
    ]
    assert upkeep.list_stale_reasons(Playbook(last_drilled_at=NOW), definition, NOW) == {}


def test_confirmation_clears_overdue_review(published_playbook: Playbook, rae: Person, ivo: Person) -> None:
    # The review was due seven days after this run.
    upkeep.record_use(published_playbook.pk, ended_at=timezone.now() - timedelta(days=20), in_production=True)
    client = sign_in(rae, force=True)
    assert "Review was due 13 days ago." in client.get("/playbooks/").content.decode()
    with pytest.raises(ForbiddenError):
        upkeep.confirm(published_playbook, by=ivo)
    client.post(f"/playbooks/{published_playbook.slug}/confirmation/")
    assert "Review was due" not in client.get("/playbooks/").content.decode()


def test_retired_playbook_is_not_offered_until_reinstated(
    published_playbook: Playbook, rae: Person, ivo: Person
) -> None:
    with pytest.raises(ForbiddenError):
        upkeep.retire(published_playbook, by=ivo, reason="Old")
    with pytest.raises(InvalidInputError, match="Enter a reason"):
        upkeep.retire(published_playbook, by=rae, reason=" ")
    sign_in(rae, force=True).post(f"/playbooks/{published_playbook.slug}/retirement/", {"reason": "The portal moved."})
    assert not library.get_available(published_playbook.organisation_id).exists()
    assert (
        "The portal moved." in sign_in(rae, force=True).get(f"/playbooks/{published_playbook.slug}/").content.decode()
    )
    with raises_code("already_retired"):
        upkeep.retire(published_playbook, by=rae, reason="Again")
    upkeep.reinstate(published_playbook, by=rae)
    assert library.get_available(published_playbook.organisation_id).get() == published_playbook


def test_api_retires_reinstates_and_confirms(published_playbook: Playbook, rae: Person) -> None:
    client, url = make_api_client(rae), f"/api/v1/playbooks/{published_playbook.slug}"
    body = client.post(f"{url}/retirement", {"reason": "Old"}, "application/json").json()
    assert (body["retirement_reason"], body["stale"]) == ("Old", [])
    assert client.post(f"{url}/retirement", {"reason": "Old"}, "application/json").status_code == 409
    assert client.post(f"{url}/reinstatement").json()["retired_at"] is None
    assert client.post(f"{url}/confirmation").status_code == 201
