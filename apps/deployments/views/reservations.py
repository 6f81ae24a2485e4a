"""Views for environment reservations and release windows."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_http_methods, require_POST

from apps.core.exceptions import InvalidInputError
from apps.core.forms import ReasonForm
from apps.core.local_times import show_dst_notes
from apps.deployments import permissions
from apps.deployments.models import ReleaseWindow, Reservation
from apps.deployments.scheduling import reservations
from apps.deployments.scheduling.windows import cancel_window, list_windows, plan_window
from apps.deployments.views.lookup import get_environment_or_404, redirect_if_renamed
from apps.deployments.views.reservation_forms import ReservationForm, WindowForm
from apps.providers.views import call_with_form_errors
from apps.web import rest_api
from apps.web.requests import Request


@require_POST
def reserve_environment(request: Request, slug: str, name: str) -> HttpResponse:
    """Reserve an environment until a given time."""
    environment = get_environment_or_404(request, slug, name)
    permissions.may_register(request.person, environment).raise_if_denied()
    form = ReservationForm(request.POST)
    if not form.is_valid():
        raise InvalidInputError("Enter a purpose and an end time. Nothing was changed.", field="until")
    reservations.reserve(environment, by=request.person, **form.cleaned_data)
    messages.success(request, f"Reserved {environment}. Release the reservation when you are done.")
    show_dst_notes(request, form)
    return redirect(reverse("releases:service", args=[slug], fragment=name))


@require_POST
def release_reservation(request: Request, taken_id: UUID) -> HttpResponse:
    """End a reservation so that others can use the environment."""
    reservation = rest_api.get_or_404(Reservation.objects.select_related("environment__service"), request, pk=taken_id)
    reservations.release(reservation, by=request.person)
    messages.success(request, f"Released the reservation on {reservation.environment}.")
    environment = reservation.environment
    return redirect(reverse("releases:service", args=[environment.service.slug], fragment=environment.name))


@require_POST
def request_handover(request: Request, slug: str, name: str) -> HttpResponse:
    """Ask the current holder to release the environment."""
    environment = get_environment_or_404(request, slug, name)
    reason = ReasonForm(request.POST).get_reason()
    reservation = reservations.request_from_holder(environment, by=request.person, reason=reason)
    messages.success(request, f"Handover requested from {reservation.person.name}.")
    return redirect(reverse("releases:service", args=[slug], fragment=name))


@require_http_methods(["GET", "POST"])
@redirect_if_renamed
def window_list(request: Request, slug: str, name: str) -> HttpResponse:
    """List the release windows and their deployments; a POST plans a new window."""
    environment = get_environment_or_404(request, slug, name)
    permissions.may_see_freezes(request.person).raise_if_denied()
    if request.method == "POST":
        permissions.may_register(request.person, environment).raise_if_denied()
    form = WindowForm(request.POST or None)
    if form.is_valid():
        call_with_form_errors(form, lambda: plan_window(environment, by=request.person, **form.cleaned_data))
        if not form.errors:
            show_dst_notes(request, form)
            return redirect("deployments:windows", slug, name)
    context = {
        "service": environment.service,
        "environment": environment,
        "windows": list_windows(environment),
        "form": form,
        "may_register": permissions.may_register(request.person, environment),
    }
    return render(request, "deployments/windows.html", context, status=422 if form.errors else 200)


@require_POST
def window_cancel(request: Request, window_id: UUID) -> HttpResponse:
    window = rest_api.get_or_404(ReleaseWindow.objects.select_related("environment__service"), request, pk=window_id)
    cancel_window(window, by=request.person)
    messages.success(request, f"Release window “{window.name}” cancelled.")
    return redirect("deployments:windows", window.environment.service.slug, window.environment.name)
