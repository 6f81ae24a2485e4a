"""REST API for pages."""

from __future__ import annotations

from datetime import datetime
from uuid import UUID

from ninja import Field, Query, Router

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import get_internal_visibility, may
from apps.incidents.duplicates import get_unmerged_or_404
from apps.paging import lifecycle, status
from apps.paging.escalation import MAX_REPEATS
from apps.paging.models import Page, PageLevel, PageState, StopReason
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["incidents"])


class OnCallPageRecipient(rest_api.ResponseSchema):
    """A user or an external pager that was paged."""

    name: str
    level: PageLevel
    delivered: bool = Field(description="Whether at least one channel accepted the page.")


class OnCallPageResponse(rest_api.ResponseSchema):
    """A request for someone to respond to an incident."""

    id: UUID
    incident: UUID
    alert: UUID | None = Field(description="The alert that caused the page, if one did.")
    title: str
    severity: str
    state: PageState
    level: PageLevel = Field(description="The escalation level. `administrators` means that no one on call responded.")
    recipients: list[OnCallPageRecipient]
    triggered_at: datetime
    escalates_at: datetime | None = Field(description="When the page next escalates or repeats.")
    repeat_count: int = Field(description=f"How often the page was repeated, at most {MAX_REPEATS} times.")
    acknowledged_at: datetime | None
    acknowledged_by: str | None = Field(description="The user's name. Null if acknowledged at an external pager.")
    resolved_at: datetime | None
    stop_reason: StopReason | None = Field(description="Why the page was closed, if that is known.")

    @classmethod
    def from_model(cls, page: Page) -> OnCallPageResponse:
        recipients = [
            OnCallPageRecipient(name=recipient.name, level=recipient.level, delivered=recipient.is_delivered)
            for recipient in status.list_recipients(page)
        ]
        return cls.from_row(
            page,
            incident=page.incident_id,
            alert=page.alert_id,
            level=PageLevel(page.level),
            recipients=recipients,
            acknowledged_by=page.acknowledged_by.name if page.acknowledged_by else None,
            stop_reason=StopReason(page.stop_reason) if page.stop_reason else None,
        )


@router.get("/incidents/{id}/pages", response=rest_api.Page[OnCallPageResponse], summary="List an incident's pages")
def list_pages(request: Request, id: str, listing: Query[rest_api.Listing]) -> rest_api.Page[OnCallPageResponse]:
    """Includes the pages of incidents that were merged into this one."""
    incident = get_unmerged_or_404(request, id)
    may(request.actor, SEE_INTERNAL, incident).raise_if_denied()
    pages = status.get_pages(incident, get_internal_visibility(request.actor))
    return rest_api.paginate(request, pages, render=OnCallPageResponse.from_model)


@router.post("/pages/{id}/acknowledgement", response=OnCallPageResponse, summary="Acknowledge a page")
def acknowledge_page(request: Request, id: str) -> OnCallPageResponse:
    """Also acknowledges the incident's other pages for the same environment. Repeating the call changes nothing."""
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    page = lifecycle.acknowledge(rest_api.get_or_404(Page, request, pk=id), by=person)
    return OnCallPageResponse.from_model(page)
