"""Who can change the emergency rule, what a change of team does to it, and what the upgrade makes of older settings."""

from importlib import import_module

import pytest
from django.db import DatabaseError, connection, transaction

from apps.accounts.lifecycle import add_person, deactivate_person, revoke_role
from apps.accounts.models import Organisation
from apps.approvals.baseline import review
from apps.approvals.baseline.advancing import advance
from apps.approvals.baseline.entries import load_changes
from apps.approvals.break_glass.rule import RECOMMENDED_RULE, BreakGlassRule, EmergencyAction, load_rule, may_use
from apps.approvals.break_glass.settings import RULE_SELECTOR, apply_approved_rule, may_widen, set_rule
from apps.approvals.models import ApprovalRequest, BaselineAuthority, Rule
from apps.approvals.rules import evaluate_policy, may_self_approve
from apps.people.roles.changes import create_role
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.approvals.support.break_glass import end_waiting_period
from tests.db_snapshots import shared_rows
from tests.errors import raises_code
from tests.rollbacks.support.step_approvals import vote
from tests.support.clients import make_api_client

OFF = BreakGlassRule()
WIDEST_RULE = BreakGlassRule(enabled=True, covers_fix=True, covers_data_loss=True)


@pytest.fixture
@shared_rows()
def admin(db):
    return PersonFactory(roles=["admin"])


def add_colleague(admin, role="incident-commander"):
    return PersonFactory(organisation=admin.organisation, roles=[role])


def approve_pending(by):
    vote(ApprovalRequest.objects.get(state="open"), by)


def test_widening_needs_a_second_user_and_narrowing_does_not(admin):
    colleague = add_colleague(admin)
    assert set_rule(admin.organisation, RECOMMENDED_RULE, by=admin)
    assert load_rule(admin.organisation_id) == OFF
    approve_pending(colleague)
    assert may_use(admin, EmergencyAction(admin.organisation, deploys_fix=True))
    assert not review.list_reviewable(admin.organisation)

    swapped = BreakGlassRule(enabled=True, covers_data_loss=True)
    assert set_rule(admin.organisation, swapped, by=admin)
    assert load_rule(admin.organisation_id) == BreakGlassRule(enabled=True)
    approve_pending(colleague)
    assert load_rule(admin.organisation_id) == swapped


def test_disabling_withdraws_a_pending_widening_and_leaves_nothing_in_the_baseline(admin):
    set_rule(admin.organisation, RECOMMENDED_RULE, by=admin)
    add_colleague(admin)
    set_rule(admin.organisation, WIDEST_RULE, by=admin)
    set_rule(admin.organisation, OFF, by=admin)

    assert ApprovalRequest.objects.get().state == "void"
    Organisation.objects.update(break_glass_allowed=True)
    assert load_rule(admin.organisation_id) == OFF


def test_rule_chosen_alone_stays_in_force_and_is_reviewed_by_the_first_colleague(admin):
    set_rule(admin.organisation, RECOMMENDED_RULE, by=admin)
    assert may_self_approve(admin)
    assert not review.list_reviewable(admin.organisation)

    colleague = add_colleague(admin)
    assert not may_self_approve(admin)
    assert load_rule(admin.organisation_id) == RECOMMENDED_RULE
    summary = review.build_summary(admin.organisation)
    assert [item.group.name for item in summary.items] == ["Break-glass"]
    review.request_review(admin.organisation, by=admin, changes_hash=summary.changes_hash)
    approve_pending(colleague)
    assert not review.list_reviewable(admin.organisation)


