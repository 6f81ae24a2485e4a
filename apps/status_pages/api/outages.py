"""REST API for the outages that synthetic checks measured on status page components."""

from __future__ import annotations

from datetime import date, datetime
from typing import Self
from uuid import UUID

from django.utils import timezone
from ninja import Field, Query, Router, Status

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.status_pages.models import Outage, OutageDecision
from apps.status_pages.status_page import outages
from apps.status_pages.status_page.outage_review import OutageEntry, list_outage_entries
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["communications"])


class OutageReview(rest_api.Body):
    decision: OutageDecision = Field(description="`confirmed` shows the outage and counts it against uptime")


class OutageResponse(rest_api.ResponseSchema):
    """A period in which a component's synthetic checks failed."""

    id: UUID
    component: str = Field(description="The component's public name")
    environment: UUID
    since: datetime
    until: datetime | None = Field(description="Null while the outage lasts")
    dates: list[date] = Field(description="If not empty, only the total error rate of these days is known")
    impact: str = Field(description="The worst state: `partial_outage` or `major_outage`")
    decision: str | None = Field(description="`confirmed`, `false_positive` or `not_public`. It can be its incident's")
    published: bool = Field(description="Whether the status page shows it and counts it against uptime")
    needs_review: bool = Field(description="Whether the component shows no uptime until there is a decision")

    @classmethod
    def from_entry(cls, entry: OutageEntry) -> Self:
        return cls.from_row(
            entry.outage,
            component=entry.component.name,
            environment=entry.outage.environment_id,
            until=None if entry.is_current else entry.outage.until,
            impact=entry.outage.worst_impact,
            decision=entry.decision or None,
            published=entry.is_shown,
            needs_review=entry.needs_review,
        )


@router.get("/status-page/outages", response=rest_api.Page[OutageResponse], summary="List measured outages")
def list_outages(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[OutageResponse]:
    """Covers the status page's 90 days, newest first."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    entries = {entry.outage.pk: entry for entry in list_outage_entries(request.actor, timezone.now())}
    return rest_api.paginate(
        request,
        Outage.objects.filter(pk__in=entries),
        order="-since",
        render=lambda outage: OutageResponse.from_entry(entries[outage.pk]),
    )


@router.put("/status-page/outages/{id}/review", response={204: None}, summary="Review a measured outage")
def review_outage(request: Request, id: str, body: OutageReview) -> Status:
    """Replaces any earlier decision. Idempotent."""
    rest_api.require_scope(request, rest_api.WRITE)
    outages.review_outage(rest_api.get_or_404(Outage, request, pk=id), by=request.actor, decision=body.decision)
    return Status(204, None)
