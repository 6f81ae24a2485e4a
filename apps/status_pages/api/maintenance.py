"""REST API for planned maintenance on the status page."""

from __future__ import annotations

from django.conf import settings
from django.db.models import prefetch_related_objects
from ninja import Field, Query, Router, Status

from apps.accounts.permission_codes import COMMUNICATE
from apps.accounts.permissions import may_in_any_scope
from apps.approvals.models import ApprovalRequest
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import ReleaseWindow
from apps.status_pages.api.schemas import MaintenanceResponse, PendingMaintenanceResponse
from apps.status_pages.maintenance import lifecycle
from apps.status_pages.maintenance.calendar import build_component_prefetch
from apps.status_pages.maintenance.publishing import Announcement
from apps.status_pages.models import Component, Maintenance
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.requests import Request

router = Router(tags=["communications"])


class MaintenanceAnnouncement(rest_api.Body):
    """A maintenance announcement: customer-facing text, schedule and affected components."""

    title: str = Field("", description="Required unless `window` is set")
    text: str = Field("", description="Expected customer impact")
    starts_at: rest_api.Timestamp | None = None
    ends_at: rest_api.Timestamp | None = None
    components: list[str] = Field([], max_length=200, description="Names of the affected status page components")


class NewMaintenance(MaintenanceAnnouncement):
    """A new maintenance announcement. Omitted fields are taken from the release window, if one is given."""

    window: str | None = Field(None, description="ID of a release window")


@router.get("/maintenance", response=rest_api.Page[MaintenanceResponse], summary="List scheduled maintenance")
def list_maintenance(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[MaintenanceResponse]:
    """Oldest first, including completed and cancelled maintenance."""
    may_in_any_scope(request.actor, COMMUNICATE).raise_if_denied()
    announcements = Maintenance.objects.filter(organisation=request.organisation).prefetch_related(
        build_component_prefetch()
    )
    return rest_api.paginate(request, announcements, order="id", render=MaintenanceResponse.from_model)


@router.post(
    "/maintenance", response={201: MaintenanceResponse, 202: PendingMaintenanceResponse}, summary="Schedule maintenance"
)
@rest_api.idempotent
def create_maintenance(
    request: Request, body: NewMaintenance
) -> Status[MaintenanceResponse | PendingMaintenanceResponse]:
    """Returns 202 with `approval` if approval is required. Customers see it only if the status page is public, and
    subscribers are emailed only if it also has an email connection.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    window = rest_api.resolve_reference(ReleaseWindow, request, "window", pk=body.window) if body.window else None
    announcement = _build_announcement(request, body, window)
    outcome = lifecycle.announce(request.organisation, announcement, by=request.actor, window=window)
    return _build_response(outcome, created=True)


@router.put(
    "/maintenance/{id}",
    response={200: MaintenanceResponse, 202: PendingMaintenanceResponse},
    summary="Update scheduled maintenance",
)
@with_edit_lock
def put_maintenance(
    request: Request, id: str, body: MaintenanceAnnouncement
) -> Status[MaintenanceResponse | PendingMaintenanceResponse]:
    """Replaces the announcement. Idempotent."""
    rest_api.require_scope(request, rest_api.WRITE)
    maintenance = rest_api.get_or_404(Maintenance, request, pk=id)
    announcement = _build_announcement(request, body, window=None)
    outcome = lifecycle.revise(maintenance, announcement, by=request.actor)
    return _build_response(outcome)


@router.delete("/maintenance/{id}", response={204: None}, summary="Cancel scheduled maintenance")
def delete_maintenance(request: Request, id: str) -> Status:
    """The maintenance remains on the status page, marked as cancelled. Idempotent."""
    rest_api.require_scope(request, rest_api.WRITE)
    lifecycle.cancel(rest_api.get_or_404(Maintenance, request, pk=id), by=request.actor)
    return Status(204, None)


def _build_announcement(request: Request, body: MaintenanceAnnouncement, window: ReleaseWindow | None) -> Announcement:
    """Build an announcement from the request body, using the release window for omitted fields."""
    title = body.title
    starts_at = body.starts_at
    ends_at = body.ends_at
    if window:
        title = title or window.name
        starts_at = starts_at or window.starts_at
        ends_at = ends_at or window.ends_at
    if starts_at is None or ends_at is None:
        missing_field = "starts_at" if starts_at is None else "ends_at"
        raise InvalidInputError("Start and end times are required.", field=missing_field)

    all_components = Component.objects.active().filter(organisation=request.organisation)
    if window and not body.components:
        components = list(all_components.filter(environment=window.environment_id))
    else:
        components = [
            rest_api.resolve_reference(all_components, request, "components", name=name) for name in body.components
        ]
    component_ids = tuple(component.pk for component in components)
    return Announcement(title, body.text, starts_at, ends_at, component_ids)


def _build_response(
    outcome: Maintenance | ApprovalRequest, *, created: bool = False
) -> Status[MaintenanceResponse | PendingMaintenanceResponse]:
    """Return the maintenance, or 202 with the approval request if approval is pending."""
    if isinstance(outcome, ApprovalRequest):
        return Status(202, PendingMaintenanceResponse(approval=outcome.pk, html_url=settings.BASE_URL + outcome.url))
    prefetch_related_objects([outcome], build_component_prefetch())
    return Status(201 if created else 200, MaintenanceResponse.from_model(outcome))
