"""REST API for the audit log: every event of the organisation, with its hashes."""

from __future__ import annotations

from ninja import Field, Query, Router, Schema

from apps.core.api.responses import Page
from apps.people.audit_log.permissions import may_read_audit_log
from apps.timeline import entries
from apps.timeline.models import Event
from apps.timeline.schemas import AuditEventResponse
from apps.web.requests import Request

router = Router(tags=["audit"])


class AuditEventListing(Schema):
    """Keyset pagination by sequence number, oldest first."""

    after: str | None = Field(None, description="Return events after this sequence number (`seq`).")
    limit: int = Field(entries.DEFAULT_PAGE_SIZE, ge=1, le=entries.MAX_PAGE_SIZE)


@router.get("/audit", response=Page[AuditEventResponse], summary="List audit log events")
def list_events(request: Request, listing: Query[AuditEventListing]) -> Page[AuditEventResponse]:
    """Lists events, oldest first.

    `hash` is the SHA-256 of the concatenation of: the previous hash, `seq`, the SHA-256 of `body`, `actor` in UTF-8,
    and `recorded_at` in microseconds since 1970. Both numbers are 8 bytes, big-endian.

    If `body` contains `"erased": true`, a user's name was removed and the hash is the original one.
    """
    may_read_audit_log(request).raise_if_denied()
    return entries.paginate_events(
        request, Event.objects.filter(organisation=request.organisation), AuditEventResponse.from_model
    )
