"""REST API for pages."""

from __future__ import annotations

from datetime import datetime
from uuid import UUID

from ninja import Field, Query, Router, Status

from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import get_internal_visibility, may
from apps.core.exceptions import InvalidInputError
from apps.incidents.duplicates import get_unmerged_or_404
from apps.paging import lifecycle, manual_paging, status
from apps.paging.escalation import MAX_REPEATS
from apps.paging.models import Page, PageLevel, PageState, StopReason
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["incidents"])
INCIDENT_PAGES = Page.objects.exclude(incident=None)  # released clients require a page's `incident`


class NewPage(rest_api.Body):
    """Whom to page. Without `user` or `role`, the on-call responder is paged."""

    user: str | None = Field(None, min_length=1, description="A user's ID or email.")
    role: str | None = Field(None, min_length=1, description="A role's slug.")
    message: str = Field("", max_length=manual_paging.MAX_MESSAGE_LENGTH)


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
    outcome: status.PageOutcome = Field(description="`undelivered`: every channel failed. `closed`: never answered.")
    sender: str | None = Field(description="The name of the user who sent the page. Null for an automatic page.")
    user: UUID | None = Field(description="The user that the page targets, if any.")
    role: str | None = Field(description="The slug of the role that the page targets, if any.")
    message: str
    level: PageLevel = Field(
        description="The escalation level. `administrators` means that no one on call responded. "
        "A page to a user or a role stays at `primary`."
    )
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
            outcome=status.get_outcome(page),
            sender=page.sender.name if page.sender else None,
            user=page.target_person_id,
            role=page.target_role.slug if page.target_role else None,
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


@router.post("/incidents/{id}/pages", response={201: OnCallPageResponse}, summary="Page someone")
@rest_api.idempotent
def create_page(request: Request, id: str, body: NewPage) -> Status[OnCallPageResponse]:
    """Returns 422 `no_recipient` if no one can be paged. An identical, unanswered page is reused for a minute."""
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    incident = get_unmerged_or_404(request, id)
    manual_paging.require_may_page(person, incident)
    target: manual_paging.PageTarget = None
    if body.user:
        lookup = {"email__iexact" if "@" in body.user else "pk": body.user}
        target = rest_api.resolve_reference(Person, request, "user", **lookup)
    if body.role:
        target = rest_api.resolve_reference(Role, request, "role", slug=body.role)
    if body.user and body.role:
        raise InvalidInputError("Specify either a user or a role.", field="role")
    page = manual_paging.send_page(incident, by=person, target=target, message=body.message)
    return Status(201, OnCallPageResponse.from_model(page))


@router.post("/pages/{id}/cancellation", response=OnCallPageResponse, summary="Cancel a manual page")
def cancel_page(request: Request, id: str) -> OnCallPageResponse:
    """Changes nothing if the page is already acknowledged or closed."""
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    return OnCallPageResponse.from_model(
        lifecycle.cancel(rest_api.get_or_404(INCIDENT_PAGES, request, pk=id), by=person)
    )


@router.post("/pages/{id}/acknowledgement", response=OnCallPageResponse, summary="Acknowledge a page")
def acknowledge_page(request: Request, id: str) -> OnCallPageResponse:
    """Also acknowledges the incident's other pages for the same environment. Repeating the call changes nothing.

    Manual pages are included only if you received them. Only a recipient can acknowledge a page to a user or a role.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    page = lifecycle.acknowledge(rest_api.get_or_404(INCIDENT_PAGES, request, pk=id), by=person)
    return OnCallPageResponse.from_model(page)
