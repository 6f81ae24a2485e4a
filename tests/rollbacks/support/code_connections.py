"""Connects a scenario to a code host and an issue tracker."""

from apps.deployments.models import EnvironmentConnection
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario


def connect_providers(scenario: Scenario, code: str, tracker: str) -> Scenario:
    """Connect the code and tracker roles, possibly to the same provider, and return the scenario."""
    connections = {
        slug: ConnectionFactory(organisation=scenario.organisation, provider=slug, simulators=scenario.outside)
        for slug in {code, tracker}
    }
    for role, slug in (("code", code), ("tracker", tracker)):
        EnvironmentConnection.objects.create(
            organisation=scenario.organisation,
            environment=scenario.environment,
            role=role,
            connection=connections[slug],
        )
    scenario.outside.update_settings(code, run_seconds=1)
    return scenario
