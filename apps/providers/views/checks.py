"""Run a provider check from the connection page and show its result."""

from __future__ import annotations

from django.http import HttpResponse
from django.shortcuts import get_object_or_404, render
from django.views.decorators.http import require_POST

from apps.accounts.requests import Request
from apps.providers import permissions
from apps.providers.views import connections
from apps.providers.views.forms import ReplaceCredentialsForm, bind_check_form


@require_POST
def run_provider_check(request: Request, connection_id: str) -> HttpResponse:
    """Run the posted check now. The request is recorded in the audit log; the result is not."""
    connection = get_object_or_404(connections.visible_connections(request), pk=connection_id)
    permissions.may_ask(request.person, connection).raise_if_denied()
    provider = connections.get_provider(connection)
    form = bind_check_form(provider, request.POST)
    form.run_check(connection, request.person)
    context = connections.build_detail_context(request, connection, ReplaceCredentialsForm(connection), form)
    return render(request, "providers/connection.html", context, status=422 if form.errors else 200)
