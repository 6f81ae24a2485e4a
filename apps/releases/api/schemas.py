"""Response schemas for services, environments and deployments."""

from __future__ import annotations

from datetime import datetime
from typing import Any, Self
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from pydantic import Field, JsonValue

from apps.accounts.permissions import FULL_VISIBILITY, Principal, Scope, Visibility, get_internal_visibility, get_scope
from apps.deployments.api import MonitoringSettings, TargetTrialSettings, get_service_url
from apps.deployments.models import Dependency, Deployment, Environment, Service, VerificationState
from apps.releases.still_running import RollbackOrigin, get_rollback_origin
from apps.releases.targets.availability import get_stored_availability
from apps.releases.targets.eligibility import TargetStatus, get_eligibility
from apps.releases.tracking.live_release import get_held_deployment
from apps.releases.tracking.live_status import get_live_status
from apps.releases.tracking.traffic import TrafficSlot
from apps.web import rest_api


class LiveRelease(rest_api.ResponseSchema):
    """The live release and the source that reported it."""

    id: UUID
    reference: str
    version: str
    since: datetime | None
    source: str = Field(
        description="Source of this information: the hosting provider, the public URL, the last rollback or a "
        "registration.",
    )
    seen_at: datetime | None = Field(description="When the source last confirmed the release.")
    is_current: bool = Field(
        description="Whether the release and `pinned` were confirmed within the last 30 seconds, "
        "or a rate-limited provider's poll interval plus 20 seconds.",
    )
    percent: float | None = Field(description="Percentage of traffic, if the release serves only part of it.")
    warnings: list[str] = Field(description="Conflicting reports, or reasons why the live release cannot be confirmed.")
    problem: str = Field(description="A fault that the hosting provider reports, such as a stopped container.")

    @classmethod
    def from_model(cls, live: Deployment, environment: Environment) -> Self:
        status = get_live_status(environment)
        return cls.from_row(
            status,
            id=live.pk,
            reference=live.reference,
            version=live.version,
            since=environment.live_since,
            warnings=list(status.warnings),
        )


class EnvironmentRollout(rest_api.ResponseSchema):
    """A rollout that the hosting provider has not finished."""

    deployment_id: UUID
    waiting_reason: str = Field(description="What the release waits for before it starts, such as a migration job.")
    stuck_reason: str = Field(description="Why the rollout has failed or stalled. Empty while it is in progress.")

    @classmethod
    def from_environment(cls, environment: Environment) -> Self | None:
        if environment.desired_id is None:
            return None
        waiting_reason = environment.waiting_reason if environment.is_waiting_to_start else ""
        return cls.from_row(environment, deployment_id=environment.desired_id, waiting_reason=waiting_reason)


class EnvironmentPin(rest_api.ResponseSchema):
    """The version that the hosting provider keeps live (`pinned`), or that production was rolled back to (`held`)."""

    version: str
    since: datetime


class RolledBackElsewhere(rest_api.ResponseSchema):
    """The rollback, in another environment, of the release that is live here."""

    environment: str | None = Field(description="Where it was rolled back. Null if you cannot see that environment.")
    rolled_back_by: str | None
    rolled_back_at: datetime | None
    rollback_url: str = Field(description="The page that starts a rollback of this environment.")

    @classmethod
    def from_origin(cls, origin: RollbackOrigin, environment: Environment) -> Self:
        return cls(
            environment=origin.environment_name or None,
            rolled_back_by=origin.rolled_back_by or None,
            rolled_back_at=origin.rolled_back_at,
            rollback_url=settings.BASE_URL + reverse("rollbacks:for_environment", args=[environment.pk]),
        )


