"""The default approvers and default rules of a new organisation, and their adoption by an older one."""

import json

import pytest
from django.db import connection

from apps.accounts import lifecycle, membership
from apps.accounts.models import Grant, Role
from apps.approvals.baseline.unreviewed import list_unreviewed_changes
from apps.approvals.defaults import adopt_defaults, list_unstaffed_rules
from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.rule_lifecycle import change_rule, create_rule
from apps.approvals.rules import START_KIND, evaluate_policy, expand_slots
from apps.approvals.rules.evaluation import SubjectPolicy, evaluate_automatic_action
from apps.approvals.rules.standard_rules import PERSONAL_DATA_RULE, RESTORE_RULE, create_missing_rules
from apps.core.exceptions import InvalidInputError
from apps.playbooks import library
from apps.playbooks.definition.approval_rule import build_playbook_rule
from apps.playbooks.linter.approvals import check_approver_slots_fillable
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from tests.accounts.factories import OrganisationFactory, PersonFactory, RoleFactory
from tests.approvals.support.break_glass import enable_break_glass
from tests.approvals.support.second_accounts import approve
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.errors import raises_code
from tests.playbooks.support.shipped import load_shipped
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.django_db
SPECIALIST = "security-specialist"
LEGACY_APPROVERS = [["incident-commander", "technical-lead"]]


def create_production(organisation):
    create_missing_rules(organisation)
    return EnvironmentFactory(service=ServiceFactory(organisation=organisation))


@pytest.fixture
@shared_rows()
def production():
    return create_production(lifecycle.create_organisation("new", name="New", by=SYSTEM))


@pytest.fixture
@shared_rows()
def legacy():
    return create_production(OrganisationFactory())


def add_user(environment, *roles):
    return PersonFactory(organisation=environment.organisation, roles=roles)


def get_specialist_role(environment):
    return Role.objects.get(organisation=environment.organisation, slug=SPECIALIST)


def post_adoption(client):
    return client.post("/api/v1/approval-defaults/adoption", {"confirm": True}, "application/json")


def load_playbook(slug="instant-rollback"):
    return next(playbook.definition for playbook in load_shipped() if playbook.definition.slug == slug)


def decide(environment, *impacts, playbook="instant-rollback"):
    policy = build_playbook_rule(load_playbook(playbook), 1, "P1")
    return evaluate_policy(
        environment.organisation_id, kind=START_KIND, environment=environment, impacts=impacts, subject_policy=policy
    )


def list_slots(environment, *impacts, **options):
    return expand_slots(decide(environment, *impacts, **options).required_approvers)


def needs_specialist(environment):
    """Return whether the personal data rule applies, after checking that Postgres agrees."""
    consume_events()
    decision = decide(environment, "privacy")
    is_required = SPECIALIST in decision.required_approvers["all_of"]
    with connection.cursor() as cursor:
        arguments = [environment.organisation_id, json.dumps(decision.situation.as_json())]
        cursor.execute("SELECT count(*) FROM list_baseline_rules(%s, %s)", arguments)
        assert cursor.fetchone()[0] == is_required
    return is_required


def test_any_approver_can_approve_playbooks_with_default_approvers(production, legacy):
    for slug in ("instant-rollback", "quick-rollback", "go-forward", "resume-gitops"):
        (roles,) = list_slots(production, playbook=slug)
        assert {"on-call-engineer", "founder", "incident-commander"} <= set(roles)
        assert "admin" not in roles
        assert list_slots(legacy, playbook=slug) == LEGACY_APPROVERS
    assert decide(production).explanation.startswith("Any other approver must approve")


def test_custom_role_is_a_default_approver_only_in_its_scope(production):
    organisation = production.organisation
    role = RoleFactory(organisation=organisation)
    Grant.objects.create(organisation=organisation, role=role, service=production.service, permission_codes=["approve"])
    assert role.slug in list_slots(production)[0]
    assert role.slug not in list_slots(create_production(organisation))[0]


def test_named_approvers_and_the_restore_permission_still_apply(production):
    assert list_slots(production, playbook="portal-release-rollback") == [["founder"], ["client-success-lead"]]
    assert list_slots(production, "restore") == [["cto", SPECIALIST]]
    create_rule(production.organisation, by=SYSTEM, rule_input={"name": "Founder", "all_of": ["founder"]})
    assert list_slots(production) == [["founder"]]


def test_approval_is_required_even_if_no_role_can_approve(production):
    Role.objects.filter(organisation=production.organisation).update(permission_codes=[])
    assert not decide(production).needs_no_approval


def test_linter_asks_for_the_two_roles_only_under_the_legacy_defaults(production, legacy):
    for environment, codes in ((production, []), (legacy, ["nobody_holds"])):
        catalogue = library.build_catalogue(environment.organisation_id)
        assert [finding.code for finding in check_approver_slots_fillable(load_playbook(), catalogue)] == codes


