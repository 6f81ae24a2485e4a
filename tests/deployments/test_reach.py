"""Which other environments a change reaches, for break-glass."""

import pytest

from apps.accounts.permissions import get_scope
from apps.approvals.rules import ChangeTarget
from apps.deployments.models import EnvironmentConnection
from apps.deployments.production.reach import find_reached_scopes
from apps.deployments.services.archiving import archive_environment
from apps.deployments.services.lifecycle import change_environment
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import OrganisationFactory
from tests.deployments.factories import EnvironmentFactory
from tests.providers.factories import ConnectionFactory

pytestmark = pytest.mark.django_db


def connect_lambda(organisation, function, role):
    role_arn = f"arn:aws:iam::123456789012:role/{role}"
    settings = {"region": "us-east-1", "role_arn": role_arn, "function": function, "alias": "live"}
    return ConnectionFactory(organisation=organisation, provider="aws_lambda", settings=settings, credentials={})


@pytest.mark.parametrize(("kind", "is_reviewed"), [("staging", True), ("production", True), ("production", False)])
def test_only_reviewed_production_ignores_former_uses_and_shared_credentials(kind, is_reviewed):
    organisation = OrganisationFactory()

    def create_environment(connection, **fields):
        return EnvironmentFactory(service__organisation=organisation, connections={"hosting": connection}, **fields)

    shop = connect_lambda(organisation, "shop", "deploy")
    first, second, former, archived = (create_environment(shop) for _ in range(4))
    change_environment(former, by=SYSTEM, connections={"hosting": None})
    archive_environment(archived, by=SYSTEM)
    same_role = create_environment(connect_lambda(organisation, "billing", "deploy"))
    create_environment(connect_lambda(organisation, "search", "search"))
    environment = create_environment(connect_lambda(organisation, "shop", "deploy"), name="own", kind=kind)
    if not is_reviewed:
        EnvironmentConnection.objects.filter(environment=environment).update(connection=shop)

    expected = [first, second] if kind == "production" and is_reviewed else [first, second, former, archived, same_role]
    assert find_reached_scopes(environment, [ChangeTarget("hosting")]) == set(map(get_scope, expected))
