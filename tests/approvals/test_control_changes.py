"""Loosening an approval control needs a second person's approval; tightening one does not."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any

import pytest
from django.test import Client

from apps.accounts import lifecycle
from apps.accounts.authentication.mfa_policy import set_mfa_required
from apps.accounts.dual_control import list_pending_changes
from apps.accounts.models import GroupMapping, Organisation, Person, Role
from apps.approvals import rule_lifecycle
from apps.approvals.break_glass.rule import BreakGlassRule
from apps.approvals.break_glass.settings import set_rule
from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote, request_approval
from apps.approvals.rules.evaluation import SubjectPolicy, evaluate_policy
from apps.approvals.rules.removed_approvers import is_team_of_one
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.deployments.models import Service
from apps.people.roles import changes, directory_groups
from apps.people.users import erasure
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import OrganisationFactory, PersonFactory, TokenFactory
from tests.approvals.support.break_glass import enable_break_glass
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.errors import raises_code
from tests.support.clients import make_api_client, sign_in

TWO_APPROVER_RULE = {"name": "Two", "kinds": ["rollback.start"], "all_of": ["cto", "founder"]}


@pytest.fixture
@shared_rows()
def team(db: None) -> Organisation:
    return OrganisationFactory()


@pytest.fixture
@shared_rows()
def ada(team: Any) -> Person:
    """An administrator who is also an incident commander."""
    return PersonFactory(organisation=team, name="Ada", roles=["admin", "incident-commander"])


@pytest.fixture
def carl(team: Any) -> Person:
    """The CTO, who can act as the second approver."""
    return PersonFactory(organisation=team, name="Carl", roles=["cto"])


def approve_control_change(team: Organisation, person: Person) -> None:
    """Approve the organisation's only open control change request as `person`."""
    approval_request = ApprovalRequest.objects.get(organisation=team, kind="control.change", state="open")
    cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=person)


def get_role(team: Organisation, slug: str) -> Role:
    return Role.objects.get(organisation=team, slug=slug)


def get_or_create_helper(team: Organisation) -> Person:
    """Return the person named "Helper", a stakeholder with no approval rights to begin with."""
    return Person.objects.filter(organisation=team, name="Helper").first() or PersonFactory(
        organisation=team, name="Helper", roles=["stakeholder"]
    )


def helper_can_approve(team: Organisation) -> bool:
    return Person.objects.filter(
        organisation=team, name="Helper", roles__permission_codes__contains=["approve"]
    ).exists()


def get_or_create_rule(team: Organisation) -> Rule:
    """Return the rule "Two", which requires the CTO and a founder to start a rollback."""
    return Rule.objects.filter(organisation=team, name="Two").first() or Rule.objects.create(
        organisation=team, name="Two", kinds=["rollback.start"], required_approvers={"all_of": ["cto", "founder"]}
    )


def get_or_create_service(team: Organisation) -> Service:
    return Service.objects.filter(organisation=team).first() or ServiceFactory(organisation=team)


