"""What one read of a host reveals, and the state that an action aims for."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from typing import Any, Generic, TypeVar

from rollback_portal.sdk.capabilities.hosting import HostedDeployment, ProcessStatus

ResourceT = TypeVar("ResourceT")
ResourceT_co = TypeVar("ResourceT_co", covariant=True)

RESTORE_POINT_KEY = "restore_point"  # in an observation's readings and an undo call's parameters


@dataclass(frozen=True)
class HostState(Generic[ResourceT_co]):
    """A host's releases, and which of them it serves and is configured to serve.

    - `releases`: newest first. If a rollback creates a copy of a release, the copy's ID is an alias of the original.
      The other fields use canonical references.
    - `serving`: each release's observed share of the traffic, in percent. Empty if nothing is known to serve.
      A release serves while it receives requests, whatever is running or configured.
    - `desired`: the release that is configured to get all traffic, or "" if there is none, as with a traffic split.
    - `resource`: whatever else the adapter needs to make a change, such as an ETag. It is never stored or shown.
    - `failures`: the reason, for each release whose latest rollout failed or was undone by the host.
    - `problem`: why what serves is unhealthy, if the host says so.
    - `is_held`: new releases do not go live.
    - `is_complete`: the host has no older releases than these.
    - `team_settings`: settings that a switch overwrites and an undo restores. Stored in the plan, so no secrets.
    - `processes`: those of the `live` release, if the host lists them. See `LiveRelease`.
    - `has_workers`, `health_path` and `request_limit`: see `LiveRelease`.
    """

    releases: tuple[HostedDeployment, ...]
    serving: Mapping[str, float]
    desired: str
    resource: ResourceT_co = field(repr=False)
    is_rolling_out: bool = False
    failures: Mapping[str, str] = field(default_factory=dict)
    problem: str = ""
    is_held: bool = False
    is_complete: bool = False
    team_settings: Mapping[str, str] = field(default_factory=dict)
    processes: tuple[ProcessStatus, ...] | None = None
    has_workers: bool | None = None
    health_path: str = ""
    request_limit: int | None = None

    @property
    def shares(self) -> dict[str, float]:
        """The releases that get any traffic, with their percentages."""
        return {reference: percent for reference, percent in self.serving.items() if percent > 0}

    @property
    def live(self) -> str:
        """The release that serves all traffic, or ""."""
        return next(iter(self.shares)) if len(self.shares) == 1 else ""

    @property
    def is_steady(self) -> bool:
        """Whether the desired release serves all traffic and is healthy, with no rollout in progress."""
        is_desired_live = bool(self.live) and self.live == self.desired
        return is_desired_live and not self.is_rolling_out and not self.problem

    def resolve(self, reference: str) -> str:
        """Return the canonical reference for a reference or alias. An unknown one is returned unchanged."""
        release = self.find(reference)
        return release.reference if release else reference

    def find(self, reference: str) -> HostedDeployment | None:
        """Return the release with this reference or alias."""
        return next((release for release in self.releases if reference in release.references), None)

    def get_label(self, reference: str) -> str:
        """Return a release's version, or its reference if it has none."""
        release = self.find(reference)
        if release and release.version:
            return release.version
        return reference

    def describe(self) -> str:
        """Summarise the state in a few sentences."""
        sentences = []
        if self.live:
            sentences.append(f"{self.get_label(self.live)} serves all traffic.")
        elif self.shares:
            shares = [f"{self.get_label(reference)} ({percent:.0f}%)" for reference, percent in self.shares.items()]
            sentences.append(f"Traffic is split: {', '.join(shares)}.")
        else:
            sentences.append("No release is known to serve traffic.")

        if failure := self.failures.get(self.desired):
            sentences.append(f"The rollout of {self.get_label(self.desired)} failed. {failure}")
        elif self.is_rolling_out:
            subject = self.get_label(self.desired) or "A change"
            sentences.append(f"{subject} is being rolled out.")
        if self.problem:
            sentences.append(self.problem)
        if self.is_held:
            sentences.append("Auto-promotion is off.")
        return " ".join(sentences)


@dataclass(frozen=True)
class RestorePoint:
    """What an undo restores besides the release. Plans store these field names. `split` is in percent by release."""

    is_held: bool = False
    team_settings: Mapping[str, str] = field(default_factory=dict)
    split: Mapping[str, float] = field(default_factory=dict)

    @classmethod
    def load(cls, values: Mapping[str, Any]) -> RestorePoint:
        """Return the restore point in an observation's readings or a call's parameters, or an empty one."""
        # Not `parse_stored()`: without an unknown key, an undo would restore too little and still report success.
        return cls(**values.get(RESTORE_POINT_KEY, {}))

    def serialize(self) -> dict[str, Any]:
        """Return the entries that `load` reads. There are none for an empty restore point."""
        values = {name: value for name, value in asdict(self).items() if value}
        return {RESTORE_POINT_KEY: values} if values else {}


@dataclass(frozen=True)
class Goal:
    """The state that a call aims for: `release` serves all traffic, and new releases are held or not.

    Only an undo has `team_settings` or a `split` to restore. With a split, `release` has the largest share.
    """

    action: str
    release: HostedDeployment
    hold: bool
    parameters: Mapping[str, Any]
    team_settings: Mapping[str, str] = field(default_factory=dict)
    split: Mapping[str, float] = field(default_factory=dict)

    @property
    def reference(self) -> str:
        """The release's canonical reference."""
        return self.release.reference

    @property
    def label(self) -> str:
        """The release's name in messages."""
        return self.release.version or self.release.reference

    def is_requested(self, state: HostState[object]) -> bool:
        """Return True if the release is already live or rolling out, so that no request needs to be sent for it."""
        if self.split:  # the goal is to restore a traffic split between several releases
            is_configured_to_split = not state.desired  # no single release is set to get all traffic
            return state.shares == self.split and is_configured_to_split and not state.problem
        if state.desired != self.reference or self.reference in state.failures:
            return False
        is_live_and_healthy = state.live == self.reference and not state.problem
        return state.is_rolling_out or is_live_and_healthy

    def is_reached(self, state: HostState[object]) -> bool:
        """Return True if the rollout is complete and healthy, and auto-promotion and the settings match this goal."""
        has_settings = self.team_settings.items() <= state.team_settings.items()
        is_configured = has_settings and state.is_held == self.hold
        return is_configured and self.is_requested(state) and not state.is_rolling_out
