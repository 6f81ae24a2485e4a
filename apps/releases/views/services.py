"""Views that show services with their releases, and that register, mark and verify deployments."""

from __future__ import annotations

from dataclasses import replace
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.permissions import filter_by_visibility, get_internal_visibility, get_visibility
from apps.core.exceptions import InvalidInputError
from apps.core.list_pages import search_queryset
from apps.deployments import permissions
from apps.deployments.models import Deployment, Environment, Service
from apps.deployments.services import (
    get_dependents,
    list_components,
    list_dependencies,
    require_active,
    resolve_deployment_id,
)
from apps.deployments.views import (
    get_default_reservation_end,
    get_environment_or_404,
    get_service_or_404,
    redirect_if_renamed,
    render_form,
)
from apps.releases.importing.deployment_import import DEPLOYMENT_IMPORT
from apps.releases.marking import mark_good, mark_unfit
from apps.releases.matrix import build_matrix
from apps.releases.overview import get_production_environments
from apps.releases.targets import image_checks
from apps.releases.targets.probe import probe_targets
from apps.releases.tracking.discovery import infer_version
from apps.releases.tracking.host import fetch_host_report
from apps.releases.tracking.reverification import verify_again
from apps.releases.verification import accept_pages
from apps.releases.views.forms import DeploymentForm, VerdictForm
from apps.releases.views.service_page import build_environment_panels, get_history_page
from apps.timeline.live import get_latest_seq
from apps.web.requests import Request
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.timestamps import parse_timestamp

SERVICE_SEARCH_FIELDS = ("name", "slug")
ENVIRONMENT_SEARCH_FIELDS = ("service__name", "service__slug", "name", "public_url", "live__version")
MANUAL_SYNC_TIMEOUT_SECONDS = 5.0  # the user is waiting for the page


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
        "components": list_components(service),
        "dependencies": list_dependencies(service, request.person),
        "dependents": get_dependents(service, request.person),
        "panels": panels,
        "histories": [
            get_history_page(panel, request.GET.get("deployment", ""), release_visibility, internal_visibility)
            for panel in panels
            if panel.shows_releases
        ],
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
def create_deployment(request: Request, slug: str, name: str) -> HttpResponse:
    """Register a deployment manually. Unregistered releases at the hosting provider are suggested."""
    environment = get_environment_or_404(request, slug, name)
    permissions.may_register(request.person, environment).raise_if_denied()
    require_active(environment)
    initial: dict[str, object] = {**request.GET.dict()}
    if deployed_at := parse_timestamp(request.GET.get("deployed_at")):  # the form shows it in this page's time zone
        initial["deployed_at"] = deployed_at
    form = DeploymentForm(request.POST or None, initial=initial)
    if form.is_valid():
        was_registered = form.register(environment, request.person)
        if was_registered:
            return redirect("releases:service", slug)
    context = {
        "service": environment.service,
        "environment": environment,
        "unregistered_releases": _list_unregistered_releases(environment),
    }
    return render_form(request, "deployments/new_deployment.html", form, **context)


@require_POST
def create_verdict(request: Request, slug: str, name: str, deployment_id: str) -> HttpResponse:
    """Mark a deployment as good or as unfit for rollback."""
    environment = get_environment_or_404(request, slug, name)
    deployment = get_object_or_404(Deployment, environment=environment, pk=resolve_deployment_id(deployment_id))
    form = VerdictForm(request.POST)
    if not form.is_valid():
        raise InvalidInputError("Enter a reason. Nothing was changed.", field="reason")
    mark_deployment = mark_good if form.cleaned_data["good"] == "yes" else mark_unfit
    mark_deployment(deployment, by=request.person, reason=form.cleaned_data["reason"])
    return redirect(deployment.history_url)


@require_POST
def verify_deployment(request: Request, slug: str, name: str, deployment_id: UUID) -> HttpResponse:
    """Verify the live deployment again."""
    environment = get_environment_or_404(request, slug, name)
    deployment = get_object_or_404(Deployment, environment=environment, pk=resolve_deployment_id(deployment_id))
    verify_again(deployment, by=request.person)
    return redirect(reverse("releases:service", args=[slug], fragment=f"verification-{environment.pk}"))


@require_POST
def accept_page_changes(request: Request, slug: str, name: str, deployment_id: UUID) -> HttpResponse:
    """Accept the changed pages that the service page showed."""
    environment = get_environment_or_404(request, slug, name)
    deployment = get_object_or_404(Deployment, environment=environment, pk=resolve_deployment_id(deployment_id))
    accept_pages(deployment, digest=request.POST.get("digest", ""), by=request.person)
    return redirect(reverse("releases:service", args=[slug], fragment=f"verification-{environment.pk}"))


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
    return redirect("releases:service", slug)


def _list_unregistered_releases(environment: Environment) -> list[HostedDeployment]:
    """Return the hosting provider's releases that are not registered, latest first."""
    host_report = fetch_host_report(environment)
    if host_report is None:
        return []
    # A discovered deployment was found by polling the provider, and no one has registered it yet.
    registered_references = set(environment.deployments.filter(discovered=False).values_list("reference", flat=True))
    unique_releases = dict.fromkeys(host_report.deployments.values())  # a release is listed once per reference
    unregistered = [release for release in unique_releases if registered_references.isdisjoint(release.references)]
    return [replace(release, version=infer_version(release.reference, release)) for release in unregistered]
