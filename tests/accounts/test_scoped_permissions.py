"""Permissions scoped to a service or an environment."""

from __future__ import annotations

from typing import Any

import pytest

from apps.accounts import grants, permission_codes
from apps.accounts.models import Grant, Organisation, Person, Role
from apps.accounts.permissions import can_see, get_visibility, list_roles_with_permission, may, may_in_any_scope
from apps.approvals.models import ApprovalRequest
from apps.deployments.models import Deployment, Environment, Service
from apps.incidents.models import Incident
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.accounts.support.scoped_permissions import grant
from tests.approvals.baseline import approve_configuration
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory


@pytest.fixture
def shop(team: Organisation) -> Service:
    return ServiceFactory(organisation=team, slug="shop", name="Shop")


@pytest.fixture
def production(shop: Service) -> Environment:
    return EnvironmentFactory(service=shop, name="production")


@pytest.fixture
def staging(shop: Service) -> Environment:
    return EnvironmentFactory(service=shop, name="staging", kind="staging")


@pytest.fixture
def other_environment(team: Organisation) -> Environment:
    service = ServiceFactory(organisation=team, slug="other", name="Other")
    return EnvironmentFactory(service=service, name="production")


@pytest.fixture
def crew(team: Organisation) -> Role:
    """A custom role without permissions."""
    role = RoleFactory(organisation=team, slug="shop-crew", name="Shop Crew")
    role.group = grants.create_group(role)
    role.save()
    return role


@pytest.fixture
def cleo(team: Organisation, crew: Role) -> Person:
    return PersonFactory(organisation=team, name="Cleo Crew", email="cleo@harbour.example", roles=["shop-crew"])


def reload_person(person: Person) -> Person:
    """Reload the person, dropping cached permissions."""
    return Person.objects.select_related("user", "organisation").get(pk=person.pk)


def build_incident(environment: Environment) -> Incident:
    service = environment.service
    return Incident(organisation=service.organisation, service=service, environment=environment)


def test_service_grant_applies_to_everything_in_service(
    cleo: Person,
    crew: Role,
    shop: Service,
    production: Environment,
    staging: Environment,
    other_environment: Environment,
) -> None:
    grant(crew, permission_codes.APPROVE, service=shop)
    cleo = reload_person(cleo)
    in_scope = [
        shop,
        production,
        staging,
        build_incident(production),
        Deployment(organisation=shop.organisation, environment=staging),
    ]
    assert all(may(cleo, permission_codes.APPROVE, target) for target in in_scope)
    out_of_scope = [
        None,
        shop.organisation,
        other_environment,
        other_environment.service,
        build_incident(other_environment),
    ]
    assert not any(may(cleo, permission_codes.APPROVE, target) for target in out_of_scope)
    assert not may(cleo, permission_codes.OPERATE, production)


def test_environment_grant_applies_only_to_that_environment(
    cleo: Person, crew: Role, shop: Service, production: Environment, staging: Environment
) -> None:
    grant(crew, permission_codes.OPERATE, environment=production)
    cleo = reload_person(cleo)
    approval_request = ApprovalRequest(organisation=shop.organisation, service=shop, environment=production)
    assert may(cleo, permission_codes.OPERATE, production)
    assert may(cleo, permission_codes.OPERATE, approval_request)
    assert not may(cleo, permission_codes.OPERATE, staging)
    assert not may(cleo, permission_codes.OPERATE, shop)
    assert not may(cleo, permission_codes.OPERATE, ApprovalRequest(organisation=shop.organisation))


def test_organisation_permission_cannot_be_scoped(
    cleo: Person, crew: Role, shop: Service, production: Environment
) -> None:
    grant(crew, permission_codes.ADMINISTER, service=shop)
    assert not may(reload_person(cleo), permission_codes.ADMINISTER, production)
    assert not may(reload_person(cleo), permission_codes.ADMINISTER)


@pytest.mark.parametrize("permission", [permission_codes.SEE, permission_codes.SEE_INTERNAL])
def test_denial_of_read_access_names_an_administrator(
    ada: Person, rae: Person, sam: Person, cleo: Person, crew: Role, shop: Service, permission: str
) -> None:
    grant(crew, permission_codes.SEE, permission_codes.SEE_INTERNAL, service=shop)
    assert may(reload_person(cleo), permission).reason.endswith("Ask Ada Admin (Administrator) for access.")


