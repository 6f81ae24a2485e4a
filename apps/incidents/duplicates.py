"""Reads merged incidents: leads from a duplicate to its survivor, and lists a survivor's duplicates.

A duplicate keeps its rows, so `incident.rollbacks` and the like are incomplete after a merge. To read an incident's
history, filter with `build_incident_filter`. To report on many incidents, group by `select_survivor_field`.

A merge grants no access. A duplicate's history is shown only to those who may see the duplicate, and its links lead to
the survivor only for those who may see the survivor.
"""

from __future__ import annotations

from uuid import UUID

from django.conf import settings
from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import OuterRef, Q, QuerySet
from django.db.models.functions import Coalesce
from django.http import HttpRequest

from apps.accounts.permissions import FULL_VISIBILITY, Actor, Visibility, filter_by_visibility, get_visibility
from apps.core.array_lookups import EqualsAny
from apps.core.base_path import is_api_path, with_base_path
from apps.core.exceptions import ApplicationError, ForbiddenError, MovedError
from apps.incidents.models import Incident
from apps.web.rest_api import get_or_404, get_viewer

MERGED_CODE = "incident_merged"


class IncidentMergedError(ApplicationError):
    """The incident was merged into another and is read-only (HTTP 409)."""

    code = MERGED_CODE


def list_duplicates(incident_id: UUID, visibility: Visibility) -> list[Incident]:
    """Return the visible incidents that were merged into this one, in order of their numbers."""
    return list(filter_by_visibility(Incident.objects.filter(merged_into=incident_id), visibility).order_by("number"))


def get_with_duplicates(incident_id: UUID | OuterRef, visibility: Visibility = FULL_VISIBILITY) -> QuerySet[Incident]:
    """Return the incident and everything that was merged into it, limited to `visibility`."""
    incidents = Incident.objects.filter(Q(pk=incident_id) | Q(merged_into=incident_id))
    return filter_by_visibility(incidents, visibility)


def build_incident_filter(
    incident_id: UUID | OuterRef, field: str = "incident", *, visibility: Visibility = FULL_VISIBILITY
) -> Q:
    """Return a filter for rows that belong to the incident or to one of its duplicates.

    Pass the viewer's `visibility` unless access to the rows is checked separately.
    """
    if isinstance(incident_id, OuterRef):  # an array that depends on the outer row may be rebuilt for each comparison
        incidents = get_with_duplicates(OuterRef(incident_id), visibility)  # the filter adds a level of subquery
        return Q(**{f"{field}__in": incidents.values("pk")})
    # An array filters the rows first. Postgres would apply an IN subquery only after a caller's joins.
    return Q(EqualsAny(field, ArraySubquery(get_with_duplicates(incident_id, visibility).order_by().values("pk"))))


def select_survivor_field(name: str) -> Coalesce:
    """Select a non-null field of a row's incident or, if that was merged, of its survivor."""
    return Coalesce(f"incident__merged_into__{name}", f"incident__{name}")


def get_survivor(incident: Incident) -> Incident:
    """Return the incident, or the one that it was merged into. Unlike `follow_merge`, this does not check access."""
    return incident.merged_into or incident


def follow_merge(incident: Incident, viewer: Actor) -> Incident:
    """Return the incident, or the one that it was merged into. Raises `ForbiddenError` if that one is hidden."""
    if incident.merged_into_id is None:
        return incident
    visible_incidents = filter_by_visibility(Incident.objects.with_related(), get_visibility(viewer))
    survivor = visible_incidents.filter(pk=incident.merged_into_id).first()
    if survivor is None:
        raise ForbiddenError(
            f"{incident.reference} was merged into an incident that you do not have access to. Ask an administrator "
            "for access.",
            code=MERGED_CODE,
        )
    return survivor


def raise_if_merged(incident: Incident, viewer: Actor) -> None:
    """Raise `IncidentMergedError`, which points to the survivor, if the incident was merged."""
    survivor = follow_merge(incident, viewer)
    if survivor is not incident:
        raise IncidentMergedError(
            f"{incident.reference} was merged into {survivor.reference}. Nothing was changed. Continue in "
            f"{survivor.reference}.",
            **_describe_survivor(survivor),
        )


def get_unmerged_or_404(request: HttpRequest, pk: str, incidents: QuerySet[Incident] | None = None) -> Incident:
    """Return the visible incident that an API URL refers to. Raises like `get_or_404` and `redirect_if_merged`."""
    incident = get_or_404(Incident if incidents is None else incidents, request, pk=pk)
    redirect_if_merged(request, incident)
    return incident


def redirect_if_merged(request: HttpRequest, incident: Incident) -> None:
    """If the incident was merged, redirect a read to the incident that it was merged into, and reject a write.

    Both are done by raising. A write is not forwarded, because resolving a duplicate must never resolve the other one.
    """
    if incident.merged_into_id is None:
        return
    viewer = get_viewer(request)
    if request.method not in ("GET", "HEAD"):
        raise_if_merged(incident, viewer)
    survivor = follow_merge(incident, viewer)
    location = request.get_full_path().replace(str(incident.pk), str(survivor.pk))
    if str(survivor.pk) not in location:  # the URL spelt the ID differently, such as without hyphens
        location = _get_default_location(request, survivor)
    raise MovedError(
        f"{incident.reference} was merged into {survivor.reference}.",
        code=MERGED_CODE,
        location=location,
        **_describe_survivor(survivor),
    )


def _get_default_location(request: HttpRequest, survivor: Incident) -> str:
    """Return the incident's API URL for an API request, and otherwise the URL of its page."""
    if is_api_path(request.path):
        return with_base_path(f"/api/v1/incidents/{survivor.pk}")
    return survivor.get_absolute_url()


def _describe_survivor(survivor: Incident) -> dict[str, str]:
    return {"merged_into": str(survivor.pk), "merged_into_url": settings.BASE_URL + survivor.get_absolute_url()}
