"""Custom roles, scoped grants, substitutes and coverage gaps."""

from __future__ import annotations

from importlib import import_module
from typing import Any
from uuid import uuid4

import pytest
from django.db import connection

from apps.accounts import grants, lifecycle, permission_codes
from apps.accounts.models import Grant, Organisation, Person, Role, RoleAssignment, Substitute
from apps.accounts.permissions import may
from apps.approvals.models import Rule
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.people.roles import changes
from apps.people.roles.holders import list_holders
from apps.people.roles.pages import get_roles, list_role_staffing
from apps.people.roles.staffing import RoleRequirement, assess_staffing
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.html import compact_html
from tests.support.clients import make_api_client, sign_in


@pytest.fixture
def production(team: Organisation) -> Any:
    return EnvironmentFactory(service=ServiceFactory(organisation=team, slug="shop", name="Shop"), name="production")


@pytest.fixture
def bea(team: Organisation) -> Person:
    """Another administrator."""
    return PersonFactory(organisation=team, name="Bea Admin", email="bea@harbour.example", roles=["admin"])


def reload_person(person: Person) -> Person:
    return Person.objects.select_related("user", "organisation").get(pk=person.pk)


def get_role(team: Organisation, slug: str) -> Role:
    return Role.objects.get(organisation=team, slug=slug)


def test_role_changes_update_holder_permissions(ada: Person, sam: Person, team: Organisation) -> None:
    role = changes.create_role(
        team, name="Night Watch", duties="Watches.", permission_codes=[permission_codes.SEE], by=ada
    )
    lifecycle.assign_role(sam, role, by=ada)
    assert not may(reload_person(sam), permission_codes.APPROVE)
    changes.change_role(
        role,
        name="Night Crew",
        duties="Acts.",
        permission_codes=[permission_codes.SEE, permission_codes.SEE_INTERNAL, permission_codes.APPROVE],
        by=ada,
    )
    assert may(reload_person(sam), permission_codes.APPROVE)
    changes.change_role(role, name="Night Crew", duties="Acts.", permission_codes=[permission_codes.SEE], by=ada)
    assert not may(reload_person(sam), permission_codes.APPROVE)
    events = Event.objects.filter(kind__startswith="role.", subject_kind="role").values_list("kind", flat=True)
    assert sorted(events) == ["role.changed", "role.changed", "role.created"]


def test_migration_preserves_database_query_permission(team: Organisation) -> None:
    Role.objects.filter(organisation=team, slug="on-call-engineer").update(permission_codes=["operate", "see"])
    Role.objects.filter(organisation=team, slug="founder").update(permission_codes=["approve", "see"])
    grants.sync_permissions(Role.objects.filter(organisation=team))
    engineer, founder = (PersonFactory(organisation=team, roles=[role]) for role in ("on-call-engineer", "founder"))
    assert not may(reload_person(engineer), permission_codes.QUERY_DATABASES)

    with connection.cursor() as cursor:
        cursor.execute(import_module("apps.accounts.migrations.0006_ask_databases").KEEP_IT)

    assert may(reload_person(engineer), permission_codes.QUERY_DATABASES)
    assert not may(reload_person(founder), permission_codes.QUERY_DATABASES)


def test_role_slug_and_permissions_are_validated(ada: Person, team: Organisation) -> None:
    with pytest.raises(InvalidInputError, match="slug founder already exists"):
        changes.create_role(team, name="Founder", by=ada)
    with pytest.raises(InvalidInputError, match="'fly' is not a permission"):
        changes.create_role(team, name="Pilot", permission_codes=["fly"], by=ada)
    # No slug can be generated from this name.
    with pytest.raises(InvalidInputError):
        changes.create_role(team, name="…", by=ada)


def test_scoped_grant_is_added_and_revoked(ada: Person, sam: Person, team: Organisation, production: Any) -> None:
    role = get_role(team, "stakeholder")
    changes.set_grant(
        role, production, permission_codes=[permission_codes.SEE_INTERNAL, permission_codes.OPERATE], by=ada
    )
    assert may(reload_person(sam), permission_codes.OPERATE, production)
    assert not may(reload_person(sam), permission_codes.OPERATE, production.service)
    assert changes.set_grant(role, production, permission_codes=[], by=ada) is None
    assert not may(reload_person(sam), permission_codes.OPERATE, production)
    assert not Grant.objects.filter(role=role).exists()


def test_organisation_permission_cannot_be_granted_in_scope(ada: Person, team: Organisation, production: Any) -> None:
    with pytest.raises(InvalidInputError, match="can only be granted organisation-wide"):
        changes.set_grant(get_role(team, "founder"), production, permission_codes=[permission_codes.ADMINISTER], by=ada)


