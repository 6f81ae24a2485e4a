"""A role edit that waits for approval does not undo the changes made in the meantime."""

import pytest

from apps.approvals.models import ApprovalRequest
from apps.people.roles.changes import change_role, create_role
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.approvals.support.second_accounts import approve
from tests.errors import raises_code


@pytest.fixture
def approver(team, role):
    return PersonFactory(organisation=team, roles=["cto", role.slug])


@pytest.fixture
def role(team):
    return create_role(team, name="Night crew", permission_codes=["see"], by=SYSTEM)


def test_approved_permission_keeps_a_newer_role_name(ada, approver, role):
    change_role(role, name=role.name, duties="Proposes.", permission_codes=["propose", "see", "see_internal"], by=ada)
    change_role(role, name="Observer", duties=role.duties, permission_codes=role.permission_codes, by=ada)
    approve(ApprovalRequest.objects.get(), approver)
    role.refresh_from_db()
    assert (role.name, role.duties, role.permission_codes) == (
        "Observer",
        "Proposes.",
        ["propose", "see", "see_internal"],
    )


def test_role_that_both_changes_renamed_is_a_conflict(ada, approver, role):
    change_role(role, name="Proposer", duties=role.duties, permission_codes=["propose", "see", "see_internal"], by=ada)
    change_role(role, name="Observer", duties=role.duties, permission_codes=role.permission_codes, by=ada)
    with raises_code("stale_plan"):
        approve(ApprovalRequest.objects.get(), approver)
