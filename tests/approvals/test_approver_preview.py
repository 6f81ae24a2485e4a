"""The authority preview: eligible approvers, their contact details and gaps."""

from __future__ import annotations

from typing import Any

import pytest

from apps.accounts.models import Role, Substitute
from apps.approvals import approver_preview
from apps.approvals.approver_preview import PreviewQuery
from apps.approvals.rule_lifecycle import create_rule
from apps.approvals.rules.slots import find_unfillable_slots
from apps.playbooks import lifecycle
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.html import compact_html
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

PLAYBOOK = """
version: 1
slug: portal-rollback
name: Portal rollback
approvals: {all_of: [founder, client-success-lead], due_minutes: 5}
steps:
  - {name: Look, human: Look at the portal.}
"""
RESTORE = (
    PLAYBOOK.replace("portal-rollback", "portal-restore")
    + """\
  - {name: Restore, use: database.request, with: {method: POST, path: /restore}}
"""
)
MAX_QUERIES = 30


@pytest.fixture
@shared_rows()
def team(db: None) -> Any:
    return OrganisationFactory()


@pytest.fixture
def ada(team: Any) -> Any:
    """An administrator."""
    return PersonFactory(organisation=team, name="Ada", roles=["admin"])


@pytest.fixture
@shared_rows()
def production(team: Any) -> Any:
    return EnvironmentFactory(service=ServiceFactory(organisation=team, slug="portal"))


@pytest.fixture
@shared_rows()
def portal(team: Any) -> None:
    """Publish two playbooks, portal-rollback and portal-restore. Both need a founder and a client success lead."""
    for text in (PLAYBOOK, RESTORE):
        draft = lifecycle.create_draft(team, by=SYSTEM, content=text)
        lifecycle.publish(draft, by=SYSTEM, comment="For the test")


def get_preview(team: Any, environment: Any = None, **params: Any) -> approver_preview.ApproverPreview:
    """Build the approver preview for the query parameters `params`."""
    return approver_preview.build_preview(team, approver_preview.parse_query(team, params, environment))


def list_names(approvers: Any) -> list[str]:
    return [approver.person.name for approver in approvers]


def test_preview_lists_approvers_and_contacts_per_slot(team: Any, production: Any, portal: None) -> None:
    mia = PersonFactory(organisation=team, name="Mia", roles=["founder"])
    mia.phone = "+61 400 000 001"
    mia.save()
    PersonFactory(organisation=team, name="Josh", roles=["client-success-lead"])
    preview = get_preview(team, production, playbook="portal-rollback", severity="P1")
    assert [(slot.roles, list_names(slot.candidates)) for slot in preview.slots] == [
        ("Founder", ["Mia"]),
        ("Client Success Lead", ["Josh"]),
    ]
    assert preview.is_satisfiable
    assert preview.slots[0].candidates[0].phone == "+61 400 000 001"
    assert preview.policy_decision.explanation == (
        "Founder and Client Success Lead must approve: required by “Portal rollback, revision 1”."
    )
    # Each is the only member of a required role, so neither could approve a request of their own.
    assert sorted(person.name for person in preview.blocking_requesters) == ["Josh", "Mia"]


@pytest.mark.parametrize(("second_name", "is_blocked"), [("Mia", True), ("Noor", False)])
def test_possible_duplicate_account_does_not_count_as_the_other_approver(team, production, second_name, is_blocked):
    text = PLAYBOOK.replace("[founder, client-success-lead]", "[founder]")
    lifecycle.publish(lifecycle.create_draft(team, by=SYSTEM, content=text), by=SYSTEM, comment="For the test")
    founders = {PersonFactory(organisation=team, name=name, roles=["founder"]) for name in ("Mia", second_name)}

    preview = get_preview(team, production, playbook="portal-rollback")
    query = {"environment": production.pk, "procedure": "portal-rollback", "kind": "rollback.start", "severity": "P1"}
    page = sign_in(min(founders, key=str)).get("/rules/", query)

    assert set(preview.blocking_requesters) == (founders if is_blocked else set())
    assert page.context["has_blocking_duplicates"] is is_blocked


