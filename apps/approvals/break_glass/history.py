"""Lists the uses of break-glass and their acknowledgements, as far as a user may see."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple
from uuid import UUID

from apps.accounts.models import Person
from apps.accounts.permissions import get_internal_visibility, get_scope
from apps.approvals import events
from apps.approvals.break_glass.lifecycle import get_use_scope, get_uses, may_review
from apps.approvals.models import ApprovalRequest, BreakGlass, PendingAcknowledgement, Vote
from apps.approvals.requests.acknowledgements import list_person_names
from apps.timeline.models import Event


class BypassedRequest(NamedTuple):
    title: str
    approval_request: ApprovalRequest
    rejections: list[Vote]


@dataclass(frozen=True)
class HistoryRow:
    use: BreakGlass
    requests: list[BypassedRequest]
    has_hidden_requests: bool
    is_environment_visible: bool
    is_incident_visible: bool
    acknowledged_names: list[str]
    awaited_names: list[str]
    own_acknowledgement: PendingAcknowledgement | None
    may_step_in: bool  # no one has acknowledged it, and the viewer may, although they were not asked


def list_history(person: Person) -> list[HistoryRow]:
    """Return the uses that touched an environment which the person may see: those that await them, then the latest."""
    visibility = get_internal_visibility(person)
    uses = list(get_uses(person.organisation_id))
    requests_by_use = load_bypassed_requests(uses)
    rows = []
    for use in uses:
        requests = [row for row in requests_by_use[use.pk] if visibility.includes(get_use_scope(row.approval_request))]
        is_visible = visibility.includes(get_scope(use.environment))
        if not (is_visible or requests):
            continue
        required = [row for request in use.approval_requests.all() for row in request.pending_acknowledgements.all()]
        pending = [row for row in required if not row.acknowledged_at]
        is_acknowledged = bool(use.reviewed_at) or pending != required
        rows.append(
            HistoryRow(
                use,
                requests,
                has_hidden_requests=requests != requests_by_use[use.pk],
                is_environment_visible=is_visible,
                is_incident_visible=visibility.includes(get_scope(use.incident)),
                acknowledged_names=list_person_names(
                    row for row in required if row.acknowledged_at and row.person_id != use.reviewed_by_id
                ),
                awaited_names=list_person_names(row for row in pending if row.person.active),
                own_acknowledgement=next((row for row in pending if row.person_id == person.pk), None),
                may_step_in=is_visible and not is_acknowledged and may_review(person, use).ok,
            )
        )
    return sorted(rows, key=lambda row: row.own_acknowledgement is None)


def load_bypassed_requests(uses: Sequence[BreakGlass]) -> dict[UUID, list[BypassedRequest]]:
    """Return what each use covered, by its ID.

    This reads the audit log, which alone has the overridden rejections and, from earlier versions, accepted tokens.
    """
    incident_ids = {use.incident_id for use in uses}
    use_events = Event.objects.filter(
        organisation__in={use.organisation_id for use in uses}, kind=events.BREAK_GLASS_USED.name
    ).order_by("seq")
    if None not in incident_ids:  # uses an index
        use_events = use_events.filter(incident__in=incident_ids)
    entries = [(UUID(event.subject_id), events.BreakGlassUseDetails.parse(event.details)) for event in use_events]
    requests = ApprovalRequest.objects.select_related("break_glass").in_bulk([pk for pk, _ in entries])
    votes = Vote.all_objects.select_related("person", "approval_request").in_bulk(
        [pk for _, details in entries for pk in details.rejection_ids]
    )
    requests_by_use = defaultdict(list)
    for request_id, details in entries:
        request = requests[request_id]
        rejections = [votes[UUID(pk)] for pk in details.rejection_ids]
        use_id = UUID(details.use_id or str(request.break_glass_id))
        requests_by_use[use_id].append(BypassedRequest(details.title, request, rejections))
    return requests_by_use
