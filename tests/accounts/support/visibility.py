"""Helpers shared by `test_visibility.py` and related tests."""

from __future__ import annotations

from typing import Any

import pytest

from apps.accounts import grants, permission_codes
from apps.accounts.models import Grant, Person
from apps.incidents import lifecycle as incidents
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.approvals.baseline import approve_configuration
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.rollbacks.conftest import Scenario


@pytest.fixture
def shop(scenario: Scenario) -> Any:
    """Another service in the same organisation, with an open incident."""
    service = ServiceFactory(organisation=scenario.organisation, slug="shop", name="Shop")
    environment = EnvironmentFactory(service=service, public_url="https://shop.example")
    DeploymentFactory(environment=environment, version="v7.7.7")
    incidents.declare(
        scenario.organisation,
        by=scenario.rae,
        title="Baskets empty",
        severity="P2",
        service=service,
        environment=environment,
    )
    return environment


def create_shop_only_person(
    scenario: Scenario, shop: Any, global_permissions: set[str], slug: str = "shop-crew"
) -> Person:
    """Create a person who sees only the shop and has the given global permissions."""
    role = RoleFactory(
        organisation=scenario.organisation, slug=slug, name=slug, permission_codes=sorted(global_permissions)
    )
    role.group = grants.create_group(role)
    role.save()
    Grant.objects.create(
        organisation=scenario.organisation,
        role=role,
        permission_codes=sorted(permission_codes.SCOPED_PERMISSIONS),
        service=shop.service,
    )
    approve_configuration()
    grants.sync_permissions([role])
    person = PersonFactory(
        organisation=scenario.organisation, name="Nell", email="nell@mavericks.example", roles=[slug]
    )
    return Person.objects.select_related("user", "organisation").get(pk=person.pk)
