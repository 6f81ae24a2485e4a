"""API for merging a duplicate incident into another."""

from __future__ import annotations

from ninja import Field, Query, Router

from apps.incidents.api.schemas import PublicIncidentResponse, VisibleIncident, reload_and_serialize
from apps.incidents.duplicates import get_unmerged_or_404
from apps.incidents.lifecycle import merging
from apps.incidents.models import Incident
from apps.incidents.pickers import parse_reference
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["incidents"])

INTO_DESCRIPTION = "ID or reference, such as INC-7, of the incident that continues. Required."


class MergeTarget(rest_api.Body):
    """The incident that continues."""

    into: str = Field("", description=INTO_DESCRIPTION)


class IncidentMerge(rest_api.Body):
    """The incident that continues, and why the other is a duplicate. The reason is internal."""

    into: str = Field(description=INTO_DESCRIPTION)
    reason: str = ""


class IncidentMergePreviewResponse(rest_api.ResponseSchema):
    """Both incidents, and sentences that describe what the merge would change in each."""

    duplicate: PublicIncidentResponse
    survivor: PublicIncidentResponse = Field(description="The incident that continues.")
    duplicate_effects: list[str]
    survivor_effects: list[str]


@router.get("/incidents/{id}/merge", response=IncidentMergePreviewResponse, summary="Preview a merge")
def preview_merge(request: Request, id: str, target: Query[MergeTarget]) -> IncidentMergePreviewResponse:
    """Describes what the merge would do, or returns the error that it would return. Changes nothing."""
    person = rest_api.require_person(request)
    duplicate = get_unmerged_or_404(request, id)
    preview = merging.preview_merge(duplicate, _resolve_survivor(request, target.into), by=person)
    return IncidentMergePreviewResponse(
        duplicate=PublicIncidentResponse.from_model(preview.duplicate),
        survivor=PublicIncidentResponse.from_model(preview.survivor),
        duplicate_effects=preview.duplicate_effects,
        survivor_effects=preview.survivor_effects,
    )


@router.post("/incidents/{id}/merge", response=VisibleIncident, summary="Merge a duplicate into another incident")
@rest_api.idempotent
def create_merge(request: Request, id: str, body: IncidentMerge) -> VisibleIncident:
    """Returns the incident that continues. No resolution is announced, and the merge cannot be undone.

    Afterwards, reads of the duplicate return 301 and writes return 409 `incident_merged`, both with `merged_into`.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    duplicate = get_unmerged_or_404(request, id)
    survivor = merging.merge(duplicate, _resolve_survivor(request, body.into), by=request.actor, reason=body.reason)
    return reload_and_serialize(request, survivor)


def _resolve_survivor(request: Request, id_or_reference: str) -> Incident:
    number = parse_reference(id_or_reference)
    lookup = {"number": number} if number else {"pk": id_or_reference}
    return rest_api.resolve_reference(Incident, request, "into", **lookup)
