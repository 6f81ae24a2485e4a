"""The list of rollbacks and pending approvals."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from django.db.models import Q
from django.http import HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.views.decorators.http import require_GET

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE, SEE_INTERNAL
from apps.accounts.permissions import filter_by_visibility, get_internal_visibility, get_visibility, may_in_any_scope
from apps.approvals.models import ApprovalRequest
from apps.approvals.views import PendingApprovals, load_pending_approvals
from apps.core.list_pages import ListPage
from apps.incidents.page import IncidentLabel, get_label
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import LossStatus, list_possible_losses, prefetch_loss_data
from apps.rollbacks.planning.title import format_environments
from apps.rollbacks.states import ACTIVE_STATES, RollbackState
from apps.rollbacks.views.forms import FilterForm
from apps.web.requests import Request
from apps.web.rest_api import paginate_pinned_first

OPEN_STATES = ACTIVE_STATES | {RollbackState.AWAITING_APPROVAL}
IS_OPEN = Q(group=None, state__in=OPEN_STATES) | Q(group__state__in=OPEN_STATES)


@dataclass(frozen=True)
class ListRow:
    """A rollback, or another decision that is pending. `viewer_task` says what the viewer must do, if anything."""

    id: UUID
    title: str
    url: str
    requester_name: str
    requested_at: datetime
    viewer_task: str = ""
    state: str = RollbackState.AWAITING_APPROVAL
    run: Rollback | None = None
    incident: IncidentLabel | None = None
    group_environments: str = ""
    loss_label: str = ""


@require_GET
def rollback_list(request: Request) -> HttpResponse:
    """List what awaits the viewer, then everything else that is open, then past rollbacks. A group gets one row."""
    person = request.person
    may_in_any_scope(person, SEE_INTERNAL).raise_if_denied()
    form = FilterForm(request.GET, person=person)
    matching_runs = form.apply(Rollback.objects.visible_to(person))
    runs = filter_by_visibility(matching_runs, get_internal_visibility(person))
    runs = runs.first_per_group().select_related(
        "service", "environment__service", "approval_request", "incident", "requester", "group__joint_approval"
    )
    page = paginate_pinned_first(request, runs, pinned=IS_OPEN, order="-proposed_at")  # open runs go on page 1
    pending = load_pending_approvals(person)
    rows = _build_run_rows(person, page, pending)
    is_first_page = not page.previous_url
    if not form.is_filtered and is_first_page:  # also list pending decisions other than rollbacks
        rows += _build_request_rows(pending)
        rows += _build_acknowledgement_rows(pending)
    rows.sort(key=lambda row: (0 if row.viewer_task else 1, 0 if row.state in OPEN_STATES else 1))
    context = {"rollbacks": page, "rows": rows, "form": form, "may_propose": may_in_any_scope(person, PROPOSE)}
    return render(request, "rollbacks/list.html", context)


def _build_run_rows(person: Person, runs: ListPage, pending: PendingApprovals) -> list[ListRow]:
    environments_by_group = _describe_group_environments(person, runs)
    loss_labels = _get_loss_labels(person, runs)
    awaited_ids = {_get_decision_id(approval_request) for approval_request in pending.awaiting_vote}
    return [
        ListRow(
            id=run.pk,
            title=run.group_or_self.title,
            url=run.group_or_self.get_absolute_url(),
            requester_name=run.requester_name,
            requested_at=run.proposed_at,
            viewer_task="Needs your approval"
            if _get_decision_id(run.approval_request) in awaited_ids and not run.is_outdated
            else "",
            state=run.group_or_self.state,
            run=run,
            incident=get_label(run.incident, get_visibility(person)),
            group_environments=environments_by_group.get(run.group_id, ""),
            loss_label=loss_labels.get(run.group_id or run.pk, ""),
        )
        for run in runs
    ]


def _get_loss_labels(person: Person, runs: Iterable[Rollback]) -> dict[UUID, str]:
    """Label the runs and groups that lost data, or may have, by ID. No query if none can have."""
    run_ids = [run.pk for run in runs if run.approved_at and run.approval_request.losses]
    group_ids = [run.group_id for run in runs if run.group_id]
    if not run_ids and not group_ids:
        return {}
    candidates = Rollback.objects.filter(Q(pk__in=run_ids) | Q(group__in=group_ids), approved_at__isnull=False)
    losses: dict[UUID, list[LossStatus]] = defaultdict(list)
    for run in prefetch_loss_data(filter_by_visibility(candidates, get_internal_visibility(person))):
        losses[run.group_id or run.pk] += list_possible_losses(run)
    return {
        pk: "Data loss" if any(loss.is_confirmed for loss in run_losses) else "Possible data loss"
        for pk, run_losses in losses.items()
        if run_losses
    }


def _get_decision_id(approval_request: ApprovalRequest) -> UUID:
    """Return the ID of what a vote decides: the joint approval of a group's runs, or else the request."""
    return approval_request.joint_id or approval_request.pk


def _build_request_rows(pending: PendingApprovals) -> list[ListRow]:
    """Return the open requests for anything other than starting a rollback, which has its own row."""
    return [
        ListRow(
            id=approval_request.pk,
            title=approval_request.decision_title,
            url=approval_request.url,
            requester_name=approval_request.requester_name,
            requested_at=approval_request.requested_at,
            viewer_task="Needs your approval" if approval_request in pending.awaiting_vote else "",
        )
        for approval_request in (*pending.awaiting_vote, *pending.other_requests)
        if approval_request.kind != "rollback.start"
    ]


def _build_acknowledgement_rows(pending: PendingApprovals) -> list[ListRow]:
    """Return the actions that were taken without approval and that the viewer must acknowledge."""
    return [
        ListRow(
            id=acknowledgement.pk,
            title=acknowledgement.approval_request.title,
            url=reverse("approvals:list") + "#debts",
            requester_name=acknowledgement.approval_request.requester_name,
            requested_at=acknowledgement.created_at,
            viewer_task="Needs acknowledgement",
        )
        for acknowledgement in pending.acknowledgements
    ]


def _describe_group_environments(person: Person, runs: Iterable[Rollback]) -> dict[UUID | None, str]:
    """Name the environments that `person` can see in each of the runs' groups. At most one query."""
    group_ids = [run.group_id for run in runs if run.group_id]
    members = Rollback.objects.visible_to(person).filter(group__in=group_ids)
    members = filter_by_visibility(members, get_internal_visibility(person))
    environments_by_group = defaultdict(list)
    for member in members.select_related("environment__service").order_by("number"):
        environments_by_group[member.group_id].append(member.environment)
    return {
        group_id: format_environments(environments, len(environments))
        for group_id, environments in environments_by_group.items()
    }
