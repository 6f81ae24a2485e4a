"""Texts and recipients of approval notifications. The requests of a joint approval share one message."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from uuid import UUID

from apps.accounts.models import Person
from apps.accounts.permissions import FULL_VISIBILITY, Visibility, get_scope
from apps.approvals.events import REMINDER_SENT
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import MIN_REMINDER_INTERVAL, get_role_names, list_reason_lines, needs_no_approvers
from apps.approvals.rules import format_approvers
from apps.chat import group_progress
from apps.communications.approvals.reachability import get_pending_approvers
from apps.incidents.page import get_label
from apps.notifications.outbox import fit_subject
from apps.notifications.time_format import format_local_time
from apps.people.on_call import format_on_call_names
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import find_fetched_changes, get_planned_effects
from apps.rollbacks.planning import find_schema_risk, list_remarks
from apps.timeline.models import Event
from rollback_portal.sdk.shortening import format_loss_statement

MAX_CHANGE_SUMMARIES = 3
MAX_REMARKS = 6
MAX_CHAT_REASON_LENGTH = 500  # chats cut off long messages, and the warnings and the link come after the reason


class ApprovalMessage:
    """The first message about requests that are decided together. Rendering it for a reader runs no queries."""

    def __init__(self, requests: Sequence[ApprovalRequest]) -> None:
        """Load the data for a message about one approval request, or several that are decided jointly."""
        self.requests = requests
        first = requests[0]  # the requests share their organisation, joint approval and title
        # Joint requests approve a rollback of several environments. `status` is its progress, or None for any other.
        self.status = group_progress.find_status(first) if first.joint_id else None
        self.role_names = get_role_names(first.organisation_id)
        self.code_changes = {request: find_fetched_changes(request) for request in requests}
        self.remarks = {request: list_remarks(request) for request in requests}
        self.schema_risks = {find_schema_risk(request) for request in requests}
        self.other_effects = [] if self.status else _list_other_effects(first)
        self.on_call_text = format_on_call_names(first.organisation_id, list_roles(requests))
        self.origin_text = _describe_origin(first)
        deadline = format_deadline(requests)
        if all(map(needs_no_approvers, requests)):
            self.subject = format_request_subject("Ready to start", first)
            self.headline = f"Ready to start (expires {deadline}): {first.decision_title}"
        else:
            self.subject = format_request_subject("Approval needed", first)
            self.headline = f"Approval needed by {deadline}: {first.decision_title}"
        self.non_approver_subject = format_request_subject("Rollback proposed", first)
        self.non_approver_headline = f"Waiting for another user's approval: {first.decision_title}"

    def render(
        self,
        visibility: Visibility,
        *,
        is_in_thread: bool = False,
        is_for_non_approver: bool = False,
        reason_limit: int = 0,
    ) -> str:
        """Return the message text for a reader who may see the environments in `visibility`.

        In the incident's own chat thread, its title is always included, because the thread already shows it.
        A non-approver should know of the portal's proposal, but cannot approve it.
        The requester's reason is internal, so it is left out unless `reason_limit` gives its maximum length.
        """
        visible_requests = self.requests
        group_status = self.status
        if group_status:  # the message covers several environments, and the reader may not see all of them
            visible_requests = [request for request in self.requests if visibility.includes(get_scope(request))]

        lines = [self.non_approver_headline if is_for_non_approver else self.headline]
        if incident := self.requests[0].incident:
            title_visibility = FULL_VISIBILITY if is_in_thread else visibility
            lines.append(f"{incident.severity} incident: {get_label(incident, title_visibility).title}")
        if self.origin_text:
            lines.append(self.origin_text)
        if reason_limit:
            lines += list_reason_lines(visible_requests, limit=reason_limit)
        lines += self.other_effects + self._list_warnings(visible_requests)
        if group_status:
            lines += group_progress.describe_stages(group_status, visibility)

        rules = [request.rule for request in visible_requests if not needs_no_approvers(request)]
        approvers = _deduplicate(format_approvers(rule, self.role_names) for rule in rules)
        if approvers:
            lines.append(f"Approvers: {'; '.join(approvers)}")

        code_changes = [self.code_changes[request] for request in visible_requests]
        change_summaries = _deduplicate(changes.summary_with_url for changes in code_changes if changes)
        lines += change_summaries[:MAX_CHANGE_SUMMARIES]
        if self.on_call_text:
            lines.append(f"On call: {self.on_call_text}.")
        return "\n".join(lines)

    def _list_warnings(self, requests: Sequence[ApprovalRequest]) -> list[str]:
        """Return the lines about the requests' data loss, risks and remarks."""
        losses = _deduplicate(loss for request in requests for loss in request.losses)
        risks = [loss for loss in losses if loss in self.schema_risks]
        risks += _deduplicate(risk for request in requests for risk in request.risks)
        losses = [loss for loss in losses if loss not in self.schema_risks]
        remarks = _deduplicate(remark for request in requests for remark in self.remarks[request])
        lines = []
        if losses:
            lines.append(format_loss_statement(_summarise_statements(losses)))
        if risks:
            lines.append(f"Risk: {_summarise_statements(risks)}")
        return lines + remarks[:MAX_REMARKS]


