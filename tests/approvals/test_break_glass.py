"""Each use of break-glass is recorded, and grants nothing afterwards.

Trigger SQLSTATEs: RG011 is an immutable row, RG015 a break-glass violation, and RG018 missing approvals.
"""

from __future__ import annotations

from datetime import timedelta
from functools import partial
from typing import Any

import pytest
from django.db import DatabaseError, IntegrityError, transaction

from apps.accounts.models import Organisation, Person
from apps.approvals import events
from apps.approvals.break_glass import bypass, lifecycle
from apps.approvals.break_glass.rule import DISABLED_MESSAGE, BreakGlassRule, EmergencyAction
from apps.approvals.break_glass.settings import set_rule
from apps.approvals.models import ApprovalRequest, BreakGlass
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.handlers import DECISION_HANDLERS, DecisionHandlers
from apps.approvals.requests.votes import StaleRequestError
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.incidents.lifecycle import declare
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.models import Event
from tests.accounts.factories import PASSWORD, PersonFactory
from tests.approvals.conftest import expire_recent_sign_in
from tests.approvals.support.break_glass import enable_break_glass
from tests.approvals.support.counting import try_consume_votes
from tests.racing import race_pool
from tests.rollbacks.conftest import scenario
from tests.rollbacks.support.shared_resources import assert_database_refuses
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario"]


def get_sqlstate(exc_info: Any) -> str:
    """Return the Postgres SQLSTATE of the database error caught by `pytest.raises`."""
    return getattr(exc_info.value.__cause__, "sqlstate", "")


@transaction.atomic
def insert_break_glass(team: Any, **overrides: Any) -> BreakGlass:
    """Insert a row with its audit event, bypassing application checks."""
    now = database_now()
    record_event(events.ACKNOWLEDGEMENT_REQUIRED, team.environment, by=team.rae, names="x", title="x")
    fields = {"opened_at": now - timedelta(days=1), "ends_at": now + timedelta(days=1), "reason": "Down", **overrides}
    row = BreakGlass.objects.create(
        organisation=team.organisation, person=team.rae, environment=team.environment, **fields
    )
    row.refresh_from_db()
    return row


def update_break_glass(team: Any, row: BreakGlass, **changes: Any) -> None:
    """Update a row with an audit event, bypassing application checks."""
    with transaction.atomic():
        record_event(events.ACKNOWLEDGEMENT_REQUIRED, team.environment, by=team.rae, names="x", title="x")
        BreakGlass.objects.filter(pk=row.pk).update(**changes)


@pytest.fixture
def enabled_team(team: Any) -> Any:
    """A team with break-glass enabled."""
    enable_break_glass(team.organisation)
    return team


def test_database_rejects_break_glass_when_disabled(team: Any) -> None:
    with pytest.raises(DatabaseError) as exc_info:
        insert_break_glass(team)
    # RG015 is the trigger's SQLSTATE for a break-glass violation.
    assert get_sqlstate(exc_info) == "RG015"


def test_database_forces_the_duration(enabled_team: Any) -> None:
    """The helper requests a two-day window, which the trigger overrides."""
    before = database_now()
    row = insert_break_glass(enabled_team)
    assert before <= row.opened_at <= database_now()
    assert row.ends_at - row.opened_at == timedelta(hours=4)


def test_database_allows_only_early_end_and_review_updates(enabled_team: Any) -> None:
    """The triggers raise RG011 for an immutable row and RG015 for a break-glass violation."""
    row = insert_break_glass(enabled_team)
    for changes in ({"reason": "x"}, {"ends_at": row.ends_at + timedelta(seconds=1)}, {"person": enabled_team.ava}):
        with pytest.raises(DatabaseError) as exc_info:
            update_break_glass(enabled_team, row, **changes)
        assert get_sqlstate(exc_info) == "RG011"
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        row.delete()
    assert get_sqlstate(exc_info) == "RG011"
    # A review needs text.
    with pytest.raises(DatabaseError) as exc_info:
        update_break_glass(enabled_team, row, reviewed_at=database_now(), reviewed_by=enabled_team.ava)
    assert get_sqlstate(exc_info) == "RG015"
    # Ending the session early is allowed.
    update_break_glass(enabled_team, row, ends_at=row.opened_at + timedelta(minutes=1))


