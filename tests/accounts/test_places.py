"""Rights in places: given for one service or one environment, they count there and nowhere else."""

from __future__ import annotations

from typing import Any

import pytest

from apps.accounts import grants, permission_codes
from apps.accounts.models import Grant, Organisation, Person, Role
from apps.accounts.permissions import may, may_somewhere, roles_that_may
from apps.accounts.visibility import sees, sight_of
from apps.approvals.models import Question
from apps.deployments.models import Deployment, Environment, Service
from apps.incidents.models import Incident
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory


@pytest.fixture
def shop(team: Organisation) -> Service:
    return ServiceFactory(organisation=team, slug="shop", name="Shop")


@pytest.fixture
def live(shop: Service) -> Environment:
    return EnvironmentFactory(service=shop, name="production")


@pytest.fixture
def staging(shop: Service) -> Environment:
    return EnvironmentFactory(service=shop, name="staging", kind="staging")


@pytest.fixture
def other(team: Organisation) -> Environment:
    service = ServiceFactory(organisation=team, slug="other", name="Other")
    return EnvironmentFactory(service=service, name="production")


@pytest.fixture
def crew(team: Organisation) -> Role:
    """A role of the team's own, which has no right anywhere yet."""
    role = RoleFactory(organisation=team, slug="shop-crew", name="Shop Crew")
    role.group = grants.make_group(role)
    role.save()
    return role


@pytest.fixture
def cleo(team: Organisation, crew: Role) -> Person:
    return PersonFactory(organisation=team, name="Cleo Crew", email="cleo@harbour.example", roles=["shop-crew"])


def given(role: Role, *held: str, **place: Any) -> None:
    """Give a role rights in a place, as the pages do."""
    Grant.objects.create(organisation=role.organisation, role=role, rights=list(held), **place)
    grants.keep_in_step([role])


def afresh(person: Person) -> Person:
    """The person as the next request finds them."""
    return Person.objects.select_related("user", "organisation").get(pk=person.pk)


def incident_in(environment: Environment) -> Incident:
    service = environment.service
    return Incident(organisation=service.organisation, service=service, environment=environment)


def test_a_right_in_a_service_counts_for_everything_in_it(
    cleo: Person, crew: Role, shop: Service, live: Environment, staging: Environment, other: Environment
) -> None:
    given(crew, permission_codes.APPROVE, service=shop)
    cleo = afresh(cleo)
    there = [shop, live, staging, incident_in(live), Deployment(organisation=shop.organisation, environment=staging)]
    assert all(may(cleo, permission_codes.APPROVE, thing) for thing in there)
    elsewhere = [None, shop.organisation, other, other.service, incident_in(other)]
    assert not any(may(cleo, permission_codes.APPROVE, thing) for thing in elsewhere)
    assert not may(cleo, permission_codes.OPERATE, live)


def test_a_right_in_an_environment_counts_only_there(
    cleo: Person, crew: Role, shop: Service, live: Environment, staging: Environment
) -> None:
    given(crew, permission_codes.OPERATE, environment=live)
    cleo = afresh(cleo)
    question = Question(organisation=shop.organisation, service=shop, environment=live)
    assert may(cleo, permission_codes.OPERATE, live)
    assert may(cleo, permission_codes.OPERATE, question)
    assert not may(cleo, permission_codes.OPERATE, staging)
    assert not may(cleo, permission_codes.OPERATE, shop)
    assert not may(cleo, permission_codes.OPERATE, Question(organisation=shop.organisation))


def test_a_right_of_the_whole_organisation_cannot_be_had_in_a_place(
    cleo: Person, crew: Role, shop: Service, live: Environment
) -> None:
    given(crew, permission_codes.ADMINISTER, service=shop)
    assert not may(afresh(cleo), permission_codes.ADMINISTER, live)
    assert not may(afresh(cleo), permission_codes.ADMINISTER)


