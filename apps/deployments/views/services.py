"""Views for services, their environments and their deployments."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.db.models import OuterRef, Subquery
from django.forms import BaseForm
from django.http import HttpResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.urls import reverse
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.dual_control import list_pending_changes
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.accounts.reauthentication import require_recent_sign_in
from apps.accounts.requests import Request
from apps.accounts.rest_api import get_or_404
from apps.accounts.visibility import filter_by_visibility, get_internal_visibility, get_visibility
from apps.core.exceptions import InvalidInputError
from apps.core.list_pages import search_queryset
from apps.deployments import archiving, lifecycle, permissions, service_description
from apps.deployments.archive_guard import require_active, require_active_service
from apps.deployments.deployment_import import DEPLOYMENT_IMPORT
from apps.deployments.models import Deployment, Environment, Service
from apps.deployments.overview import get_production_environments
from apps.deployments.production import account_history, separation
from apps.deployments.production.host import fetch_host_report
from apps.deployments.production.merging import resolve_deployment_id
from apps.deployments.production.reverification import verify_again
from apps.deployments.releases.matrix import build_matrix
from apps.deployments.runner_assignments import list_assigned_runners
from apps.deployments.targets import image_checks
from apps.deployments.targets.probe import probe_targets
from apps.deployments.views.forms import (
    DeploymentForm,
    EditEnvironmentForm,
    EditServiceForm,
    EnvironmentForm,
    ServiceForm,
    VerdictForm,
)
from apps.deployments.views.lookup import get_environment_or_404, get_service_or_404, redirect_if_renamed
from apps.deployments.views.reservation_forms import get_default_reservation_end
from apps.deployments.views.service_page import build_environment_panels
from apps.providers.models import Connection
from apps.timeline.live.stream import get_latest_seq
from rollback_portal.sdk.capabilities.hosting import HostedDeployment

SERVICE_SEARCH_FIELDS = ("name", "slug")
ENVIRONMENT_SEARCH_FIELDS = ("service__name", "service__slug", "name", "public_url", "live__version")
MANUAL_SYNC_TIMEOUT_SECONDS = 5.0  # the user is waiting for the page
MAX_SUGGESTED_RELEASES = 10


@require_GET
def list_services(request: Request) -> HttpResponse:
    """List the production environments, and the services that have none."""
    release_visibility = permissions.get_release_visibility(request.person)
    production_environments = get_production_environments(request.organisation, get_visibility(request.person))
    environments = filter_by_visibility(production_environments, release_visibility)
    environment_page = search_queryset(
        request, environments, search_fields=ENVIRONMENT_SEARCH_FIELDS, singular="environment", plural="environments"
    )
    production_service_ids = environments.order_by().values("service")
    other_services = Service.objects.visible_to(request.person).active().exclude(pk__in=production_service_ids)

    context = {
        "environments": environment_page,
        "internal_visibility": get_internal_visibility(request.person),
        "may_propose": permissions.may_propose_somewhere(request.person),
        "may_see_releases": permissions.may_see_releases(request.person),
        "may_see_all_releases": release_visibility.unrestricted,
        "other_services": search_queryset(
            request,
            other_services.order_by("name", "pk"),
            search_fields=SERVICE_SEARCH_FIELDS,
            singular="service",
            plural="services",
            page_param="others_page",
        ),
        "may_manage_services": permissions.may_manage_services(request.person),
        "may_register": DEPLOYMENT_IMPORT.may(request.person),
    }
    return render(request, "deployments/services.html", context)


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
    return _render_form(request, "deployments/new_service.html", form)


@require_GET
@redirect_if_renamed
def service_detail(request: Request, slug: str) -> HttpResponse:
    """Show a service with its release matrix, and each environment's blockers and history."""
    service = get_service_or_404(request, slug)
    visibility = get_visibility(request.person)
    release_visibility = permissions.get_release_visibility(request.person)
    internal_visibility = get_internal_visibility(request.person)
    cursor = get_latest_seq(service.organisation_id)  # the event after which live updates start
    panels = build_environment_panels(service, visibility, release_visibility, internal_visibility)
    freezes = {freeze for panel in panels for freeze in panel.freezes}
    context = {
        "cursor": cursor,
        "matrix": build_matrix(service, visibility, release_visibility),
        "service": service,
        "components": service_description.list_components(service),
        "dependencies": service_description.list_dependencies(service, request.person),
        "dependents": archiving.get_dependents(service, request.person),
        "panels": panels,
        "shows_releases": any(panel.shows_releases for panel in panels),
        "freezes": sorted(freezes, key=lambda freeze: freeze.created_at),
        "internal_visibility": internal_visibility,
        "may_propose": permissions.may_propose_somewhere(request.person),
        "may_manage_services": permissions.may_manage_services(request.person),
        "may_register": permissions.may_register(request.person, service),
        "may_see_internal": permissions.may_see_freezes(request.person),
        "default_reservation_end": get_default_reservation_end(),
    }
    return render(request, "deployments/service.html", context)


@require_http_methods(["GET", "POST"])
@redirect_if_renamed
def edit_service(request: Request, slug: str) -> HttpResponse:
    permissions.may_manage_services(request.person).raise_if_denied()
    service = get_service_or_404(request, slug)
    form = EditServiceForm(service, request.person, request.POST or None)
    if form.is_valid():
        updated_service = form.update(service)
        if updated_service:
            return redirect("deployments:service", updated_service.slug)
    return _render_form(request, "deployments/change_service.html", form, service=service)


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
            return redirect("deployments:service", service.slug)
    return _render_form(request, "deployments/new_environment.html", form, service=service)


