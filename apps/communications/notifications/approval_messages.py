"""Texts and recipients of approval notifications. The requests of a joint approval share one message."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from uuid import UUID

from apps.accounts.models import Person
from apps.accounts.on_call import schedule
from apps.accounts.scopes import get_scope
from apps.accounts.visibility import FULL_VISIBILITY, Visibility
from apps.approvals.events import REMINDER_SENT
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.lifecycle import get_role_names
from apps.approvals.requests.reminders import MIN_REMINDER_INTERVAL
from apps.approvals.requests.self_approval import needs_no_approvers
from apps.approvals.rules.slots import format_approvers
from apps.communications.chat import group_progress
from apps.communications.notifications.reachability import get_pending_approvers
from apps.communications.time_format import format_local_time
from apps.incidents.labels import get_label
from apps.rollbacks.commits.code_changes import find_fetched_changes
from apps.rollbacks.planning.remarks import list_remarks
from apps.timeline.models import Event

MAX_CHANGE_SUMMARIES = 3
MAX_REMARKS = 6


class ApprovalMessage:
    """The first message about requests that are decided together. Rendering it for a reader runs no queries."""

    def __init__(self, requests: Sequence[ApprovalRequest]) -> None:
        self.requests, first = requests, requests[0]
        self.status = group_progress.find_status(first) if first.joint_id else None
        self.role_names = get_role_names(first.organisation_id)
        self.code_changes = {request: find_fetched_changes(request) for request in requests}
        self.remarks = {request: list_remarks(request) for request in requests}
        self.on_call_text = schedule.format_on_call_names(first.organisation_id, list_roles(requests))
        deadline = format_deadline(requests)
        if all(map(needs_no_approvers, requests)):
            self.subject = f"Ready to start (expires {deadline}): {first.decision_title}"
        else:
            self.subject = f"Approval needed by {deadline}: {first.decision_title}"

    def render(self, visibility: Visibility, *, is_in_thread: bool = False) -> str:
        """Return the text. Of a joint approval, it describes only the requests within `visibility`.

        The title of an incident outside `visibility` is shown only in its thread, which starts with that title.
        """
        visible = [request for request in self.requests if not self.status or visibility.includes(get_scope(request))]
        lines = [self.subject]
        if incident := self.requests[0].incident:
            incident_label = get_label(incident, FULL_VISIBILITY if is_in_thread else visibility)
            lines.append(f"{incident.severity}: {incident_label.title}")
        for label, statements in (
            ("Data loss", _deduplicate(loss for request in visible for loss in request.losses)),
            ("Risk", _deduplicate(risk for request in visible for risk in request.risks)),
        ):
            if statements:
                suffix = f" (and {len(statements) - 1} more)" if len(statements) > 1 else ""
                lines.append(f"{label}: {statements[0].rstrip('.')}{suffix}")
        remarks = (remark for request in visible for remark in self.remarks[request])
        lines += _deduplicate(remarks)[:MAX_REMARKS]
        if self.status:
            lines += group_progress.describe_stages(self.status, visibility)
        rules = [request.rule for request in visible if not needs_no_approvers(request)]
        if approvers := _deduplicate(format_approvers(rule, self.role_names) for rule in rules):
            lines.append(f"Approvers: {'; '.join(approvers)}")
        all_changes = filter(None, (self.code_changes[request] for request in visible))
        lines += _deduplicate(changes.summary_with_url for changes in all_changes)[:MAX_CHANGE_SUMMARIES]
        if self.on_call_text:
            lines.append(f"On call: {self.on_call_text}.")
        return "\n".join(lines)


def format_deadline(requests: Sequence[ApprovalRequest]) -> str:
    """Format the earliest deadline in the organisation's time zone."""
    return format_local_time(requests[0].organisation, min(request.current_deadline for request in requests))


def list_roles(requests: Iterable[ApprovalRequest]) -> set[str]:
    return {role for request in requests for slot in request.slots.all() for role in slot.roles}


def assign_approvers(
    requests: Iterable[ApprovalRequest], slot_roles: Sequence[Sequence[str]] | None = None
) -> dict[Person, ApprovalRequest]:
    """Map each pending approver to the first request that needs them, optionally only for slots with these roles."""
    requests_by_person: dict[Person, ApprovalRequest] = {}
    for request in requests:
        for person in get_pending_approvers(request, slot_roles):
            requests_by_person.setdefault(person, request)
    return requests_by_person


def get_reminder_round(requests: Sequence[ApprovalRequest], event: Event) -> UUID:
    """Return the ID of the event that began this round of reminders.

    A lapsed approval records a reminder for each request of a joint approval, and together these are one round.
    """
    if len(requests) == 1:
        return event.pk
    reminders = Event.objects.filter(
        organisation_id=event.organisation_id,
        kind=REMINDER_SENT.name,
        subject_kind="question",
        subject_id__in=[str(request.pk) for request in requests],
        pk__lte=event.pk,
    )
    (round_id, started_at), *later_reminders = reminders.order_by("pk").values_list("pk", "occurred_at")
    for event_id, occurred_at in later_reminders:
        if occurred_at - started_at >= MIN_REMINDER_INTERVAL:
            round_id, started_at = event_id, occurred_at
    return round_id


def _deduplicate(texts: Iterable[str]) -> list[str]:
    return list(dict.fromkeys(texts))