def test_denial_names_person_with_permission_in_scope(
    rae: Person, cleo: Person, crew: Role, shop: Service, production: Environment, other_environment: Environment
) -> None:
    grant(crew, permission_codes.APPROVE_RESTORES, service=shop)
    denial = "You do not have permission to approve a restore in production."
    assert may(rae, permission_codes.APPROVE_RESTORES, production).reason == f"{denial} Ask Cleo Crew (Shop Crew)."
    assert may(rae, permission_codes.APPROVE_RESTORES, other_environment).reason == (
        f"{denial} No one has this permission yet. An administrator can grant it."
    )
    roles = list_roles_with_permission(shop.organisation_id, permission_codes.APPROVE_RESTORES, production)
    assert [role.slug for role in roles] == ["cto", "security-specialist", "shop-crew"]


def test_permission_checks_use_constant_queries(
    cleo: Person, crew: Role, shop: Service, team: Organisation, django_assert_num_queries: Any
) -> None:
    environments = [EnvironmentFactory(service=shop, name=f"place-{number}") for number in range(6)]
    permissions = [
        permission_codes.PROPOSE,
        permission_codes.SEE,
        permission_codes.SEE_INTERNAL,
    ]  # internal users get names in denials
    # Cleo has the permissions in half of the environments, so 6 of the 12 targets are allowed.
    for environment in environments[:3]:
        Grant.objects.create(organisation=team, role=crew, permission_codes=permissions, environment=environment)
        approve_configuration()
    grants.sync_permissions([crew])
    targets = [*environments, *(build_incident(environment) for environment in environments)]
    cleo = reload_person(cleo)
    with django_assert_num_queries(1):
        assert may(cleo, permission_codes.PROPOSE, targets[0])
    with django_assert_num_queries(1):  # the first denial loads the roles
        assert sum(bool(may(cleo, permission_codes.PROPOSE, target)) for target in targets) == 6
    with django_assert_num_queries(1):
        assert sum(can_see(cleo, target) for target in targets) == 6


def test_revoked_grant_is_gone_on_next_request(
    cleo: Person, crew: Role, shop: Service, production: Environment
) -> None:
    grant(crew, permission_codes.FREEZE, service=shop)
    before = reload_person(cleo)
    assert may(before, permission_codes.FREEZE, production)
    assert may_in_any_scope(before, permission_codes.FREEZE)
    Grant.objects.filter(role=crew).delete()
    grants.sync_permissions([crew])
    assert not may(reload_person(cleo), permission_codes.FREEZE, production)
    assert not may_in_any_scope(reload_person(cleo), permission_codes.FREEZE)


def test_inactive_user_has_no_permissions(ada: Person) -> None:
    ada.user.is_active = False
    ada.user.save()
    assert not may(reload_person(ada), permission_codes.ADMINISTER)


def test_superuser_has_no_organisation_permissions(sam: Person) -> None:
    sam.user.is_superuser = True
    sam.user.save()
    assert not may(reload_person(sam), permission_codes.APPROVE)


def test_group_membership_without_role_grants_nothing(sam: Person, team: Organisation) -> None:
    sam.user.groups.add(Role.objects.get(organisation=team, slug="admin").group)
    assert not may(reload_person(sam), permission_codes.ADMINISTER)


def test_scope_in_another_organisation_is_denied(
    mallory: Person, crew: Role, shop: Service, production: Environment
) -> None:
    assert not may(mallory, permission_codes.OPERATE, production)
    assert may(mallory, permission_codes.OPERATE, production).reason == "This resource belongs to another organisation."


def test_environment_grant_shows_service_but_not_sibling_environments(
    cleo: Person,
    crew: Role,
    shop: Service,
    production: Environment,
    staging: Environment,
    other_environment: Environment,
) -> None:
    grant(crew, permission_codes.SEE, environment=production)
    cleo = reload_person(cleo)
    assert list(Service.objects.visible_to(cleo)) == [shop]
    assert list(Environment.objects.visible_to(cleo)) == [production]
    assert can_see(cleo, shop)
    assert can_see(cleo, production)
    assert not can_see(cleo, staging)
    assert not can_see(cleo, other_environment)


def test_full_visibility_needs_no_extra_queries(
    rae: Person, production: Environment, other_environment: Environment, django_assert_num_queries: Any
) -> None:
    DeploymentFactory(environment=production)
    rae = reload_person(rae)
    assert get_visibility(rae).unrestricted
    with django_assert_num_queries(2):
        assert len(Deployment.objects.visible_to(rae)) == 1
        assert len(Environment.objects.visible_to(rae)) == 2