@require_http_methods(["GET", "POST"])
@sensitive_post_parameters("monitoring_headers")
@redirect_if_renamed
def edit_environment(request: Request, slug: str, name: str) -> HttpResponse:
    """Edit an environment's name, public URL, monitoring settings and connections."""
    permissions.may_manage_services(request.person).raise_if_denied()
    environment = get_environment_or_404(request, slug, name)
    form = EditEnvironmentForm(environment, request.POST or None)
    if form.is_valid():
        updated = form.update(environment, request.person)
        if updated:
            if form.monitoring.header_names and not updated.monitoring.header_names:
                reason = "" if form.cleaned_data["remove_headers"] else ", because the public URL has another origin"
                messages.info(request, f"The secret headers were removed{reason}.")
            for pending_change in list_pending_changes(environment):
                messages.info(request, pending_change.message)
            return redirect("deployments:service", slug)
    context = {"service": environment.service, "environment": environment}
    return _render_form(request, "deployments/change_environment.html", form, **context)


@require_http_methods(["GET", "POST"])
@redirect_if_renamed
def create_deployment(request: Request, slug: str, name: str) -> HttpResponse:
    """Register a deployment manually. Unregistered releases at the hosting provider are suggested."""
    environment = get_environment_or_404(request, slug, name)
    permissions.may_register(request.person, environment).raise_if_denied()
    require_active(environment)
    form = DeploymentForm(request.POST or None, initial=request.GET.dict())
    if form.is_valid():
        was_registered = form.register(environment, request.person)
        if was_registered:
            return redirect("deployments:service", slug)
    context = {
        "service": environment.service,
        "environment": environment,
        "unregistered_releases": _list_unregistered_releases(environment),
    }
    return _render_form(request, "deployments/new_deployment.html", form, **context)


@require_POST
def create_verdict(request: Request, slug: str, name: str, deployment_id: str) -> HttpResponse:
    """Mark a deployment as good or as unfit for rollback."""
    environment = get_environment_or_404(request, slug, name)
    deployment = get_object_or_404(Deployment, environment=environment, pk=resolve_deployment_id(deployment_id))
    form = VerdictForm(request.POST)
    if not form.is_valid():
        raise InvalidInputError("Enter a reason. Nothing was changed.", field="reason")
    mark_deployment = lifecycle.mark_good if form.cleaned_data["good"] == "yes" else lifecycle.mark_unfit
    mark_deployment(deployment, by=request.person, reason=form.cleaned_data["reason"])
    return redirect(reverse("deployments:service", args=[slug], fragment=f"deployment-{deployment.pk}"))


@require_POST
def verify_deployment(request: Request, slug: str, name: str, deployment_id: UUID) -> HttpResponse:
    """Verify the live deployment again."""
    environment = get_environment_or_404(request, slug, name)
    deployment = get_object_or_404(Deployment, environment=environment, pk=resolve_deployment_id(deployment_id))
    verify_again(deployment, by=request.person)
    return redirect(reverse("deployments:service", args=[slug], fragment=f"verification-{environment.pk}"))


@require_POST
def release_production_accounts(request: Request, connection_id: UUID) -> HttpResponse:
    """Stop treating the provider accounts that a connection uses as production resources."""
    permissions.may_manage_services(request.person).raise_if_denied()
    require_recent_sign_in(request, next_url=reverse("deployments:services"))
    connection = get_or_404(Connection, request, pk=connection_id)
    released = account_history.release_accounts(connection, by=request.person)
    pending_messages = [pending_change.message for pending_change in list_pending_changes(connection)]
    if released:
        messages.success(request, f"“{connection.name}” no longer counts as production.")
    else:  # the change awaits a second approver
        messages.success(request, " ".join(pending_messages))
    return redirect("deployments:services")


@require_POST
def mark_separate(request: Request, connection_id: UUID) -> HttpResponse:
    """Request that a connection count as non-production, although it shares a credential with production."""
    permissions.may_manage_services(request.person).raise_if_denied()
    connection = get_or_404(Connection.objects.filter(removed_at=None), request, pk=connection_id)
    connection_url = reverse("providers:connection", args=[connection.pk])
    require_recent_sign_in(request, next_url=connection_url)
    was_marked = separation.mark_separate(connection, by=request.person)
    if was_marked:
        messages.success(request, f"“{connection.name}” is marked as separate from production.")
    for pending_change in list_pending_changes(connection):
        messages.info(request, pending_change.message)
    return redirect(connection_url)


@require_POST
def sync_targets(request: Request, slug: str, name: str) -> HttpResponse:
    """Check now whether the hosting provider and the registries still have the rollback targets."""
    environment = get_environment_or_404(request, slug, name)
    permissions.may_register(request.person, environment).raise_if_denied()
    require_active(environment)
    host_report = probe_targets(environment, within_seconds=MANUAL_SYNC_TIMEOUT_SECONDS)
    if host_report and host_report.problem:
        messages.warning(request, host_report.problem)
    image_checks.check_environment(environment)
    return redirect("deployments:service", slug)


def _list_unregistered_releases(environment: Environment) -> list[HostedDeployment]:
    """Return the hosting provider's releases that are not registered, latest first."""
    host_report = fetch_host_report(environment)
    if host_report is None:
        return []
    # A discovered deployment was found by polling the provider, and no one has registered it yet.
    registered_references = set(environment.deployments.filter(discovered=False).values_list("reference", flat=True))
    unique_releases = dict.fromkeys(host_report.deployments.values())  # a release is listed once per reference
    unregistered = [release for release in unique_releases if registered_references.isdisjoint(release.references)]
    return unregistered[:MAX_SUGGESTED_RELEASES]


def _render_form(request: Request, template: str, form: BaseForm, **context: object) -> HttpResponse:
    status = 422 if form.is_bound else 200
    return render(request, template, {"form": form, **context}, status=status)
