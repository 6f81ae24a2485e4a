"""Names the approvers of an incident's runs in the post-mortem's timeline."""

from __future__ import annotations

from collections import defaultdict

from apps.incidents.duplicates import build_incident_filter
from apps.incidents.models import Incident
from apps.postmortems.events import ReviewDetails
from apps.postmortems.history import IncidentHistory
from apps.rollbacks.events import APPROVED, GROUP_APPROVED
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import RunApproval, list_first_votes, load_approvals
from apps.timeline.models import Event
from rollback_portal.text import join_names


def list_approvals(incident: Incident) -> list[tuple[Rollback, RunApproval]]:
    """Return the approvals of the runs of the incident and its duplicates."""
    approved = Rollback.objects.filter(build_incident_filter(incident.pk), approved_at__isnull=False)
    runs = list(approved.select_related("incident", "approval_request__joint").order_by("number"))
    approvals = load_approvals(runs)
    return [(run, approval) for run in runs for approval in approvals[run.pk]]


def add_approvals(history: IncidentHistory, timeline: list[Event]) -> list[Event]:
    """Return the timeline with an entry for every approval. It replaces the event of a start, which names no one.

    A reviewed revision has only the approvals that its reviewer saw. The new entries are never saved.
    """
    reviewed_ids = ReviewDetails.parse(history.review.details).approval_ids if history.review else None
    by_subject = defaultdict(list)  # the members of a coordinated rollback are approved together
    for run, approval in list_approvals(history.incident):
        if reviewed_ids is None or str(approval.request.pk) in reviewed_ids:
            is_start = approval.request.pk == run.approval_request_id
            by_subject[str(run.group_id or run.pk) if is_start else str(approval.request.pk)].append((run, approval))

    starts = {event.subject_id: event for event in timeline if event.kind in (APPROVED.name, GROUP_APPROVED.name)}
    entries = list(timeline)
    for subject_id, pairs in by_subject.items():
        run, first = pairs[0]
        text = _describe([approval for _, approval in pairs])
        if subject_id in starts:
            starts[subject_id].text = text
        else:
            approved_at = first.request.decided_at or first.votes[-1].cast_at
            entries.append(Event(occurred_at=approved_at, incident=run.incident, text=text))
    return sorted(entries, key=lambda event: event.occurred_at)


def _describe(approvals: list[RunApproval]) -> str:
    request = approvals[0].request
    names = join_names(vote.person.name for vote in list_first_votes(approvals))
    if request.break_glass_id:
        return f"Approved by {names} before break-glass was used: {request.decision_title}"
    return f"{'Pre-approved' if request.pre_approval_id else 'Approved'} by {names}: {request.decision_title}"
