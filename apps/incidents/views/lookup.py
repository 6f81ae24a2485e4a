"""Looks up the incident for a view, with permission checks, and renders the pages that belong to it."""

from __future__ import annotations

from collections.abc import Mapping
from uuid import UUID

from django.forms import BaseForm
from django.http import HttpResponse
from django.shortcuts import render

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import get_internal_visibility, may
from apps.core.exceptions import NotFoundError
from apps.incidents.duplicates import raise_if_merged, redirect_if_merged
from apps.incidents.impact import scope
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.web.requests import Request


def get_incident_or_404(request: Request, pk: UUID, *, allow_merged: bool = False) -> Incident:
    """Return a visible incident. Raises the same `NotFoundError` for an unknown id and another organisation's.

    Unless `allow_merged`, a request for a merged incident is redirected to its survivor, or rejected if it is a write.
    """
    try:
        incidents = Incident.objects.visible_to(request.person).with_related()
        incident = incidents.select_related("environment__response").get(pk=pk)
    except Incident.DoesNotExist:
        raise NotFoundError("Incident not found. It may belong to another organisation.") from None
    if not allow_merged:
        redirect_if_merged(request, incident)
    return incident


def get_internal_incident(request: Request, pk: UUID, *, allow_merged: bool = False) -> Incident:
    """Return the incident, requiring internal access to it. Raises `NotFoundError` or `ForbiddenError`."""
    incident = get_incident_or_404(request, pk, allow_merged=allow_merged)
    may(request.person, SEE_INTERNAL, incident).raise_if_denied()
    return scope.copy_for_viewer(incident, get_internal_visibility(request.person))


def get_incident_to_edit(request: Request, pk: UUID) -> Incident:
    """Return the incident for a form on its page. Raises `NotFoundError`, `ForbiddenError` or `IncidentMergedError`.

    An htmx request does not follow a merge, which would put the survivor's form on the duplicate's page.
    """
    incident = get_internal_incident(request, pk, allow_merged="HX-Request" in request.headers)
    raise_if_merged(incident, request.person)
    may_lead(request.person, incident).raise_if_denied()
    return incident


def render_incident_page(
    request: Request, template: str, incident: Incident, context: Mapping[str, object], status: int = 0
) -> HttpResponse:
    """Render a page that belongs to the incident. The default status is 422 if the context's `form` has errors."""
    form = context.get("form")
    default_status = 422 if isinstance(form, BaseForm) and form.errors else 200
    return render(request, template, {**context, "incident": incident}, status=status or default_status)
