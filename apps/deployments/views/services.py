"""Pages about what runs: services, one service, and the forms that add to it."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.dual_control import waiting_about
from apps.accounts.reauthentication import require_fresh
from apps.accounts.requests import Request
from apps.accounts.rest_api import find, search
from apps.accounts.visibility import sight_of, within
from apps.deployments import lifecycle, permissions, service_description
from apps.deployments.deployment_list import DEPLOYMENTS
from apps.deployments.models import Deployment, Environment, Service
from apps.deployments.overview import in_production, production_of
from apps.deployments.production import account_history, host_watch
from apps.deployments.production.host import ask_host
from apps.deployments.targets.probe import probe_targets
from apps.deployments.views.forms import (
    ChangedEnvironmentForm,
    ChangedServiceForm,
    DeploymentForm,
    EnvironmentForm,
    ServiceForm,
    VerdictForm,
)
from apps.deployments.views.occupancy_forms import in_a_while
from apps.deployments.views.service_page import shown_environments
from apps.providers.models import Connection
from apps.timeline.exceptions import Unacceptable

SERVICE = ("name", "slug")
PLACE = ("service__name", "service__slug", "name", "public_url", "live__version")
PATIENCE_SECONDS = 5.0  # for somebody who asked the host by pressing a button


@require_GET
def list_services(request: Request) -> HttpResponse:
    """Show what is in production, and the services that are not."""
    releases = permissions.releases_seen_by(request.person)
    rows = within(production_of(request.organisation, sight_of(request.person)), releases)
    places = search(request, rows, by=PLACE, one="environment", many="environments")
    others = Service.objects.visible_to(request.person).exclude(pk__in=rows.order_by().values("service"))
    context = {
        "lines": places.showing(in_production(rows.filter(pk__in=[one.pk for one in places]))),
        "releases_seen": permissions.may_see_releases(request.person),
        "all_releases_seen": releases.everything,
        "others": search(
            request, others.order_by("name", "pk"), by=SERVICE, one="service", many="services", page="others_page"
        ),
        "may_describe": permissions.may_describe(request.person),
        "may_register": DEPLOYMENTS.may(request.person),
    }
    return render(request, "deployments/services.html", context)


@require_http_methods(["GET", "POST"])
def create_service(request: Request) -> HttpResponse:
    """Add a service; its environment comes next."""
    permissions.may_describe(request.person).or_refuse()
    form = ServiceForm(request.POST or None)
    if form.is_valid() and (service := form.create(request.organisation, request.person)):
        return redirect("deployments:create_environment", service.slug)
    return _form(request, "deployments/new_service.html", form)


@require_GET
def show_service(request: Request, slug: str) -> HttpResponse:
    """Show one service: what is live in each environment, what holds it, its history."""
    service = _service(request, slug)
    context = {
        "service": service,
        "parts": service_description.parts_of(service),
        "dependencies": service_description.dependencies_of(service, request.person),
        "dependents": Service.objects.visible_to(request.person).filter(dependencies__own=service).distinct(),
        "shown": shown_environments(service, sight_of(request.person), permissions.releases_seen_by(request.person)),
        "may_describe": permissions.may_describe(request.person),
        "may_register": permissions.may_register(request.person, service),
        "may_see_inside": permissions.may_see_freezes(request.person),
        "free_until": in_a_while(),
    }
    return render(request, "deployments/service.html", context)


@require_http_methods(["GET", "POST"])
def change_service(request: Request, slug: str) -> HttpResponse:
    """Change what is said of a service."""
    permissions.may_describe(request.person).or_refuse()
    service = _service(request, slug)
    form = ChangedServiceForm(service, request.person, request.POST or None)
    if form.is_valid() and form.change(service):
        return redirect("deployments:service", slug)
    return _form(request, "deployments/change_service.html", form, service=service)


@require_http_methods(["GET", "POST"])
def create_environment(request: Request, slug: str) -> HttpResponse:
    """Add an environment to a service."""
    permissions.may_describe(request.person).or_refuse()
    service = _service(request, slug)
    form = EnvironmentForm(request.organisation, request.POST or None)
    if form.is_valid() and form.create(service, request.person):
        return redirect("deployments:service", service.slug)
    return _form(request, "deployments/new_environment.html", form, service=service)


@require_http_methods(["GET", "POST"])
def change_environment(request: Request, slug: str, name: str) -> HttpResponse:
    """Change the address and the connections of an environment."""
    permissions.may_describe(request.person).or_refuse()
    environment = _environment(request, slug, name)
    form = ChangedEnvironmentForm(environment, request.POST or None)
    if form.is_valid() and form.change(environment, request.person):
        for waits in waiting_about(environment):
            messages.info(request, waits.sentence)
        return redirect("deployments:service", slug)
    context = {"service": environment.service, "environment": environment}
    return _form(request, "deployments/change_environment.html", form, **context)


@require_http_methods(["GET", "POST"])
def create_deployment(request: Request, slug: str, name: str) -> HttpResponse:
    """Register a deployment by hand; what the host has and nobody registered is offered."""
    environment = _environment(request, slug, name)
    permissions.may_register(request.person, environment).or_refuse()
    form = DeploymentForm(request.POST or None, initial=request.GET.dict())
    if form.is_valid() and form.register(environment, request.person):
        host_watch.look(environment)
        return redirect("deployments:service", slug)
    context = {"service": environment.service, "environment": environment, "offered": _offered(environment)}
    return _form(request, "deployments/new_deployment.html", form, **context)


@require_POST
def create_verdict(request: Request, slug: str, name: str, deployment_id: str) -> HttpResponse:
    """Mark a deployment as good, or as unfit to go back to."""
    environment = _environment(request, slug, name)
    deployment = get_object_or_404(Deployment, environment=environment, pk=deployment_id)
    form = VerdictForm(request.POST)
    if not form.is_valid():
        raise Unacceptable("Give a reason. Nothing was changed.", field="reason")
    judge = lifecycle.mark_good if form.cleaned_data["good"] == "yes" else lifecycle.mark_unfit
    judge(deployment, by=request.person, reason=form.cleaned_data["reason"])
    return redirect("deployments:service", slug)


@require_POST
def release_place(request: Request, connection_id: UUID) -> HttpResponse:
    """Say that what a connection acts on is no longer production."""
    permissions.may_describe(request.person).or_refuse()
    require_fresh(request, back=reverse("deployments:services"))
    connection = find(Connection, request, pk=connection_id)
    released = account_history.release_place(connection, by=request.person)
    waits = [one.sentence for one in waiting_about(connection)]
    messages.success(request, f"“{connection.name}” leads to no production any more." if released else " ".join(waits))
    return redirect("deployments:services")


@require_POST
def create_look(request: Request, slug: str, name: str) -> HttpResponse:
    """Ask the host now whether the targets can still be served."""
    environment = _environment(request, slug, name)
    permissions.may_register(request.person, environment).or_refuse()
    said = probe_targets(environment, within_seconds=PATIENCE_SECONDS)
    if said and said.problem:
        messages.warning(request, said.problem)
    return redirect("deployments:service", slug)


def _service(request: Request, slug: str) -> Service:
    return get_object_or_404(Service.objects.visible_to(request.person), slug=slug)


def _environment(request: Request, slug: str, name: str) -> Environment:
    rows = Environment.objects.visible_to(request.person).select_related("service", "live")
    return get_object_or_404(rows.prefetch_related("connections__connection"), service__slug=slug, name=name)


def _offered(environment: Environment) -> list[Any]:
    """Return what the host lists and nobody has registered, newest first."""
    said = ask_host(environment)
    if said is None:
        return []
    known = set(environment.deployments.values_list("reference", flat=True))
    return [one for reference, one in said.listed.items() if reference not in known][:10]


def _form(request: Request, template: str, form: Any, **context: Any) -> HttpResponse:
    status = 422 if form.is_bound else 200
    return render(request, template, {"form": form, **context}, status=status)
