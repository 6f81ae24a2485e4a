"""REST API for services, environments, deployments and freezes."""

from __future__ import annotations

from typing import Annotated, Any, Literal, TypeVar

from ninja import Query, Router, Status
from pydantic import ConfigDict, Field

from apps.accounts.permissions import filter_by_visibility, get_visibility
from apps.approvals.rules import ENVIRONMENT_KINDS
from apps.deployments import permissions
from apps.deployments import services as deployment_services
from apps.deployments.api import (
    MonitoringSettingsChange,
    TargetTrialSettingsChange,
    freeze_router,
    reservation_router,
)
from apps.deployments.models import (
    DEFAULT_VERIFICATION_MINUTES,
    MAX_VERIFICATION_MINUTES,
    Deployment,
    Environment,
    Service,
)
from apps.deployments.services import (
    list_assigned_runners,
    resolve_deployment_id,
    resolve_environment,
    resolve_scope,
    resolve_service,
)
from apps.deployments.validation import MAX_LOSSES
from apps.providers.models import Connection
from apps.releases.api.archiving import router as archive_router
from apps.releases.api.lookup import prefetch_service_details
from apps.releases.api.redeployments import router as redeployment_router
from apps.releases.api.releases import router as release_router
from apps.releases.api.schemas import (
    CreatedEnvironmentResponse,
    DeploymentResponse,
    EnvironmentResponse,
    ServiceResponse,
    TrafficResponse,
    TrafficShare,
)
from apps.releases.api.services import router as service_router
from apps.releases.importing.deployment_import import DEPLOYMENT_IMPORT
from apps.releases.marking import mark_good, mark_unfit
from apps.releases.targets.eligibility import annotate_eligibility
from apps.releases.tracking.registration import poll_and_register
from apps.releases.views.service_page import get_traffic_split
from apps.web import rest_api
from apps.web.bulk_import import OPENAPI_REQUEST_BODY, DatedImportOptions, ImportResponse, handle_import
from apps.web.edits import with_infrastructure_lock
from apps.web.requests import Request

EnvironmentResponseT = TypeVar("EnvironmentResponseT", bound=EnvironmentResponse)
EnvironmentKind = Annotated[str, rest_api.OneOf(ENVIRONMENT_KINDS, any_case=True)]
VerificationMinutes = Annotated[
    int, Field(strict=True, ge=1, le=MAX_VERIFICATION_MINUTES, description="How long each release is observed.")
]

READINESS_DESCRIPTION = "Whether the deploy gate blocks a release that could not be rolled back, instead of warning."
REQUIREMENT_DESCRIPTION = "The environment of this service in which a release must be verified to pass the gate."
router = Router(tags=["deployments"])
router.add_router("", service_router)
router.add_router("", archive_router)
router.add_router("", freeze_router)
router.add_router("", reservation_router)
router.add_router("", redeployment_router)
router.add_router("", release_router)


class NewService(rest_api.Body):
    """A new customer-facing service."""

    slug: str
    name: str
    description: str = ""
    rto_minutes: rest_api.Minutes = Field(60, description="Recovery time objective (RTO) in minutes.")
    audience: str = Field("", description="Users affected by an outage.")


class VersionEndpoint(rest_api.Body):
    """The version endpoint: a path on the public URL, and either a header or a JSON path such as "a.b"."""

    model_config = ConfigDict(extra="forbid", str_strip_whitespace=True, populate_by_name=True)

    path: str
    header: str | None = None
    member: str | None = Field(None, alias="json")


class NewEnvironment(rest_api.Body):
    """A new environment. `connections` maps roles to connection ids."""

    name: str
    kind: EnvironmentKind = ENVIRONMENT_KINDS[0]
    public_url: str = ""
    version_endpoint: VersionEndpoint | None = None
    connections: dict[str, str] = Field(default_factory=dict)
    verification_minutes: VerificationMinutes = DEFAULT_VERIFICATION_MINUTES
    requires_verification_in: str | None = Field(None, description=REQUIREMENT_DESCRIPTION)
    requires_rollback_readiness: bool = Field(False, description=READINESS_DESCRIPTION)
    monitoring: MonitoringSettingsChange | None = None
    target_trials: TargetTrialSettingsChange | None = None


