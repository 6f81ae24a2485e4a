"""Planned maintenance: announce it on the status page, word it anew, cancel it."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.utils import timezone
from django.views.decorators.http import require_http_methods, require_POST

from apps.accounts.form_posts import blame
from apps.accounts.permission_codes import COMMUNICATE
from apps.accounts.permissions import may_somewhere
from apps.accounts.requests import Request
from apps.accounts.rest_api import find
from apps.accounts.visibility import seen_by
from apps.approvals.models import Question
from apps.communications.maintenance import lifecycle
from apps.communications.maintenance.calendar import calendar_of
from apps.communications.models import Component, Maintenance, StatusPage
from apps.communications.status_page.parts import SHOWN
from apps.communications.views.maintenance_forms import MaintenanceForm
from apps.deployments.models import ReleaseWindow
from apps.timeline.exceptions import Refused


@require_http_methods(["GET", "POST"])
def maintenance(request: Request) -> HttpResponse:
    """What is planned, and a form to announce more; `?window=` begins from a release window."""
    may_somewhere(request.person, COMMUNICATE).or_refuse()
    window = _window(request)
    form = MaintenanceForm(request.POST or None, parts=_parts(request), window=window)
    if form.is_valid() and (made := _try(form, lambda given: lifecycle.announce(
        request.organisation, given, by=request.person, window=window
    ))):  # fmt: skip
        return _done(request, made, "Announced. It is on the public status page, and subscribers are mailed.")
    now = timezone.now()
    context: dict[str, Any] = {
        "form": form, "calendar": calendar_of(request.organisation.pk, now, since=now - SHOWN),
        "open": StatusPage.objects.filter(organisation=request.organisation, open=True).exists(),
    }  # fmt: skip
    return render(request, "communications/maintenance.html", context, status=422 if form.errors else 200)


@require_http_methods(["GET", "POST"])
def edit_maintenance(request: Request, pk: UUID) -> HttpResponse:
    """Word an announcement anew, or move it."""
    may_somewhere(request.person, COMMUNICATE).or_refuse()
    found = find(Maintenance, request, pk=pk)
    form = MaintenanceForm(request.POST or None, parts=_parts(request), maintenance=found)
    if form.is_valid() and (made := _try(form, lambda given: lifecycle.change(found, given, by=request.person))):
        return _done(request, made, "Changed. The public status page shows it, and subscribers are mailed.")
    context = {"form": form, "one": found, "stage": found.stage(timezone.now())}
    return render(request, "communications/edit_maintenance.html", context, status=422 if form.errors else 200)


@require_POST
def create_cancellation(request: Request, pk: UUID) -> HttpResponse:
    """Call planned maintenance off."""
    may_somewhere(request.person, COMMUNICATE).or_refuse()
    lifecycle.cancel(find(Maintenance, request, pk=pk), by=request.person)
    messages.success(request, "Cancelled. The public status page says so, and subscribers are mailed.")
    return redirect("communications:maintenance")


def _try(form: MaintenanceForm, act: Any) -> Any:
    """Do it with what the form says; a refusal stays in the form with everything that was typed."""
    try:
        return act(form.given())
    except Refused as refusal:
        blame(form, refusal)
        return None


def _done(request: Request, made: Maintenance | Question, told: str) -> HttpResponse:
    if isinstance(made, Question):
        messages.info(request, "Nothing was published yet: others must approve these words first.")
        return redirect(made.url)
    messages.success(request, told)
    return redirect("communications:maintenance")


def _parts(request: Request) -> list[Component]:
    return list(Component.objects.filter(organisation=request.organisation).select_related("environment"))


def _window(request: Request) -> ReleaseWindow | None:
    """Return the release window that the address names, as far as it is seen and still planned."""
    named = request.GET.get("window", "")
    try:
        key = UUID(named)
    except ValueError:
        return None
    rows = ReleaseWindow.objects.filter(pk=key, cancelled_at=None).select_related("environment")
    return seen_by(rows, request.person).first()