def test_scope_in_another_organisation_is_rejected(
    mallory: Person, ada: Person, team: Organisation, production: Any
) -> None:
    with pytest.raises(ForbiddenError, match="another organisation"):
        changes.set_grant(
            get_role(mallory.organisation, "founder"), production, permission_codes=[permission_codes.SEE], by=mallory
        )
    with pytest.raises(ForbiddenError, match="another organisation"):
        changes.change_role(get_role(team, "founder"), name="Mine", duties="", permission_codes=[], by=mallory)


@pytest.mark.parametrize("actor_fixture", ["rae", "sam"])
def test_only_administrators_change_roles(
    request: Any, actor_fixture: str, team: Organisation, production: Any, ada: Person
) -> None:
    person, role = request.getfixturevalue(actor_fixture), get_role(team, "founder")
    for action in (
        lambda: changes.create_role(team, name="Mine", by=person),
        lambda: changes.change_role(role, name="Mine", duties="", permission_codes=[], by=person),
        lambda: changes.set_grant(role, production, permission_codes=[permission_codes.SEE], by=person),
        lambda: changes.set_substitutes(role, [person], by=person),
        lambda: lifecycle.change_contact(ada, phone="112233", by=person),
    ):
        with pytest.raises(ForbiddenError, match="You do not have permission"):
            action()


def test_last_administer_permission_cannot_be_removed(ada: Person, team: Organisation) -> None:
    role = get_role(team, "admin")
    with pytest.raises(ApplicationError, match="no one would be able to manage users"):
        changes.change_role(role, name="Administrator", duties="", permission_codes=[permission_codes.SEE], by=ada)
    # Once another user has the permission through a different role, it can be removed.
    other = changes.create_role(team, name="Caretaker", permission_codes=[permission_codes.ADMINISTER], by=ada)
    lifecycle.assign_role(PersonFactory(organisation=team), other, by=ada)
    changes.change_role(role, name="Administrator", duties="", permission_codes=[permission_codes.SEE], by=ada)
    assert not may(reload_person(ada), permission_codes.ADMINISTER)


def test_self_escalation_is_denied_when_another_admin_exists(
    ada: Person, bea: Person, team: Organisation, production: Any
) -> None:
    admin, founder = get_role(team, "admin"), get_role(team, "founder")
    escalated_permissions = [*admin.permission_codes, permission_codes.APPROVE]
    for action in (
        lambda: lifecycle.assign_role(ada, founder, by=ada),
        lambda: changes.change_role(admin, name=admin.name, duties="", permission_codes=escalated_permissions, by=ada),
        lambda: changes.set_grant(admin, production, permission_codes=[permission_codes.APPROVE_RESTORES], by=ada),
        lambda: changes.set_substitutes(founder, [ada], by=ada),
    ):
        with pytest.raises(ForbiddenError, match="Ask another administrator: Bea Admin"):
            action()
    assert not may(reload_person(ada), permission_codes.APPROVE, production)
    lifecycle.assign_role(ada, founder, by=bea)
    assert may(reload_person(ada), permission_codes.APPROVE)


def test_sole_admin_can_assign_own_roles(ada: Person, team: Organisation) -> None:
    lifecycle.assign_role(ada, get_role(team, "founder"), by=ada)
    assert may(reload_person(ada), permission_codes.APPROVE)
    assert Event.objects.filter(kind="role.given", actor_id=ada.pk, subject_id=str(ada.pk)).exists()


def test_admin_can_self_assign_role_that_adds_no_permissions(ada: Person, bea: Person, team: Organisation) -> None:
    lifecycle.assign_role(ada, get_role(team, "auditor"), by=ada)
    assert RoleAssignment.objects.filter(person=ada).count() == 2


def test_substitutes_are_ordered_and_must_be_active(ada: Person, rae: Person, sam: Person, team: Organisation) -> None:
    role = get_role(team, "founder")
    changes.set_substitutes(role, [sam, rae, sam], by=SYSTEM)
    assert list(Substitute.objects.filter(role=role).values_list("person__name", "position")) == [
        ("Sam Stakeholder", 1),
        ("Rae Reliability", 2),
    ]
    changes.set_substitutes(role, [rae], by=ada)
    assert list(Substitute.objects.filter(role=role).values_list("person__name", flat=True)) == ["Rae Reliability"]
    lifecycle.deactivate_person(rae, by=ada)
    with pytest.raises(InvalidInputError):
        changes.set_substitutes(get_role(team, "cto"), [reload_person(rae)], by=ada)