class EnvironmentChange(rest_api.Body):
    """A partial update; omitted fields are unchanged. Mapping a role to null removes its connection."""

    name: str | None = Field(None, description="A new name. Former names keep resolving.")
    kind: EnvironmentKind | None = Field(
        None, description="Changing a production environment to another kind requires a second user's approval."
    )
    public_url: str | None = None
    version_endpoint: VersionEndpoint | None = None
    connections: dict[str, str | None] = Field(default_factory=dict)
    verification_minutes: VerificationMinutes | None = None
    requires_verification_in: str | None = Field(None, description=f"{REQUIREMENT_DESCRIPTION} Null removes the rule.")
    requires_rollback_readiness: bool | None = Field(None, description=READINESS_DESCRIPTION)
    monitoring: MonitoringSettingsChange | None = None
    target_trials: TargetTrialSettingsChange | None = None


class DeploymentStatusChange(rest_api.Body):
    """Marks a deployment as known good or known bad, with a reason."""

    good: bool
    reason: str


class NewMigration(rest_api.Body):
    """A database migration shipped with the release."""

    id: str
    kind: Literal["additive", "destructive"]
    reversible: bool
    down: str | None = None


class NewDeployment(rest_api.Body):
    """A release to register."""

    service: str
    environment: str
    reference: str = Field("", description="Its ID at the hosting provider, if known.")
    version: str
    commit: str = ""
    image_digest: str = Field("", max_length=500, description="Digest of the container image, such as `sha256:…`.")
    deployed_at: rest_api.Timestamp | None = None
    good: bool | None = None
    preview_reviewed: bool | None = None
    author: str = ""
    summary: str = ""
    flags: list[str] = Field(default_factory=list)
    migrations: list[NewMigration] | None = Field(
        None, description="The migrations that the release adds. Send `[]` if it has none; omit it if they are unknown."
    )
    env_changes: list[str | dict[str, object]] = Field(default_factory=list)
    losses: list[str] = Field(default_factory=list, max_length=MAX_LOSSES)
    playbook: str | None = None


class ServiceListing(rest_api.Listing):
    """Filters for the service list."""

    include_archived: bool = Field(False, description="Also list archived services and environments.")


class DeploymentListing(rest_api.Listing):
    """Filters for the deployment list."""

    service: str | None = None
    environment: str | None = None


@router.get("/services", response=rest_api.Page[ServiceResponse], summary="List services and their environments")
def list_services(request: Request, listing: Query[ServiceListing]) -> rest_api.Page[ServiceResponse]:
    """Sorted by slug."""
    services = prefetch_service_details(
        Service.objects.visible_to(request.actor),
        get_visibility(request.actor),
        include_archived=listing.include_archived,
    )
    release_visibility = permissions.get_release_visibility(request.actor)
    return rest_api.paginate(
        request, services, order="slug", render=lambda service: ServiceResponse.from_model(service, release_visibility)
    )


@router.post("/services", response={201: ServiceResponse}, summary="Create a service")
@rest_api.idempotent
def create_service(request: Request, body: NewService) -> Status[ServiceResponse]:
    """Requires the `admin` scope and permission to manage services."""
    rest_api.require_scope(request, rest_api.ADMIN)
    actor = rest_api.get_actor(request)
    service = deployment_services.create_service(request.organisation, by=actor, **body.model_dump())
    return Status(201, ServiceResponse.from_model(_reload_service(service)))