Action = Callable[[Organisation, Person], Any]
# Each entry is (make the change, check whether it has taken effect).
LOOSENING_CHANGES: dict[str, tuple[Action, Callable[[Organisation], bool]]] = {
    "invite an approver": (
        lambda team, ada: lifecycle.add_person(team, email="h@x.example", name="Helper", roles=["founder"], by=ada),
        helper_can_approve,
    ),
    "assign a role": (
        lambda team, ada: lifecycle.assign_role(get_or_create_helper(team), get_role(team, "founder"), by=ada),
        helper_can_approve,
    ),
    "extend a role": (
        lambda team, ada: (
            changes.change_role(
                get_role(team, "stakeholder"),
                name="S",
                duties="",
                permission_codes=["see", "see_internal", "approve"],
                by=ada,
            )
            and get_or_create_helper(team)
        ),
        helper_can_approve,
    ),
    "add a scoped grant": (
        lambda team, ada: changes.set_grant(
            get_role(team, "stakeholder"),
            get_or_create_service(team),
            permission_codes=["see_internal", "approve"],
            by=ada,
        ),
        lambda team: get_role(team, "stakeholder").grants.exists(),
    ),
    "map an SSO group": (
        lambda team, ada: directory_groups.add_mapping(team, group="all", role=get_role(team, "founder"), by=ada),
        lambda team: GroupMapping.objects.filter(organisation=team).exists(),
    ),
    "add a backup approver": (
        lambda team, ada: changes.set_substitutes(get_role(team, "founder"), [get_or_create_helper(team)], by=ada),
        lambda team: get_or_create_helper(team).substitutes_for.exists(),
    ),
    "retire a rule": (
        lambda team, ada: rule_lifecycle.retire_rule(get_or_create_rule(team), by=ada),
        lambda team: not get_or_create_rule(team).active,
    ),
    "narrow a rule": (
        lambda team, ada: rule_lifecycle.change_rule(
            get_or_create_rule(team), by=ada, rule_input={**TWO_APPROVER_RULE, "severities": ["P3"]}
        ),
        lambda team: get_or_create_rule(team).severities == ["P3"],
    ),
    "limit a rule to requests with a severity": (
        lambda team, ada: rule_lifecycle.change_rule(
            get_or_create_rule(team), by=ada, rule_input={**TWO_APPROVER_RULE, "severities": ["P0", "P1", "P2", "P3"]}
        ),
        lambda team: bool(get_or_create_rule(team).severities),
    ),
    "add a no-approval rule": (
        lambda team, ada: rule_lifecycle.create_rule(
            team, by=ada, rule_input={"name": "At once", "severities": ["P1"]}
        ),
        lambda team: Rule.objects.filter(organisation=team, name="At once").exists(),
    ),
    "stop requiring 2FA": (
        lambda team, ada: (
            Organisation.objects.filter(pk=team.pk).update(mfa_required_since=database_now())
            and set_mfa_required(team, False, by=ada)
        ),
        lambda team: Organisation.objects.get(pk=team.pk).mfa_required_since is None,
    ),
    "enable break-glass": (
        lambda team, ada: enable_break_glass(team, by=ada),
        lambda team: Organisation.objects.get(pk=team.pk).break_glass_allowed,
    ),
}


@pytest.mark.parametrize("change_name", LOOSENING_CHANGES)
def test_loosening_control_requires_second_approver(team: Any, ada: Any, carl: Any, change_name: str) -> None:
    apply_change, is_done = LOOSENING_CHANGES[change_name]
    get_or_create_helper(team)
    apply_change(team, ada)
    assert not is_done(team)
    with suppress(InvalidInputError):  # a person is added once
        apply_change(team, ada)  # a repeat creates no second request
    approval_request = ApprovalRequest.objects.get(organisation=team, kind="control.change", state="open")
    with pytest.raises(ForbiddenError):
        cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=ada)
    approve_control_change(team, carl)
    assert is_done(team)
    event = Event.objects.filter(organisation=team, kind="control.changed").get()
    assert event.text.startswith("Carl approved a change by Ada that weakens an approval control: ")


@pytest.mark.parametrize("change_name", LOOSENING_CHANGES)
def test_sole_member_can_loosen_control_without_approval(team: Any, ada: Any, change_name: str) -> None:
    apply_change, is_done = LOOSENING_CHANGES[change_name]
    get_or_create_helper(team)
    apply_change(team, ada)
    assert is_done(team)


def test_scoped_approver_counts_as_second_approver(team: Any, ada: Any) -> None:
    service = ServiceFactory(organisation=team)
    changes.set_grant(get_role(team, "auditor"), service, permission_codes=["approve"], by=SYSTEM)
    carl = PersonFactory(organisation=team, name="Carl", roles=["auditor"])
    existing_rule = get_or_create_rule(team)
    # The rule stays active until Carl approves its retirement.
    assert rule_lifecycle.retire_rule(existing_rule, by=ada).active
    approve_control_change(team, carl)
    assert not get_or_create_rule(team).active