def test_a_refusal_names_somebody_who_could_in_that_place(
    rae: Person, cleo: Person, crew: Role, shop: Service, live: Environment, other: Environment
) -> None:
    given(crew, permission_codes.APPROVE_RESTORES, service=shop)
    refused = "You do not have permission to approve a restore in production."
    assert may(rae, permission_codes.APPROVE_RESTORES, live).because == f"{refused} Ask Cleo Crew (Shop Crew)."
    assert may(rae, permission_codes.APPROVE_RESTORES, other).because == (
        f"{refused} Nobody here has it yet. An administrator can give it to somebody."
    )
    could = roles_that_may(shop.organisation_id, permission_codes.APPROVE_RESTORES, live)
    assert [role.slug for role in could] == ["cto", "security-specialist", "shop-crew"]


def test_a_hundred_things_cost_as_much_as_one(
    cleo: Person, crew: Role, shop: Service, team: Organisation, django_assert_num_queries: Any
) -> None:
    places = [EnvironmentFactory(service=shop, name=f"place-{number}") for number in range(50)]
    seen = [
        permission_codes.PROPOSE,
        permission_codes.SEE,
        permission_codes.SEE_INTERNAL,
    ]  # who sees the inside is told whom to ask
    for place in places[:25]:
        Grant.objects.create(organisation=team, role=crew, rights=seen, environment=place)
    grants.keep_in_step([crew])
    things = [*places, *(incident_in(place) for place in places)]
    cleo = afresh(cleo)
    with django_assert_num_queries(1):
        assert may(cleo, permission_codes.PROPOSE, things[0])
    with django_assert_num_queries(1):  # the first refusal reads the roles
        assert sum(bool(may(cleo, permission_codes.PROPOSE, thing)) for thing in things) == 50
    with django_assert_num_queries(1):
        assert sum(sees(cleo, thing) for thing in things) == 50


def test_a_right_that_is_taken_back_is_gone_from_the_next_request(
    cleo: Person, crew: Role, shop: Service, live: Environment
) -> None:
    given(crew, permission_codes.FREEZE, service=shop)
    before = afresh(cleo)
    assert may(before, permission_codes.FREEZE, live)
    assert may_somewhere(before, permission_codes.FREEZE)
    Grant.objects.filter(role=crew).delete()
    grants.keep_in_step([crew])
    assert not may(afresh(cleo), permission_codes.FREEZE, live)
    assert not may_somewhere(afresh(cleo), permission_codes.FREEZE)


def test_somebody_whose_account_was_closed_may_nothing(ada: Person) -> None:
    ada.user.is_active = False
    ada.user.save()
    assert not may(afresh(ada), permission_codes.ADMINISTER)


def test_being_a_superuser_of_the_installation_gives_no_right_in_an_organisation(sam: Person) -> None:
    sam.user.is_superuser = True
    sam.user.save()
    assert not may(afresh(sam), permission_codes.APPROVE)


def test_a_group_without_its_role_gives_nothing(sam: Person, team: Organisation) -> None:
    sam.user.groups.add(Role.objects.get(organisation=team, slug="admin").group)
    assert not may(afresh(sam), permission_codes.ADMINISTER)


def test_one_organisations_place_means_nothing_in_another(
    mallory: Person, crew: Role, shop: Service, live: Environment
) -> None:
    assert not may(mallory, permission_codes.OPERATE, live)
    assert may(mallory, permission_codes.OPERATE, live).because == "It belongs to another organisation."


def test_an_environment_shows_the_name_of_its_service_and_nothing_else_of_it(
    cleo: Person, crew: Role, shop: Service, live: Environment, staging: Environment, other: Environment
) -> None:
    given(crew, permission_codes.SEE, environment=live)
    cleo = afresh(cleo)
    assert list(Service.objects.visible_to(cleo)) == [shop]
    assert list(Environment.objects.visible_to(cleo)) == [live]
    assert sees(cleo, shop)
    assert sees(cleo, live)
    assert not sees(cleo, staging)
    assert not sees(cleo, other)


def test_whoever_sees_everything_is_asked_nothing_more(
    rae: Person, live: Environment, other: Environment, django_assert_num_queries: Any
) -> None:
    DeploymentFactory(environment=live)
    rae = afresh(rae)
    assert sight_of(rae).everything
    with django_assert_num_queries(2):
        assert len(Deployment.objects.visible_to(rae)) == 1
        assert len(Environment.objects.visible_to(rae)) == 2
