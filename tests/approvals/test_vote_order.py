"""Users who hold the required roles between them can approve in any order."""

from __future__ import annotations

from itertools import permutations

import pytest
from django.db import DatabaseError, transaction

from apps.accounts.models import Person, Role, Substitute
from apps.approvals import events
from apps.approvals.models import ApprovalRequest, ApprovalState, Vote
from apps.approvals.requests.queries import list_awaiting_vote
from apps.approvals.views.request_card import build_card
from apps.communications.approvals.reachability import get_pending_approvers
from apps.core.exceptions import ForbiddenError
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.approvals.conftest import Team
from tests.approvals.support.second_accounts import approve

FOUNDER, SUCCESS, CTO = "founder", "client-success-lead", "cto"


def add_user(team: Team, *roles: str) -> Person:
    return PersonFactory(organisation=team.organisation, roles=list(roles))


def reload(request: ApprovalRequest) -> ApprovalRequest:
    return ApprovalRequest.objects.get(pk=request.pk)


def test_every_order_grants_the_request(team: Team) -> None:
    """Only one assignment works, and absent holders of the other roles hide which."""
    first, second = add_user(team, FOUNDER, SUCCESS), add_user(team, SUCCESS, CTO)
    for role in (SUCCESS, CTO, CTO, CTO):
        add_user(team, role)
    for order in permutations([team.ava, first, second]):
        request = team.request_approval({"all_of": [FOUNDER, SUCCESS, CTO]})
        for person in order:
            approve(request, person)
        assert reload(request).state == ApprovalState.GRANTED
        assert {vote.person: vote.role for vote in request.votes.all()} == {
            team.ava: FOUNDER,
            first: SUCCESS,
            second: CTO,
        }


def test_colleague_is_asked_and_the_move_is_audited(team: Team) -> None:
    both = add_user(team, FOUNDER, SUCCESS)
    request = team.request_approval()
    approve(request, both)
    cast_at = request.votes.get(role=FOUNDER).cast_at

    assert list_awaiting_vote(team.ava) == [request]
    assert set(get_pending_approvers(reload(request))) == {team.ava, team.cleo}
    waiting_row = build_card(reload(request))["rows"][1]
    assert (waiting_row["name"], waiting_row["role"]) == ("Ava or Cleo", "Client Success Lead or Founder")

    approve(request, team.ava)
    assert request.votes.get(person=both, role=SUCCESS).cast_at == cast_at
    details = Event.objects.get(kind=events.VOTE_MOVED.name).details
    assert (details["name"], details["role"]) == (both.name, "Client Success Lead")


def test_backup_approvers_early_vote_does_not_move(team: Team) -> None:
    role = Role.objects.get(organisation=team.organisation, slug=SUCCESS)
    Substitute.objects.create(organisation=team.organisation, role=role, person=team.ava, position=1)
    approve_configuration()
    request = team.request_approval(due_minutes=5)
    approve(request, team.ava)
    with pytest.raises(ForbiddenError):
        approve(request, add_user(team, FOUNDER))


@pytest.mark.parametrize(
    ("roles", "new_role", "sqlstate"),
    [([FOUNDER], SUCCESS, "RG011"), ([FOUNDER, SUCCESS], CTO, "RG011"), ([FOUNDER, SUCCESS], SUCCESS, "RG012")],
)
def test_database_rejects_an_ineligible_or_unaudited_move(
    team: Team, roles: list[str], new_role: str, sqlstate: str
) -> None:
    request = team.request_approval()
    approve(request, add_user(team, *roles))
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        Vote.objects.filter(approval_request=request).update(slot=request.slots.last(), role=new_role)
    assert exc_info.value.__cause__.sqlstate == sqlstate