def test_database_requires_an_independent_reviewer(enabled_team: Any) -> None:
    row = insert_break_glass(enabled_team)
    with pytest.raises(IntegrityError):
        update_break_glass(enabled_team, row, reviewed_at=database_now(), reviewed_by=enabled_team.rae, review="Fine")
    update_break_glass(enabled_team, row, reviewed_at=database_now(), reviewed_by=enabled_team.ava, review="Fine")


def start_with_break_glass(team: Any, approval_request: ApprovalRequest, **overrides: Any) -> BreakGlass:
    """Start without approval as Rae, the requester."""
    fields = {
        "by": team.rae,
        "content_hash": approval_request.content_hash,
        "reason": "All are on a plane",
        **overrides,
    }
    return bypass.start_without_approval(approval_request, **fields)


@pytest.fixture
def kind(team: Any, monkeypatch: pytest.MonkeyPatch) -> str:
    """Give the team's requests a kind that break-glass covers, with no effect when granted."""
    kind = "deployment.redeploy"
    handlers = DecisionHandlers(
        granted=lambda request, by: None, emergency=lambda request, by: EmergencyAction(request.environment)
    )
    DECISION_HANDLERS.get(kind)  # loads the registrations
    monkeypatch.setitem(DECISION_HANDLERS, kind, handlers)
    monkeypatch.setattr(team, "request_approval", partial(team.request_approval, kind=kind))
    return kind


def test_only_bypassed_approvers_must_acknowledge(enabled_team: Any, kind: str) -> None:
    approval_request = enabled_team.request_approval()
    questions.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=enabled_team.cleo)
    break_glass = start_with_break_glass(enabled_team, approval_request)
    approval_request.refresh_from_db()
    assert (approval_request.state, approval_request.break_glass) == ("granted", break_glass)
    (acknowledgement,) = approval_request.pending_acknowledgements.all()
    assert (acknowledgement.person, acknowledgement.role, acknowledgement.reason) == (
        enabled_team.ava,
        "founder",
        "Rae used break-glass: All are on a plane",
    )
    event_texts = [
        event.text for event in Event.objects.filter(kind__in=["break_glass.opened", "break_glass.used"]).order_by("pk")
    ]
    assert event_texts == [
        f"Rae used break-glass in {enabled_team.environment}: All are on a plane",
        "Rae started without approval: Do it. Missing approvals: Ava.",
    ]
    assert approval_request.votes.get().consumed_at


def test_break_glass_requires_reason_current_hash_and_accepted_losses(enabled_team: Any, kind: str) -> None:
    approval_request = enabled_team.request_approval(losses=["Ten links"], confirmation_text="portal")
    valid_fields = {"accepts": ["Ten links"], "confirm": "portal"}
    for invalid_fields, error in (
        ({"reason": " "}, InvalidInputError),
        ({"content_hash": "0" * 64}, StaleRequestError),
        ({"accepts": []}, InvalidInputError),
        ({"confirm": "x"}, InvalidInputError),
    ):
        with pytest.raises(error):
            start_with_break_glass(enabled_team, approval_request, **{**valid_fields, **invalid_fields})
    assert not BreakGlass.objects.exists()
    assert start_with_break_glass(enabled_team, approval_request, **valid_fields)


def test_disabled_break_glass_is_forbidden(team: Any, kind: str) -> None:
    approval_request = team.request_approval()
    with pytest.raises(ForbiddenError) as exc_info:
        start_with_break_glass(team, approval_request)
    assert exc_info.value.message == DISABLED_MESSAGE
    with pytest.raises(ForbiddenError):
        lifecycle.open_use(EmergencyAction(team.environment), by=team.rae, reason="x")


def test_unsupported_request_kind_is_forbidden(enabled_team: Any) -> None:
    with pytest.raises(ForbiddenError) as exc_info:
        start_with_break_glass(enabled_team, enabled_team.request_approval())
    assert "does not cover this kind" in exc_info.value.message


def test_decided_request_cannot_use_break_glass(enabled_team: Any, kind: str) -> None:
    approval_request = enabled_team.request_approval({"all_of": ["founder"]})
    questions.cast_vote(approval_request, Ballot("reject", approval_request.content_hash), by=enabled_team.ava)
    with pytest.raises(ApplicationError) as exc_info:
        start_with_break_glass(enabled_team, approval_request)
    assert (exc_info.value.status, exc_info.value.code) == (409, "decided")


