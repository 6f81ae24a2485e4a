"""Corrections by people: words, severity, lead, cause, and that it was over."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.forms import Form
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods, require_POST

from apps.accounts.form_posts import refuse_into
from apps.accounts.local_times import tell_how_taken
from apps.accounts.requests import Request
from apps.incidents import corrections, lifecycle
from apps.incidents.models import Incident
from apps.incidents.page.situation import strip
from apps.incidents.permissions import may_lead
from apps.incidents.views.forms import CauseForm, CommandForm, CorrectForm, SeverityForm
from apps.incidents.views.lookup import inside_incident


@require_http_methods(["GET", "POST"])
def correction(request: Request, pk: UUID) -> HttpResponse:
    """Say it in other words or numbers, also when it is over."""
    found = inside_incident(request, pk)
    may_lead(request.person, found).or_refuse()
    form = CorrectForm(request.POST or None, incident=found)
    if form.is_valid():
        with refuse_into(form):
            corrections.correct(found, by=request.person, **form.said())
            messages.success(request, "Corrected. The first words stay in the timeline.")
            tell_how_taken(request, form)
            return redirect(found)
    context = {"incident": found, "form": form, "strip": strip(found)}
    return render(request, "incidents/correction.html", context, status=422 if form.errors else 200)


@require_POST
def create_severity(request: Request, pk: UUID) -> HttpResponse:
    """Judge it anew."""
    found = inside_incident(request, pk)
    form = SeverityForm(request.POST, incident=found, person=request.person)
    if not form.is_valid():
        return _ask_again(request, found, form, "Change the severity")
    found = lifecycle.change_severity(found, by=request.person, **form.cleaned_data)
    messages.success(request, f"The severity is {found.severity} now.")
    return redirect(found)


@require_POST
def create_command(request: Request, pk: UUID) -> HttpResponse:
    """Take command, or say who leads."""
    found = inside_incident(request, pk)
    if "commander" not in request.POST:
        lifecycle.take_command(found, by=request.person)
        messages.success(request, "You lead this incident now.")
        return redirect(found)
    form = CommandForm(request.POST, incident=found, person=request.person)
    if not form.is_valid():
        return _ask_again(request, found, form, "Change the incident lead")
    to = form.cleaned_data["commander"]
    lifecycle.give_command(found, by=request.person, to=to)
    messages.success(request, f"{to.name} is incident lead.")
    return redirect(found)


@require_POST
def create_cause(request: Request, pk: UUID) -> HttpResponse:
    """Name the cause."""
    found = inside_incident(request, pk)
    form = CauseForm(request.POST, incident=found, person=request.person)
    if not form.is_valid():
        return _ask_again(request, found, form, "Name the cause")
    lifecycle.identify(found, by=request.person, **form.cleaned_data)
    messages.success(request, "The cause is named.")
    return redirect(found)


@require_POST
def create_reopening(request: Request, pk: UUID) -> HttpResponse:
    """Say that it is not over after all."""
    found = lifecycle.reopen(inside_incident(request, pk), by=request.person, reason=request.POST.get("reason", ""))
    messages.success(request, f"{found.reference} is open again. Tell those who were told that it was over.")
    return redirect(found)


def _ask_again(request: Request, found: Incident, form: Form, deed: str) -> HttpResponse:
    """Show a form of the incident's page alone, with what is not clear in it."""
    context = {"incident": found, "form": form, "deed": deed, "strip": strip(found)}
    return render(request, "incidents/asked_again.html", context, status=422)
