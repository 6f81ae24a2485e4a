"""Drives one host's adapter and its simulator, naming releases by version."""

from dataclasses import dataclass
from typing import Any

from rollback_portal.sdk.contract import ActionCall, ConnectionConfig
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.shared.hosts import SITE_PATH
from tests.adapters.hosts.catalogue import Host

SLOW_ROLLOUT_SECONDS = 600  # longer than any test, so that only `finish_rollout` ends it


@dataclass(frozen=True)
class HostDriver:
    """A host's simulator in its seeded state."""

    host: Host
    simulators: Simulators

    @property
    def access(self) -> ConnectionConfig:
        """The config of a connection to the simulator."""
        simulator = self.host.simulator
        return ConnectionConfig(self.simulators.get_url(self.host.slug), simulator.settings, simulator.credentials)

    @property
    def public_url(self) -> str:
        return f"{self.simulators.get_url(self.host.slug)}{SITE_PATH}"

    def control(self, action: str, **params: Any) -> Any:
        """Make a change outside the portal, and return the simulator's report."""
        return self.simulators.run_action(self.host.slug, action, **params)

    def report(self) -> dict[str, Any]:
        """Return the true state."""
        return dict(self.control("report"))

    def configure(self, **settings: Any) -> None:
        self.simulators.update_settings(self.host.slug, **settings)

    def inject_fault(self, kind: str, **rule: Any) -> None:
        self.simulators.inject_fault(kind, slug=self.host.slug, **rule)

    def lose_rollout_response(self) -> None:
        """Apply the next rollback, but reset the connection instead of responding."""
        requests = self.host.simulator.expected_requests.get("rollback")
        self.inject_fault("reset_after", path=requests.rollout_path if requests else "")

    def slow_down_rollouts(self) -> None:
        """Keep rollouts in progress until `finish_rollout`, unless the host switches instantly."""
        if self.host.simulator.rollout_seconds:
            self.configure(rollout_seconds=SLOW_ROLLOUT_SECONDS)

    def finish_rollout(self) -> None:
        """Skip past the current rollout, and past one that the host starts to undo it."""
        self.simulators.advance(3 * SLOW_ROLLOUT_SECONDS)

    def get_reference(self, version: str) -> str:
        return str(self.report()["references"][version])

    def build_call(self, action: str, version: str) -> ActionCall:
        return ActionCall(action, {"deployment": self.get_reference(version)})

    def get_served_versions(self) -> set[str]:
        """Return the versions that really get traffic."""
        return {version for version, percent in self.report()["serving"].items() if percent}
