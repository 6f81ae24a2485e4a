"""Casting and withdrawing votes, including races.

Trigger SQLSTATEs: RG011 is an immutable row, RG012 a missing audit event, and RG013 a request that is closed.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Any
from urllib.parse import quote

import pytest
from django.core.exceptions import ImproperlyConfigured
from django.db import DatabaseError, transaction
from django.test import Client

from apps.accounts.models import Person
from apps.approvals import events
from apps.approvals.models import ApprovalRequest, Vote
from apps.approvals.requests import lifecycle
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.handlers import close_request
from apps.approvals.requests.vote_withdrawal import get_own_vote, withdraw_vote
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, ForbiddenError, NotFoundError
from apps.timeline.audit_log import record_event
from apps.timeline.models import Event
from apps.web.middleware import render_error
from tests.accounts.factories import PASSWORD, PersonFactory
from tests.approvals.conftest import expire_recent_sign_in
from tests.editor_pages import read_post_forms
from tests.html import compact_html
from tests.racing import RacePool, race_pool
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

ROUNDS = 12


def approve(approval_request: ApprovalRequest, person: Any, **kwargs: Any) -> Vote:
    return lifecycle.cast_vote(approval_request, Ballot("approve", approval_request.content_hash, **kwargs), by=person)


def test_withdrawn_vote_does_not_count_and_can_be_recast(team: Any) -> None:
    approval_request = team.request_approval()
    first_vote = approve(approval_request, team.ava)
    withdrawn = withdraw_vote(first_vote, by=team.ava)
    assert withdrawn.withdrawn_at
    # Withdrawing again is a no-op.
    assert withdraw_vote(first_vote, by=team.ava).withdrawn_at == withdrawn.withdrawn_at
    approve(approval_request, team.cleo)
    approval_request.refresh_from_db()
    assert approval_request.state == "open"
    recast_vote = approve(approval_request, team.ava)
    approval_request.refresh_from_db()
    assert (recast_vote.pk != first_vote.pk, approval_request.state) == (True, "granted")
    # Only the recast vote was consumed by the grant; the withdrawn one was not.
    assert [vote.consumed_at is None for vote in Vote.all_objects.filter(person=team.ava).order_by("cast_at")] == [
        True,
        False,
    ]
    audit_events = Event.objects.filter(kind=events.VOTE_WITHDRAWN.name, subject_id=str(approval_request.pk))
    assert [event.text for event in audit_events] == ["Ava withdrew their decision as Founder: Do it"]


def test_only_own_unconsumed_vote_can_be_withdrawn(team: Any) -> None:
    approval_request = team.request_approval()
    vote = approve(approval_request, team.ava)
    with pytest.raises(ForbiddenError):
        withdraw_vote(vote, by=team.cleo)
    with pytest.raises(NotFoundError):
        get_own_vote(approval_request, team.cleo)
    approve(approval_request, team.cleo)
    with pytest.raises(ApplicationError) as exc_info:
        withdraw_vote(vote, by=team.ava)
    assert "already approved" in exc_info.value.message
    vote.refresh_from_db()
    assert vote.withdrawn_at is None


@pytest.mark.parametrize("state", ["granted", "rejected", "void", "expired"])
def test_database_rejects_withdrawal_after_decision(team: Any, state: str) -> None:
    approval_request = team.request_approval()
    vote = approve(approval_request, team.ava)
    with transaction.atomic():
        close_request(ApprovalRequest.objects.get(pk=approval_request.pk), state)
        record_event(events.EXPIRED, approval_request, by=team.rae, title="x")
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        record_event(events.VOTE_WITHDRAWN, approval_request, by=team.ava, title="x", role="x")
        Vote.objects.filter(pk=vote.pk).update(withdrawn_at=database_now())
    # RG013: the request is closed.
    assert getattr(exc_info.value.__cause__, "sqlstate", "") == "RG013"


def test_database_requires_audited_withdrawal_and_blocks_other_updates(team: Any) -> None:
    """The triggers raise RG012 for a missing audit event and RG011 for an immutable row."""
    approval_request = team.request_approval()
    vote = approve(approval_request, team.ava)
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        Vote.objects.filter(pk=vote.pk).update(withdrawn_at=database_now())
    assert getattr(exc_info.value.__cause__, "sqlstate", "") == "RG012"
    withdrawn = withdraw_vote(vote, by=team.ava)
    changes: list[dict[str, Any]] = [
        {"withdrawn_at": None},
        {"decision": "reject"},
        {"consumed_at": database_now()},
        {"note": "x"},
    ]
    for change in changes:
        with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
            Vote.all_objects.filter(pk=withdrawn.pk).update(**change)
        assert getattr(exc_info.value.__cause__, "sqlstate", "") == "RG011"


@pytest.fixture
def pair() -> Iterator[RacePool]:
    """Two concurrent workers."""
    with race_pool(2) as both:
        yield both


def test_withdrawal_racing_last_vote_has_one_winner(pair: RacePool, team: Any) -> None:
    """Either the vote is gone and nothing was decided, or everything was decided and the vote stays."""
    win_counts = {"withdrawn": 0, "decided": 0}
    for number in range(ROUNDS):
        approval_request = team.request_approval()
        vote = approve(approval_request, team.ava)
        vote_outcome, withdrawal_outcome = pair.run_interleaved(
            number, partial(approve, approval_request, team.cleo), partial(withdraw_vote, vote, by=team.ava)
        )
        approval_request.refresh_from_db()
        vote = Vote.all_objects.get(pk=vote.pk)
        assert vote_outcome
        if withdrawal_outcome:
            assert (approval_request.state, vote.consumed_at) == ("open", None)
            win_counts["withdrawn"] += 1
        else:
            assert (withdrawal_outcome.error_code, approval_request.state, vote.withdrawn_at) == (
                "decided",
                "granted",
                None,
            )
            assert vote.consumed_at
            win_counts["decided"] += 1
    # Both orderings must actually have occurred.
    assert min(win_counts.values()) >= ROUNDS // 4, win_counts


def test_concurrent_withdrawals_record_one_event(team: Any) -> None:
    approval_request = team.request_approval()
    vote = approve(approval_request, team.ava)
    with race_pool(10) as pool:
        outcomes = pool.run_simultaneously(*[partial(withdraw_vote, vote, by=team.ava)] * 10)
    assert len({outcome.value.withdrawn_at for outcome in outcomes}) == 1
    assert Event.objects.filter(kind=events.VOTE_WITHDRAWN.name, subject_id=str(approval_request.pk)).count() == 1


def test_vote_can_be_withdrawn_in_ui(team: Any) -> None:
    approval_request = team.request_approval()
    approve(approval_request, team.ava)
    browser = sign_in(team.ava)
    assert "Withdraw approval" in compact_html(browser.get(f"/approvals/{approval_request.pk}/"))
    assert "Withdraw approval" in compact_html(browser.get("/approvals/"))
    assert browser.post(f"/approvals/{approval_request.pk}/withdrawal/").status_code == 302
    assert not approval_request.votes.exists()
    page = compact_html(browser.get(f"/approvals/{approval_request.pk}/"))
    assert "data-approve>Approve for " in page
    assert "Cancelled" in compact_html(browser.get("/approvals/"))
    # Cleo has no vote to withdraw.
    assert sign_in(team.cleo).post(f"/approvals/{approval_request.pk}/withdrawal/").status_code == 404


def test_api_withdraws_only_own_vote(team: Any) -> None:
    approval_request = team.request_approval()
    path = f"/api/v1/approvals/{approval_request.pk}/votes/mine"
    approve(approval_request, team.ava)
    assert make_api_client(team.cleo, "approve").delete(path).status_code == 404
    assert make_api_client(team.ava, "write").delete(path).json()["code"] == "scope_missing"
    client = make_api_client(team.ava, "approve")
    # "given" lists the votes that currently count.
    assert client.delete(path).json()["given"] == []
    assert client.delete(path).status_code == 200  # idempotent
    approve(approval_request, team.ava)
    approve(approval_request, team.cleo)
    response = client.delete(path)
    assert (response.status_code, response.json()["code"]) == (409, "decided")


def test_notification_link_redirects_through_login(team: Any) -> None:
    approval_request = team.request_approval()
    browser = Client()
    url = f"/approvals/{approval_request.pk}/"
    redirect = browser.get(url)
    assert (redirect.status_code, redirect["Location"]) == (302, f"/accounts/login/?next={url}")
    response = browser.post(redirect["Location"], {"login": team.ava.email, "password": PASSWORD, "next": url})
    assert (response.status_code, response["Location"]) == (302, url)
    assert "data-approve>Approve for " in browser.get(url).content.decode()


def test_vote_form_is_preserved_after_a_wrong_password(team: Any) -> None:
    approval_request = team.request_approval(losses=["Ten links"])
    browser = sign_in(team.ava)
    expire_recent_sign_in(browser)
    url = f"/approvals/{approval_request.pk}/"
    form = {
        "decision": "approve",
        "content_hash": approval_request.content_hash,
        "note": "Go on",
        "accepts": ["Ten links"],
    }
    response = browser.post(f"{url}votes/", form)
    assert response["Location"] == f"/accounts/reauthenticate/?next={quote(url, safe='')}"
    browser.post(f"{url}votes/", {**form, "password": "a-wrong-secret"})
    assert not approval_request.votes.exists()
    assert "a-wrong-secret" not in str(dict(browser.session))
    page = browser.get(url).content.decode()
    assert 'value="Go on"' in page
    assert ["Ten links"] in [row.data.get("accepts") for row in read_post_forms(page)]


def test_password_is_taken_in_the_vote_form(team: Any) -> None:
    approval_request = team.request_approval(losses=["Ten links"])
    browser = sign_in(team.ava)
    expire_recent_sign_in(browser)
    url = f"/approvals/{approval_request.pk}/"
    assert browser.get(url).text.count('name="password"') == 2  # to approve, and to reject
    form = {"decision": "approve", "content_hash": approval_request.content_hash, "accepts": ["Ten links"]}

    page = browser.post(f"{url}votes/", {**form, "password": "not the password"}, follow=True)
    assert page.redirect_chain == [(url, 302)]
    assert "Your decision was not recorded." in page.text
    assert 'aria-describedby="vote-password-error"' in page.text
    assert 'id="vote-password-error"' in page.text
    assert ["Ten links"] in [row.data.get("accepts") for row in read_post_forms(page.text)]
    assert "not the password" not in str(dict(browser.session))
    assert not approval_request.votes.exists()

    response = browser.post(f"{url}votes/", {**form, "password": PASSWORD, "next": "https://example.org/"})
    assert response["Location"] == url
    assert approval_request.votes.get().person == team.ava


@pytest.mark.parametrize(("code", "is_outdated"), [("stale_plan", True), ("nobody_else", False)])
def test_conflict_page_blames_an_outdated_page_only_if_it_is(team: Any, code: str, is_outdated: bool) -> None:
    request = sign_in(team.ava).get("/approvals/").wsgi_request
    response = render_error(request, ApplicationError("Refused.", code=code))
    assert ("This page is out of date" in response.text) == is_outdated


def test_approvals_page_groups_pending_voted_and_other_requests(team: Any) -> None:
    pending, answered = team.request_approval(title="Mine"), team.request_approval(title="Answered")
    own_request = team.request_approval(requester=team.ava, title="Hers")
    approve(answered, team.ava, note="Fine")
    page = sign_in(team.ava).get("/approvals/").content.decode()
    pending_html, remaining_html = page.split("Your recent decisions")
    assert pending.title in pending_html
    assert answered.title in remaining_html
    assert "“Fine”" in remaining_html
    assert own_request.title in remaining_html.split("Other open requests")[1]


@pytest.mark.parametrize("ann_first", [True, False])
def test_voter_with_two_roles_leaves_slot_colleague_can_fill(team: Any, ann_first: bool) -> None:
    """With Cleo deactivated, only Ann can approve as client success lead, so she must leave founder to Ava."""
    ann = PersonFactory(organisation=team.organisation, roles=["founder", "client-success-lead"])
    Person.objects.filter(pk=team.cleo.pk).update(active=False)
    approval_request = team.request_approval()
    for person in (ann, team.ava) if ann_first else (team.ava, ann):
        approve(approval_request, person)
    approval_request.refresh_from_db()
    assert approval_request.state == "granted"


def test_slot_assignment_keeps_remaining_slots_fillable(team: Any) -> None:
    """Ann must take the CTO slot: the other two CTOs are needed for their second roles, and Ava can take founder."""
    ann, cora, owner = (
        PersonFactory(organisation=team.organisation, roles=roles)
        for roles in (["founder", "cto"], ["cto", "engineering-lead"], ["cto", "human-owner"])
    )
    approval_request = team.request_approval({"all_of": ["founder", "cto", "engineering-lead", "human-owner"]})
    for person in (ann, cora, owner, team.ava):
        approve(approval_request, person)
    approval_request.refresh_from_db()
    assert approval_request.state == "granted"


def test_stakeholder_cannot_see_titles_of_other_requests(team: Any) -> None:
    stella = PersonFactory(organisation=team.organisation, roles=["stakeholder"])
    team.request_approval(title="Say that data was lost")
    team.request_approval(title="Put version 7 back", environment=None)
    page = sign_in(stella).get("/approvals/").content.decode()
    assert "Awaiting your approval" in page
    assert "Say that data was lost" not in page
    assert "Put version 7 back" not in page


@pytest.mark.parametrize("name", ["", "<script>", "x" * 61])
def test_vote_with_unrequired_role_is_forbidden(team: Any, name: str) -> None:
    """`name` is the role to vote as. An empty one selects the voter's own required role."""
    approval_request = team.request_approval()
    if name:
        with pytest.raises(ForbiddenError):
            approve(approval_request, team.ava, role=name)
    else:
        assert approve(approval_request, team.ava, role=name).role == "founder"


def test_request_of_unregistered_kind_cannot_be_granted(team: Any) -> None:
    approval_request = team.request_approval({"all_of": ["founder"]}, kind="unregistered")
    with pytest.raises(ImproperlyConfigured):
        lifecycle.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=team.ava)
    approval_request.refresh_from_db()
    assert approval_request.state == "open"
    assert not approval_request.votes.exists()
