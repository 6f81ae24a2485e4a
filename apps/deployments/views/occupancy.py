"""Who uses an environment, and when releases go out there."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods, require_POST

from apps.accounts import rest_api
from apps.accounts.local_times import tell_how_taken
from apps.accounts.requests import Request
from apps.deployments import permissions, reservations
from apps.deployments.models import Environment, Occupancy, ReleaseWindow
from apps.deployments.releases.windows import cancel_window, plan_window, windows_of
from apps.deployments.views.occupancy_forms import TakeForm, WindowForm
from apps.providers.views.forms import attempt
from apps.timeline.exceptions import Unacceptable


@require_POST
def take(request: Request, slug: str, name: str) -> HttpResponse:
    """Use an environment for a while."""
    environment = _environment(request, slug, name)
    permissions.may_register(request.person, environment).or_refuse()
    form = TakeForm(request.POST)
    if not form.is_valid():
        raise Unacceptable("Say what for and until when. Nothing was changed.", field="until")
    reservations.take(environment, by=request.person, **form.cleaned_data)
    messages.success(request, f"{environment} is yours until then. Give it back when you are done.")
    tell_how_taken(request, form)
    return redirect("deployments:service", slug)


@require_POST
def give_back(request: Request, taken_id: UUID) -> HttpResponse:
    """Let others use it."""
    found = rest_api.find(Occupancy.objects.select_related("environment__service"), request, pk=taken_id)
    reservations.give_back(found, by=request.person)
    messages.success(request, f"{found.environment} is free.")
    return redirect("deployments:service", found.environment.service.slug)


@require_POST
def ask_for(request: Request, slug: str, name: str) -> HttpResponse:
    """Ask whoever uses it."""
    taken = reservations.ask_for(
        _environment(request, slug, name), by=request.person, reason=request.POST.get("reason", "")
    )
    messages.success(request, f"{taken.person.name} is asked, by chat and mail.")
    return redirect("deployments:service", slug)


@require_http_methods(["GET", "POST"])
def windows(request: Request, slug: str, name: str) -> HttpResponse:
    """Show when releases go out and what went out, and plan another window."""
    environment = _environment(request, slug, name)
    permissions.may_see_freezes(request.person).or_refuse()
    if request.method == "POST":
        permissions.may_register(request.person, environment).or_refuse()
    form = WindowForm(request.POST or None)
    if form.is_valid() and (
        attempt(form, lambda: plan_window(environment, by=request.person, **form.cleaned_data)) is not None
    ):
        tell_how_taken(request, form)
        return redirect("deployments:windows", slug, name)
    context = {
        "service": environment.service,
        "environment": environment,
        "windows": windows_of(environment),
        "form": form,
        "may_register": permissions.may_register(request.person, environment),
    }
    return render(request, "deployments/windows.html", context, status=422 if form.errors else 200)


@require_POST
def cancel(request: Request, window_id: UUID) -> HttpResponse:
    """Take a window back."""
    window = rest_api.find(ReleaseWindow.objects.select_related("environment__service"), request, pk=window_id)
    cancel_window(window, by=request.person)
    messages.success(request, f"“{window.name}” is cancelled.")
    return redirect("deployments:windows", window.environment.service.slug, window.environment.name)


def _environment(request: Request, slug: str, name: str) -> Environment:
    rows = Environment.objects.select_related("service", "organisation")
    return rest_api.find(rows, request, service__slug=slug, name=name)
