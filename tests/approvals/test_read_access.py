"""Only those who can read a request are asked to approve it, also with a role that an earlier version stored."""

from __future__ import annotations

import pytest

from apps.accounts.models import Person, Role
from apps.approvals import permissions
from apps.approvals.requests import get_unsatisfiable_reason
from apps.approvals.rules.self_approval import may_self_approve
from apps.approvals.substitutes import list_substitute_ids
from apps.approvals.voters import get_eligible_assignments
from apps.core.clock import database_now
from apps.people.roles import changes
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.approvals.support.break_glass import enable_break_glass
from tests.approvals.support.counting import insert_vote, try_consume_votes
from tests.support.clients import make_api_client


def add_client(team, permission_codes, other_roles=()):
    role = changes.create_role(team.organisation, name="Client", by=SYSTEM)
    changes.set_grant(role, team.environment.service, permission_codes=permission_codes, by=SYSTEM)
    return PersonFactory(organisation=team.organisation, roles=["client", *other_roles])


@pytest.mark.parametrize(
    ("permission_codes", "other_roles", "overrides", "is_eligible"),
    [
        (["see", "approve"], [], {}, False),
        (["see_internal", "approve"], [], {}, False),
        (["see", "see_internal", "approve"], [], {}, True),
        (["approve"], ["auditor"], {}, True),
        (["see", "approve"], [], {"kind": "control.change"}, True),
        (["see", "freeze"], [], {"required_permission": "freeze"}, True),
        (["freeze"], [], {"required_permission": "freeze"}, False),
    ],
)
def test_portal_and_postgres_agree_on_who_can_vote(team, permission_codes, other_roles, overrides, is_eligible):
    client = add_client(team, permission_codes, other_roles)
    request = team.request_approval({"any_of": ["client", "founder"]}, **overrides)
    assert bool(permissions.may_vote(client, request, now=database_now())) is is_eligible
    assert get_eligible_assignments(request).filter(person=client).exists() is is_eligible
    insert_vote(request, client, request.slots.get())
    assert try_consume_votes(request) == ("" if is_eligible else "RG018")


def test_vote_is_refused_until_the_role_can_read(team):
    client = add_client(team, ["see", "approve"])
    request = team.request_approval({"any_of": ["client", "founder"]})
    api = make_api_client(client)
    assert api.get("/api/v1/approvals").json()["items"] == []
    response = api.post(
        f"/api/v1/approvals/{request.pk}/votes", {"decision": "approve"}, content_type="application/json"
    )
    assert (response.status_code, request.votes.count()) == (403, 0)
    assert "read internal notes" in response.json()["detail"]
    assert "read internal notes" in get_unsatisfiable_reason(request, [["client"]])

    codes = ["see", "see_internal", "approve"]
    changes.set_grant(Role.objects.get(slug="client"), team.environment.service, permission_codes=codes, by=SYSTEM)
    assert [item["id"] for item in api.get("/api/v1/approvals").json()["items"]] == [str(request.pk)]


def test_backup_approver_must_be_able_to_read(team):
    client = add_client(team, ["see", "approve"])
    changes.set_substitutes(Role.objects.get(slug="founder"), [client, team.ada], by=SYSTEM)
    request = team.request_approval({"all_of": ["founder"], "due_minutes": 5})
    assert list_substitute_ids(request, [["founder"]]) == [[team.ada.pk]]


def test_approver_who_cannot_read_still_rules_out_self_approval(team):
    client = add_client(team, ["see", "approve"])
    enable_break_glass(team.organisation)
    Person.objects.exclude(pk__in=[team.rae.pk, client.pk]).update(active=False)
    assert not may_self_approve(team.rae)
    Person.objects.filter(pk=client.pk).update(active=False)
    assert may_self_approve(team.rae)


def test_every_role_without_members_is_named(team):
    reason = get_unsatisfiable_reason(team.request_approval(), [["cto"], ["founder"], ["team-lead"]], remedy=None)
    assert [name in reason for name in ("CTO", "Founder", "Team Lead")] == [True, False, True]