@router.post(
    "/services/{slug}/environments", response={201: CreatedEnvironmentResponse}, summary="Create an environment"
)
@rest_api.idempotent
def create_environment(request: Request, slug: str, body: NewEnvironment) -> Status[CreatedEnvironmentResponse]:
    """Requires the `admin` scope. Active freezes of a wider scope apply to the new environment immediately."""
    rest_api.require_scope(request, rest_api.ADMIN)
    service = rest_api.get_or_404(Service, request, slug__or_former=slug)
    environment = deployment_services.create_environment(
        service,
        by=rest_api.get_actor(request),
        name=body.name,
        kind=body.kind,
        public_url=body.public_url,
        verification_minutes=body.verification_minutes,
        requires_verification_in=_resolve_source(request, service, body.requires_verification_in),
        requires_rollback_readiness=body.requires_rollback_readiness,
        target_trials=body.target_trials.to_change() if body.target_trials else None,
        version_endpoint=_dump_version_endpoint(body.version_endpoint),
        monitoring=body.monitoring.to_change() if body.monitoring else None,
        connections={
            role: _resolve_connection(request, role, connection_id) for role, connection_id in body.connections.items()
        },
    )
    response = _reload_environment(environment, CreatedEnvironmentResponse)
    # Report the changes to the environment, or to its connections' runners, that still need a second approver.
    response.waits_for = rest_api.PendingChangeSummary.list_for(environment, *list_assigned_runners(environment))
    return Status(201, response)


@router.patch("/services/{slug}/environments/{name}", response=EnvironmentResponse, summary="Update an environment")
@with_infrastructure_lock
def change_environment(request: Request, slug: str, name: str, body: EnvironmentChange) -> EnvironmentResponse:
    """Requires the `admin` scope. Plans that are already approved keep their original connections.

    A change to `monitoring`, `public_url` or `version_endpoint` suspends the environment's pre-approved rollbacks until
    they are approved again. Moving `public_url` to another origin removes the secret headers.
    """
    rest_api.require_scope(request, rest_api.ADMIN)
    environment = rest_api.get_or_404(Environment, request, service__slug__or_former=slug, name__or_former=name)
    prerequisite = _resolve_source(request, environment.service, body.requires_verification_in)
    # Null removes the environment in which releases must be verified first; omitting the field keeps it.
    changes_prerequisite = "requires_verification_in" in body.model_fields_set
    environment = deployment_services.change_environment(
        environment,
        by=rest_api.get_actor(request),
        name=body.name,
        kind=body.kind,
        public_url=body.public_url,
        verification_minutes=body.verification_minutes,
        requires_verification_in=prerequisite if changes_prerequisite else "unchanged",
        requires_rollback_readiness=body.requires_rollback_readiness,
        target_trials=body.target_trials.to_change() if body.target_trials else None,
        version_endpoint=_dump_version_endpoint(body.version_endpoint),
        monitoring=body.monitoring.to_change() if body.monitoring else None,
        connections={
            role: _resolve_connection(request, role, connection_id) if connection_id else None
            for role, connection_id in body.connections.items()
        },
    )
    return _reload_environment(environment, EnvironmentResponse)


@router.get(
    "/services/{slug}/environments/{name}/traffic", response=TrafficResponse, summary="Get the blue/green traffic split"
)
def get_traffic(request: Request, slug: str, name: str) -> TrafficResponse:
    """`blue` is the older of two deployments and `green` the newer. Empty if only one serves traffic."""
    environments = Environment.objects.select_related("live")
    environment = rest_api.get_or_404(environments, request, service__slug__or_former=slug, name__or_former=name)
    permissions.may_see_releases(request.actor, environment).raise_if_denied()
    return TrafficResponse(items=[TrafficShare.from_slot(slot) for slot in get_traffic_split(environment)])


@router.get("/deployments", response=rest_api.Page[DeploymentResponse], summary="List deployments")
def list_deployments(request: Request, listing: Query[DeploymentListing]) -> rest_api.Page[DeploymentResponse]:
    """Newest first. Requires internal visibility or permission to register deployments."""
    permissions.may_see_releases(request.actor).raise_if_denied()
    deployments = Deployment.objects.filter(organisation=request.organisation)
    deployments = filter_by_visibility(deployments, permissions.get_release_visibility(request.actor))
    service, environment = resolve_scope(request, listing.service, listing.environment)
    if service:
        deployments = deployments.filter(service=service)
    if environment:
        deployments = deployments.filter(environment=environment)
    rows = annotate_eligibility(deployments.select_related("service", "environment"))
    return rest_api.paginate(
        request, rows, order="-deployed_at", render=lambda row: DeploymentResponse.from_model(row, request.actor)
    )