def format_request_subject(label: str, request: ApprovalRequest, title: str = "") -> str:
    """Return "label: title", and add the service if the title lacks it or loses it when shortened."""
    title = title or request.decision_title
    subject = fit_subject(f"{label}: {{}}", title)
    if request.joint_id or request.service is None or request.service.name in subject:
        return subject
    return fit_subject(f"{label} for {{}}: {{}}", request.service.name, title)


def _list_other_effects(request: ApprovalRequest) -> list[str]:
    """For a request to start a run, return a line for each main effect that its title does not name."""
    runs = Rollback.objects.filter(approval_request=request).select_related("plan", "organisation")
    run = runs.first() if request.subject_kind == "plan" else None
    return [f"Also: {effect.summary}" for effect in get_planned_effects(run).main[1:]] if run else []


def _describe_origin(approval_request: ApprovalRequest) -> str:
    if not (approval_request.via_assistant or approval_request.is_automatic):
        return ""
    origin = f"Requested by {approval_request.requester_label}"
    return f"{origin}, who must confirm it in the portal." if approval_request.needs_confirmation else f"{origin}."


def _summarise_statements(statements: Sequence[str]) -> str:
    first_statement, *other_statements = statements
    suffix = f" (and {len(other_statements)} more)" if other_statements else ""
    return first_statement.rstrip(".") + suffix


def format_deadline(requests: Sequence[ApprovalRequest]) -> str:
    """Format the earliest deadline in the organisation's time zone."""
    return format_local_time(requests[0].organisation, min(request.current_deadline for request in requests))


def list_roles(requests: Iterable[ApprovalRequest]) -> set[str]:
    return {role for request in requests for slot in request.slots.all() for role in slot.roles}


def assign_approvers(
    requests: Iterable[ApprovalRequest], slot_roles: Sequence[Sequence[str]] | None = None
) -> dict[Person, ApprovalRequest]:
    """Map each person who can still vote to the first request that needs their vote.

    `slot_roles` lists the eligible roles for each required vote. It defaults to each request's outstanding votes.
    """
    requests_by_person: dict[Person, ApprovalRequest] = {}
    for request in requests:
        for person in get_pending_approvers(request, slot_roles):
            requests_by_person.setdefault(person, request)
    return requests_by_person


def get_reminder_round(requests: Sequence[ApprovalRequest], event: Event) -> UUID:
    """Return the deduplication key for a reminder event: the ID of the first event in its round.

    Requests that are decided together each record a reminder event, but should send only one message. A round is a
    reminder and all that follow it within MIN_REMINDER_INTERVAL.
    """
    if len(requests) == 1:  # no other request can duplicate its reminders
        return event.pk
    reminders = Event.objects.filter(
        organisation_id=event.organisation_id,
        kind=REMINDER_SENT.name,
        subject_kind="question",  # the stored subject kind of approval requests
        subject_id__in=[str(request.pk) for request in requests],
        pk__lte=event.pk,
    )
    first_reminder, *later_reminders = reminders.order_by("pk").values_list("pk", "occurred_at")
    round_id, started_at = first_reminder
    for event_id, occurred_at in later_reminders:
        starts_new_round = occurred_at - started_at >= MIN_REMINDER_INTERVAL
        if starts_new_round:
            round_id = event_id
            started_at = occurred_at
    return round_id


def _deduplicate(texts: Iterable[str]) -> list[str]:
    return list(dict.fromkeys(texts))
