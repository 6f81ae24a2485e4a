"""Builds an environment that is hosted on a simulated host."""

from typing import Any

from apps.accounts.models import Organisation
from apps.deployments.models import Environment
from apps.releases.tracking import host_polling
from rollback_portal.simulators.shared.hosts import BAD_VERSION, GOOD_VERSION
from tests.adapters.hosts.driver import HostDriver
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory


def create_hosted_environment(organisation: Organisation, driver: HostDriver, **fields: Any) -> Environment:
    """Create a service's environment with the good and the bad release registered, and poll the host once."""
    slug = driver.host.slug
    connection = ConnectionFactory(organisation=organisation, simulators=driver.simulators, provider=slug)
    environment = EnvironmentFactory(
        service=ServiceFactory(organisation=organisation, slug=slug.replace("_", "-")),
        public_url=driver.public_url,
        version_endpoint={"path": "/", "header": "x-version"},
        connections={"hosting": connection},
        **fields,
    )
    references = driver.report()["references"]
    DeploymentFactory(
        environment=environment, reference=references[GOOD_VERSION], version=GOOD_VERSION, hours_ago=6, good=True
    )
    DeploymentFactory(environment=environment, reference=references[BAD_VERSION], version=BAD_VERSION)
    return host_polling.poll_host_now(environment)