def test_slot_without_eligible_approver_is_a_gap(team: Any, production: Any, portal: None) -> None:
    PersonFactory(organisation=team, name="Mia", roles=["founder"])
    preview = get_preview(team, production, playbook="portal-rollback")
    # An empty gap means that the slot (Founder) can be filled.
    assert [slot.gap for slot in preview.slots] == ["", "This role has no members."]
    assert not preview.is_satisfiable
    assert preview.blocking_requesters == ()


def test_person_with_two_roles_fills_only_one_slot(team: Any, production: Any, portal: None) -> None:
    PersonFactory(organisation=team, name="Both", roles=["founder", "client-success-lead"])
    preview = get_preview(team, production, playbook="portal-rollback")
    assert [bool(slot.gap) for slot in preview.slots].count(True) == 1
    assert "needed for other required approvals" in "".join(slot.gap for slot in preview.slots)


def test_production_restore_requires_restore_permission(team: Any, ada: Any, production: Any, portal: None) -> None:
    """Being named in the rule is not enough: an engineering lead lacks the permission to approve restores."""
    create_rule(
        team, by=ada, rule_input={"name": "Restores", "impacts": ["restore"], "any_of": ["cto", "engineering-lead"]}
    )
    PersonFactory(organisation=team, name="Greta", roles=["engineering-lead"])
    PersonFactory(organisation=team, name="Helena", roles=["cto"])
    for role in ("founder", "client-success-lead") * 2:  # the playbook's approvers
        PersonFactory(organisation=team, roles=[role])
    preview = get_preview(team, production, playbook="portal-restore", severity="P0")
    slot = preview.slots[0]
    assert [(approver.person.name, approver.can_vote) for approver in slot.candidates] == [
        ("Helena", True),
        ("Greta", False),
    ]
    assert "approve a restore in production" in slot.candidates[1].denial_reason
    assert [person.name for person in preview.blocking_requesters] == ["Helena"]


def test_substitutes_are_listed_but_do_not_close_gap(team: Any, production: Any, portal: None) -> None:
    PersonFactory(organisation=team, name="Mia", roles=["founder"])
    substitute = PersonFactory(organisation=team, name="Tom", roles=["technical-lead"])
    role = Role.objects.get(organisation=team, slug="client-success-lead")
    Substitute.objects.create(organisation=team, role=role, person=substitute)
    approve_configuration()
    slot = get_preview(team, production, playbook="portal-rollback").slots[1]
    assert (list_names(slot.candidates), list_names(slot.substitutes)) == ([], ["Tom"])
    assert slot.gap == "This role has no members. Only a backup approver can approve, once the request is overdue."


def test_preview_lists_people_notified_when_no_approval_is_needed(team: Any, ada: Any) -> None:
    create_rule(
        team, by=ada, rule_input={"name": "P0 starts at once", "severities": ["P0"], "notify_afterwards": ["cto"]}
    )
    PersonFactory(organisation=team, name="Helena", roles=["cto"])
    preview = get_preview(team, severity="P0")
    assert (preview.slots, list_names(preview.acknowledgers), preview.is_satisfiable) == ((), ["Helena"], True)


def test_escalation_policy_comes_from_strictest_rule_that_has_one(
    team: Any, ada: Any, production: Any, portal: None
) -> None:
    levels = [{"minutes": 5, "roles": ["on-call-engineer"]}, {"minutes": 15, "roles": ["cto", "founder"]}]
    create_rule(
        team, by=ada, rule_input={"name": "Escalation", "any_of": ["cto", "founder"], "escalation_policy": levels}
    )
    preview = get_preview(team, production, playbook="portal-rollback")
    assert preview.policy_decision.name == "Portal rollback, revision 1"
    assert preview.escalation_levels == ("After 5 minutes: On-Call Engineer", "After 15 minutes: CTO or Founder")
    page = sign_in(ada).get("/eligible-approvers/?procedure=portal-rollback").content.decode()
    assert "After 15 minutes: CTO or Founder" in page


