"""Suspected duplicate accounts cannot approve for each other and are disclosed."""

from __future__ import annotations

from typing import Any

import pytest
from django.db import DatabaseError, transaction

from apps.accounts.models import Person
from apps.approvals.api.schemas import ApprovalStatus
from apps.approvals.models import ApprovalRequest
from apps.approvals.permissions import may_vote
from apps.approvals.views.request_card import build_card
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.people.users.duplicate_accounts import mark_distinct
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.approvals.support.counting import insert_vote
from tests.approvals.support.second_accounts import approve

pytestmark = pytest.mark.core

ONE_APPROVER_RULE = {"any_of": ["founder", "technical-lead"]}


@pytest.fixture(params=["mailbox", "name"])
def twin(team: Any, request: Any) -> Person:
    """A second account of Rae, the requester, matched by either an alias of her mailbox or her name."""
    name, domain = team.rae.email.split("@")
    identities = {
        "mailbox": {"name": "Somebody", "email": f"{name[:3]}.{name[3:]}+2@{domain}"},
        "name": {"name": f" {team.rae.name.upper()}", "email": "elsewhere@example.net"},
    }
    return PersonFactory(organisation=team.organisation, roles=["founder"], **identities[request.param])


def test_requester_cannot_approve_with_duplicate_account(team: Any, twin: Person) -> None:
    approval_request, reverse_request = (
        team.request_approval(ONE_APPROVER_RULE),
        team.request_approval(ONE_APPROVER_RULE, requester=twin),
    )
    reason = may_vote(twin, approval_request, now=database_now()).reason
    assert (
        f"Rae ({team.rae.email}) submitted this request and may be a duplicate of your account: both have the same "
    ) in reason
    assert "Another user must approve." in reason
    with pytest.raises(ForbiddenError):
        approve(approval_request, twin)
    # The restriction is symmetric: given the founder role, Rae cannot approve the twin's request.
    team.rae.roles.through.objects.filter(person=team.rae).update(role=twin.roles.get())
    assert not may_vote(Person.objects.get(pk=team.rae.pk), reverse_request, now=database_now())

    assert f"({twin.email}) may be a duplicate of Rae" in build_card(approval_request)["involved"]
    assert [entry.person for entry in ApprovalStatus.from_model(approval_request).involved] == [twin.email]
    # The database enforces this too.
    with pytest.raises(DatabaseError, match="duplicate accounts"), transaction.atomic():
        insert_vote(approval_request, twin, approval_request.slots.get())
        ApprovalRequest.objects.filter(pk=approval_request.pk).update(state="granted")


def test_duplicate_counts_with_independent_approver_and_is_audited(team: Any, twin: Person) -> None:
    approval_request = team.request_approval()
    approve(approval_request, twin)
    approve(approval_request, team.cleo)
    approval_request.refresh_from_db()
    assert approval_request.state == "granted"
    event = Event.objects.get(kind="question.one_person_suspected")
    assert f"({twin.email}) may be a duplicate of Rae ({team.rae.email})" in event.text


def test_two_accounts_of_one_voter_are_not_two_approvals(team: Any) -> None:
    namesake = PersonFactory(organisation=team.organisation, name="Ava", roles=["client-success-lead"])
    approval_request = team.request_approval()
    approve(approval_request, team.ava)
    with pytest.raises(
        ForbiddenError, match="approved this request and may be a duplicate of your account: both have the same name"
    ):
        approve(approval_request, namesake)
    approve(approval_request, team.cleo)


def test_namesakes_count_separately_after_independent_confirmation(team: Any, twin: Person) -> None:
    admin = PersonFactory(organisation=team.organisation, name="Ada Admin", roles=["admin"])
    pending_change = mark_distinct(team.rae, twin, by=admin)
    assert pending_change
    control_request = ApprovalRequest.objects.get(kind="control.change")
    with pytest.raises(ForbiddenError, match="You used one of the two accounts"):
        approve(control_request, twin)
    approve(control_request, team.ada)
    approve(team.request_approval(ONE_APPROVER_RULE), twin)
    with pytest.raises(ApplicationError, match="already treated as different people"):
        mark_distinct(team.rae, twin, by=admin)
