"""Time-based approval behaviour: substitutes, escalation and acknowledgements."""

from __future__ import annotations

import re
from datetime import timedelta
from typing import Any

import pytest
from guardian.models import GroupObjectPermission

from apps.accounts.models import Role, Substitute
from apps.approvals import events
from apps.approvals.requests import expiry, lifecycle
from apps.approvals.requests.ballot import Ballot
from apps.approvals.views import request_card
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.periodic_tasks import is_due
from tests.support.clients import sign_in
from tests.support.waiting import wait_until

pytestmark = pytest.mark.core


def add_substitute(person: Any, slug: str, position: int = 1) -> None:
    """Make `person` a backup approver for the role with this slug."""
    role = Role.objects.get(organisation=person.organisation, slug=slug)
    Substitute.objects.create(organisation=person.organisation, role=role, person=person, position=position)
    approve_configuration()


def test_substitutes_are_fixed_at_request_time(team: Any) -> None:
    """Rae is left out because she is the requester, and Cleo because she is added later."""
    add_substitute(team.ada, "founder")
    add_substitute(team.rae, "founder", 2)
    approval_request = team.request_approval(due_minutes=5)
    founder_slot, success_slot = approval_request.slots.all()
    assert (founder_slot.substitutes, founder_slot.substitutes_from) == ([team.ada.pk], approval_request.due_at)
    assert (success_slot.substitutes, success_slot.substitutes_from) == ([], None)
    add_substitute(team.cleo, "founder", 3)
    founder_slot.refresh_from_db()
    assert founder_slot.substitutes == [team.ada.pk]


def test_substitute_can_vote_immediately_if_requester_is_sole_holder(team: Any) -> None:
    add_substitute(team.ada, "incident-commander")
    rule = {"all_of": ["incident-commander"]}
    approval_request = team.request_approval(rule, due_minutes=5)
    lifecycle.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=team.ada)
    approval_request.refresh_from_db()
    assert approval_request.state == "granted"

    # With a second incident commander, the substitute must wait until the request is due.
    PersonFactory(organisation=team.organisation, name="Ines", roles=["incident-commander"])
    approval_request = team.request_approval(rule, due_minutes=5)
    assert approval_request.slots.get().substitutes_from == approval_request.due_at


def test_escalation_times_are_relative_to_request_time(team: Any) -> None:
    escalation_policy = [{"minutes": 10, "roles": ["cto"]}, {"minutes": 5, "roles": ["engineering-manager"]}]
    approval_request = team.request_approval(escalation_policy=escalation_policy, due_minutes=5)
    first_level, second_level = approval_request.escalation_levels.all()
    assert (first_level.roles, second_level.roles) == (["engineering-manager"], ["cto"])
    assert first_level.at == approval_request.due_at
    assert second_level.at - first_level.at == timedelta(minutes=5)


def test_auto_granted_request_requires_acknowledgement(team: Any) -> None:
    """Only Ava must acknowledge: the one incident commander is the requester."""
    approval_request = team.request_approval(
        {}, acknowledgement_roles=["founder", "incident-commander"], acknowledgement_minutes=30, escalation_policy=[]
    )
    (acknowledgement,) = approval_request.pending_acknowledgements.all()
    assert (approval_request.state, acknowledgement.person, acknowledgement.role) == ("granted", team.ava, "founder")
    assert acknowledgement.due_at - acknowledgement.created_at >= timedelta(minutes=29)


def test_request_needing_approval_creates_no_acknowledgements(team: Any) -> None:
    approval_request = team.request_approval(acknowledgement_roles=["founder"])
    assert not approval_request.pending_acknowledgements.exists()


def test_request_stores_scope_and_required_permission(team: Any) -> None:
    approval_request = team.request_approval(required_permission="approve_restores")
    assert (approval_request.environment, approval_request.service_id) == (
        team.environment,
        team.environment.service_id,
    )
    assert approval_request.required_permission == "approve_restores"


def test_overdue_event_is_recorded_once_and_names_substitutes(team: Any) -> None:
    add_substitute(team.ada, "founder")
    approval_request = team.request_approval(due_minutes=0.0001)
    expiry.process_deadlines()
    expiry.process_deadlines()
    (event,) = Event.objects.filter(kind=events.OVERDUE.name, subject_id=str(approval_request.pk))
    assert event.text.endswith(
        "(waiting for Founder or Client Success Lead). Ada can now approve as backup for Founder"
    )
    assert event.details["substitutes"] == [str(team.ada.pk)]
    vote = lifecycle.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=team.ada)
    assert vote.slot.roles == ["founder"]
    approved = Event.objects.get(kind=events.APPROVED.name, subject_id=str(approval_request.pk))
    assert approved.text == "Ada approved as backup approver for Founder."


