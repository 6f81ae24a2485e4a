"""Run a provider check from the connection page and show its result."""

from __future__ import annotations

from django.http import HttpResponse
from django.shortcuts import get_object_or_404, render
from django.views.decorators.http import require_POST

from apps.accounts.requests import Request
from apps.checks.manual_checks import run_check
from apps.providers import permissions
from apps.providers.views import connections
from apps.providers.views.forms import ReplaceCredentialsForm, bind_check_form, call_with_form_errors


@require_POST
def run_provider_check(request: Request, connection_id: str) -> HttpResponse:
    """Run the posted check now. The request is recorded in the audit log; the result is not."""
    connection = get_object_or_404(connections.visible_connections(request), pk=connection_id)
    permissions.may_ask(request.person, connection).raise_if_denied()
    provider = connections.get_provider(connection)
    form = bind_check_form(provider, request.POST)
    if form.is_valid():
        parameters = {name: value for name, value in form.cleaned_data.items() if value not in (None, "")}
        form.result = call_with_form_errors(
            form, lambda: run_check(connection, by=request.person, check=form.check.name, parameters=parameters)
        )
    context = connections.build_detail_context(request, connection, ReplaceCredentialsForm(connection), form)
    return render(request, "providers/connection.html", context, status=422 if form.errors else 200)
