"""The page on which an organisation says what its severities mean and whom it serves."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.form_posts import refuse_into
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may, may_somewhere
from apps.accounts.requests import Request
from apps.incidents import terms as words
from apps.incidents.views.term_forms import ClientsForm, SeveritiesForm


@require_GET
def terms(request: Request) -> HttpResponse:
    """Show the severities and the clients."""
    may_somewhere(request.person, SEE_INTERNAL).or_refuse()
    return _page(request, SeveritiesForm(request.organisation), ClientsForm(request.organisation))


@require_POST
def define_severities(request: Request) -> HttpResponse:
    """Write down what each severity means."""
    may(request.person, ADMINISTER).or_refuse()
    form = SeveritiesForm(request.organisation, request.POST)
    if form.is_valid():
        with refuse_into(form):
            form.define(by=request.person)
            messages.success(request, "These words are used for incidents from now on.")
            return redirect("incidents:terms")
    return _page(request, form, ClientsForm(request.organisation))


@require_POST
def name_clients(request: Request) -> HttpResponse:
    """Name whom the organisation serves."""
    may(request.person, ADMINISTER).or_refuse()
    form = ClientsForm(request.organisation, request.POST)
    if form.is_valid():
        with refuse_into(form):
            words.name_clients(request.organisation, by=request.person, names=form.cleaned_data["names"])
            messages.success(request, "The list of clients is kept.")
            return redirect("incidents:terms")
    return _page(request, SeveritiesForm(request.organisation), form)


def _page(request: Request, severities: SeveritiesForm, clients: ClientsForm) -> HttpResponse:
    context = {
        "severities": severities,
        "clients_form": clients,
        "meanings": words.meanings(request.organisation.pk),
        "clients": words.clients(request.organisation.pk),
        "may_administer": may(request.person, ADMINISTER),
    }
    return render(request, "incidents/terms.html", context, status=422 if severities.errors or clients.errors else 200)
