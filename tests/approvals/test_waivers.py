"""An administrator cannot create, change or expose a waiver alone, except in a team of one."""

from __future__ import annotations

from typing import Any

import pytest

from apps.accounts import lifecycle
from apps.accounts.models import GroupMapping, Person, Role, RoleAssignment
from apps.approvals.baseline.unreviewed import list_unreviewed_changes
from apps.approvals.control_changes import store_change
from apps.approvals.models import ApprovalRequest, ControlChange, Rule
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.handlers import get_facts
from apps.approvals.requests.lifecycle import cast_vote
from apps.approvals.rule_lifecycle import change_rule, create_rule, retire_rule
from apps.approvals.rules.approvers import list_approver_roles
from apps.approvals.rules.evaluation import PolicyDecision, evaluate_policy
from apps.approvals.rules.vocabulary import REQUEST_KINDS
from apps.deployments.models import Environment
from apps.people.roles import changes, directory_groups
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.approvals.support.break_glass import enable_break_glass, end_waiting_period
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.errors import raises_code
from tests.support.clients import make_api_client, sign_in

PRODUCTION_STARTS = {"kinds": ["rollback.start"], "environment_kinds": ["production"]}
WAIVER = {**PRODUCTION_STARTS, "name": "Waiver"}
STRICT_RULE = {**PRODUCTION_STARTS, "name": "Strict", "all_of": ["cto"]}


@pytest.fixture
@shared_rows()
def admin(db: None) -> Person:
    return PersonFactory(organisation=OrganisationFactory(), name="Ada", roles=["admin"])


@pytest.fixture
@shared_rows()
def approver(admin: Person) -> Person:
    return PersonFactory(organisation=admin.organisation, name="Carl", roles=["cto"])


def add_rule(admin: Person, rule_input: dict[str, Any], **overrides: Any) -> Rule:
    """Create a rule as the server's operator, who needs no approval."""
    return create_rule(admin.organisation, by=SYSTEM, rule_input={**rule_input, **overrides})


def build_default_equivalent(admin: Person) -> dict[str, Any]:
    """Return a rule that repeats the default for production, so that retiring it alone weakens nothing."""
    return {**PRODUCTION_STARTS, "name": "Any approver", "any_of": list_approver_roles(admin.organisation_id)}


def get_role(admin: Person, slug: str) -> Role:
    return Role.objects.get(organisation=admin.organisation, slug=slug)


def get_open_request() -> ApprovalRequest:
    return ApprovalRequest.objects.get(state="open")


def approve(approval_request: ApprovalRequest, by: Person) -> None:
    cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=by)


def list_active_names() -> list[str]:
    return list(Rule.objects.filter(active=True).values_list("name", flat=True))


@pytest.mark.parametrize(
    "conditions",
    [{}, {"severities": ["P0"]}, {"environment_kinds": ["staging"]}, {"kinds": [], "all_of": [], "any_of": []}],
)
def test_outranked_waiver_needs_a_second_user(admin: Person, approver: Person, conditions: dict[str, Any]) -> None:
    add_rule(admin, {"name": "Strict", "all_of": ["cto"]})

    assert create_rule(admin.organisation, by=admin, rule_input={**WAIVER, **conditions}) is None
    assert list_active_names() == ["Strict"]

    approve(get_open_request(), approver)
    assert list_active_names() == ["Strict", "Waiver"]


@pytest.mark.parametrize(
    "condition", [{"procedures": ["elsewhere"]}, {"environment_kinds": ["production", "elsewhere"]}]
)
def test_rule_for_a_value_named_elsewhere_hides_nothing(
    admin: Person, approver: Person, condition: dict[str, Any]
) -> None:
    general_rule = add_rule(admin, {"name": "General", "all_of": ["cto"]})
    Rule.objects.create(
        organisation=admin.organisation, name="Named", required_approvers={"all_of": ["cto"]}, **condition
    )

    assert create_rule(admin.organisation, by=admin, rule_input=WAIVER) is None
    assert retire_rule(general_rule, by=admin).active