def test_tightening_control_needs_no_approval(team: Any, ada: Any, carl: Any) -> None:
    assert rule_lifecycle.create_rule(team, by=ada, rule_input=TWO_APPROVER_RULE)
    stricter = {**TWO_APPROVER_RULE, "all_of": ["cto", "founder", "engineering-lead"]}
    changed_rule = rule_lifecycle.change_rule(get_or_create_rule(team), by=ada, rule_input=stricter)
    assert changed_rule.required_approvers["all_of"][2] == "engineering-lead"
    lifecycle.assign_role(get_or_create_helper(team), get_role(team, "auditor"), by=ada)
    set_rule(team, BreakGlassRule(), by=ada)
    assert not ApprovalRequest.objects.exists()


def test_deactivating_other_approvers_does_not_bypass_approval(team: Any, ada: Any, carl: Any) -> None:
    lifecycle.deactivate_person(carl, by=ada)
    with pytest.raises(ApplicationError) as exc_info:
        rule_lifecycle.create_rule(team, by=ada, rule_input={"name": "At once"})
    assert "Ada deactivated Carl" in exc_info.value.message
    with pytest.raises(ApplicationError):
        enable_break_glass(team, by=ada)


@pytest.mark.parametrize("is_scoped", [False, True])
@pytest.mark.parametrize("removal", ["deactivate", "erase", "deactivate and erase", "revoke and rename", "restrict"])
def test_every_removal_of_the_other_approver_starts_the_cooldown(team, ada, removal, is_scoped) -> None:
    service = ServiceFactory(organisation=team)
    role = get_role(team, "auditor" if is_scoped else "cto")
    if is_scoped:
        changes.set_grant(role, service, permission_codes=["approve"], by=SYSTEM)
    approver = PersonFactory(organisation=team, roles=[role.slug])

    match removal:
        case "deactivate":
            lifecycle.deactivate_person(approver, by=ada)
        case "erase":
            erasure.erase(approver, by=ada)
        case "deactivate and erase":
            lifecycle.deactivate_person(approver, by=ada)
            erasure.erase(approver, by=ada)
        case "revoke and rename":
            lifecycle.revoke_role(approver, role, by=ada)
            changes.change_role(role, name="Renamed", duties="", permission_codes=role.permission_codes, by=ada)
        case "restrict" if is_scoped:
            changes.set_grant(role, service, permission_codes=[], by=ada)
        case "restrict":
            changes.change_role(role, name=role.name, duties="", permission_codes=["see"], by=ada)

    with raises_code("others_removed"):
        rule_lifecycle.create_rule(team, by=ada, rule_input={"name": "At once"})


@pytest.mark.parametrize("next_change", ["none", "revoke", "deactivate"])
def test_restricting_a_colleagues_role_does_not_make_a_team_of_one(team, ada, next_change) -> None:
    role = get_role(team, "cto")
    colleague = PersonFactory(organisation=team, roles=[role.slug])
    changes.change_role(role, name=role.name, duties="", permission_codes=["see"], by=ada)
    if next_change == "revoke":
        lifecycle.revoke_role(colleague, role, by=ada)
    elif next_change == "deactivate":
        lifecycle.deactivate_person(colleague, by=ada)

    assert not is_team_of_one(team.pk)


def test_restricting_an_unused_role_keeps_a_team_of_one(team, ada) -> None:
    PersonFactory(organisation=team, roles=["stakeholder"])
    role = get_role(team, "cto")
    changes.change_role(role, name=role.name, duties="", permission_codes=["see"], by=ada)

    assert is_team_of_one(team.pk)


def test_erasing_a_stakeholder_or_giving_up_a_role_starts_no_cooldown(team, ada) -> None:
    erasure.erase(get_or_create_helper(team), by=ada)
    lifecycle.revoke_role(ada, get_role(team, "incident-commander"), by=ada)
    assert rule_lifecycle.create_rule(team, by=ada, rule_input={"name": "At once"})


