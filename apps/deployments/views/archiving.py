"""Views for archiving and restoring services and environments."""

from __future__ import annotations

from django.contrib import messages
from django.db.models import Q
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.core.list_pages import search_queryset
from apps.deployments import permissions
from apps.deployments.models import Environment, Freeze, Service
from apps.deployments.services import archiving
from apps.deployments.views.lookup import get_environment_or_404, get_service_or_404, redirect_if_renamed
from apps.web.requests import Request


@require_GET
def list_archived(request: Request) -> HttpResponse:
    """List the archived services, and the archived environments of active services."""
    services = Service.objects.visible_to(request.person).archived()
    environments = Environment.objects.visible_to(request.person).archived().filter(service__archived_at=None)
    context = {
        "services": search_queryset(
            request,
            services.order_by("name", "pk"),
            search_fields=("name", "slug"),
            singular="service",
            plural="services",
        ),
        "environments": search_queryset(
            request,
            environments.select_related("service").order_by("service__name", "name", "pk"),
            search_fields=("service__name", "service__slug", "name"),
            singular="environment",
            plural="environments",
            page_param="environments_page",
        ),
    }
    return render(request, "deployments/archived.html", context)


@require_http_methods(["GET", "POST"])
@redirect_if_renamed
def archive(request: Request, slug: str, name: str = "") -> HttpResponse:
    """Show what archiving the service, or its environment `name`, affects. A POST archives it."""
    permissions.may_manage_services(request.person).raise_if_denied()
    environment = get_environment_or_404(request, slug, name) if name else None
    service = environment.service if environment else get_service_or_404(request, slug)
    subject = environment or service
    if subject.archived_at:
        return redirect("releases:service", service.slug)
    if request.method == "GET":
        return _render_confirmation(request, service, environment)
    try:
        if environment:
            archiving.archive_environment(environment, by=request.person)
        else:
            archiving.archive_service(service, by=request.person)
    except ForbiddenError:  # a subclass of ApplicationError, but it needs the usual 403 response
        raise
    except ApplicationError as error:  # the confirmation page lists what blocks archiving
        return _render_confirmation(request, service, environment, status=error.status)
    messages.success(request, f"Archived {subject}.")
    return redirect("releases:service", service.slug)


@require_POST
def restore(request: Request, slug: str, name: str = "") -> HttpResponse:
    """Restore the service, or its environment `name`."""
    permissions.may_manage_services(request.person).raise_if_denied()
    environment = get_environment_or_404(request, slug, name) if name else None
    service = environment.service if environment else get_service_or_404(request, slug)
    if environment:
        archiving.restore_environment(environment, by=request.person)
    else:
        archiving.restore_service(service, by=request.person)
    messages.success(request, f"Restored {environment or service}.")
    return redirect("releases:service", service.slug)


def _render_confirmation(
    request: Request, service: Service, environment: Environment | None, status: int = 200
) -> HttpResponse:
    active_environments = Environment.objects.visible_to(request.person).active().filter(service=service)
    environments = [environment] if environment else list(active_environments.order_by("name"))
    in_scope = Q(scope="service", service=service) | Q(environment__in=environments)
    context = {
        "service": service,
        "environment": environment,
        "subject": environment or service,
        "environments": environments,
        "includes_production": any(candidate.is_production for candidate in environments),
        "blockers": archiving.list_blockers(environments),
        "dependents": archiving.get_dependents(service, request.person),
        "is_frozen": bool(Freeze.objects.filter(in_scope).list_in_effect()),
    }
    return render(request, "deployments/archive.html", context, status=status)