@pytest.mark.parametrize("rule", [OFF, RECOMMENDED_RULE])
@pytest.mark.parametrize("permission", ["propose", "approve"])
def test_removing_a_colleague_does_not_allow_widening(admin, rule, permission):
    set_rule(admin.organisation, rule, by=admin)
    role = create_role(admin.organisation, name="Colleague", permission_codes=[permission], by=SYSTEM)
    deactivate_person(add_colleague(admin, role.slug), by=admin)

    assert load_rule(admin.organisation_id) == rule
    assert not may_self_approve(admin)
    assert not may_widen(admin)
    with raises_code("others_removed"):
        set_rule(admin.organisation, WIDEST_RULE, by=admin)
    Organisation.objects.update(break_glass_allowed=True, break_glass_covers_data_loss=True)
    changes = load_changes(admin.organisation_id, [RULE_SELECTOR])
    for authority in (BaselineAuthority.SOLE_APPROVER, BaselineAuthority.RESTRICTION):
        with pytest.raises(DatabaseError) as error, transaction.atomic():
            advance(admin.organisation_id, changes, authority, person=admin)
        assert error.value.__cause__.sqlstate == "RG023"

    end_waiting_period()
    set_rule(admin.organisation, WIDEST_RULE, by=admin)
    assert may_self_approve(admin)


def test_withdrawing_a_mistyped_invitation_starts_no_waiting_period(admin):
    invitee = add_person(admin.organisation, email="kmi@harbour.example", roles=["founder"], by=admin)
    revoke_role(invitee, invitee.roles.get(), by=admin)
    assert add_person(admin.organisation, email="kim@harbour.example", roles=["founder"], by=admin).roles.exists()


def test_self_approval_applies_only_to_the_sole_responder(admin):
    set_rule(admin.organisation, RECOMMENDED_RULE, by=admin)
    for person in (admin, add_colleague(admin, "stakeholder")):
        decision = evaluate_policy(admin.organisation, kind="message.external", requester_id=str(person.pk))
        assert decision.is_self_approval == (person == admin)


def test_released_api_calls_keep_their_meaning(admin):
    client = make_api_client(admin)

    def submit(**body):
        response = client.post("/api/v1/break-glass/permission", body, "application/json").json()
        return BreakGlassRule(response["allowed"], response["covers_fix"], response["covers_data_loss"])

    assert submit(allowed=True) == WIDEST_RULE
    assert submit(allowed=True, covers_data_loss=False) == submit(allowed=True) == RECOMMENDED_RULE
    rule = client.get("/api/v1/rules?active=true").json()["items"][-1]
    assert rule["name"] == "Self-approval"
    assert client.get(f"/api/v1/rules/{rule['id']}").json() == rule
    assert not client.post(f"/api/v1/rules/{rule['id']}/retirement", {}, "application/json").json()["active"]
    assert load_rule(admin.organisation_id) == OFF


@pytest.mark.parametrize(
    ("team", "had_self_approval", "had_break_glass", "expected"),
    [
        ("one", False, False, OFF),
        ("one", True, False, RECOMMENDED_RULE),
        ("one", True, True, WIDEST_RULE),
        ("two", True, False, OFF),
        ("two", False, True, WIDEST_RULE),
        ("shrunk", True, False, OFF),
    ],
)
def test_upgrade_keeps_what_the_team_chose(admin, team, had_self_approval, had_break_glass, expected):
    colleague = add_colleague(admin) if team != "one" else None
    if team == "shrunk":
        deactivate_person(colleague, by=admin)
    with connection.cursor() as cursor:
        cursor.execute("SET CONSTRAINTS ALL IMMEDIATE")
        cursor.execute("ALTER TABLE approvals_rule DROP CONSTRAINT self_approval_rule_is_retired")
        if had_self_approval:
            Rule.objects.create(organisation=admin.organisation, name="Alone", required_approvers={"alone": True})
        Organisation.objects.update(break_glass_allowed=had_break_glass)
        approve_configuration()
        cursor.execute(import_module("apps.approvals.migrations.0019_convert_self_approval").SQL)

    assert load_rule(admin.organisation_id) == expected
    assert Organisation.objects.get().break_glass_notice_due == expected.enabled
    assert not Rule.objects.filter(name="Alone", active=True).exists()
    assert not load_changes(admin.organisation_id)


@pytest.mark.parametrize(("arguments", "is_due"), [({}, True), ({"covers_fix": True}, False)], ids=["old", "new"])
def test_request_from_before_the_upgrade_brings_the_upgrade_notice(admin, arguments, is_due):
    apply_approved_rule(admin, arguments)
    assert Organisation.objects.get().break_glass_notice_due is is_due
