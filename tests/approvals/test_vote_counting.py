"""Vote counting enforced by Postgres, tested by bypassing application checks.

Trigger SQLSTATEs: RG011 is an immutable row, RG012 a missing audit event, and RG018 missing approvals.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from django.db import DatabaseError, IntegrityError, transaction
from guardian.models import GroupObjectPermission

from apps.accounts import grants
from apps.accounts.lifecycle import deactivate_person
from apps.accounts.models import Grant, Person, Role, Substitute, User
from apps.approvals import permissions
from apps.approvals.models import ApprovalRequest, ApproverSlot, Vote
from apps.approvals.requests import lifecycle
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.expiry import process_deadlines
from apps.core.clock import database_now
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.approvals.support.counting import insert_vote, try_consume_votes
from tests.periodic_tasks import is_due


@pytest.fixture
def fully_voted_request(team: Any) -> ApprovalRequest:
    """An open approval request with both approving votes."""
    approval_request = team.request_approval()
    for person, slot in zip((team.ava, team.cleo), approval_request.slots.all(), strict=True):
        insert_vote(approval_request, person, slot)
    return approval_request


def revoke_approve_permission(team: Any) -> None:
    """Revoke the approve permission from the founder role."""
    group = Role.objects.get(organisation=team.organisation, slug="founder").group
    GroupObjectPermission.objects.filter(group=group, permission__codename="approve").delete()


REVOCATIONS: list[Callable[[Any], Any]] = [
    revoke_approve_permission,
    lambda team: team.ava.role_assignments.all().delete(),
    lambda team: Person.objects.filter(pk=team.ava.pk).update(active=False),
    lambda team: User.objects.filter(people=team.ava).update(is_active=False),
]


@pytest.mark.parametrize("revoke", REVOCATIONS, ids=["permission", "role", "person", "account"])
def test_vote_stops_counting_when_voter_loses_eligibility(
    team: Any, fully_voted_request: ApprovalRequest, revoke: Callable[[Any], Any]
) -> None:
    # "" means that the votes suffice; SQLSTATE RG018 means that approvals are missing.
    assert try_consume_votes(fully_voted_request) == ""
    revoke(team)
    assert try_consume_votes(fully_voted_request) == "RG018"
    team.ava.refresh_from_db()
    new_request = team.request_approval()
    assert not permissions.may_vote(Person.objects.get(pk=team.ava.pk), new_request, now=database_now())


@pytest.mark.parametrize("revoke", REVOCATIONS, ids=["permission", "role", "person", "account"])
def test_ineligible_voter_frees_slot(team: Any, revoke: Callable[[Any], Any]) -> None:
    approval_request = team.request_approval()
    lifecycle.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=team.ava)
    revoke(team)
    assert is_due(process_deadlines)
    process_deadlines()
    assert "Founder" in permissions.format_needed_roles(approval_request)
    event_texts = (
        Event.objects.filter(subject_id=str(approval_request.pk)).order_by("seq").values_list("text", flat=True)
    )
    # Events 0 and 1 are the request and Ava's approval.
    assert "Ava's approval as Founder is no longer valid" in event_texts[2]
    assert "Rollback Portal reminded Founder and Client Success Lead" in event_texts[3]

    if revoke is revoke_approve_permission:
        return  # no role holder can approve now
    flo = PersonFactory(organisation=team.organisation, name="Flo", roles=["founder"])
    for person in (flo, team.cleo):
        lifecycle.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=person)
    approval_request.refresh_from_db()
    assert approval_request.state == "granted"


def test_last_vote_does_not_grant_after_earlier_voter_is_deactivated(team: Any) -> None:
    approval_request = team.request_approval()
    lifecycle.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=team.ava)
    Person.objects.filter(pk=team.ava.pk).update(active=False)
    lifecycle.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=team.cleo)
    approval_request.refresh_from_db()
    assert (approval_request.state, permissions.format_needed_roles(approval_request)) == ("open", "Founder")


def test_deactivation_frees_slot_immediately(team: Any) -> None:
    approval_request = team.request_approval()
    lifecycle.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=team.ava)
    deactivate_person(team.ava, by=SYSTEM)
    assert "Founder" in permissions.format_needed_roles(approval_request)


def test_role_without_permission_cannot_fill_slot(team: Any) -> None:
    """Sam may approve as a founder, but the slot names the stakeholder role, which lacks the permission."""
    approval_request = team.request_approval({"all_of": ["stakeholder"]})
    sam = PersonFactory(organisation=team.organisation, name="Sam", roles=["stakeholder", "founder"])
    insert_vote(approval_request, sam, approval_request.slots.get())
    # RG018: approvals are missing.
    assert try_consume_votes(approval_request) == "RG018"
    permission = permissions.may_vote(sam, team.request_approval({"all_of": ["stakeholder"]}), now=database_now())
    assert permission.reason == "As Stakeholder, you do not have permission to approve or reject here."


@pytest.mark.parametrize("permission", ["approve_restores", "approve_destruction"])
def test_vote_requires_permission_named_by_request(team: Any, permission: str) -> None:
    """Both roles are listed in the rule, but only the CTO has the restore and destruction permissions."""
    tess = PersonFactory(organisation=team.organisation, name="Tess", roles=["technical-lead"])
    approval_request = team.request_approval({"any_of": ["technical-lead", "cto"]}, required_permission=permission)
    slot = approval_request.slots.get()
    assert permissions.find_slot(tess, approval_request) is None
    insert_vote(approval_request, tess, slot)
    # RG018 means that approvals are missing; "" (below) means that the votes suffice.
    assert try_consume_votes(approval_request) == "RG018"
    cora = PersonFactory(organisation=team.organisation, name="Cora", roles=["cto"])
    other_request = team.request_approval({"any_of": ["technical-lead", "cto"]}, required_permission=permission)
    insert_vote(other_request, cora, other_request.slots.get())
    assert try_consume_votes(other_request) == ""


@pytest.fixture
def scoped_approver(team: Any) -> Person:
    """A person who may approve in one environment only."""
    role = Role.objects.create(organisation=team.organisation, slug="local", name="Local")
    role.group = grants.create_group(role)
    role.save()
    Grant.objects.create(
        organisation=team.organisation,
        role=role,
        environment=team.environment,
        permission_codes=["approve", "see", "see_internal"],
    )
    approve_configuration()
    grants.sync_permissions([role])
    return PersonFactory(organisation=team.organisation, name="Lou", roles=["local"])


@pytest.mark.parametrize("rule", [{"all_of": ["local"]}, {"any_of": ["local", "founder"]}], ids=["all", "any"])
def test_environment_permission_counts_only_in_that_environment(
    team: Any, scoped_approver: Person, rule: dict[str, Any]
) -> None:
    scoped_request, unscoped_request = team.request_approval(rule), team.request_approval(rule, environment=None)
    for approval_request in (scoped_request, unscoped_request):
        insert_vote(approval_request, scoped_approver, approval_request.slots.get())
    # "" means that the votes suffice; RG018 means that approvals are missing.
    assert (try_consume_votes(scoped_request), try_consume_votes(unscoped_request)) == ("", "RG018")
    assert permissions.find_slot(scoped_approver, team.request_approval(rule))
    assert not permissions.find_slot(scoped_approver, team.request_approval(rule, environment=None))
    assert not permissions.find_slot(
        scoped_approver, team.request_approval(rule, environment=None, service=team.environment.service)
    )


def test_slot_without_roles_accepts_any_permitted_voter(team: Any) -> None:
    """try_consume_votes() returns "" if the votes suffice, or the SQLSTATE RG018 if approvals are missing."""
    approval_request = team.request_approval()
    with transaction.atomic():
        ApproverSlot.objects.create(
            organisation=team.organisation, approval_request=approval_request, position=3, roles=[]
        )
    assert permissions.find_slot(team.ada, approval_request)
    for person, slot in zip((team.ava, team.cleo, team.ada), approval_request.slots.all(), strict=True):
        insert_vote(approval_request, person, slot)
    assert try_consume_votes(approval_request) == ""
    # Without any permissions, Ada's vote in the open slot no longer counts.
    Role.objects.get(
        organisation=team.organisation, slug="technical-lead"
    ).group.groupobjectpermission_set.all().delete()
    assert try_consume_votes(approval_request) == "RG018"


def add_substitute(person: Person, slug: str) -> Substitute:
    """Make `person` a backup approver for the role with this slug."""
    role = Role.objects.get(organisation=person.organisation, slug=slug)
    substitute = Substitute.objects.create(organisation=person.organisation, role=role, person=person)
    approve_configuration()
    return substitute


def test_substitute_vote_counts_only_after_due_time(team: Any) -> None:
    """try_consume_votes() returns "" if the votes suffice, or the SQLSTATE RG018 if approvals are missing."""
    add_substitute(team.ada, "founder")
    not_due_request = team.request_approval({"all_of": ["founder"]}, due_minutes=5)
    insert_vote(not_due_request, team.ada, not_due_request.slots.get())
    assert try_consume_votes(not_due_request) == "RG018"
    overdue_request = team.request_approval({"all_of": ["founder"]}, due_minutes=0.0001)
    insert_vote(overdue_request, team.ada, overdue_request.slots.get())
    assert try_consume_votes(overdue_request) == ""


def test_removed_substitute_vote_does_not_count(team: Any) -> None:
    substitute = add_substitute(team.ada, "founder")
    approval_request = team.request_approval({"all_of": ["founder"]}, due_minutes=0.0001)
    insert_vote(approval_request, team.ada, approval_request.slots.get())
    substitute.delete()
    # RG018: approvals are missing.
    assert try_consume_votes(approval_request) == "RG018"


def test_early_substitute_is_denied_with_start_time(team: Any) -> None:
    add_substitute(team.ada, "founder")
    approval_request = team.request_approval(due_minutes=5)
    permission = permissions.may_vote(team.ada, approval_request, now=database_now())
    assert permission.reason.startswith("You can act as backup approver for Founder from ")
    assert permissions.may_vote(team.ada, approval_request, now=approval_request.due_at)
    assert not permissions.may_vote(team.ada, approval_request, now=approval_request.due_at - timedelta(milliseconds=1))
    overdue_request = team.request_approval({"all_of": ["founder"]}, due_minutes=0.0001)
    vote = lifecycle.cast_vote(overdue_request, Ballot("approve", overdue_request.content_hash), by=team.ada)
    assert (vote.role, overdue_request.slots.get().pk) == ("founder", vote.slot_id)


def test_vote_cannot_be_backdated(team: Any) -> None:
    approval_request = team.request_approval()
    before = database_now()
    vote = insert_vote(approval_request, team.ava, approval_request.slots.first())
    vote.refresh_from_db()
    assert vote.cast_at >= before


def test_request_slots_and_votes_are_immutable(team: Any, fully_voted_request: ApprovalRequest) -> None:
    changes: list[Callable[[], Any]] = [
        lambda: ApproverSlot.objects.filter(approval_request=fully_voted_request).update(roles=[]),
        lambda: ApproverSlot.objects.filter(approval_request=fully_voted_request).update(substitutes=[team.ada.pk]),
        lambda: fully_voted_request.slots.first().delete(),
        lambda: Vote.objects.filter(approval_request=fully_voted_request).delete(),
        lambda: ApprovalRequest.objects.filter(pk=fully_voted_request.pk).update(required_permission="see"),
        lambda: ApprovalRequest.objects.filter(pk=fully_voted_request.pk).update(environment=None),
        lambda: ApprovalRequest.objects.filter(pk=fully_voted_request.pk).update(rule={}),
        lambda: ApprovalRequest.objects.filter(pk=fully_voted_request.pk).update(confirmation_text="x"),
    ]
    for change in changes:
        with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
            change()
        # RG011: the row is immutable.
        assert getattr(exc_info.value.__cause__, "sqlstate", "") == "RG011"


def test_person_cannot_vote_twice_or_on_own_request(team: Any) -> None:
    approval_request = team.request_approval()
    first_slot, second_slot = approval_request.slots.all()
    insert_vote(approval_request, team.ava, first_slot)
    with pytest.raises(IntegrityError), transaction.atomic():
        insert_vote(approval_request, team.ava, second_slot)
    # Rae is the requester.
    with pytest.raises(IntegrityError), transaction.atomic():
        insert_vote(approval_request, team.rae, second_slot)


def test_user_and_email_are_unique_per_organisation(team: Any) -> None:
    with pytest.raises(IntegrityError), transaction.atomic():
        Person.objects.create(
            organisation=team.organisation, user=team.ava.user, name="Ava again", email="other@example.com"
        )
    with pytest.raises(IntegrityError), transaction.atomic():
        Person.objects.create(organisation=team.organisation, name="Ava again", email=team.ava.email.upper())


def test_vote_without_audit_event_is_rejected(team: Any) -> None:
    approval_request = team.request_approval()
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        Vote.objects.create(
            organisation_id=approval_request.organisation_id,
            approval_request=approval_request,
            slot=approval_request.slots.first(),
            person=team.ava,
            requester_id=approval_request.requester_id,
            content_hash=approval_request.content_hash,
            decision="approve",
            role="founder",
            expires_at=approval_request.expires_at,
        )
    # RG012: the transaction has no audit event.
    assert getattr(exc_info.value.__cause__, "sqlstate", "") == "RG012"
