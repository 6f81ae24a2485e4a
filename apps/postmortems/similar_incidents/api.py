"""REST API for similar past incidents."""

from __future__ import annotations

from typing import Self
from uuid import UUID

from django.conf import settings
from ninja import Field, Router

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.incidents.duplicates import get_unmerged_or_404
from apps.postmortems.similar_incidents.resolutions import RootCause, SimilarIncident, list_similar_incidents
from apps.rollbacks.models import Rollback
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["incidents"])


class SimilarIncidentRollback(rest_api.ResponseSchema):
    """A rollback that succeeded."""

    id: UUID
    reference: str
    title: str
    html_url: str

    @classmethod
    def from_model(cls, rollback: Rollback) -> Self:
        html_url = settings.BASE_URL + rollback.get_absolute_url()
        return cls.from_row(rollback, html_url=html_url)


class SimilarIncidentRootCause(rest_api.ResponseSchema):
    """The root cause section of a post-mortem."""

    text: str
    is_published: bool
    html_url: str

    @classmethod
    def from_root_cause(cls, cause: RootCause) -> Self:
        return cls(text=cause.text, is_published=cause.is_published, html_url=settings.BASE_URL + cause.url)


class SimilarIncidentItem(rest_api.ResponseSchema):
    """A resolved incident and what is recorded about how it ended."""

    id: UUID
    reference: str
    title: str
    severity: str
    service: str = Field(description="Service slug")
    environment: str = Field(description="Environment name")
    resolved_at: rest_api.PreciseTimestamp | None
    rollbacks: list[SimilarIncidentRollback] = Field(description="Successful runs since it was last reopened.")
    resolution_note: str | None
    root_cause: SimilarIncidentRootCause | None
    html_url: str

    @classmethod
    def from_match(cls, match: SimilarIncident) -> Self:
        incident = match.incident
        return cls.from_row(
            incident,
            service=incident.service.slug,
            environment=incident.environment.name,
            rollbacks=[SimilarIncidentRollback.from_model(rollback) for rollback in match.rollbacks],
            resolution_note=match.resolution_note or None,
            root_cause=SimilarIncidentRootCause.from_root_cause(match.root_cause) if match.root_cause else None,
            html_url=settings.BASE_URL + incident.get_absolute_url(),
        )


class SimilarIncidentsResponse(rest_api.ResponseSchema):
    """The most similar resolved incidents, best first."""

    incidents: list[SimilarIncidentItem]


@router.get("/incidents/{id}/similar", response=SimilarIncidentsResponse, summary="Find similar past incidents")
def get_similar_incidents(request: Request, id: str) -> SimilarIncidentsResponse:
    """Up to three resolved incidents that share words with this one's title or summary. Requires internal access."""
    incident = get_unmerged_or_404(request, id)
    may(request.actor, SEE_INTERNAL, incident).raise_if_denied()
    matches = list_similar_incidents(incident, request.actor)
    return SimilarIncidentsResponse(incidents=[SimilarIncidentItem.from_match(match) for match in matches])