@pytest.mark.parametrize(
    "edit",
    [
        {"name": "Renamed"},
        {"reason": "Another reason"},
        {"severities": ["P0", "P1"]},
        {"impacts": ["many_users"]},
        {"notify_afterwards": []},
        {"acknowledgement_minutes": 600},
        {"service": "shop"},
    ],
)
def test_every_edit_of_a_waiver_needs_a_second_user(admin: Person, approver: Person, edit: dict[str, Any]) -> None:
    ServiceFactory(organisation=admin.organisation, slug="shop")
    add_rule(admin, STRICT_RULE)
    definition = {**WAIVER, "severities": ["P0"], "notify_afterwards": ["cto"]}
    waiver = add_rule(admin, definition)
    stored_waiver = Rule.objects.filter(pk=waiver.pk).values()
    before = stored_waiver.get()

    change_rule(waiver, by=admin, rule_input={**definition, **edit})
    assert stored_waiver.get() == before

    approve(get_open_request(), approver)
    assert stored_waiver.get() != before


def test_turning_an_outranked_rule_into_a_waiver_needs_a_second_user(admin: Person, approver: Person) -> None:
    add_rule(admin, STRICT_RULE)
    rule = add_rule(admin, STRICT_RULE, name="Duplicate")

    assert change_rule(rule, by=admin, rule_input=WAIVER).required_approvers["all_of"] == ["cto"]
    assert list_active_names() == ["Duplicate", "Strict"]


def test_saving_tightening_or_retiring_a_waiver_needs_no_approval(admin: Person, approver: Person) -> None:
    waiver = add_rule(admin, WAIVER, notify_afterwards=["cto"])
    change_rule(waiver, by=admin, rule_input={**WAIVER, "notify_afterwards": ["cto"]})
    retire_rule(waiver, by=admin)
    change_rule(add_rule(admin, WAIVER), by=admin, rule_input=STRICT_RULE)

    assert list_active_names() == ["Strict"]
    assert not ApprovalRequest.objects.exists()


@pytest.mark.parametrize(
    ("rule_impacts", "waiver_impacts"), [([], []), ([], ["many_users"]), (["externally_visible"], ["many_users"])]
)
def test_exposing_a_waiver_needs_a_second_user(
    admin: Person, approver: Person, rule_impacts: list[str], waiver_impacts: list[str]
) -> None:
    definition = {**build_default_equivalent(admin), "impacts": rule_impacts}
    rule = add_rule(admin, definition)
    add_rule(admin, WAIVER, impacts=waiver_impacts)

    assert change_rule(rule, by=admin, rule_input={**definition, "severities": ["P3"]}).severities == []
    assert retire_rule(rule, by=admin).active
    assert ApprovalRequest.objects.filter(state="open").count() == 2


def test_exposing_a_waiver_without_acknowledgement_needs_a_second_user(admin: Person, approver: Person) -> None:
    add_rule(admin, WAIVER)
    acknowledged_waiver = add_rule(admin, WAIVER, name="Acknowledged", notify_afterwards=["cto"])

    assert retire_rule(acknowledged_waiver, by=admin).active


def test_lapsed_self_approval_hides_no_change(admin: Person) -> None:
    enable_break_glass(admin.organisation, by=admin)
    strict_rule = add_rule(admin, STRICT_RULE)
    PersonFactory(organisation=admin.organisation, roles=["cto"])

    assert retire_rule(strict_rule, by=admin).active


def test_page_and_api_report_that_the_waiver_is_pending(admin: Person, approver: Person) -> None:
    add_rule(admin, STRICT_RULE)

    page = sign_in(admin).post("/rules/additions/", {**WAIVER, "name": "From the page"}, follow=True)
    response = make_api_client(admin).post("/api/v1/rules", WAIVER, "application/json")

    assert "another user must approve it first" in page.text
    assert response.status_code == 202
    assert [change["approvers"] for change in response.json()["waits_for"]] == ["Carl", "Carl"]
    assert list_active_names() == ["Strict"]