@router.post("/deployments", response={201: DeploymentResponse}, summary="Register a deployment")
@rest_api.idempotent
def create_deployment(request: Request, body: NewDeployment) -> Status[DeploymentResponse]:
    """Adds a release's version and changes to its deployment at the hosting provider.

    Registering it again fills in the fields that were omitted before. Deploying the live release again starts another
    verification. A retry that has the same `reference` and adds nothing returns 409.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    environment = resolve_environment(request, resolve_service(request, body.service), body.environment)
    fields = body.model_dump(exclude={"service", "environment", "playbook"})
    deployment = poll_and_register(environment, by=rest_api.get_actor(request), playbook=body.playbook or "", **fields)
    return Status(201, DeploymentResponse.from_model(deployment, request.actor))


class DeploymentImportOptions(DatedImportOptions):
    """Options that apply to the whole import."""

    service: str | None = Field(None, description="Default service for rows that do not specify one")
    environment: str | None = None


@router.post(
    "/deployments/import",
    response=ImportResponse,
    openapi_extra=OPENAPI_REQUEST_BODY,
    summary="Import deployments",
)
def import_deployments(request: Request, query: Query[DeploymentImportOptions]) -> ImportResponse:
    """Requires the columns version and deployed_at, and reads every other column of the deployment export."""
    environment = resolve_scope(request, query.service, query.environment).environment
    return handle_import(
        request, DEPLOYMENT_IMPORT, query, scope=rest_api.WRITE, environment=environment.pk if environment else None
    )


@router.get("/deployments/{id}", response=DeploymentResponse, summary="Get a deployment")
def get_deployment(request: Request, id: str) -> DeploymentResponse:
    """Includes what the deployment changed and whether the hosting provider can still serve it."""
    deployments = Deployment.objects.select_related("service", "environment")
    deployment = rest_api.get_or_404(deployments, request, pk=resolve_deployment_id(id))
    permissions.may_see_releases(request.actor, deployment).raise_if_denied()
    return DeploymentResponse.from_model(deployment, request.actor)


@router.post(
    "/deployments/{id}/status",
    response={201: DeploymentResponse},
    summary="Mark a deployment as known good or known bad",
)
@rest_api.idempotent
def set_deployment_status(request: Request, id: str, body: DeploymentStatusChange) -> Status[DeploymentResponse]:
    """Known bad applies to its release in every environment. Known good clears the verdicts on the release."""
    rest_api.require_scope(request, rest_api.WRITE)
    deployment = rest_api.get_or_404(Deployment, request, pk=resolve_deployment_id(id))
    mark_deployment = mark_good if body.good else mark_unfit
    mark_deployment(deployment, by=rest_api.require_person(request), reason=body.reason)
    return Status(201, get_deployment(request, id))


def _reload_service(service: Service) -> Any:
    return prefetch_service_details(Service.objects.filter(pk=service.pk)).get()


def _reload_environment(environment: Environment, schema: type[EnvironmentResponseT]) -> EnvironmentResponseT:
    service = _reload_service(environment.service)
    reloaded = next(candidate for candidate in service.known_environments if candidate == environment)
    return schema.from_model(reloaded, service)


def _dump_version_endpoint(body: VersionEndpoint | None) -> dict[str, str] | None:
    return body.model_dump(by_alias=True, exclude_none=True) if body else None


def _resolve_source(request: Request, service: Service, name: str | None) -> Environment | None:
    return resolve_environment(request, service, name, field="requires_verification_in") if name else None


def _resolve_connection(request: Request, role: str, connection_id: str) -> Connection:
    connections = Connection.objects.active_in(request.organisation)
    return rest_api.resolve_reference(connections, request, f"connections.{role}", pk=connection_id)