def test_backup_approver_for_a_scoped_role_needs_a_second_approver(team, ada, carl) -> None:
    role = get_role(team, "auditor")
    changes.set_grant(role, ServiceFactory(organisation=team), permission_codes=["approve"], by=SYSTEM)
    helper = get_or_create_helper(team)
    changes.set_substitutes(role, [helper], by=ada)
    assert not helper.substitutes_for.exists()
    approve_control_change(team, carl)
    assert helper.substitutes_for.exists()


def test_service_token_cannot_add_approver(team: Any, ada: Any, carl: Any) -> None:
    token = TokenFactory(person=None, organisation=team)
    response = Client(headers=token.header).post(
        "/api/v1/people", {"email": "h@x.example", "roles": ["founder"]}, content_type="application/json"
    )
    assert response.status_code == 403
    assert not Person.objects.filter(email="h@x.example").exists()


def test_api_and_page_show_pending_change(team: Any, ada: Any, carl: Any) -> None:
    existing_rule = get_or_create_rule(team)
    response = make_api_client(ada).post(f"/api/v1/rules/{existing_rule.pk}/retirement", {}, "application/json")
    # "waits_for" lists the pending approvals; the rule stays active until they are given.
    assert (response.json()["active"], response.json()["waits_for"][0]["approvers"]) == (True, "Carl")
    page = sign_in(ada).get("/rules/").content.decode()
    assert "Pending changes" in page
    assert list_pending_changes(existing_rule)[0].title.startswith("Retire the approval rule “Two”")


def test_requester_can_withdraw_control_change(team: Any, ada: Any, carl: Any) -> None:
    enable_break_glass(team, by=ada)
    approval_request = ApprovalRequest.objects.get(kind="control.change")
    page = f"/approvals/{approval_request.pk}/"
    assert "Withdraw request" not in sign_in(carl).get(page).content.decode()
    browser = sign_in(ada)
    assert "Withdraw request" in browser.get(page).content.decode()
    browser.post(f"{page}retraction/")
    approval_request.refresh_from_db()
    assert approval_request.state == "void"


def test_self_approval_applies_until_second_person_joins(team: Any, ada: Any) -> None:
    environment = EnvironmentFactory(service=ServiceFactory(organisation=team))
    playbook = SubjectPolicy("Quick rollback", {"all_of": ["technical-lead"]})
    browser = sign_in(ada)
    assert "/rules/self-approval/" in browser.get("/rules/").content.decode()
    browser.post("/rules/self-approval/")
    context = {"kind": "rollback.start", "environment": environment, "impacts": ["restore"], "subject_policy": playbook}
    assert evaluate_policy(team, **context).needs_no_approval
    assert "/rules/self-approval/" not in browser.get("/rules/").content.decode()
    PersonFactory(organisation=team, name="Bob", roles=["admin"])
    assert not evaluate_policy(team, **context).needs_no_approval, "Ada could approve what Bob proposes"


def test_substitute_needs_required_permission(team: Any, ada: Any, carl: Any) -> None:
    """Carl (CTO) may approve restores. The helper, a stakeholder, may not and is left out of the slot."""
    environment = EnvironmentFactory(service=ServiceFactory(organisation=team))
    changes.set_substitutes(get_role(team, "founder"), [get_or_create_helper(team), carl], by=SYSTEM)
    approval_request = request_approval(
        organisation=team,
        kind="test.question",
        title="Restore",
        subject=environment,
        requester=ada,
        content={"a": 1},
        rule={"all_of": ["founder"]},
        due_minutes=0.0001,
        required_permission="approve_restores",
        environment=environment,
    )
    assert approval_request.slots.get().substitutes == [carl.pk]
    with pytest.raises(ForbiddenError):
        cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=get_or_create_helper(team))
