"""The settings page for an organisation's severity definitions and clients."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may, may_in_any_scope
from apps.core.forms import capture_form_errors
from apps.incidents.lifecycle.terms import list_clients, list_severity_definitions, set_clients
from apps.incidents.views.term_forms import ClientsForm, SeveritiesForm
from apps.web.edits import with_edit_lock
from apps.web.requests import Request


@require_GET
def severities_and_clients(request: Request) -> HttpResponse:
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    return _render_settings_page(request, SeveritiesForm(request.organisation), ClientsForm(request.organisation))


@require_POST
@with_edit_lock
def define_severities(request: Request) -> HttpResponse:
    may(request.person, ADMINISTER).raise_if_denied()
    form = SeveritiesForm(request.organisation, request.POST)
    if form.is_valid():
        with capture_form_errors(form):
            form.save(by=request.person)
            messages.success(request, "Severity definitions saved.")
            return redirect("incidents:settings")
    return _render_settings_page(request, form, ClientsForm(request.organisation))


@require_POST
@with_edit_lock
def update_clients(request: Request) -> HttpResponse:
    may(request.person, ADMINISTER).raise_if_denied()
    form = ClientsForm(request.organisation, request.POST)
    if form.is_valid():
        with capture_form_errors(form):
            set_clients(request.organisation, by=request.person, names=form.cleaned_data["names"])
            messages.success(request, "Client list saved.")
            return redirect("incidents:settings")
    return _render_settings_page(request, SeveritiesForm(request.organisation), form)


def _render_settings_page(request: Request, severities_form: SeveritiesForm, clients_form: ClientsForm) -> HttpResponse:
    context = {
        "severities_form": severities_form,
        "clients_form": clients_form,
        "severity_definitions": list_severity_definitions(request.organisation.pk),
        "clients": list_clients(request.organisation.pk),
        "may_administer": may(request.person, ADMINISTER),
    }
    has_errors = severities_form.errors or clients_form.errors
    return render(request, "incidents/terms.html", context, status=422 if has_errors else 200)