def test_owner_or_admin_can_change_phone_number(ada: Person, sam: Person) -> None:
    assert lifecycle.change_contact(sam, phone=" +61 3  5550 1234 ", by=sam).phone == "+61 3 5550 1234"
    assert lifecycle.change_contact(sam, phone="", by=ada).phone == ""
    with pytest.raises(InvalidInputError, match="not a valid phone number"):
        lifecycle.change_contact(sam, phone="call me maybe", by=sam)
    events = Event.objects.filter(kind="person.contact_changed")
    assert events.count() == 2
    assert not any("5550" in event.text + str(event.details) for event in events)


def get_coverage_gaps(team: Organisation, *needs: RoleRequirement) -> dict[str, list[str]]:
    return {
        coverage.role.slug: [gap.message for gap in coverage.gaps]
        for coverage in assess_staffing(get_roles(team), list_holders(team.pk), needs)
        if coverage.gaps
    }


def test_required_role_without_holder_is_a_gap(team: Organisation, rae: Person) -> None:
    need = RoleRequirement(("founder",), "the rule “Restores”")
    assert get_coverage_gaps(team, need)["founder"] == [
        "This role has no members but is required by the rule “Restores”."
    ]
    # Rae is a reliability partner, so a rule that accepts either role is satisfied.
    either = RoleRequirement(("founder", "reliability-partner"), "the rule “Either”")
    assert "founder" not in get_coverage_gaps(team, either)
    PersonFactory(organisation=team, roles=["founder"], name="Fay")
    assert "has no members" not in get_coverage_gaps(team, need)["founder"][0]


def test_required_role_with_one_holder_and_no_substitute_is_a_gap(team: Organisation, ada: Person, rae: Person) -> None:
    fay = PersonFactory(organisation=team, roles=["founder"], name="Fay")
    lifecycle.change_contact(fay, phone="+61 3 5550 1234", by=fay)
    need = RoleRequirement(("founder",), "the rule “Restores”")
    assert get_coverage_gaps(team, need) == {
        "founder": ["Fay is the only member, and the role has no backup approver."]
    }
    changes.set_substitutes(get_role(team, "founder"), [rae], by=SYSTEM)
    assert get_coverage_gaps(team, need) == {}
    lifecycle.deactivate_person(rae, by=ada)
    assert get_coverage_gaps(team, need) != {}


def test_unreachable_member_of_required_role_is_a_gap(team: Organisation, ada: Person, rae: Person) -> None:
    need = RoleRequirement(("reliability-partner", "founder"), "the rule “Either”")
    expected_gap = "Rae Reliability is unreachable: they have no phone number and have never signed in."
    assert get_coverage_gaps(team, need) == {"reliability-partner": [expected_gap]}
    sign_in(rae)
    assert get_coverage_gaps(team, need) == {}


def test_overview_reports_roles_required_by_rules(team: Organisation, rae: Person) -> None:
    Rule.objects.create(
        organisation=team,
        name="Payments",
        required_approvers={"all_of": ["security-specialist"]},
        escalation_policy=[],
        acknowledgement_roles=["auditor"],
    )
    gaps = {staffing.role.slug: staffing.gaps[0].message for staffing in list_role_staffing(rae) if staffing.gaps}
    assert gaps["security-specialist"] == "This role has no members but is required by the rule “Payments”."
    assert "Payments" in gaps["auditor"]


def test_roles_page_shows_gaps_and_backup_approvers(ada: Person, rae: Person, team: Organisation) -> None:
    Rule.objects.create(organisation=team, name="Payments", required_approvers={"all_of": ["security-specialist"]})
    changes.set_substitutes(get_role(team, "reliability-partner"), [ada], by=SYSTEM)
    assert "coverage gap" in sign_in(rae).get("/people/").content.decode()
    rows = sign_in(rae).get("/people/roles/").content.decode().split("<tr>")
    assert any("Security Specialist" in row and "No members" in row for row in rows)
    assert any(rae.name in row and ada.name in row for row in rows if "Reliability Partner" in row)
    # Rae is not an administrator, so the role page is read-only.
    role_page = sign_in(rae).get("/people/roles/security-specialist/").content.decode()
    assert "You do not have permission to manage users" in role_page
    assert "This role has no members but is required by the rule “Payments”." in role_page
    assert "Save role" not in role_page


