"""REST API for share links to an incident's status timeline."""

from __future__ import annotations

from typing import Annotated

from ninja import Field, Query, Router, Status

from apps.incidents.duplicates import get_unmerged_or_404
from apps.status_pages.api.schemas import ShareLinkResponse
from apps.status_pages.models import Link
from apps.status_pages.permissions import may_post_update
from apps.status_pages.status_page import shared_links
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["communications"])


class NewShareLink(rest_api.Body):
    """The link's audience and optional expiry."""

    audience: Annotated[str, rest_api.OneOf(shared_links.AUDIENCES)]
    expires_at: rest_api.Timestamp | None = Field(None, description="If omitted, the link is valid until it is revoked")


@router.get("/incidents/{id}/links", response=rest_api.Page[ShareLinkResponse], summary="List share links")
def list_links(request: Request, id: str, listing: Query[rest_api.Listing]) -> rest_api.Page[ShareLinkResponse]:
    """Oldest first, including expired and revoked links.

    Links grant access, so this requires permission to create them.
    """
    incident = get_unmerged_or_404(request, id)
    may_post_update(request.actor, incident).raise_if_denied()
    return rest_api.paginate(
        request,
        shared_links.list_links(incident, request.actor),
        order="created_at",
        render=ShareLinkResponse.from_model,
    )


@router.post("/incidents/{id}/links", response={201: ShareLinkResponse}, summary="Create a share link")
@rest_api.idempotent
def create_link(request: Request, id: str, body: NewShareLink) -> Status[ShareLinkResponse]:
    """`url` is the status page; `<url>/stream` serves its timeline as server-sent events."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = get_unmerged_or_404(request, id)
    link = shared_links.create_link(incident, by=request.actor, audience=body.audience, expires_at=body.expires_at)
    return Status(201, ShareLinkResponse.from_model(link))


@router.delete("/links/{id}", response={204: None}, summary="Revoke a share link")
def delete_link(request: Request, id: str) -> Status:
    """The page becomes unavailable immediately and open streams close within seconds. Idempotent."""
    rest_api.require_scope(request, rest_api.WRITE)
    shared_links.revoke(rest_api.get_or_404(Link, request, pk=id), by=request.actor)
    return Status(204, None)
