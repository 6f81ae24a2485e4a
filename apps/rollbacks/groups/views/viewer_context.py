"""Per-user context for the group page. It must never be rendered into a shared fragment."""

from __future__ import annotations

from urllib.parse import urlencode

from django.db.models import prefetch_related_objects
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permissions import can_see
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.permissions import get_role_names
from apps.approvals.requests import (
    VoteScope,
    get_vote_scope,
    is_request_satisfied,
    join_request_reasons,
    needs_no_approvers,
)
from apps.core.clock import database_now
from apps.deployments.permissions import may_freeze
from apps.incidents.duplicates import get_survivor
from apps.rollbacks.advice.reproposal import REPROPOSABLE_STATES, find_reproposal, has_reached_target
from apps.rollbacks.dependents import list_dependents
from apps.rollbacks.engine.worker import count_live_workers
from apps.rollbacks.groups import permissions
from apps.rollbacks.groups.views.approval_panel import build_group_panel, list_reports
from apps.rollbacks.groups.views.membership import build_cancel_dialog, get_controls
from apps.rollbacks.groups.views.progress import GroupProgress, MemberProgress
from apps.rollbacks.interventions.options import list_options
from apps.rollbacks.models import GroupStatus
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.planning.title import format_environments
from apps.rollbacks.states import RollbackState
from apps.rollbacks.views.panel import PanelOptions
from apps.rollbacks.views.step_controls import HostPage, StepControls, build_step_controls
from apps.web.decision_panel import PanelForm
from apps.web.requests import Request
from rollback_portal.text import join_names


def build_viewer_context(request: Request, progress: GroupProgress, options: PanelOptions) -> dict[str, object]:
    """Return the viewer-specific context of a rollback group's page. It is rebuilt for each viewer on every event."""
    group = progress.group
    person = request.person
    is_pending = group.state == RollbackState.AWAITING_APPROVAL
    worker_count = count_live_workers()
    ballot = _build_ballot(request, progress) if is_pending else {}  # the approval form's context
    is_outdated = options.viewed_hash != group.plan_hash
    can_vote = ballot.get("can_vote") and not is_outdated
    is_stuck = group.state == RollbackState.NEEDS_OPERATOR and not progress.awaits_only_manual_steps
    context = {
        **options.build_context(group),
        "is_in_progress": not (is_pending or is_stuck or group.finished_at),
        "member_controls": _list_member_controls(request, progress, options),
        "continue_id": f"continue-{group.reference}-{group.current_stage}",
        "is_outdated": is_outdated,
        "can_approve": can_vote and worker_count and not progress.is_stale,
        "can_reject": can_vote and ballot["can_reject"],
        "worker_count": worker_count,
        "ballot": ballot,
        "pending_requests": _list_pending_requests(progress) if is_pending else [],
        "actions": get_controls(person, progress.status),
        "freeze_url": _get_freeze_url(person, progress),
        "cancel_dialog": build_cancel_dialog(progress.status),
        "choices": _build_choices(person, progress) if is_stuck else None,
        "propose_again": find_proposal_for_remaining(person, progress),
    }
    if is_pending:
        vote_url = reverse("rollbacks:create_group_approval", args=[group.pk])
        context["vote_form"] = PanelForm(vote_url, (("plan_hash", group.plan_hash),))
        context["confirmation_name"] = ballot["confirmation_name"]
        environments = [] if options.is_embedded else [member.environment for member in progress.members]
        context["reports"] = list_reports(environments, person)
        context["decision"] = build_group_panel(progress, person, context)
    return context


def _list_member_controls(request: Request, progress: GroupProgress, options: PanelOptions) -> list[StepControls]:
    """Return the controls of the members' open steps. The incident's page has only those that wait for a person."""
    page = HostPage.INCIDENT if options.is_embedded else HostPage.GROUP
    members = progress.members
    if options.is_embedded:
        members = [member for member in members if member.awaits_manual_step or member.step_awaiting_approval]
    return list(filter(None, (build_step_controls(request, member, options.return_url, page) for member in members)))


def find_proposal_for_remaining(person: Person, progress: GroupProgress) -> dict[str, str] | None:
    """Return the `url` and `label` of a new proposal for the members that ended without succeeding, or None."""
    group = progress.group
    incident = get_survivor(group.incident)
    if incident.resolved_at or not can_see(person, incident):
        return None
    members = [member for member in list_remaining(progress) if may_propose(person, member.rollback.environment)]
    if len(members) > 1:
        query = urlencode({"incident": group.incident_id, "again": group.pk})
        label = f"Propose again for {len(members)} environments"
        return {"url": f"{reverse('rollbacks:new_group')}?{query}", "label": label}
    if not members:
        return None
    [member] = members
    if reproposal := find_reproposal(member.rollback, member.plan):
        return {"url": reproposal.url, "label": f"Propose again for {member.rollback.environment}"}
    return None


def list_remaining(progress: GroupProgress) -> list[MemberProgress]:
    """Return the visible members that ended without succeeding, unless their target has gone live since."""
    return [
        member
        for member in progress.members
        if member.rollback.state in REPROPOSABLE_STATES and not has_reached_target(member.rollback)
    ]