class EnvironmentResponse(rest_api.ResponseSchema):
    """An environment in which a service runs."""

    id: UUID
    service: str
    name: str
    former_names: list[str] = Field(description="Names before a rename. They are accepted wherever `name` is.")
    archived_at: datetime | None
    kind: str
    public_url: str
    version_endpoint: dict[str, str] = Field(description="The version endpoint: `path`, and either `header` or `json`.")
    monitoring: MonitoringSettings | None = Field(description="Null if you may not see the environment's releases.")
    target_trials: TargetTrialSettings | None = Field(description="Null if you may not see the environment's releases.")
    verification_minutes: int = Field(description="How long each release is observed after its rollout.")
    requires_verification_in: str | None = Field(
        description="Where a release must be verified to pass the gate. Null if nowhere, or if you may not see it."
    )
    requires_rollback_readiness: bool = Field(
        description="Whether the gate blocks a release that could not be rolled back."
    )
    connections: dict[str, str] = Field(description="Connection IDs by role.")
    live: LiveRelease | None
    rollout: EnvironmentRollout | None = Field(description="Set while a rollout is in progress or stuck.")
    pinned: EnvironmentPin | None = Field(
        description="Set while auto-promotion is off at the hosting provider, so new releases do not go live."
    )
    held: EnvironmentPin | None = Field(
        description="Set after a rollback. `GET /gate` tells whether it blocks a release."
    )
    rolled_back_elsewhere: RolledBackElsewhere | None = Field(
        description="Set while the live release is one that was rolled back in another environment."
    )
    rollbacks_frozen: bool
    frozen_connections: list[str] = Field(
        description="Connections that are blocked because they share a provider account with a frozen environment."
    )
    html_url: str

    @classmethod
    def from_model(cls, environment: Any, service: Service, release_visibility: Visibility = FULL_VISIBILITY) -> Self:
        """Serialize an environment that was loaded with `prefetch_service_details`.

        Its releases and connections are omitted if it is outside `release_visibility`.
        """
        show_internal = release_visibility.includes(get_scope(environment))
        live = environment.live if show_internal else None

        # After a rollback, the environment is pinned to one version. The portal's deploy gate may block other
        # versions (the `held` field), and the hosting provider may do so too (the `pinned` field).
        gate_pin = None
        provider_pin = None
        if show_internal and environment.open_pins:
            pin = environment.open_pins[0]  # there is at most one
            if pin.is_enforced_by_provider:
                provider_version = get_held_deployment(environment, pin).version
                provider_pin = EnvironmentPin(version=provider_version, since=pin.since)
            gate_pin = EnvironmentPin(version=pin.deployment.version, since=pin.since)

        # Set if the release that is live here was rolled back in another environment.
        elsewhere = get_rollback_origin(environment, release_visibility) if show_internal else None

        prerequisite_scope = Scope(service.pk, environment.requires_verification_in_id)
        show_prerequisite = show_internal and release_visibility.includes(prerequisite_scope)

        connection_ids = {link["role"]: link["connection"] for link in environment.connected}
        frozen_connection_ids = set(connection_ids.values()) & set(environment.freeze_switch.frozen_connections)
        return cls.from_row(
            environment,
            service=service.slug,
            version_endpoint=environment.version_endpoint if show_internal else {},
            target_trials=TargetTrialSettings.from_model(environment) if show_internal else None,
            monitoring=MonitoringSettings.from_model(environment) if show_internal else None,
            requires_verification_in=environment.prerequisite_name if show_prerequisite else None,
            connections=connection_ids if show_internal else {},
            live=LiveRelease.from_model(live, environment) if live else None,
            rollout=EnvironmentRollout.from_environment(environment) if show_internal else None,
            pinned=provider_pin,
            held=gate_pin,
            rolled_back_elsewhere=RolledBackElsewhere.from_origin(elsewhere, environment) if elsewhere else None,
            rollbacks_frozen=environment.freeze_switch.frozen,
            frozen_connections=sorted(frozen_connection_ids),
            html_url=f"{get_service_url(service)}#{environment.name}",
        )


class CreatedEnvironmentResponse(EnvironmentResponse):
    """A new environment."""

    waits_for: list[rest_api.PendingChangeSummary] = Field(
        default_factory=list,
        exclude_if=lambda changes: not changes,
        description="Changes to its connections' runners that await a second user's approval. Absent if none do.",
    )


class ServiceDependency(rest_api.ResponseSchema):
    """A dependency of a service. `service` is set to its slug if it is a service in the portal."""

    purpose: str
    name: str
    service: str | None
    status_url: str

    @classmethod
    def from_model(cls, dependency: Dependency) -> Self:
        return cls(
            purpose=dependency.purpose,
            name=str(dependency),
            service=dependency.internal_service.slug if dependency.internal_service else None,
            status_url=dependency.status_url,
        )


class ServiceResponse(rest_api.ResponseSchema):
    """A customer-facing service."""

    id: UUID
    slug: str
    former_slugs: list[str] = Field(description="Slugs before a rename. They are accepted wherever `slug` is.")
    name: str
    description: str
    rto_minutes: int
    audience: str
    components: list[str] = Field(description="User-facing component names.")
    dependencies: list[ServiceDependency]
    environments: list[EnvironmentResponse]
    created_at: datetime
    archived_at: datetime | None
    html_url: str

    @classmethod
    def from_model(cls, service: Any, release_visibility: Visibility = FULL_VISIBILITY) -> Self:
        """Serialize a service loaded by `prefetch_service_details`, which sets its `known_*` lists.

        Dependencies are internal, so they are listed only if the viewer may see the service's releases.
        """
        dependencies = service.known_dependencies if release_visibility.includes(get_scope(service)) else []
        return cls.from_row(
            service,
            components=[component.name for component in service.known_components],
            dependencies=[ServiceDependency.from_model(dependency) for dependency in dependencies],
            environments=[
                EnvironmentResponse.from_model(environment, service, release_visibility)
                for environment in service.known_environments
            ],
            html_url=get_service_url(service),
        )


class DeploymentTargetStatus(rest_api.ResponseSchema):
    """Whether a deployment can be the default rollback target once a later one is live. Availability is in `usable`."""

    state: TargetStatus
    eligible: bool = Field(description="True for `verified`, `marked_good` and `unverified`.")
    reason: str


