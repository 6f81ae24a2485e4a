"""What really happened at the host, and what follows from it under the documented rules."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum


@dataclass(frozen=True)
class Build:
    """One artefact. A rebuild has the version and commit of its original, and another digest."""

    number: int
    version: str
    commit: str
    digest: str
    is_broken: bool

    def __str__(self) -> str:
        return f"build {self.number} ({self.version})"


@dataclass(frozen=True)
class Registration:
    """What a pipeline sends to the portal. An empty field is not sent."""

    version: str
    reference: str = ""
    commit: str = ""
    image_digest: str = ""
    migration: str = ""


@dataclass(eq=False)
class HostDeployment:
    """A build that was deployed. It stays one deployment however often it is restarted or switched back to."""

    build: Build
    reference: str
    registration: Registration | None = None
    registered_ids: set[str] = field(default_factory=set)
    parent: HostDeployment | None = None  # what was live when it was deployed
    has_served_full_window: bool = False
    was_observed: bool = False  # a worker was running throughout that window
    is_observed_again: bool = False  # it has returned, and no worker has watched a whole window since
    is_rolled_back: bool = False

    def __str__(self) -> str:
        return str(self.build)

    @property
    def is_eligible_target(self) -> bool:
        return self.has_served_full_window and not self.build.is_broken and not self.is_rolled_back


class Cause(Enum):
    """Why the live deployment changed."""

    DEPLOYMENT = "deployment"
    PORTAL_ROLLBACK = "rollback in the portal"
    PORTAL_ROLL_FORWARD = "roll-forward in the portal"
    EXTERNAL_ROLLBACK = "rollback outside the portal"
    EXTERNAL_ROLL_FORWARD = "roll-forward outside the portal"

    @property
    def is_rollback(self) -> bool:
        return self in (Cause.PORTAL_ROLLBACK, Cause.EXTERNAL_ROLLBACK)

    @property
    def is_portal_run(self) -> bool:
        return self in (Cause.PORTAL_ROLLBACK, Cause.PORTAL_ROLL_FORWARD)


@dataclass(frozen=True)
class Switch:
    """A change of the live deployment."""

    deployment: HostDeployment
    cause: Cause


@dataclass
class Journal:
    """The deployments and switches at the host, oldest first."""

    has_digests: bool  # without them, nothing distinguishes the artefacts of one commit
    deployments: list[HostDeployment] = field(default_factory=list)
    switches: list[Switch] = field(default_factory=list)
    stray_registrations: list[Registration] = field(default_factory=list)
    attempted_target: HostDeployment | None = None  # of a failed rollback, until the host is repaired
    stuck_target: HostDeployment | None = None  # a switch to it was begun and has not finished

    @property
    def live(self) -> HostDeployment:
        return self.switches[-1].deployment

    def record_switch(self, deployment: HostDeployment, cause: Cause) -> None:
        deployment.is_observed_again = deployment in self.deployments
        if deployment not in self.deployments:
            deployment.parent = self.live if self.switches else None
            self.deployments.append(deployment)
        if cause.is_rollback:
            for replaced in list_lineage(self.live, after=deployment):
                if not self.is_same_artefact(replaced, deployment):  # the target's artefact is serving again
                    replaced.is_rolled_back = True
        elif cause is Cause.EXTERNAL_ROLL_FORWARD:
            for restored in list_lineage(deployment, after=self.live):
                restored.is_rolled_back = False
        self.switches.append(Switch(deployment, cause))

    def is_same_artefact(self, first: HostDeployment, second: HostDeployment) -> bool:
        return first is second if self.has_digests else first.build.commit == second.build.commit

    def is_blocked(self, deployment: HostDeployment) -> bool:
        """Return whether the gate must refuse the deployment's artefact everywhere: it was rolled back to another."""
        return any(other.is_rolled_back for other in self.deployments if self.is_same_artefact(other, deployment))

    def list_targets(self) -> list[HostDeployment]:
        """Return the deployments before the live one that a rollback may return to, newest first."""
        earlier = self.deployments[: self.deployments.index(self.live)]
        return [
            deployment
            for deployment in reversed(earlier)
            if deployment.is_eligible_target
            and not self.is_blocked(deployment)
            and not self.is_same_artefact(deployment, self.live)
        ]

    def find_default_target(self) -> HostDeployment | None:
        return next((target for target in self.list_targets() if target is not self.stuck_target), None)

    def find_automatic_target(self) -> HostDeployment | None:
        return next((target for target in self.list_targets() if target.was_observed), None)


def list_lineage(deployment: HostDeployment, *, after: HostDeployment) -> list[HostDeployment]:
    """Return the deployment and those that it builds on, as far as they are newer than `after`."""
    lineage = []
    while deployment.build.number > after.build.number:
        lineage.append(deployment)
        deployment = deployment.parent
    return lineage