def test_escalation_level_is_reached_once(team: Any) -> None:
    escalation_policy = [{"minutes": 0.0001, "roles": ["founder"]}, {"minutes": 60, "roles": ["cto"]}]
    approval_request = team.request_approval(escalation_policy=escalation_policy)
    # process_deadlines() returns how many deadlines it handled: the first level once, then none.
    assert [expiry.process_deadlines(), expiry.process_deadlines()] == [1, 0]
    first_level, second_level = approval_request.escalation_levels.all()
    assert (first_level.reached_at is not None, second_level.reached_at) == (True, None)
    event = Event.objects.get(kind=events.ESCALATED.name, subject_id=str(approval_request.pk))
    assert event.text == "No decision after 0 min. Escalated to Founder: Do it"
    assert event.details["people"] == [str(team.ava.pk)]


@pytest.mark.parametrize(
    "terms", [{"due_minutes": 0.0001}, {"escalation_policy": [{"minutes": 0.0001, "roles": ["founder"]}]}]
)
def test_open_request_wakes_the_worker_only_at_a_deadline(team: Any, terms: dict[str, Any]) -> None:
    team.request_approval(**terms)
    wait_until(lambda: is_due(expiry.process_deadlines), 20)
    assert expiry.process_deadlines() == 1
    assert not is_due(expiry.process_deadlines)


def test_escalation_stops_after_decision(team: Any) -> None:
    approval_request = team.request_approval(
        {"all_of": ["founder"]}, escalation_policy=[{"minutes": 0.0001, "roles": ["cto"]}]
    )
    lifecycle.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=team.ava)
    assert expiry.process_deadlines() == 0
    assert approval_request.escalation_levels.get().reached_at is None


def test_card_shows_substitutes_and_next_escalation_level(team: Any) -> None:
    add_substitute(team.ada, "founder")
    escalation_policy = [
        {"minutes": 0.0001, "roles": ["founder"]},
        {"minutes": 60, "roles": ["cto", "engineering-lead"]},
    ]
    approval_request = team.request_approval(due_minutes=5, escalation_policy=escalation_policy)
    expiry.process_deadlines()
    card = request_card.build_card(approval_request)
    founder_slot, success_slot = card["rows"]
    assert (founder_slot["substitutes"], founder_slot["role"]) == ("Ada", "Founder")
    assert (founder_slot["substitutes_from"], founder_slot["substitutes_now"]) == (approval_request.due_at, False)
    assert "substitutes" not in success_slot
    # Each entry is (roles, already reached, is the next level).
    assert [(level["who"], level["reached_at"] is not None, level["next"]) for level in card["escalation_levels"]] == [
        ("Founder", True, False),
        ("CTO and Engineering Lead", False, True),
    ]
    Substitute.objects.all().delete()
    assert "substitutes" not in request_card.build_card(approval_request)["rows"][0]


def test_card_lists_only_eligible_approvers(team: Any) -> None:
    approval_request = team.request_approval()
    assert [row["name"] for row in request_card.build_card(approval_request)["rows"]] == ["Ava", "Cleo"]
    GroupObjectPermission.objects.filter(group__role__slug="founder", permission__codename="approve").delete()
    assert [row["name"] for row in request_card.build_card(approval_request)["rows"]] == [
        "No eligible member",
        "Cleo",
    ]
    assert [row.get("slot_position") for row in request_card.build_card(approval_request)["rows"]] == [None, 2]


def test_overdue_request_shows_time_left_to_vote(team: Any) -> None:
    approval_request = team.request_approval(due_minutes=0.0001)
    browser = sign_in(team.ava)
    page = " ".join(browser.get(f"/approvals/{approval_request.pk}/").content.decode().split())
    assert "Overdue." in page
    assert "data-approve" in page
    # The countdown shows the time until expiry (60 minutes), not the elapsed due time.
    for html in (page, browser.get("/").content.decode()):
        assert ">0:00<" not in html
        assert re.search(r">(59:\d\d|1:00:00)<", html)