def test_approver_sees_the_whole_of_a_long_waiver(admin: Person, approver: Person) -> None:
    conditions = {"kinds": list(REQUEST_KINDS), "impacts": ["many_users", "externally_visible"]}
    create_rule(admin.organisation, by=admin, rule_input={**WAIVER, **conditions})

    approval_request = get_open_request()
    details = get_facts(approval_request)[0].text
    assert len(details) > len(approval_request.rule_reason)
    assert details.endswith("No approval needed.")
    assert approval_request.title.endswith("allowing actions without approval")


# --- team of one ----------------------------------------------------------------------------------------------------


def test_team_of_one_manages_waivers_alone(admin: Person) -> None:
    PersonFactory(organisation=admin.organisation, roles=["stakeholder"])
    strict_rule = create_rule(admin.organisation, by=admin, rule_input=STRICT_RULE)
    waiver = create_rule(admin.organisation, by=admin, rule_input=WAIVER)
    change_rule(waiver, by=admin, rule_input={**WAIVER, "name": "Renamed"})
    retire_rule(strict_rule, by=admin)

    assert list_active_names() == ["Renamed"]


def test_removing_approve_from_every_role_starts_the_cooldown(admin: Person, approver: Person) -> None:
    for role in Role.objects.filter(permission_codes__contains=["approve"]):
        permission_codes = set(role.permission_codes) - {"approve"}
        changes.change_role(role, name=role.name, duties="", permission_codes=permission_codes, by=admin)

    with raises_code("others_removed"):
        create_rule(admin.organisation, by=admin, rule_input=WAIVER)

    # The documented recovery: a new role, to which the server's operator adds a user.
    role = changes.create_role(
        admin.organisation, name="Reviewer", permission_codes=["see", "see_internal", "approve"], by=admin
    )
    lifecycle.assign_role(approver, role, by=SYSTEM)
    assert create_rule(admin.organisation, by=admin, rule_input=WAIVER) is None
    approve(get_open_request(), Person.objects.get(pk=approver.pk))
    assert list_active_names() == ["Waiver"]


def test_team_without_another_approver_must_appoint_one(admin: Person) -> None:
    engineer = PersonFactory(organisation=admin.organisation, roles=["admin"])
    strict_rule = add_rule(admin, STRICT_RULE)
    add_rule(admin, WAIVER, name="Outranked")

    with raises_code("nobody_else"):
        retire_rule(strict_rule, by=admin)
    with raises_code("nobody_else") as refusal:
        create_rule(admin.organisation, by=admin, rule_input=WAIVER)
    assert "Assign another user a role that can approve" in refusal.value.message

    lifecycle.assign_role(engineer, get_role(admin, "cto"), by=admin)
    create_rule(admin.organisation, by=admin, rule_input=WAIVER)
    approve(get_open_request(), Person.objects.get(pk=engineer.pk))
    assert "Waiver" in list_active_names()


@pytest.mark.parametrize("role", ["cto", "admin"])
def test_removing_a_colleague_makes_a_team_of_one_only_after_the_cooldown(admin: Person, role: str) -> None:
    add_rule(admin, STRICT_RULE)
    lifecycle.deactivate_person(PersonFactory(organisation=admin.organisation, roles=[role]), by=admin)

    with raises_code("others_removed"):
        create_rule(admin.organisation, by=admin, rule_input=WAIVER)

    end_waiting_period()
    assert create_rule(admin.organisation, by=admin, rule_input=WAIVER)


def test_removing_the_approvers_sso_group_starts_the_cooldown(admin: Person, approver: Person) -> None:
    """A second mapping keeps the role assigned until the approver's next sign-in."""
    role = get_role(admin, "cto")
    RoleAssignment.objects.filter(person=approver).update(source=directory_groups.PROVIDER)
    for group in ("executives", "unused"):
        directory_groups.add_mapping(admin.organisation, group=group, role=role, by=SYSTEM)
    directory_groups.remove_mapping(GroupMapping.objects.get(group="executives"), by=admin)
    directory_groups.sync_roles(approver, groups=frozenset({"executives"}))

    with raises_code("others_removed"):
        create_rule(admin.organisation, by=admin, rule_input=WAIVER)


