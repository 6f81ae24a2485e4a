"""Services, environments, deployments, the gate and freezes, for programs."""

from __future__ import annotations

from typing import Annotated, Any, Literal

from ninja import Query, Router, Status
from pydantic import ConfigDict, Field

from apps.accounts import rest_api
from apps.accounts.bulk_import import api as lists
from apps.accounts.requests import Request
from apps.accounts.visibility import EVERYTHING, Sight, sight_of, within
from apps.approvals.rules.vocabulary import ENVIRONMENT_KINDS
from apps.deployments import lifecycle, permissions
from apps.deployments.api.as_json import deployment_as_json, environment_as_json, service_as_json, with_environments
from apps.deployments.api.freezes import router as freezes
from apps.deployments.api.occupancy import router as places
from apps.deployments.api.redeployments import router as redeployments
from apps.deployments.api.schemas import (
    DeploymentAnswer,
    Deployments,
    EnvironmentAnswer,
    GateAnswer,
    ServiceAnswer,
    Services,
)
from apps.deployments.api.services import router as descriptions
from apps.deployments.deployment_list import DEPLOYMENTS
from apps.deployments.lookup import environment_named, place_named, service_named
from apps.deployments.models import Deployment, Environment, Service
from apps.deployments.production import host_watch
from apps.deployments.releases import gate
from apps.deployments.views.service_page import traffic_of
from apps.providers.models import Connection

Kind = Annotated[str, rest_api.OneOf(ENVIRONMENT_KINDS, any_case=True)]
router = Router(tags=["deployments"])
router.add_router("", descriptions)
router.add_router("", freezes)
router.add_router("", places)
router.add_router("", redeployments)


class NewService(rest_api.Body):
    """Something customers use."""

    slug: str
    name: str
    description: str = ""
    rto_minutes: rest_api.Minutes = Field(60, description="How soon it has to work again, in minutes.")
    audience: str = Field("", description="Who is affected when it fails.")


class Serving(rest_api.Body):
    """Where the public address tells which version answers: a header, or a place in the JSON ("a.b")."""

    model_config = ConfigDict(extra="forbid", str_strip_whitespace=True, populate_by_name=True)

    path: str
    header: str | None = None
    member: str | None = Field(None, alias="json")


class NewEnvironment(rest_api.Body):
    """Where a service runs. `connections` maps roles to ids of connections."""

    name: str
    kind: Kind = ENVIRONMENT_KINDS[0]
    public_url: str = ""
    serving: Serving | None = None
    connections: dict[str, str] = Field(default_factory=dict)


class EnvironmentChange(rest_api.Body):
    """What to change; what is left out stays. A role that is null loses its connection."""

    kind: Kind | None = Field(
        None, description="One more person has to approve before it is anything else than production."
    )
    public_url: str | None = None
    serving: Serving | None = None
    connections: dict[str, str | None] = Field(default_factory=dict)


class Verdict(rest_api.Body):
    """Whether one may go back to a deployment, and why."""

    good: bool
    reason: str


class Migration(rest_api.Body):
    """One change of a database that came with the release."""

    id: str
    kind: Literal["additive", "destructive"]
    reversible: bool
    down: str | None = None


class NewDeployment(rest_api.Body):
    """One release: `reference` is the provider's own id of it."""

    service: str
    environment: str
    reference: str
    version: str
    commit: str = ""
    deployed_at: rest_api.Moment | None = None
    good: bool | None = None
    preview_reviewed: bool | None = None
    author: str = ""
    summary: str = ""
    flags: list[str] = Field(default_factory=list)
    migrations: list[Migration] = Field(default_factory=list)
    env_changes: list[str | dict[str, Any]] = Field(default_factory=list)
    losses: list[str] = Field(default_factory=list, max_length=50)
    playbook: str | None = None


class DeploymentListing(rest_api.Listing):
    """Filters of the list of deployments."""

    service: str | None = None
    environment: str | None = None


class GateQuestion(rest_api.Body):
    """What a deploy pipeline wants to do."""

    service: str
    environment: str
    version: str = Field(min_length=1, max_length=100)
    commit: str = Field("", max_length=64, description="The commit to deploy. Tells apart releases with one version.")


