"""Resolves references in requests: services by slug or id, environments by name or id."""

from __future__ import annotations

from typing import NamedTuple
from uuid import UUID

from django.db.models import Q

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Deployment, Environment, Service
from apps.web import rest_api
from apps.web.requests import Request


class RequestedScope(NamedTuple):
    """The service and environment that a request names, if it does."""

    service: Service | None
    environment: Environment | None


def resolve_service(request: Request, reference: str) -> Service:
    """Return the service in a request's `service` field. Raises InvalidInputError (unknown_reference)."""
    return rest_api.resolve_reference(Service.objects.filter(_match_id_or_field("slug", reference)), request, "service")


def resolve_environment(request: Request, service: Service, reference: str, field: str = "environment") -> Environment:
    """Return the referenced environment of `service`. Raises InvalidInputError (unknown_reference)."""
    environments = Environment.objects.filter(_match_id_or_field("name", reference), service=service)
    return rest_api.resolve_reference(environments.select_related("service", "live"), request, field)


def resolve_scope(request: Request, service: str | None, environment: str | None) -> RequestedScope:
    """Resolve an optional service and environment. Raises InvalidInputError (unknown_reference)."""
    if not service:
        if environment:
            raise InvalidInputError("A service is required when an environment is specified.", field="service")
        return RequestedScope(None, None)
    resolved_service = resolve_service(request, service)
    resolved_environment = resolve_environment(request, resolved_service, environment) if environment else None
    return RequestedScope(resolved_service, resolved_environment)


def _match_id_or_field(field: str, reference: str) -> Q:
    """Return a filter on the primary key if `reference` is a UUID, otherwise on `field` and its former values."""
    if not reference.isprintable():
        return Q(pk=None)  # matches nothing
    try:
        return Q(pk=UUID(reference))
    except ValueError:
        return Q(**{f"{field}__or_former": reference})


def resolve_deployment_id(deployment_id: str | UUID) -> str:
    """Return the ID of the deployment that this one was merged into, or else the argument. Checks no permission."""
    try:
        parsed_id = UUID(str(deployment_id))
    except ValueError:
        return str(deployment_id)
    if Deployment.objects.filter(pk=parsed_id).exists():  # a merge deletes the row, so it has not been merged yet
        return str(parsed_id)
    survivor = Deployment.objects.filter(merged_ids__contains=[parsed_id]).first()
    return str(survivor.pk if survivor else deployment_id)
