"""Records audit events about approval requests."""

from apps.approvals.models import ApprovalRequest
from apps.timeline.audit_log import DetailValue, EventActor, record_event
from apps.timeline.event_kinds import EventKind


def record_request_event(
    event_kind: EventKind, approval_request: ApprovalRequest, *, by: EventActor, **details: DetailValue
) -> None:
    """Record an event with the request's title, on the timeline of its incident if it has one."""
    details = {"title": approval_request.title, **details}
    record_event(event_kind, approval_request, details, by=by, incident=approval_request.incident_id)
