"""REST API for marking a connection as separate from production."""

from __future__ import annotations

from ninja import Router
from pydantic import Field

from apps.providers.models import Connection
from apps.readiness.separated_credentials import request_separation
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["deployments"])


class SeparationResponse(rest_api.ResponseSchema):
    """Whether a connection is marked as separate from production."""

    separate: bool
    waits_for: list[rest_api.PendingChangeSummary] = Field(description="Changes that await a second user's approval.")


@router.post(
    "/connections/{id}/separation", response=SeparationResponse, summary="Mark a connection as separate from production"
)
@rest_api.idempotent
def mark_connection_separate(request: Request, id: str) -> SeparationResponse:
    """Requires the `admin` scope and a second user's approval; see `waits_for`.

    This is for a connection that shares only a credential with production: a runner's token, a role or the portal's
    identity. Returns 409 if it shares no credential, or if it targets production's resources.
    """
    rest_api.require_scope(request, rest_api.ADMIN)
    connection = rest_api.get_or_404(Connection.objects.filter(removed_at=None), request, pk=id)
    # Sharing a credential with production makes a connection count as production, unless it has this exemption.
    is_separate = request_separation(connection, by=rest_api.get_actor(request))
    changes_awaiting_approval = rest_api.PendingChangeSummary.list_for(connection)
    return SeparationResponse(separate=is_separate, waits_for=changes_awaiting_approval)
