"""The MCP endpoint and its settings page. As a Django view, the endpoint has the REST API's middleware and limits."""

from __future__ import annotations

import json

from django import forms
from django.conf import settings
from django.contrib.auth.decorators import login_not_required
from django.http import HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.assistants.tools import TOOLS
from apps.core.exceptions import ForbiddenError
from apps.people.access import TokenForm
from apps.web import rest_api
from apps.web.requests import Request


class AssistantTokenForm(TokenForm):
    """Offers only the scopes that a tool can use. It is submitted to the profile page."""

    scopes = forms.MultipleChoiceField(
        label="Scopes",
        choices=[("read", "Read: investigate"), ("write", "Write: add notes, declare incidents, propose rollbacks")],
        initial=["read"],
        widget=forms.CheckboxSelectMultiple,
    )

    def __init__(self) -> None:
        super().__init__(initial={"name": "Assistant", "days": "30"})
        self.fields["days"].help_text = ""  # the inherited text is about the approve scope


@csrf_exempt
@login_not_required
@require_POST
def mcp_endpoint(request: Request) -> HttpResponse:
    """Answer one JSON-RPC message from the holder of a personal token."""
    origin = request.headers.get("Origin")
    if origin is not None and origin.lower() != settings.BASE_URL.lower():
        raise ForbiddenError("Requests from other origins are not allowed.", code="invalid_origin")
    request.declared_parameters = frozenset()
    authenticate = rest_api.BearerAuth(is_read_only=True)  # each tool checks its own scope
    authenticate(request)
    rest_api.require_person(request)

    # The SDK is slow to import. Load it in the request's thread, and only for an authenticated caller.
    from apps.assistants import server

    return server.handle_request(request)


@require_GET
def show_settings(request: Request) -> HttpResponse:
    """Show how to connect an assistant, and what it can do."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    server_url = settings.BASE_URL + reverse("assistants:mcp")
    server_entry = {"type": "http", "url": server_url, "headers": {"Authorization": "Bearer YOUR_TOKEN"}}
    context = {
        "server_url": server_url,
        "client_configuration": json.dumps({"mcpServers": {"rollback-portal": server_entry}}, indent=2),
        "tools": TOOLS.values(),
        "form": AssistantTokenForm(),
    }
    return render(request, "assistants/settings.html", context)
