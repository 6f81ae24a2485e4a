"""Hosting capability: list deployments, and report the live release and whether production is pinned."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Protocol, runtime_checkable

from rollback_portal.sdk.capabilities.images import ContainerImage
from rollback_portal.sdk.capabilities.variables import Variable
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.runners import RestartableService, RestorePointReport
from rollback_portal.sdk.timestamps import parse_timestamp

RESUME_GITOPS_ACTION = "resume_gitops"  # see `ProductionPin.suspends_gitops`


@dataclass(frozen=True)
class HostedDeployment:
    """A deployment as the hosting provider lists it.

    - `served_production`: whether it has had production traffic; None if the provider does not track that.
    - `never_healthy`: it was seen running, but only with problems. It cannot be imported as known good.
    - `is_candidate`: whether the provider offers it as a rollback target; None if unknown.
    - `expires_at`: when the provider deletes it.
    - `version`: the human-readable name, if the provider has one.
    - `aliases`: other references to the same deployment.
    - `immutable_id`: an ID that the provider never gives to other content, at most 200 characters. Required if
      references can be reused, as revision numbers can.
    - `image_digest`: the digest of the container image that it runs, such as `sha256:…`; empty if unknown.
    - `other_digests`: further digests that identify the same image, such as one platform's beside its index's.
    - `unavailable_reason`: a sentence on why it is not `ready`, if the provider knows.
    - `history_started_at`: if references can be reused, when the provider last started assigning them anew.
    - `needs_download`: planning a rollback to it downloads it to the server, so scheduled checks do not plan one.
    - `images`: every image that a rollback to it pulls, including sidecars, with the main one first. The portal checks
      them in their registries. Leave it empty if the provider keeps the images itself.
    - `configuration`: an opaque ID of its configuration, at most 200 characters; empty if unknown. Deployments with the
      same configuration have the same ID. It must not be an unkeyed hash of values.
    - `variables`: its environment variables with keyed fingerprints, or None if unknown. Without `configuration`, they
      decide whether the configuration has changed.
    - `immutable_url`: an absolute URL that always serves this deployment, even when it is not live. Never an alias that
      can move. See `Provider.has_deployment_urls`.
    """

    reference: str
    created_at: datetime | None
    ready: bool
    served_production: bool | None
    url: str = ""
    commit: str = ""
    branch: str = ""
    message: str = ""
    author: str = ""
    page: str = ""
    is_candidate: bool | None = None
    expires_at: datetime | None = None
    version: str = ""
    aliases: tuple[str, ...] = ()
    immutable_id: str = ""
    image_digest: str = ""
    history_started_at: datetime | None = None
    never_healthy: bool = False
    needs_download: bool = False
    images: tuple[ContainerImage, ...] = ()
    configuration: str = ""
    variables: tuple[Variable, ...] | None = None
    immutable_url: str = ""
    other_digests: tuple[str, ...] = ()
    unavailable_reason: str = ""

    def __post_init__(self) -> None:
        """Drop implausible times, which a plugin may not have checked."""
        for name in ("created_at", "expires_at", "history_started_at"):
            timestamp = parse_timestamp(getattr(self, name), default_zone=UTC)
            object.__setattr__(self, name, timestamp)  # the dataclass is frozen

    @property
    def references(self) -> tuple[str, ...]:
        """All references to this deployment, the canonical one first."""
        return (self.reference, *self.aliases)

    @property
    def digests(self) -> tuple[str, ...]:
        """All digests of its image, `image_digest` first."""
        return (self.image_digest, *self.other_digests) if self.image_digest else ()


@dataclass(frozen=True)
class HostedDeployments:
    """Built production deployments, newest first. `is_complete` means the provider has no older ones."""

    deployments: tuple[HostedDeployment, ...]
    is_complete: bool


@dataclass(frozen=True)
class ProcessStatus:
    """A long-running process of a release, such as a container or a dyno.

    - `name`: short, safe to show, and the same after a restart.
    - `restarts`: the host's running total for this process, or 0 if it has no counter.
    - `is_crashing`: the host reports a crash loop, or the process has crashed and is not running now.
    """

    name: str
    restarts: int = 0
    is_crashing: bool = False

    @property
    def is_stable(self) -> bool:
        """Whether it has never restarted and is not crashing."""
        return not self.restarts and not self.is_crashing


@dataclass(frozen=True)
class DependencyStatus:
    """A data store that the host runs beside the release.

    `problem` completes "<name> …", as in "is unhealthy". It is empty if the host sees nothing wrong.
    """

    name: str
    problem: str = ""


@dataclass(frozen=True)
class LiveRelease:
    """The deployment that production serves. `reference` is empty if it is unknown or the domains differ.

    `addresses` maps each production domain to its deployment, and `source` describes how the release was determined.
    `shares` is the traffic split, in percent, during a gradual rollout. `by_hand` is True if releases are promoted
    manually, and None while a rollback or pause hides the normal setting.

    `moving_to` is the deployment that the host is configured to serve, while its rollout is incomplete.
    `stuck_reason` explains why that rollout has failed or stalled; it is empty for a healthy one.
    `waiting_reason` is set if `reference` has replaced the previous release but has not started, such as "Job migrate
    is running." That is a rollout too. Leave it empty for a release that has started and fails.
    With `is_down`, `reference` is empty because nothing serves: the host has stopped whatever ran before, and no
    instance of `moving_to` has started. That does not make `moving_to` live, unless it already was.

    `problem` says why the live release cannot be relied on, such as a stopped container. Empty does not mean healthy.
    With `is_unconfirmed`, the problem is that a switch to `reference` did not finish, so the release that it was to
    replace may still be serving. Two problems are no fault: with `is_starting`, the release runs but its first health
    check is not due yet, and with `is_switching`, the host is replacing it. `is_switching` is None if that is unknown,
    and False if no switch is running, even to `moving_to`.

    `processes` are those of `served_reference`, including workers, or None if the host does not report them.
    Stable ones may be left out. One that keeps restarting or crashing fails the release's verification.
    `dependencies` includes those without a problem, and is None if the host does not report them.
    `has_workers` is whether the application has long-running processes that receive no requests, or None if unknown.
    `health_path` is the path that the host's own HTTP health check requests, or "" if none is known.
    `restore_points` is None unless a runner keeps them for the project.
    `restartable_services` is None unless a runner may start and restart the project's containers.
    `request_limit` replaces the `requests` of the provider's `rate_limit`, if the host reports the account's own.

    A provider that can reuse references also sets `deployments` to all the deployments that it retains, from the same
    read, so that each reference in this report has a known identity.
    """

    reference: str
    source: str
    addresses: Mapping[str, str] = field(default_factory=dict)
    moving_to: str = ""
    shares: Mapping[str, float] = field(default_factory=dict)
    by_hand: bool | None = None
    stuck_reason: str = ""
    deployments: tuple[HostedDeployment, ...] = ()
    problem: str = ""
    is_unconfirmed: bool = False
    processes: tuple[ProcessStatus, ...] | None = None
    dependencies: tuple[DependencyStatus, ...] | None = None
    waiting_reason: str = ""
    is_down: bool = False
    has_workers: bool | None = None
    is_starting: bool = False
    is_switching: bool | None = None
    restore_points: RestorePointReport | None = None
    restartable_services: tuple[RestartableService, ...] | None = None
    health_path: str = ""
    request_limit: int | None = None

    @property
    def served_reference(self) -> str:
        """The incoming release if it has some traffic, or else `reference`."""
        others = [other for other, percent in self.shares.items() if percent > 0 and other != self.reference]
        # With several, it is unclear which one is being rolled out.
        return others[0] if self.reference and len(others) == 1 else self.reference


@dataclass(frozen=True)
class ProductionPin:
    """Production was rolled back and ignores new releases until one is promoted.

    With `suspends_gitops`, the provider's `resume_gitops` action lifts the pin as well.

    With `is_hold`, a deployment silently keeps the pinned release and leaves nothing to promote. `reason` must then say
    how to lift the pin, and `blocked_release` names what the team has deployed in vain, if that is known.
    """

    reference: str
    since: datetime | None
    reason: str = ""
    suspends_gitops: bool = False
    is_hold: bool = False
    blocked_release: str = ""

    def __post_init__(self) -> None:
        """Drop an implausible time, which a plugin may not have checked."""
        object.__setattr__(self, "since", parse_timestamp(self.since, default_zone=UTC))


@runtime_checkable
class SupportsHosting(Protocol):
    """Optional capability, detected with `isinstance`. All methods are read-only and raise ProviderError."""

    def deployments(self, access: ConnectionConfig) -> HostedDeployments:
        """Return the latest built production deployments."""

    def live(self, access: ConnectionConfig) -> LiveRelease:
        """Return the release that production currently serves."""

    def pinned(self, access: ConnectionConfig) -> ProductionPin | None:
        """Return the production pin, or None if production is not pinned."""


@runtime_checkable
class SupportsLiveAndPinned(Protocol):
    """Optional addition to `SupportsHosting` if one response holds both the live release and the pin."""

    def live_and_pinned(self, access: ConnectionConfig) -> tuple[LiveRelease, ProductionPin | None]:
        """Return the results of `live` and `pinned` with fewer requests. Raises ProviderError."""
