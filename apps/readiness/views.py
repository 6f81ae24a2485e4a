"""The actions in the service page's readiness section."""

from __future__ import annotations

from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_POST

from apps.core.forms import ReasonForm
from apps.deployments.views import get_environment_or_404
from apps.readiness import checking, gate_overrides
from apps.readiness.links import get_readiness_url
from apps.web.requests import Request


@require_POST
def check_again(request: Request, slug: str, name: str) -> HttpResponse:
    environment = get_environment_or_404(request, slug, name)
    checking.check_now(environment, by=request.person)
    return redirect(get_readiness_url(environment))


@require_POST
def override_gate(request: Request, slug: str, name: str) -> HttpResponse:
    environment = get_environment_or_404(request, slug, name)
    gate_overrides.create_override(environment, by=request.person, reason=ReasonForm(request.POST).get_reason())
    return redirect(get_readiness_url(environment))
