"""REST API for reading and updating a single service."""

from __future__ import annotations

from ninja import Router
from pydantic import Field

from apps.accounts.permissions import get_visibility
from apps.deployments import permissions, services
from apps.deployments.models import Service
from apps.releases.api.lookup import prefetch_service_details
from apps.releases.api.matrix import router as matrix_router
from apps.releases.api.schemas import (
    ServiceResponse,
)
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.requests import Request

router = Router(tags=["deployments"])
router.add_router("", matrix_router)


class NewDependency(rest_api.Body):
    """A dependency: the slug of a service in the portal, or the name of an external one."""

    purpose: str = Field("", description="Purpose of the dependency, such as database or email.")
    name: str = ""
    service: str | None = None
    status_url: str = Field("", description="URL of the dependency's status page.")


class ServiceChange(rest_api.Body):
    """A partial update; omitted fields are unchanged. `components` and `dependencies` replace the ordered lists."""

    slug: str | None = Field(None, description="A new slug. Former slugs keep resolving.")
    name: str | None = None
    description: str | None = None
    rto_minutes: rest_api.Minutes | None = None
    audience: str | None = None
    components: list[str] | None = Field(None, description="User-facing component names.")
    dependencies: list[NewDependency] | None = None


@router.get("/services/{slug}", response=ServiceResponse, summary="Get a service")
def get_service(request: Request, slug: str) -> ServiceResponse:
    """Includes the service's environments. As on its page, live releases require internal visibility."""
    service = rest_api.get_or_404(Service, request, slug__or_former=slug)
    queryset = Service.objects.filter(pk=service.pk)
    loaded_service = prefetch_service_details(queryset, get_visibility(request.actor)).get()
    return ServiceResponse.from_model(loaded_service, permissions.get_release_visibility(request.actor))


@router.patch("/services/{slug}", response=ServiceResponse, summary="Update a service")
@with_edit_lock
def change_service(request: Request, slug: str, body: ServiceChange) -> ServiceResponse:
    """Requires the `admin` scope. A removed component stays attached to the incidents that it was marked in."""
    rest_api.require_scope(request, rest_api.ADMIN)
    service = rest_api.get_or_404(Service, request, slug__or_former=slug)
    dependency_specs = None
    if body.dependencies is not None:
        dependency_specs = [_build_dependency_spec(request, dependency) for dependency in body.dependencies]
    fields = body.model_dump(exclude={"components", "dependencies"})
    services.change_service(
        service, by=rest_api.get_actor(request), components=body.components, dependencies=dependency_specs, **fields
    )
    return get_service(request, slug)


def _build_dependency_spec(request: Request, dependency: NewDependency) -> services.DependencySpec:
    internal_service = (
        rest_api.resolve_reference(Service, request, "dependencies.service", slug__or_former=dependency.service)
        if dependency.service
        else None
    )
    return services.DependencySpec(dependency.purpose, dependency.name, internal_service, dependency.status_url)
