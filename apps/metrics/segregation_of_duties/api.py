"""API for the segregation of duties report: a period's changes and the people involved."""

from __future__ import annotations

from datetime import date

from django.http import HttpResponse
from ninja import Field, Query, Router

from apps.accounts.permissions import FULL_VISIBILITY
from apps.metrics.segregation_of_duties import bundle, report
from apps.metrics.segregation_of_duties.schemas import AuditedChangeResponse
from apps.metrics.selection import build_selection
from apps.people.audit_log import may_read_audit_log
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["audit"])


class AuditPeriod(rest_api.Body):
    """Dates in the organisation's time zone. The default is the last twelve months."""

    since: date | None = None
    until: date | None = Field(None, description="End date (inclusive)")


class AuditedChangeListing(rest_api.Listing):
    """A period, with pagination of its changes."""

    since: date | None = None
    until: date | None = Field(None, description="End date (inclusive)")


@router.get("/changes", response=rest_api.Page[AuditedChangeResponse], summary="Get the segregation of duties report")
def list_changes(request: Request, listing: Query[AuditedChangeListing]) -> rest_api.Page[AuditedChangeResponse]:
    """Lists the rollbacks started in a period, newest first. `remarks` flags where one user performed two duties."""
    may_read_audit_log(request).raise_if_denied()
    rollbacks = report.select_rollbacks(build_selection(request.organisation, FULL_VISIBILITY, listing.model_dump()))
    page_rows, cursor = rest_api.get_keyset_page(request, rollbacks, order="-approved_at")
    changes = report.build_changes(request.organisation, page_rows)
    return rest_api.Page(items=[AuditedChangeResponse.from_change(change) for change in changes], next=cursor)


@router.post("/changes/bundle", summary="Export an audit bundle")
def create_bundle(request: Request, body: AuditPeriod) -> HttpResponse:
    """Returns a zip archive for auditors, covering at most a year. The download is written to the audit log."""
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    may_read_audit_log(request).raise_if_denied()
    selection = build_selection(request.organisation, FULL_VISIBILITY, body.model_dump())
    response = bundle.build_response(selection)
    rest_api.record_download(
        bundle.get_filename(selection), by=rest_api.get_actor(request), organisation=request.organisation
    )
    return response