# --- rules that change while a request is pending -------------------------------------------------------------------


def test_pending_edit_must_be_submitted_again_after_another_edit(admin: Person, approver: Person) -> None:
    environment = EnvironmentFactory(service=ServiceFactory(organisation=admin.organisation, slug="shop"))
    scope = {"service": "shop", "environment": environment.name}
    rule = add_rule(admin, STRICT_RULE, **scope)
    change_rule(rule, by=admin, rule_input={**WAIVER, **scope, "severities": ["P0"]})
    assert change_rule(rule, by=admin, rule_input={**STRICT_RULE, "name": "Everywhere"}).environment is None

    outdated = get_open_request()
    with raises_code("stale_plan"):
        approve(outdated, approver)
    cast_vote(outdated, Ballot("reject", outdated.content_hash, note="Outdated"), by=approver)
    change_rule(rule, by=admin, rule_input={**WAIVER, **scope, "severities": ["P0"]})
    approve(get_open_request(), approver)

    rule = Rule.objects.get(pk=rule.pk)
    assert (rule.name, rule.severities, rule.environment) == ("Waiver", ["P0"], environment)
    assert rule.required_approvers["all_of"] == []


def predict_start(admin: Person) -> PolicyDecision:
    return evaluate_policy(admin.organisation, kind="rollback.start", environment=Environment.objects.get())


def test_approval_does_not_cover_a_later_retirement(admin: Person, approver: Person) -> None:
    EnvironmentFactory(service=ServiceFactory(organisation=admin.organisation))
    strict_rule = add_rule(admin, STRICT_RULE)
    fallback_rule = add_rule(admin, build_default_equivalent(admin))
    add_rule(admin, WAIVER)
    retire_rule(strict_rule, by=admin)
    assert not retire_rule(fallback_rule, by=admin).active  # harmless while the strict rule applies

    approve(get_open_request(), approver)

    assert list_active_names() == ["Waiver"]
    assert predict_start(admin).required_approvers["any_of"] == list_approver_roles(admin.organisation_id)


def test_approved_retirement_does_not_remove_protection_moved_into_the_rule(admin: Person, approver: Person) -> None:
    production_rule = add_rule(admin, STRICT_RULE)
    staging_rule = add_rule(admin, STRICT_RULE, name="Staging", environment_kinds=["staging"])
    retire_rule(staging_rule, by=admin)
    change_rule(staging_rule, by=admin, rule_input={**STRICT_RULE, "name": "Staging", "environment_kinds": []})
    assert not retire_rule(production_rule, by=admin).active

    approve(get_open_request(), approver)

    EnvironmentFactory(service=ServiceFactory(organisation=admin.organisation))
    assert list_active_names() == []
    assert predict_start(admin).required_approvers["all_of"] == ["cto"]


def test_pending_waivers_can_be_approved_in_turn(admin: Person, approver: Person) -> None:
    for severity in ("P0", "P1"):
        create_rule(admin.organisation, by=admin, rule_input={**WAIVER, "name": severity, "severities": [severity]})
    for approval_request in ApprovalRequest.objects.all():
        approve(approval_request, approver)

    assert list_active_names() == ["P0", "P1"]


def test_request_from_an_earlier_version_is_applied(admin: Person, approver: Person) -> None:
    create_rule(admin.organisation, by=admin, rule_input=WAIVER)
    change = ControlChange.objects.get()
    change.delete()
    store_change(get_open_request(), change.action, {**change.arguments, "rules_before": {}})  # without a binding

    approve(get_open_request(), approver)

    assert list_active_names() == ["Waiver"]
    assert list_unreviewed_changes(admin.organisation_id) == []