@router.get("/services", response=Services, summary="List services and their environments")
def list_services(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """By their slug."""
    rows = with_environments(Service.objects.visible_to(request.actor), sight_of(request.actor))
    releases = permissions.releases_seen_by(request.actor)
    return rest_api.page(request, rows, order="slug", render=lambda service: service_as_json(service, releases))


@router.post("/services", response={201: ServiceAnswer}, summary="Add a service")
@rest_api.idempotent
def create_service(request: Request, body: NewService) -> Status:
    """Needs the scope `admin` and a person who may manage services."""
    rest_api.require_scope(request, rest_api.ADMIN)
    by = rest_api.actor_of(request)
    service = lifecycle.create_service(request.organisation, by=by, **body.model_dump())
    return Status(201, service_as_json(_fresh(service)))


@router.post("/services/{slug}/environments", response={201: EnvironmentAnswer}, summary="Add an environment")
@rest_api.idempotent
def create_environment(request: Request, slug: str, body: NewEnvironment) -> Status:
    """Needs the scope `admin`; freezes that are wider than it hold from the start."""
    rest_api.require_scope(request, rest_api.ADMIN)
    service = rest_api.find(Service, request, slug=slug)
    environment = lifecycle.create_environment(
        service,
        by=rest_api.actor_of(request),
        name=body.name,
        kind=body.kind,
        public_url=body.public_url,
        serving=_serving(body.serving),
        connections={role: _connection(request, role, key) for role, key in body.connections.items()},
    )
    return Status(201, _shown(environment))


@router.patch("/services/{slug}/environments/{name}", response=EnvironmentAnswer, summary="Change an environment")
def change_environment(request: Request, slug: str, name: str, body: EnvironmentChange) -> dict[str, Any]:
    """Needs the scope `admin`. Plans that were approved keep the connections they named."""
    rest_api.require_scope(request, rest_api.ADMIN)
    environment = lifecycle.change_environment(
        rest_api.find(Environment, request, service__slug=slug, name=name),
        by=rest_api.actor_of(request),
        kind=body.kind,
        public_url=body.public_url,
        serving=_serving(body.serving),
        connections={role: _connection(request, role, key) if key else None for role, key in body.connections.items()},
    )
    return _shown(environment)


@router.get("/services/{slug}/environments/{name}/traffic", response=dict, summary="Which colour takes which share")
def get_traffic(request: Request, slug: str, name: str) -> dict[str, Any]:
    """`blue` is the older of two deployments, `green` the newer; empty where there is only one."""
    rows = Environment.objects.select_related("live")
    environment = rest_api.find(rows, request, service__slug=slug, name=name)
    permissions.may_see_releases(request.actor, environment).or_refuse()
    return {"items": [one.as_json() for one in traffic_of(environment)]}


@router.get("/deployments", response=Deployments, summary="List deployments")
def list_deployments(request: Request, listing: Query[DeploymentListing]) -> dict[str, Any]:
    """Newest first. Only for those who see the inside, or register deployments."""
    permissions.may_see_releases(request.actor).or_refuse()
    rows = Deployment.objects.filter(organisation=request.organisation)
    rows = within(rows, permissions.releases_seen_by(request.actor))
    service, environment = place_named(request, listing.service, listing.environment)
    rows = rows.filter(service=service) if service else rows
    rows = rows.filter(environment=environment) if environment else rows
    rows = rows.select_related("service", "environment")
    return rest_api.page(request, rows, order="-deployed_at", render=deployment_as_json)


@router.post("/deployments", response={201: DeploymentAnswer}, summary="Register a deployment")
@rest_api.idempotent
def create_deployment(request: Request, body: NewDeployment) -> Status:
    """What was released and what it changed. 409 when the reference is registered already."""
    rest_api.require_scope(request, rest_api.WRITE)
    environment = environment_named(request, service_named(request, body.service), body.environment)
    said = body.model_dump(exclude={"service", "environment", "playbook"})
    deployment = lifecycle.register_deployment(
        environment, by=rest_api.actor_of(request), playbook=body.playbook or "", **said
    )
    deployment.environment = host_watch.look(deployment.environment)
    return Status(201, deployment_as_json(deployment))


class BringingDeployments(lists.BringingDays):
    """What holds for the whole list."""

    service: str | None = Field(None, description="Where rows name no service")
    environment: str | None = None


@router.post(
    "/deployments/list",
    response=dict,
    openapi_extra=lists.ACCEPTED,
    summary="Bring a list of deployments",
)
def bring_deployments(request: Request, asked: Query[BringingDeployments]) -> dict[str, Any]:
    """Columns: version, deployed_at, reference, service, environment, commit, author, summary, good, flags."""
    _, place = place_named(request, asked.service, asked.environment)
    return lists.answer(request, DEPLOYMENTS, asked, scope=rest_api.WRITE, environment=place.pk if place else None)


@router.get("/deployments/{id}", response=DeploymentAnswer, summary="One deployment")
def get_deployment(request: Request, id: str) -> dict[str, Any]:
    """What it changed, and whether the host can still serve it."""
    rows = Deployment.objects.select_related("service", "environment")
    deployment = rest_api.find(rows, request, pk=id)
    permissions.may_see_releases(request.actor, deployment).or_refuse()
    return deployment_as_json(deployment)


@router.post("/deployments/{id}/verdict", response={201: DeploymentAnswer}, summary="Mark as good or unfit")
@rest_api.idempotent
def create_verdict(request: Request, id: str, body: Verdict) -> Status:
    """Says whether one may go back to it, with the reason."""
    rest_api.require_scope(request, rest_api.WRITE)
    deployment = rest_api.find(Deployment, request, pk=id)
    judge = lifecycle.mark_good if body.good else lifecycle.mark_unfit
    judge(deployment, by=rest_api.person_of(request), reason=body.reason)
    return Status(201, get_deployment(request, id))


@router.get("/gate", response=GateAnswer, by_alias=True, summary="May this version go out?")
def ask_gate(request: Request, asked: Query[GateQuestion]) -> dict[str, Any]:
    """For deploy pipelines: `pass`, and every reason why not."""
    service = service_named(request, asked.service)
    environment = environment_named(request, service, asked.environment)
    permissions.may_see_releases(request.actor, environment).or_refuse()
    verdict = gate.gate(service, environment, asked.version, asked.commit)
    return {"pass": verdict.passes, "reasons": list(verdict.reasons)}


def _fresh(service: Service, sight: Sight = EVERYTHING) -> Any:
    return with_environments(Service.objects.filter(pk=service.pk), sight).get()


def _shown(environment: Environment) -> dict[str, Any]:
    service = _fresh(environment.service)
    return environment_as_json(next(one for one in service.known_environments if one == environment), service)


def _serving(body: Serving | None) -> dict[str, str] | None:
    return body.model_dump(by_alias=True, exclude_none=True) if body else None


def _connection(request: Request, role: str, key: str) -> Connection:
    return rest_api.refer(Connection, request, f"connections.{role}", pk=key)
