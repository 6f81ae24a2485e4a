"""Every built-in `HostingProvider` with its simulator's declaration. The shared tests run on each of them."""

from dataclasses import dataclass
from importlib import import_module
from typing import Any

from apps.providers import registry
from rollback_portal.sdk.shared.hosting import HostingProvider
from rollback_portal.simulators.server.registry import SIMULATOR_MODULES
from rollback_portal.simulators.server.storage import Storage
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.hosted_app import HostedApp
from rollback_portal.simulators.shared.hosts import HostSimulator


@dataclass(frozen=True)
class Host:
    """A hosting adapter and the declaration of its simulator."""

    provider: HostingProvider[Any]
    simulator: HostSimulator

    def __str__(self) -> str:
        return self.slug

    @property
    def slug(self) -> str:
        return self.provider.slug

    @property
    def settle_seconds(self) -> float:
        """The simulated time after which any rollout has ended."""
        return self.simulator.rollout_seconds + 30

    def get_seeded_reference(self, version: str) -> str:
        """Return the reference of a seeded release, without a simulator process."""
        app = HostedApp(World({self.slug: self.simulator.build()}, Storage(None)), self.slug)
        release = next(release for release in app.releases if release["version"] == version)
        return self.simulator.get_reference(app, release)


HOSTS = tuple(
    Host(provider, import_module(SIMULATOR_MODULES[slug]).SIMULATOR.host)
    for slug in registry.BUILT_IN_PROVIDERS
    if isinstance(provider := registry.get_provider(slug), HostingProvider)
)
