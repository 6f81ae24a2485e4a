"""Lifecycle of organisations, people and roles."""

from __future__ import annotations

import pytest
from django.contrib.auth.hashers import make_password

from apps.accounts import lifecycle
from apps.accounts.models import Organisation, Person, Role, Token, User
from apps.accounts.permission_codes import ADMINISTER, APPROVE, PROPOSE
from apps.accounts.permissions import may
from apps.accounts.standard_roles import STANDARD_ROLES
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import OrganisationFactory, TokenFactory

pytestmark = pytest.mark.core


def test_new_organisation_has_all_standard_roles_with_groups(team: Organisation) -> None:
    roles = Role.objects.filter(organisation=team)
    assert {role.slug for role in roles} == {standard.slug for standard in STANDARD_ROLES}
    assert all(role.group for role in roles)


def test_slug_is_unique_case_insensitively(team: Organisation) -> None:
    with pytest.raises(InvalidInputError, match="already exists"):
        lifecycle.create_organisation("Harbour", name="Again", by=SYSTEM)


@pytest.mark.parametrize("slug", ["", "a b", "x/y", "ä", "x" * 61])
def test_invalid_slug_raises_field_error(db: None, slug: str) -> None:
    with pytest.raises(InvalidInputError) as exc_info:
        lifecycle.create_organisation(slug, name="Team", by=SYSTEM)
    assert exc_info.value.extra["field"] == "slug"


def test_adding_person_is_audited(ada: Person, team: Organisation) -> None:
    lifecycle.add_person(team, email=" Kim@Harbour.Example ", name="Kim", roles=["founder"], by=ada)
    event_texts = list(Event.objects.filter(actor=ada).order_by("pk").values_list("text", flat=True))
    assert event_texts == ["Ada Admin added Kim (kim@harbour.example).", "Ada Admin assigned the Founder role to Kim."]


def test_existing_account_is_reused_without_changing_password(mallory: Person, team: Organisation) -> None:
    password_hash = User.objects.get(email=mallory.email).password
    person = lifecycle.add_person(team, email=mallory.email, by=SYSTEM, password_hash=make_password("taken over"))
    assert person.user == mallory.user
    assert User.objects.get(email=mallory.email).password == password_hash
    assert person.name == "mallory"  # derived from the email, not copied from the other organisation


def test_duplicate_email_is_rejected(ada: Person, team: Organisation) -> None:
    with pytest.raises(InvalidInputError, match="has already been added"):
        lifecycle.add_person(team, email="ADA@harbour.example", by=ada)


def test_unknown_role_is_rejected_and_no_person_is_created(ada: Person, team: Organisation) -> None:
    with pytest.raises(InvalidInputError) as exc_info:
        lifecycle.add_person(team, email="kim@harbour.example", roles=["emperor"], by=ada)
    assert exc_info.value.code == "unknown_reference"
    assert not Person.objects.filter(email="kim@harbour.example").exists()
    assert not User.objects.filter(email="kim@harbour.example").exists()


def test_only_administrator_can_manage_people(rae: Person, sam: Person, mallory: Person, team: Organisation) -> None:
    founder = Role.objects.get(organisation=team, slug="founder")
    for actor in (rae, sam, mallory):
        with pytest.raises(ForbiddenError):
            lifecycle.add_person(team, email="new@harbour.example", by=actor)
        with pytest.raises(ForbiddenError):
            lifecycle.assign_role(sam, founder, by=actor)
        with pytest.raises(ForbiddenError):
            lifecycle.deactivate_person(sam, by=actor)


def test_role_of_another_organisation_cannot_be_assigned(ada: Person, sam: Person) -> None:
    foreign = Role.objects.get(organisation=OrganisationFactory(), slug="founder")
    with pytest.raises(InvalidInputError) as exc_info:
        lifecycle.assign_role(sam, foreign, by=ada)
    assert exc_info.value.code == "unknown_reference"


def test_role_changes_take_effect_immediately(ada: Person, sam: Person, team: Organisation) -> None:
    partner = Role.objects.get(organisation=team, slug="reliability-partner")
    sam = lifecycle.assign_role(sam, partner, by=ada)
    assert may(sam, PROPOSE)
    sam = lifecycle.revoke_role(sam, partner, by=ada)
    assert not may(sam, PROPOSE)


def test_assigning_role_twice_records_one_event(ada: Person, sam: Person, team: Organisation) -> None:
    founder = Role.objects.get(organisation=team, slug="founder")
    lifecycle.assign_role(sam, founder, by=ada)
    lifecycle.assign_role(sam, founder, by=ada)
    assert Event.objects.filter(kind="role.given", subject_id=str(sam.pk), text__contains="Founder").count() == 1


def test_last_admin_cannot_be_removed(ada: Person, team: Organisation) -> None:
    admin = Role.objects.get(organisation=team, slug="admin")
    with pytest.raises(ApplicationError, match="only administrator"):
        lifecycle.revoke_role(ada, admin, by=ada)
    with pytest.raises(ApplicationError, match="only administrator"):
        lifecycle.deactivate_person(ada, by=ada)
    assert may(Person.objects.get(pk=ada.pk), ADMINISTER)


def test_deactivation_revokes_permissions_and_tokens_and_is_reversible(ada: Person, rae: Person) -> None:
    token = TokenFactory(person=rae)
    deactivated = lifecycle.deactivate_person(rae, by=ada)
    assert not may(deactivated, APPROVE)
    assert "deactivated" in may(deactivated, APPROVE).reason
    assert Token.objects.get(pk=token.pk).revoked_at is not None
    with pytest.raises(ApplicationError, match="already deactivated"):
        lifecycle.deactivate_person(rae, by=ada)
    reactivated = lifecycle.reactivate_person(rae, by=ada)
    assert may(reactivated, APPROVE)
    assert Token.objects.get(pk=token.pk).revoked_at is not None