def test_foreign_and_inactive_people_are_excluded(team: Any, production: Any, portal: None) -> None:
    PersonFactory(organisation=OrganisationFactory(), name="Stranger", roles=["founder"])
    inactive_person = PersonFactory(organisation=team, name="Gone", roles=["founder"])
    inactive_person.active = False
    inactive_person.save()
    assert list_names(get_preview(team, production, playbook="portal-rollback").slots[0].candidates) == []


@pytest.mark.parametrize(
    ("eligible", "unfilled_indexes"),
    [
        ([], []),
        ([["a"], ["a", "b"]], []),
        ([["a", "b"], ["a"]], []),
        ([["a"], ["a"]], [1]),
        ([[], ["a"]], [0]),
        ([["a", "b"], ["b", "c"], ["c", "a"]], []),
        ([["a", "b"], ["a", "b"], ["a", "b"]], [2]),
    ],
)
def test_slots_are_matched_to_distinct_people(eligible: list[list[str]], unfilled_indexes: list[int]) -> None:
    """`eligible` lists the people who could fill each slot. One person can fill only one slot."""
    assert find_unfillable_slots(eligible) == unfilled_indexes


def test_page_and_api_show_same_preview(team: Any, production: Any, portal: None) -> None:
    mia = PersonFactory(organisation=team, name="Mia", email="mia@team.example", roles=["founder"])
    browser, client = sign_in(mia), make_api_client(mia)
    page = browser.get(f"/eligible-approvers/?procedure=portal-rollback&severity=P1&environment={production.pk}")
    text = compact_html(page)
    assert page.status_code == 200
    assert "Not enough eligible approvers" in text
    assert "This role has no members." in text
    assert 'href="mailto:mia@team.example"' in text
    assert "no phone number" in text
    body = client.get(
        "/api/v1/eligible-approvers?playbook=portal-rollback&severity=P1&service=portal&environment=production"
    ).json()
    assert (body["possible"], body["reason"]) == (
        False,
        "Founder and Client Success Lead must approve: required by “Portal rollback, revision 1”.",
    )
    assert body["approver_slots"][0]["people"][0]["person"] == "mia@team.example"
    assert body["approver_slots"][1]["unfilled_reason"] == "This role has no members."


@pytest.mark.parametrize(
    ("query", "code"),
    [
        ("kind=no.such", "invalid"),
        ("severity=P9", "invalid"),
        ("playbook=nowhere", "unknown_reference"),
        ("service=portal&environment=nowhere", "unknown_reference"),
        ("service=nowhere", "unknown_reference"),
        ("impact=noise", "invalid"),
    ],
)
def test_api_rejects_invalid_query(team: Any, ada: Any, production: Any, query: str, code: str) -> None:
    response = make_api_client(ada).get(f"/api/v1/eligible-approvers?{query}")
    assert (response.status_code, response.json()["code"]) == (422, code)


def test_page_shows_error_for_invalid_choice(ada: Any) -> None:
    page = sign_in(ada).get("/eligible-approvers/?severity=P9&environment=x&procedure=nowhere")
    assert page.status_code == 422
    assert "P9 is not one of the available choices" in page.content.decode()


def test_preview_query_count_is_bounded(
    team: Any, production: Any, portal: None, django_assert_max_num_queries: Any
) -> None:
    for number in range(6):
        PersonFactory(organisation=team, name=f"Founder {number}", roles=["founder"])
    preview_input = approver_preview.parse_query(team, {"playbook": "portal-rollback"}, production)
    with django_assert_max_num_queries(MAX_QUERIES):
        approver_preview.build_preview(team, preview_input)
    assert isinstance(preview_input, PreviewQuery)
