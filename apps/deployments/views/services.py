"""Views that create and edit services and their environments."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.db.models import OuterRef, Subquery
from django.forms import BaseForm
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.authentication import require_recent_sign_in
from apps.accounts.dual_control import list_pending_changes
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import filter_by_visibility, get_internal_visibility, may_in_any_scope
from apps.approvals.views import describe_effect_on
from apps.core.list_pages import search_queryset
from apps.deployments import permissions
from apps.deployments.models import Environment
from apps.deployments.production import account_history
from apps.deployments.services.archive_guard import require_active_service
from apps.deployments.services.runner_assignments import list_assigned_runners
from apps.deployments.views.forms import EditEnvironmentForm, EditServiceForm, EnvironmentForm, ServiceForm
from apps.deployments.views.lookup import get_environment_or_404, get_service_or_404, redirect_if_renamed
from apps.providers.models import Connection
from apps.web.edits import with_edit_lock, with_infrastructure_lock
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


@require_GET
def verification_settings(request: Request) -> HttpResponse:
    """List each environment's release verification settings."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    active = Environment.objects.active().filter(organisation=request.organisation)
    visible = filter_by_visibility(active, get_internal_visibility(request.person))
    visible_prerequisite = visible.filter(pk=OuterRef("requires_verification_in"))
    environments = visible.select_related("service").annotate(
        prerequisite_name=Subquery(visible_prerequisite.values("name"))
    )
    context = {
        "environments": search_queryset(
            request,
            environments.order_by("service__name", "name", "pk"),
            search_fields=("service__name", "service__slug", "name"),
            singular="environment",
            plural="environments",
        ),
        "may_manage_services": permissions.may_manage_services(request.person),
    }
    return render(request, "deployments/verification_settings.html", context)


@require_http_methods(["GET", "POST"])
def create_service(request: Request) -> HttpResponse:
    """Create a service, then redirect to the form for its first environment."""
    permissions.may_manage_services(request.person).raise_if_denied()
    form = ServiceForm(request.POST or None)
    if form.is_valid():
        service = form.create(request.organisation, request.person)
        if service:
            return redirect("deployments:create_environment", service.slug)
    return render_form(request, "deployments/new_service.html", form)


@require_http_methods(["GET", "POST"])
@redirect_if_renamed
@with_edit_lock
def edit_service(request: Request, slug: str) -> HttpResponse:
    permissions.may_manage_services(request.person).raise_if_denied()
    service = get_service_or_404(request, slug)
    form = EditServiceForm(service, request.person, request.POST or None)
    if form.is_valid():
        updated_service = form.update(service)
        if updated_service:
            return redirect("releases:service", updated_service.slug)
    return render_form(request, "deployments/change_service.html", form, service=service)


@require_http_methods(["GET", "POST"])
@sensitive_post_parameters("monitoring_headers")
@redirect_if_renamed
def create_environment(request: Request, slug: str) -> HttpResponse:
    permissions.may_manage_services(request.person).raise_if_denied()
    service = get_service_or_404(request, slug)
    require_active_service(service)
    form = EnvironmentForm(request.organisation, request.POST or None)
    if form.is_valid():
        environment = form.create(service, request.person)
        if environment:
            runners = list_assigned_runners(environment)
            # Tell the user which changes to the environment or its runners still need a second person's approval.
            for pending_change in list_pending_changes(environment, *runners):
                messages.info(request, pending_change.message)
            return _redirect_to_service(service.slug, form)
    return render_form(request, "deployments/new_environment.html", form, service=service)


@require_http_methods(["GET", "POST"])
@sensitive_post_parameters("monitoring_headers")
@redirect_if_renamed
@with_infrastructure_lock
def edit_environment(request: Request, slug: str, name: str) -> HttpResponse:
    """Edit an environment's name, public URL, monitoring settings and connections."""
    permissions.may_manage_services(request.person).raise_if_denied()
    environment = get_environment_or_404(request, slug, name)
    form = EditEnvironmentForm(environment, request.POST or None)
    if request.method == "POST" and form.is_valid():
        updated = form.update(environment, request.person)
        if updated:
            if form.monitoring.header_names and not updated.monitoring.header_names:
                reason = "" if form.cleaned_data["remove_headers"] else ", because the public URL has another origin"
                messages.info(request, f"The secret headers were removed{reason}.")
            for pending_change in list_pending_changes(environment):
                messages.info(request, pending_change.message)
            if effect := describe_effect_on(request.person, environment.pk):
                messages.info(request, effect)
            return _redirect_to_service(slug, form)
    context = {"service": environment.service, "environment": environment}
    return render_form(request, "deployments/change_environment.html", form, **context)


@require_POST
def release_production_accounts(request: Request, connection_id: UUID) -> HttpResponse:
    """Stop treating the provider accounts that a connection uses as production resources."""
    permissions.may_manage_services(request.person).raise_if_denied()
    require_recent_sign_in(request, next_url=reverse("releases:services"))
    connection = get_or_404(Connection, request, pk=connection_id)
    released = account_history.release_accounts(connection, by=request.person)
    pending_messages = [pending_change.message for pending_change in list_pending_changes(connection)]
    if released:
        messages.success(request, f"“{connection.name}” no longer counts as production.")
    else:  # the change awaits a second approver
        messages.success(request, " ".join(pending_messages))
    return redirect("releases:services")


def render_form(request: Request, template: str, form: BaseForm, **context: object) -> HttpResponse:
    status = 422 if form.is_bound and request.method == "POST" else 200
    return render(request, template, {"form": form, **context}, status=status)


def _redirect_to_service(slug: str, form: EnvironmentForm) -> HttpResponse:
    """After a new connection, the page suggests playbooks. The built-in ones already cover hosting."""
    query = {"connected": "1"} if form.get_newly_assigned_roles() - {"hosting"} else None
    return redirect(reverse("releases:service", args=[slug], query=query))
