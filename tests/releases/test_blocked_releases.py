"""A fix that a pin keeps from going live is offered for a roll-forward without being registered."""

import pytest

from apps.releases.targets.candidates import list_targets
from apps.releases.tracking import host_polling
from rollback_portal.simulators.shared.hosts import GOOD_VERSION
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory

pytestmark = pytest.mark.core


@pytest.mark.django_db
def test_release_built_during_a_pin_becomes_an_unrated_target(provider_simulators):
    service = ServiceFactory()
    connection = ConnectionFactory(
        organisation=service.organisation, simulators=provider_simulators, provider="netlify"
    )
    environment = EnvironmentFactory(service=service, connections={"hosting": connection})
    provider_simulators.run_action("netlify", "switch", version=GOOD_VERSION)
    provider_simulators.run_action("netlify", "hold", held=True)
    provider_simulators.advance(60)
    environment = host_polling.poll_host_now(environment)

    references = provider_simulators.run_action("netlify", "push", version="v1.3.0")["references"]
    environment = host_polling.poll_host_now(environment)

    fix = list_targets(environment)[0]
    assert (fix.deployment.reference, fix.known_good) == (references["v1.3.0"], False)
    assert environment.live.reference == references[GOOD_VERSION]
