"""Reviewers read a draft before it is published; use, drills and reviews keep a playbook fresh; old ones retire."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.requests import lifecycle as questions
from apps.playbooks import library, lifecycle, review, upkeep
from apps.playbooks.file_format.parser import parse
from apps.playbooks.models import Playbook
from apps.timeline.exceptions import Forbidden, Refused, Unacceptable
from tests.accounts.factories import PersonFactory
from tests.playbooks.conftest import browser, program
from tests.playbooks.examples import SMALLEST

REVIEWED = SMALLEST.replace("approvals:", "reviewers: [technical-lead]\nreview_every_days: 90\napprovals:", 1)
NOW = datetime(2026, 8, 18, 4, 2, tzinfo=UTC)


@pytest.fixture
def tess(mavericks: Any) -> Person:
    """Return the technical lead, who reviews."""
    return PersonFactory(organisation=mavericks, name="Tess", roles=["technical-lead"])


@pytest.fixture
def published(mavericks: Any, rae: Person) -> Playbook:
    """Return a published playbook without reviewers."""
    return lifecycle.publish(lifecycle.draft(mavericks, by=rae, content=SMALLEST), by=rae, comment="First").playbook


def answer(draft: Any, by: Person, decision: str, note: str = "") -> None:
    question = review.open_about(draft).get()
    questions.vote(question, by=by, decision=decision, content_hash=question.content_hash, note=note)
    draft.refresh_from_db()


def test_a_reviewer_of_each_role_reads_it_first(mavericks: Any, rae: Person, tess: Person) -> None:
    draft = lifecycle.publish(lifecycle.draft(mavericks, by=rae, content=REVIEWED), by=rae, comment="First")
    assert draft.state == "draft"
    answer(draft, tess, "reject", "Name the cache in step 3.")
    assert draft.state == "draft"
    page = browser(rae).get(f"/playbooks/{draft.playbook.slug}/revisions/1/").content.decode()
    assert "Tess asked for changes." in page
    assert "Name the cache in step 3." in page
    lifecycle.publish(draft, by=rae, comment="Named it")
    assert review.asked_for_changes(draft) is None
    answer(draft, tess, "approve")
    assert (draft.state, draft.published_by) == ("published", rae)
    due = Playbook.objects.get(pk=draft.playbook_id).review_due_at
    assert due is not None
    assert due - draft.published_at == timedelta(days=90)


def test_a_draft_cannot_drop_the_reviewers_of_what_is_published(mavericks: Any, rae: Person, tess: Person) -> None:
    first = lifecycle.publish(lifecycle.draft(mavericks, by=rae, content=REVIEWED), by=rae, comment="First")
    answer(first, tess, "approve")
    second = lifecycle.draft(mavericks, by=rae, content=SMALLEST)
    assert lifecycle.publish(second, by=rae, comment="Alone").state == "draft"


def test_use_brings_the_next_review_forward(published: Playbook) -> None:
    upkeep.used(published.pk, at=NOW, in_production=True)
    upkeep.used(published.pk, at=NOW - timedelta(days=1), in_production=True)
    upkeep.used(published.pk, at=NOW, in_production=False)
    published.refresh_from_db()
    assert (published.last_used_at, published.last_drilled_at) == (NOW, NOW)
    assert published.review_due_at == NOW + timedelta(days=6)


def test_it_says_why_it_is_stale() -> None:
    definition = parse(SMALLEST.replace("approvals:", "drill_every_days: 30\napprovals:", 1))
    playbook = Playbook(review_due_at=NOW - timedelta(days=3), last_drilled_at=NOW - timedelta(days=40))
    assert list(upkeep.stale(playbook, definition, NOW).values()) == [
        "It should have been read again 3 days ago.",
        "It was last practised 40 days ago; it should be every 30 days.",
    ]
    assert upkeep.stale(Playbook(last_drilled_at=NOW), definition, NOW) == {}


def test_a_reader_confirms_it(published: Playbook, rae: Person, ivo: Person) -> None:
    upkeep.used(published.pk, at=timezone.now() - timedelta(days=20), in_production=True)
    client = browser(rae)
    assert "It should have been read again 13 days ago." in client.get("/playbooks/").content.decode()
    with pytest.raises(Forbidden):
        upkeep.confirm(published, by=ivo)
    client.post(f"/playbooks/{published.slug}/confirmation/")
    assert "read again" not in client.get("/playbooks/").content.decode()


def test_a_retired_playbook_is_offered_to_nobody(published: Playbook, rae: Person, ivo: Person) -> None:
    with pytest.raises(Forbidden):
        upkeep.retire(published, by=ivo, reason="Old")
    with pytest.raises(Unacceptable, match="Say in one line"):
        upkeep.retire(published, by=rae, reason=" ")
    browser(rae).post(f"/playbooks/{published.slug}/retirement/", {"reason": "The portal moved."})
    assert not library.offered(published.organisation_id).exists()
    assert "The portal moved." in browser(rae).get(f"/playbooks/{published.slug}/").content.decode()
    with pytest.raises(Refused, match="retired already: The portal moved"):
        upkeep.retire(published, by=rae, reason="Again")
    upkeep.offer_again(published, by=rae)
    assert library.offered(published.organisation_id).get() == published


def test_programs_do_the_same(published: Playbook, rae: Person) -> None:
    client, address = program(rae), f"/api/v1/playbooks/{published.slug}"
    told = client.post(f"{address}/retirement", {"reason": "Old"}, "application/json").json()
    assert (told["retired_because"], told["stale"]) == ("Old", [])
    assert client.post(f"{address}/retirement", {"reason": "Old"}, "application/json").status_code == 409
    assert client.post(f"{address}/return").json()["retired_at"] is None
    assert client.post(f"{address}/confirmation").status_code == 201