def _build_ballot(request: Request, progress: GroupProgress) -> dict[str, object]:
    """Return the context of the approval form for a group of rollbacks.

    Each rollback has its own approval request. `vote_scope` describes those that the viewer's single decision covers.
    """
    person = request.person
    group = progress.group
    approval_requests = [run.approval_request for run in progress.status.members]
    prefetch_related_objects(approval_requests, "slots", "votes")
    vote_scope = get_vote_scope(person, approval_requests, now=database_now())
    role_labels = get_role_names(group.organisation_id)
    required_votes = vote_scope.assignments  # those that the viewer would cast, each on behalf of one role
    roles = [role_labels.get(assignment.role, assignment.role) for _request, assignment in required_votes]
    distinct_roles = list(dict.fromkeys(roles))

    visible_requests = [member.rollback.approval_request for member in progress.members]
    existing_votes = (vote for approval in approval_requests for vote in approval.votes.all())
    has_voted = any(vote.person_id == person.pk for vote in existing_votes)
    can_vote = bool(vote_scope.permission)
    if progress.is_stale:
        status_text = "The plans are out of date."
    elif has_voted:
        status_text = "You approved. Waiting for the other approvers."
    else:
        status_text = vote_scope.permission.reason  # why the viewer cannot vote, if so

    return {
        "can_vote": can_vote,
        "can_reject": bool(required_votes),
        "verb": _get_verb(vote_scope, progress.status),
        "status_text": status_text,
        "roles": join_names(distinct_roles, "and") if distinct_roles else "",
        **_build_coverage_context(progress, vote_scope),
        "dependents": _list_dependent_names(person, progress) if can_vote else [],  # services that rely on these
        "has_voted": has_voted,
        "is_requester": person.pk == group.requester_id,
        "first_due_request": min(visible_requests, key=lambda approval: approval.current_deadline),
        "request_reason": join_request_reasons(visible_requests),
        "statements": {*vote_scope.losses, *vote_scope.risks},  # what the viewer's vote must accept
        "confirmation_name": vote_scope.confirmation_name,
        "approver_names": _format_approver_names(progress),
    }


def _build_coverage_context(progress: GroupProgress, vote_scope: VoteScope) -> dict[str, object]:
    """Return the environments that the viewer's decision covers."""
    members = [member for member in progress.members if member.rollback.approval_request in vote_scope.requests]
    environments = [member.rollback.environment for member in members]
    return {
        "covered_count": len(vote_scope.requests),
        "covered_environments": format_environments(environments, len(vote_scope.requests)),
    }


def _format_approver_names(progress: GroupProgress) -> str:
    votes = (vote for member in progress.members for vote in member.rollback.approval_request.votes.all())
    names = sorted({vote.person.name for vote in votes if not vote.withdrawn_at})
    return join_names(names, "and") if names else ""


def _list_dependent_names(person: Person, progress: GroupProgress) -> list[str]:
    """Return the visible services that depend on a member's service and are not rolled back themselves."""
    services = {member.rollback.service for member in progress.members}
    dependents = {dependent.service for service in services for dependent in list_dependents(service, person)}
    return sorted(service.name for service in dependents - services)


def _get_verb(vote_scope: VoteScope, status: GroupStatus) -> str:
    """Return the label of the viewer's decision button."""
    if vote_scope.assignments:  # the viewer would cast a required vote
        return "Approve"
    # The viewer only confirms plans that need no approvers. That starts the group, unless other requests are pending.
    other_requests = [run.approval_request for run in status.members if run.approval_request not in vote_scope.requests]
    return "Start" if all(map(is_request_satisfied, other_requests)) else "Confirm"


def _list_pending_requests(progress: GroupProgress) -> list[ApprovalRequest]:
    """Return the approval requests that still need votes. Of those that need the same roles, only one is listed."""
    requests_by_roles: dict[str, ApprovalRequest] = {}
    for member in progress.members:
        request = member.rollback.approval_request
        if request.state != ApprovalState.OPEN:
            continue
        if needs_no_approvers(request) or is_request_satisfied(request):
            continue
        required_roles = [slot.roles for slot in request.slots.all()]  # for each required vote, who may cast it
        requests_by_roles[repr(required_roles)] = request  # a list is not hashable
    return list(requests_by_roles.values())


def _get_freeze_url(person: Person, progress: GroupProgress) -> str:
    """Return the freeze form for one member's environment, which is enough to halt the whole group."""
    if progress.group.finished_at or progress.is_frozen:
        return ""
    environments = (member.rollback.environment for member in progress.members)
    environment = next((candidate for candidate in environments if may_freeze(person, "environment", candidate)), None)
    if environment is None:
        return ""
    initial = {
        "stops": "rollbacks",
        "scope": f"environment:{environment.pk}",
        "reason": f"Halt {progress.group.reference}",
    }
    return f"{reverse('freezes:new')}?{urlencode(initial)}"


def _build_choices(person: Person, progress: GroupProgress) -> dict[str, object]:
    """Return the context for deciding whether to start the next stage after one of the group's rollbacks stopped."""
    status = progress.status
    awaiting_operator = [member for member in progress.stopped if member.rollback.state == RollbackState.NEEDS_OPERATOR]
    stuck = [member for member in awaiting_operator if member.failure]  # with a failure summary to display
    # Buttons such as Retry do not say which environment they act on, so offer them only if just one has stopped.
    failure = stuck[0].failure if stuck and len(progress.stopped) == 1 else None
    step_options = list_options(stuck[0].rollback, failure.step, person) if failure else []
    return {
        "stuck": stuck,
        "step_options": [option for option in step_options if not option.unavailable_reason],
        "next_stage": status.group.current_stage + 1 if status.is_blocked else None,
        # The person must be authorised, and the group's state must allow it. A denial is falsy and has a reason.
        "continue_permission": permissions.may_control(person, status) and permissions.can_continue(status),
    }