class DeploymentVerification(rest_api.ResponseSchema):
    """The automatic verdict on a deployment. A person's or a pipeline's verdict is in `good`."""

    state: VerificationState
    reason: str = Field(description="The figures and the sample size behind the state. The wording may change.")
    coverage: str = Field(
        description="What a pass rests on, such as `1 page and 4 assets; no API and no sign-in`. Empty if unknown."
    )
    is_single_page: bool = Field(description="True if a pass rests on one page, without live traffic or a smoke test.")


class DeploymentMigration(rest_api.ResponseSchema):
    """A database migration that a deployment ships."""

    id: str
    kind: str = Field(description="`additive` or `destructive`.")
    reversible: bool
    down: str | None = Field(None, exclude_if=lambda down: down is None, description="How to reverse it.")


class DeploymentVariable(rest_api.ResponseSchema):
    """A build-time environment variable. Its value is never stored."""

    name: str
    fingerprint: str
    changed_at: str = Field(description="An ISO 8601 timestamp, or empty if the provider does not report it.")


class DeploymentResponse(rest_api.ResponseSchema):
    """A deployment. `usable` indicates whether the hosting provider could still serve it at `checked_at`.

    If it has `images`, `usable` is false while one is missing from its registry, and null unless all were found.
    """

    id: UUID
    service: str
    environment: str
    reference: str
    aliases: list[str] = Field(description="Other names that resolve to it, such as a registered reference.")
    confirmed: bool | None = Field(
        description="Whether the hosting provider has listed it. Null if there is no provider, or it could not tell."
    )
    version: str
    commit: str
    image_digest: str
    release: UUID | None = Field(description="ID of its release, which deployments of the same code share.")
    author: str
    summary: str
    deployed_at: datetime
    good: bool | None
    verification: DeploymentVerification
    target_status: DeploymentTargetStatus
    preview_reviewed: bool | None
    flags: list[str]
    migrations: list[DeploymentMigration]
    migrations_reported: bool = Field(description="If false, the empty `migrations` list means unknown, not none.")
    env_changes: list[str | dict[str, JsonValue]] = Field(
        description="Changed environment variables, as names or as objects with a `name`."
    )
    configuration_change: bool = Field(description="Whether it changed only the configuration of the live build.")
    changed_variables: list[str] = Field(description="The names in `env_changes`.")
    variables: list[DeploymentVariable] | None = Field(description="Null if the provider did not report them.")
    losses: list[str]
    playbook: str | None
    live: bool
    blocked_reason: str = Field(description="If it has never been live: the hold that prevents it, and how to lift it.")
    images: list[str] = Field(description="The container images that it pulls, if the hosting provider reports them.")
    usable: bool | None
    usable_reason: str
    checked_at: datetime | None
    html_url: str

    @classmethod
    def from_model(cls, deployment: Deployment, viewer: Principal) -> Self:
        """Serialize a deployment.

        To avoid a query per row in a list, preload the service and environment and apply `annotate_eligibility`.
        """
        # Eligibility is whether it qualifies as a rollback target; availability is whether it can still be deployed.
        eligibility = get_eligibility(deployment)
        availability = get_stored_availability(deployment)
        # "seen" lists the environment variables that the hosting provider reported, without their values.
        reported_variables = deployment.variables.get("seen") if deployment.variables else None
        verification = DeploymentVerification.model_validate(deployment.verification)
        blocked_reason = "" if deployment.served_at else deployment.environment.hold_reason
        if blocked_reason:  # every version of `verify` prints the verification's reason
            verification.reason = f"{verification.reason} {blocked_reason}"
        return cls.from_row(
            deployment,
            service=deployment.service.slug,
            environment=deployment.environment.name,
            release=deployment.release_id,
            good=deployment.good,  # True is known good, False is known bad, None is unmarked
            verification=verification,
            target_status=DeploymentTargetStatus(
                state=eligibility.status,
                eligible=eligibility.is_eligible,
                reason=eligibility.describe(get_internal_visibility(viewer)),
            ),
            migrations_reported=deployment.has_migration_report,
            configuration_change=deployment.is_configuration_change,
            variables=reported_variables,
            playbook=deployment.playbook or None,
            live=deployment.environment.live_id == deployment.pk,
            blocked_reason=blocked_reason,
            images=[image["name"] for image in deployment.images],
            usable=availability.usable,
            usable_reason=availability.reason,
            checked_at=availability.checked_at,
            html_url=f"{get_service_url(deployment.service)}#{deployment.environment.name}",
        )


class TrafficShare(rest_api.ResponseSchema):
    """The blue or the green deployment, with its share of the traffic."""

    colour: str
    deployment: UUID
    version: str
    percent: int | float | None = Field(description="Null if traffic is split by public URL.")
    addresses: list[str] = Field(description="The public URLs that it serves.")

    @classmethod
    def from_slot(cls, slot: TrafficSlot) -> Self:
        return cls(
            colour=slot.name,
            deployment=slot.deployment.pk,
            version=slot.deployment.version,
            percent=slot.percent,
            addresses=list(slot.addresses),
        )


class TrafficResponse(rest_api.ResponseSchema):
    """An environment's blue/green traffic split."""

    items: list[TrafficShare]