def test_admin_edits_role_in_ui(ada: Person, rae: Person, team: Organisation, production: Any) -> None:
    browser = sign_in(ada)
    assert browser.get("/people/roles/new/").status_code == 200
    response = browser.post(
        "/people/roles/additions/", {"name": "Shop Crew", "duties": "", "permission_codes": ["see"]}
    )
    assert response["Location"] == "/people/roles/shop-crew/"
    browser.post(
        "/people/roles/shop-crew/changes/", {"name": "Crew", "duties": "Acts.", "permission_codes": ["see", "tick"]}
    )
    browser.post(
        "/people/roles/shop-crew/grants/",
        {"scope": f"service:{production.service_id}", "permission_codes": ["declare"]},
    )
    browser.post("/people/roles/shop-crew/backup-approvers/", {"person_0": str(rae.pk)})
    role = get_role(team, "shop-crew")
    assert (role.name, role.duties, role.permission_codes) == ("Crew", "Acts.", ["see", "tick"])
    assert role.grants.get().permission_codes == ["declare"]
    assert [substitute.person for substitute in role.substitutes.all()] == [rae]
    page = compact_html(browser.get("/people/roles/shop-crew/"))
    assert "<dt>Shop (all environments)</dt>" in page
    assert browser.post("/people/roles/shop-crew/grants/", {"scope": "service:x"}).status_code == 422


def test_role_changes_require_reauthentication(ada: Person, team: Organisation) -> None:
    browser = sign_in(ada)
    # Backdate the sign-in by an hour.
    session = browser.session
    session["account_authentication_methods"] = [
        {**method, "at": method["at"] - 3600} for method in session["account_authentication_methods"]
    ]
    session.save()
    for path in ("additions/", "founder/changes/", "founder/grants/", "founder/backup-approvers/"):
        response = browser.post(f"/people/roles/{path}", {"name": "Raised", "permission_codes": ["approve"]})
        assert response["Location"].startswith("/accounts/reauthenticate/"), path
    assert not Role.objects.filter(organisation=team, name="Raised").exists()


def test_roles_are_managed_through_api(ada: Person, sam: Person, team: Organisation, production: Any) -> None:
    client, content_type = make_api_client(ada), "application/json"
    # Create and edit the role.
    response = client.post("/api/v1/roles", {"name": "Shop Crew", "permissions": ["see"]}, content_type=content_type)
    assert response.status_code == 201, response.content
    changed = client.patch("/api/v1/roles/shop-crew", {"duties": "Acts."}, content_type=content_type).json()
    assert (changed["name"], changed["duties"], changed["permissions"]) == ("Shop Crew", "Acts.", ["see"])
    grant = {"service": "shop", "environment": "production", "permissions": ["operate", "see_internal"]}
    role = client.put("/api/v1/roles/shop-crew/grants", grant, content_type=content_type).json()
    assert role["grants"] == [{**grant, "permissions": ["operate", "see_internal"]}]
    substitutes_response = client.put(
        "/api/v1/roles/shop-crew/backup-approvers", {"people": [str(sam.pk)]}, content_type=content_type
    )
    assert substitutes_response.json()["backup_approvers"] == [str(sam.pk)]
    # Manage a user's roles, contact details and status.
    assign_response = client.post(f"/api/v1/people/{sam.pk}/roles", {"role": "shop-crew"}, content_type=content_type)
    assert assign_response.json()["roles"] == ["shop-crew", "stakeholder"]
    assert client.delete(f"/api/v1/people/{sam.pk}/roles/shop-crew").json()["roles"] == ["stakeholder"]
    contact_response = client.put(
        f"/api/v1/people/{sam.pk}/contact", {"phone": "+61 3 5550 1234"}, content_type=content_type
    )
    assert contact_response.json()["phone"] == "+61 3 5550 1234"
    assert client.post(f"/api/v1/people/{sam.pk}/deactivation").json()["active"] is False
    assert client.post(f"/api/v1/people/{sam.pk}/reactivation").json()["active"] is True


def test_role_api_checks_permissions_scopes_and_references(
    ada: Person, sam: Person, rae: Person, production: Any
) -> None:
    content_type = "application/json"
    body = {"service": "shop", "permissions": ["see"]}
    assert make_api_client(rae).put("/api/v1/roles/founder/grants", body, content_type=content_type).status_code == 403
    missing_scope = make_api_client(ada, "read", "write").put(
        "/api/v1/roles/founder/grants", body, content_type=content_type
    )
    assert missing_scope.json()["code"] == "scope_missing"
    unknown = make_api_client(ada).put(
        "/api/v1/roles/founder/backup-approvers", {"people": [str(uuid4())]}, content_type=content_type
    )
    assert (unknown.status_code, unknown.json()["code"]) == (422, "unknown_reference")
    assert make_api_client(sam).get(f"/api/v1/people/{ada.pk}").status_code == 403