@pytest.mark.parametrize("is_handler_late", [False, True])
@pytest.mark.parametrize("removal", ["revocation", "deactivation"])
def test_rule_applies_from_the_first_member_and_survives_their_removal(production, removal, is_handler_late):
    admin = add_user(production, "admin")
    assert not needs_specialist(production)
    specialist = add_user(production, SPECIALIST)
    if not is_handler_late:
        assert needs_specialist(production)
    if removal == "revocation":
        lifecycle.revoke_role(specialist, get_specialist_role(production), by=admin)
    else:
        lifecycle.deactivate_person(specialist, by=admin)
    assert needs_specialist(production)
    assert list_unreviewed_changes(production.organisation_id) == []


@pytest.mark.parametrize("keeps_role", [True, False])
def test_invitation_counts_only_if_accepted_with_the_role(production, keeps_role):
    admin = add_user(production, "admin")
    invitee = lifecycle.add_person(admin.organisation, email="kim@example.com", roles=[SPECIALIST], by=admin)
    assert not needs_specialist(production)
    if not keeps_role:
        lifecycle.revoke_role(invitee, get_specialist_role(production), by=admin)
    membership.accept(invitee.pk, by=invitee.user)
    assert needs_specialist(production) == keeps_role


def test_waiting_rule_is_listed_and_cannot_be_removed_alone(production):
    admin, commander = add_user(production, "admin"), add_user(production, "incident-commander")
    rule = Rule.objects.get(awaited_role=SPECIALIST)
    browser = sign_in(admin)
    response = browser.get("/rules/")
    assert "once the Security Specialist role has a member" in response.text
    assert not response.context["retired_rules"]
    assert make_api_client(admin).get(f"/api/v1/rules/{rule.pk}").json()["awaited_role"] == SPECIALIST
    with pytest.raises(InvalidInputError):
        create_rule(admin.organisation, by=SYSTEM, rule_input=PERSONAL_DATA_RULE)

    browser.post(f"/rules/{rule.pk}/retirement/")
    assert Rule.objects.get(awaited_role=SPECIALIST) == rule
    approve(ApprovalRequest.objects.get(), commander)
    add_user(production, SPECIALIST)
    assert not needs_specialist(production)


def test_edited_rule_stops_waiting(production):
    rule = Rule.objects.get(awaited_role=SPECIALIST)
    change_rule(rule, by=add_user(production, "admin"), rule_input={**PERSONAL_DATA_RULE, "due_minutes": 5})
    assert needs_specialist(production)


def test_older_organisation_adopts_the_defaults_with_one_approval(legacy):
    admin, engineer = add_user(legacy, "admin"), add_user(legacy, "on-call-engineer")
    browser, client = sign_in(admin), make_api_client(admin)
    assert "/rules/defaults/adoption/" in browser.get("/rules/").text
    assert browser.post("/rules/defaults/adoption/").status_code == 302
    assert post_adoption(client).status_code == 202
    assert list_slots(legacy) == LEGACY_APPROVERS
    assert needs_specialist(legacy)

    approve(ApprovalRequest.objects.get(), engineer)

    assert "on-call-engineer" in list_slots(legacy)[0]
    assert not needs_specialist(legacy)
    assert list_unreviewed_changes(legacy.organisation_id) == []
    assert "/rules/defaults/adoption/" not in browser.get("/rules/").text
    assert post_adoption(client).status_code == 409
    add_user(legacy, SPECIALIST)
    assert needs_specialist(legacy)


def test_team_of_one_adopts_the_defaults_immediately(legacy):
    client = make_api_client(add_user(legacy, "admin"))
    assert post_adoption(client).status_code == 201
    assert not needs_specialist(legacy)


def test_adoption_keeps_a_rule_whose_role_gained_a_member_meanwhile(legacy):
    admin, engineer = add_user(legacy, "admin"), add_user(legacy, "on-call-engineer")
    adopt_defaults(admin.organisation, by=admin)
    add_user(legacy, SPECIALIST)
    approve(ApprovalRequest.objects.get(), engineer)
    assert Rule.objects.get(active=True).name == PERSONAL_DATA_RULE["name"]


def test_adoption_gains_nothing_from_a_removal_and_spares_edited_rules(legacy):
    admin = add_user(legacy, "admin")
    change_rule(Rule.objects.get(name="Restores"), by=admin, rule_input={**RESTORE_RULE, "due_minutes": 5})
    lifecycle.revoke_role(add_user(legacy, SPECIALIST), get_specialist_role(legacy), by=admin)
    assert list_unstaffed_rules(admin.organisation) == []
    with raises_code("others_removed"):
        adopt_defaults(admin.organisation, by=admin)


def test_automatic_action_of_a_team_of_one_keeps_the_deadlines_of_its_playbook(production):
    enable_break_glass(production.organisation, by=add_user(production, "admin"))
    policy = SubjectPolicy("Playbook", {"all_of": ["founder"]}, due_minutes=3, expires_minutes=7)

    decision = evaluate_automatic_action(production, decide(production).situation, policy)

    assert (decision.is_self_approval, decision.due_minutes, decision.expires_minutes) == (True, 3, 7)
