"""The container logs of a Compose environment, as a page or as a fragment of the page that asked for them."""

from __future__ import annotations

from uuid import UUID

from django.http import HttpResponse
from django.shortcuts import get_object_or_404, render
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_GET

from apps.deployments.models import Environment
from apps.rollbacks.progress.container_logs import LogsUnavailableError, read_logs
from apps.web.requests import Request


@require_GET
@never_cache
def container_logs(request: Request, environment: UUID) -> HttpResponse:
    """Read the logs now. They can hold secrets, so they are in no shared fragment and have no API operation."""
    environments = Environment.objects.visible_to(request.person).select_related("service")
    selected = get_object_or_404(environments, pk=environment)
    context: dict[str, object] = {"environment": selected, "logs": None, "refusal": None}
    try:
        context["logs"] = read_logs(selected, by=request.person)
    except LogsUnavailableError as error:
        context["refusal"] = error
    template = "rollbacks/_container_log_lines.html" if request.htmx else "rollbacks/container_logs.html"
    return render(request, template, context)
