"""REST API for archiving and restoring services and environments."""

from __future__ import annotations

from ninja import Router

from apps.deployments import services
from apps.deployments.models import Environment, Service
from apps.releases.api.schemas import (
    EnvironmentResponse,
    ServiceResponse,
)
from apps.releases.api.services import get_service
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["deployments"])
ENVIRONMENT_PATH = "/services/{slug}/environments/{name}"


@router.post("/services/{slug}/archive", response=ServiceResponse, summary="Archive a service")
@rest_api.idempotent
def archive_service(request: Request, slug: str) -> ServiceResponse:
    """Requires the `admin` scope. Also archives its environments. Returns 409 while an incident or run is open."""
    services.archive_service(_get_service(request, slug), by=rest_api.get_actor(request))
    return get_service(request, slug)


@router.post("/services/{slug}/restore", response=ServiceResponse, summary="Restore an archived service")
@rest_api.idempotent
def restore_service(request: Request, slug: str) -> ServiceResponse:
    """Requires the `admin` scope. Also restores the environments that were archived with it."""
    services.restore_service(_get_service(request, slug), by=rest_api.get_actor(request))
    return get_service(request, slug)


@router.post(f"{ENVIRONMENT_PATH}/archive", response=EnvironmentResponse, summary="Archive an environment")
@rest_api.idempotent
def archive_environment(request: Request, slug: str, name: str) -> EnvironmentResponse:
    """Requires the `admin` scope. Returns 409 while an incident or run is open."""
    environment = _get_environment(request, slug, name)
    services.archive_environment(environment, by=rest_api.get_actor(request))
    return _reload_environment(request, slug, environment)


@router.post(f"{ENVIRONMENT_PATH}/restore", response=EnvironmentResponse, summary="Restore an archived environment")
@rest_api.idempotent
def restore_environment(request: Request, slug: str, name: str) -> EnvironmentResponse:
    """Requires the `admin` scope. Returns 409 while its service is archived."""
    environment = _get_environment(request, slug, name)
    services.restore_environment(environment, by=rest_api.get_actor(request))
    return _reload_environment(request, slug, environment)


def _get_service(request: Request, slug: str) -> Service:
    rest_api.require_scope(request, rest_api.ADMIN)
    return rest_api.get_or_404(Service, request, slug__or_former=slug)


def _get_environment(request: Request, slug: str, name: str) -> Environment:
    rest_api.require_scope(request, rest_api.ADMIN)
    environments = Environment.objects.select_related("service")
    return rest_api.get_or_404(environments, request, service__slug__or_former=slug, name__or_former=name)


def _reload_environment(request: Request, slug: str, environment: Environment) -> EnvironmentResponse:
    environments = get_service(request, slug).environments
    return next(entry for entry in environments if entry.id == environment.pk)