def test_break_glass_requires_propose_permission(enabled_team: Any, kind: str) -> None:
    approval_request = enabled_team.request_approval(requester=enabled_team.ava)
    with pytest.raises(ForbiddenError) as exc_info:
        start_with_break_glass(enabled_team, approval_request, by=enabled_team.ava)
    assert "permission to propose a rollback" in exc_info.value.message


def test_disabling_requires_admin(enabled_team: Any, kind: str) -> None:
    admin = PersonFactory(organisation=enabled_team.organisation, name="Adi", roles=["admin"])
    with pytest.raises(ForbiddenError):
        set_rule(enabled_team.organisation, BreakGlassRule(), by=enabled_team.rae)
    set_rule(enabled_team.organisation, BreakGlassRule(), by=admin)
    enable_break_glass(enabled_team.organisation, by=SYSTEM)
    assert Event.objects.filter(kind__in=["break_glass.allowed", "break_glass.forbidden"]).count() == 3


def test_another_user_can_review_a_use_once(enabled_team: Any, kind: str) -> None:
    break_glass = start_with_break_glass(enabled_team, enabled_team.request_approval())
    with pytest.raises(ForbiddenError):
        lifecycle.review(break_glass, by=enabled_team.rae, text="Fine")
    with pytest.raises(InvalidInputError):
        lifecycle.review(break_glass, by=enabled_team.ava, text=" ")
    reviewed = lifecycle.review(break_glass, by=enabled_team.ava, text="It was right")
    assert reviewed.reviewed_by == enabled_team.ava
    with pytest.raises(ApplicationError):
        lifecycle.review(break_glass, by=enabled_team.cleo, text="Again")


def test_database_grants_nothing_more_under_a_finished_use(enabled_team: Any, kind: str) -> None:
    use = start_with_break_glass(enabled_team, enabled_team.request_approval())
    assert_database_refuses(enabled_team.request_approval(), use)


def test_database_waives_votes_only_for_an_open_session(enabled_team: Any, kind: str) -> None:
    break_glass = insert_break_glass(enabled_team)
    environment = enabled_team.environment
    incident = declare(
        enabled_team.organisation,
        by=enabled_team.rae,
        title="Other",
        severity="P1",
        service=environment.service,
        environment=environment,
    )
    valid_request = enabled_team.request_approval()
    mismatched_requests = {
        "other incident": enabled_team.request_approval(incident=incident),
        "users or rules": enabled_team.request_approval(kind="control.change"),
        "playbook": enabled_team.request_approval(kind="playbook.publish"),
    }
    for approval_request in (valid_request, *mismatched_requests.values()):
        ApprovalRequest.objects.filter(pk=approval_request.pk).update(break_glass=break_glass)
    # try_consume_votes() returns "" on success, or the SQLSTATE RG018 if approvals are missing.
    assert try_consume_votes(valid_request) == ""
    for case, approval_request in mismatched_requests.items():
        assert try_consume_votes(approval_request) == "RG018", case
    assert try_consume_votes(enabled_team.request_approval()) == "RG018"  # not linked to the session

    # The valid request stops counting when its requester is deactivated or the session ends.
    Person.objects.filter(pk=enabled_team.rae.pk).update(active=False)
    assert try_consume_votes(valid_request) == "RG018"
    Person.objects.filter(pk=enabled_team.rae.pk).update(active=True)
    update_break_glass(enabled_team, break_glass, ends_at=database_now())
    assert try_consume_votes(valid_request) == "RG018"


def test_break_glass_link_cannot_be_cleared_or_set_after_decision(enabled_team: Any) -> None:
    """The trigger raises RG011 (immutable row) in both cases."""
    break_glass, approval_request = insert_break_glass(enabled_team), enabled_team.request_approval()
    ApprovalRequest.objects.filter(pk=approval_request.pk).update(break_glass=break_glass)
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        ApprovalRequest.objects.filter(pk=approval_request.pk).update(break_glass=None)
    assert get_sqlstate(exc_info) == "RG011"
    # An empty rule grants the request immediately.
    decided = enabled_team.request_approval({})
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        ApprovalRequest.objects.filter(pk=decided.pk).update(break_glass=break_glass)
    assert get_sqlstate(exc_info) == "RG011"


def test_break_glass_queues_rollback_and_shows_notice(scenario: Any) -> None:
    enable_break_glass(scenario.organisation)
    rollback = scenario.propose()
    approval_request = rollback.approval_request
    fields = {
        "content_hash": approval_request.content_hash,
        "accepts": approval_request.losses,
        "confirm": approval_request.confirmation_text,
    }
    bypass.start_without_approval(approval_request, by=scenario.rae, reason="All are on a plane", **fields)
    rollback.refresh_from_db()
    assert rollback.state == "queued"
    page = sign_in(scenario.ava).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "Started without approval (break-glass)" in page
    assert "Required acknowledgements" in page
    assert {acknowledgement.person for acknowledgement in approval_request.pending_acknowledgements.all()} == {
        scenario.ava,
        scenario.cleo,
    }


def test_break_glass_requires_reauthentication(enabled_team: Any, kind: str) -> None:
    approval_request = enabled_team.request_approval(url="/approvals/")
    browser = sign_in(enabled_team.rae)
    expire_recent_sign_in(browser)
    form = {"content_hash": approval_request.content_hash, "reason": "All are on a plane"}
    response = browser.post(f"/approvals/{approval_request.pk}/break-glass/start/", form)
    assert response.status_code == 302
    assert response["Location"].startswith("/accounts/reauthenticate/?next=")
    assert not BreakGlass.objects.exists()
    assert browser.post("/accounts/reauthenticate/", {"password": PASSWORD}).status_code == 302
    assert browser.post(f"/approvals/{approval_request.pk}/break-glass/start/", form)["Location"] == "/approvals/"
    assert BreakGlass.objects.get().person == enabled_team.rae


def test_api_token_cannot_use_break_glass(enabled_team: Any) -> None:
    approval_request = enabled_team.request_approval()
    client = make_api_client(enabled_team.rae, "read", "write", "approve", "admin")
    response = client.post(f"/api/v1/approvals/{approval_request.pk}/break-glass")
    assert (response.status_code, response.json()["code"]) == (403, "forbidden")
    assert not BreakGlass.objects.exists()


def test_api_lists_reviews_and_disables_break_glass(enabled_team: Any, kind: str) -> None:
    break_glass = start_with_break_glass(enabled_team, enabled_team.request_approval())
    client = make_api_client(enabled_team.ava, "write")
    (item,) = client.get("/api/v1/break-glass").json()["items"]
    # "started" lists the requests that were started under this session.
    assert (item["id"], item["reviewed_at"], len(item["started"])) == (str(break_glass.pk), None, 1)
    path = f"/api/v1/break-glass/{break_glass.pk}/review"
    assert make_api_client(enabled_team.rae, "write").post(path, {"review": "x"}, "application/json").status_code == 403
    assert client.post(path, {"review": "Right"}, "application/json").json()["review"] == "Right"
    settings_path = "/api/v1/break-glass/permission"
    assert client.post(settings_path, {"allowed": False}, "application/json").status_code == 403
    admin = make_api_client(PersonFactory(organisation=enabled_team.organisation, roles=["admin"]), "admin")
    assert admin.post(settings_path, {"allowed": False}, "application/json").json()["allowed"] is False
    assert not Organisation.objects.get(pk=enabled_team.organisation.pk).break_glass_allowed


def test_break_glass_racing_last_vote_grants_once(enabled_team: Any, kind: str) -> None:
    """Exactly one of the two wins."""
    win_counts = {"break_glass": 0, "voted": 0}
    with race_pool(2) as pair:
        for number in range(9):
            approval_request = enabled_team.request_approval({"all_of": ["founder"]})
            vote = partial(
                questions.cast_vote,
                approval_request,
                Ballot("approve", approval_request.content_hash),
                by=enabled_team.ava,
            )
            start_outcome, vote_outcome = pair.run_interleaved(
                number, partial(start_with_break_glass, enabled_team, approval_request), vote
            )
            approval_request.refresh_from_db()
            assert (bool(start_outcome), bool(vote_outcome)) in {(True, False), (False, True)}
            assert approval_request.state == "granted"
            # The request is linked to a session, and needs acknowledgements, only if break-glass won.
            assert (
                (approval_request.break_glass_id is not None)
                == bool(start_outcome)
                == approval_request.pending_acknowledgements.exists()
            )
            assert approval_request.votes.filter(consumed_at=None).count() == 0
            win_counts["break_glass" if start_outcome else "voted"] += 1
            if start_outcome:
                assert vote_outcome.error_code == "decided"
                lifecycle.review(start_outcome.value, by=enabled_team.cleo, text="Right")
    # Both orderings must actually have occurred.
    assert min(win_counts.values()) >= 2, win_counts
