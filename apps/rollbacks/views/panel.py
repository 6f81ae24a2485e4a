"""The panel with a rollback's next decision. It depends on the viewer, so it reloads itself and is never streamed."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from typing import Any
from urllib.parse import urlencode
from uuid import UUID

from django.http import HttpResponse, QueryDict
from django.shortcuts import render
from django.urls import reverse
from django.utils import timezone
from django.views.decorators.http import require_GET

from apps.accounts.models import Person
from apps.accounts.permission_codes import COMMUNICATE
from apps.accounts.permissions import get_visibility, may
from apps.approvals.models import ApprovalState
from apps.approvals.requests import Ballot
from apps.approvals.views import read_submitted_vote
from apps.checklists.pagination import PAGE_PARAM
from apps.health.samples import Readings, add_baseline, exceeds_threshold, get_readings
from apps.incidents.causes import get_failure_start_before, get_go_live
from apps.incidents.duplicates import get_survivor
from apps.incidents.impact import get_recovery
from apps.incidents.page import get_recovery_deadline
from apps.incidents.permissions import may_resolve
from apps.people.sign_in import get_next_url
from apps.playbooks.definition import Operation
from apps.rollbacks.advice.remedies import Remedy, list_remedies
from apps.rollbacks.advice.reproposal import build_reproposal
from apps.rollbacks.diagnosis import Rule, StateReport, describe_action, diagnose, load_reports
from apps.rollbacks.interventions.manual_fallback import get_manual_fallback
from apps.rollbacks.interventions.options import list_options
from apps.rollbacks.interventions.resume_point import find_current_step
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.outcomes.results import list_unassessed_ids
from apps.rollbacks.outcomes.step_outcomes import summarise_outcomes
from apps.rollbacks.outcomes.worse import find_restore_outcome, find_worse_outcome
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.presenters import LoadedRun
from apps.rollbacks.progress.pending_cleanup import annotate_cleanup
from apps.rollbacks.progress.queue_position import find_run_ahead
from apps.rollbacks.progress.steps import build_step_outlines
from apps.rollbacks.proposals.undo import is_duplicate_undo
from apps.rollbacks.states import FINAL_STATES, RollbackState, StepApprovalState
from apps.rollbacks.step_requests import get_open_requests
from apps.rollbacks.views.approval_panel import RunApproval
from apps.rollbacks.views.run_page import build_shared_context, build_status_context, load_card, load_run
from apps.rollbacks.views.step_controls import HostPage, StepControls, build_step_controls
from apps.rollbacks.views.viewer_context import (
    build_ballot,
    build_cancel_dialog,
    get_available_actions,
    get_rollback_or_404,
)
from apps.timeline.live import get_latest_seq
from apps.web.decision_panel import PanelForm
from apps.web.requests import Request

# In these states the panel shows an approval or an outcome. In the others, the run is in progress.
DECISION_STATES = FINAL_STATES | {RollbackState.AWAITING_APPROVAL, RollbackState.NEEDS_OPERATOR}
EMPTY_BALLOT = read_submitted_vote(None)


@dataclass(frozen=True)
class PanelOptions:
    """What a panel keeps across reloads."""

    return_url: str  # where its forms redirect to
    viewed_hash: str  # the plan that the viewer first saw; voting is disabled once it is replaced
    is_embedded: bool = False  # on the incident's page
    submitted: Ballot = EMPTY_BALLOT  # a refused vote, which refills the form; the browser keeps it across reloads

    @classmethod
    def from_query(cls, request: Request, subject: Rollback | RollbackGroup) -> PanelOptions:
        """Read the options that `query_string` wrote."""
        viewed_hash = request.GET.get("plan_hash") or subject.plan_hash
        return cls(get_return_url(request, subject), viewed_hash, "embedded" in request.GET)

    def build_context(self, subject: Rollback | RollbackGroup) -> dict[str, object]:
        """Return the context that the panels of a run and of a coordinated rollback share."""
        return {
            "panel": self,
            "return_url": self.return_url,
            # A page can have several panels. The hash keeps a reload from carrying checked boxes over to a new plan.
            "id_prefix": f"{subject.reference}-{subject.plan_hash[:8]}",
            "cancel_id": f"cancel-{subject.reference}" if self.is_embedded else "cancel",
            "is_in_progress": subject.state not in DECISION_STATES,
            "submitted": self.submitted,
        }

    @property
    def query_string(self) -> str:
        parameters = {"next": self.return_url, "plan_hash": self.viewed_hash}
        if self.is_embedded:
            parameters["embedded"] = "1"
        return urlencode(parameters)


def get_return_url(request: Request, subject: Rollback | RollbackGroup) -> str:
    """Return the local page that a form was submitted from, or else the subject's, at the same page of its items."""
    query = f"?{urlencode({PAGE_PARAM: request.GET[PAGE_PARAM]})}" if PAGE_PARAM in request.GET else ""
    return get_next_url(request, default=subject.get_absolute_url() + query)


@require_GET
def panel_fragment(request: Request, pk: UUID) -> HttpResponse:
    """The viewer's panel and, on the rollback's page, their controls and reminder buttons."""
    rollback = get_rollback_or_404(request, pk)
    options = PanelOptions.from_query(request, rollback)
    return render(request, "rollbacks/_panel_partials.html", build_panel_context(request, rollback, options))


def build_panel_context(
    request: Request, rollback: Rollback, options: PanelOptions, readings: Readings | None = None
) -> dict[str, Any]:
    """Return the context of `rollbacks/_panel.html`. Pass the environment's `readings` if the page has loaded them."""
    run = load_run(rollback)
    status: dict[str, Any] = {}
    # The rollback's own page streams a running rollback's progress, so a panel there need not load it on each reload.
    page_streams_status = not options.is_embedded and rollback.state not in DECISION_STATES
    if not page_streams_status:
        readings = readings or _load_readings(rollback)
        status = build_status_context(run, get_visibility(request.person), readings)
    else:
        status["run_ahead"] = find_run_ahead(rollback, timezone.now())
    if rollback.state == RollbackState.AWAITING_APPROVAL:
        has_voted = any(vote.person_id == request.person.pk for vote in rollback.approval_request.votes.all())
        if has_voted or not options.is_embedded:  # only then are the missing approvers named
            status["approval_card"] = load_card(rollback)
    return _add_viewer_context(request, run, status, options)


def _load_readings(rollback: Rollback) -> Readings:
    """Return the current error rate and, if approvers see it as a failing signal, the rate before the release."""
    if rollback.state != RollbackState.AWAITING_APPROVAL:
        return Readings()
    environment, release = rollback.environment, rollback.previous
    readings = get_readings(environment)
    is_failing = exceeds_threshold(readings, environment.error_threshold_percent)
    if rollback.approved_at or not is_failing or release is None:
        return readings
    go_live = get_go_live(release, get_failure_start_before(rollback.incident, environment.pk, None))
    return add_baseline(readings, environment, release, go_live.at) if go_live and go_live.is_known else readings


def build_page_context(request: Request, rollback: Rollback) -> dict[str, Any]:
    """Return the context of the rollback's page. After a POST, the approval form is refilled from it."""
    cursor = get_latest_seq(rollback.organisation_id)  # read first, so that live updates miss no later event
    run = load_run(rollback)
    shared_context = build_shared_context(run, get_visibility(request.person))
    viewed_hash = request.POST.get("plan_hash") or rollback.plan_hash
    submitted = read_submitted_ballot(rollback, request.POST)
    options = PanelOptions(get_return_url(request, rollback), viewed_hash, submitted=submitted)
    context = _add_viewer_context(request, run, shared_context, options)
    return {**context, "cursor": cursor}


def read_submitted_ballot(subject: Rollback | RollbackGroup, data: QueryDict) -> Ballot:
    """Return the approval form's values from `data`."""
    ballot = read_submitted_vote(data)
    if data.get("plan_hash") == subject.plan_hash:
        return ballot
    # Accepted risks and the typed confirmation apply only to the plan that the user reviewed.
    return replace(ballot, accepts=[], confirm="")


def _add_viewer_context(
    request: Request, run: LoadedRun, status: dict[str, Any], options: PanelOptions
) -> dict[str, Any]:
    """Return the run's shared `status` context plus what this viewer can do: control it, vote or follow up."""
    rollback = run.rollback
    context = {
        **status,
        **build_controls_context(run, request.person),
        "rollback": rollback,
        "can_propose": partial(may_propose, request.person, rollback),  # lazy, because a denial costs a query
        **options.build_context(rollback),
        **_build_worse_context(rollback, request.person),
        "restore": find_restore_outcome(rollback),
        "report": _load_report(rollback, options),
        "step_controls": _build_step_controls(request, run, status, options),
    }
    if run.awaits_manual_step:
        context["is_in_progress"] = True
    elif rollback.state == RollbackState.AWAITING_APPROVAL:
        ballot = build_ballot(rollback, request, status["approval_card"], run.plan)
        is_outdated = options.viewed_hash != rollback.plan_hash  # the plan changed after the viewer opened the page
        can_vote = ballot["can_vote"] and not is_outdated and not rollback.group_id  # groups are approved as a whole
        context |= {
            "approval_request": rollback.approval_request,
            "pending_requests": status["approval_card"]["pending_requests"],
            "ballot": ballot,
            "is_outdated": is_outdated,
            # The incident's page shows the report in a panel of its own.
            "report": None if options.is_embedded else load_reports([rollback.environment])[rollback.environment_id],
            "replacement_url": _get_replacement_url(run, request.person, status),
            "will_miss_rto": _will_miss_rto(rollback, status["healthy_at"]),
            # Approving also needs a worker to run the plan, and a plan that still fits the environment.
            "can_approve": can_vote and status["worker_count"] and not status["is_stale"],
            # A run that needs no approver has only a start button.
            "can_reject": can_vote and not ballot["needs_no_approver"],
            "confirmation_name": rollback.service.name if rollback.approval_request.confirmation_text else "",
            "vote_form": PanelForm(
                reverse("rollbacks:create_approval", args=[rollback.pk]),
                (("plan_hash", rollback.approval_request.content_hash),),
            ),
        }
        context["decision"] = RunApproval(run, request.person, context).build_panel()
    elif rollback.state == RollbackState.SUCCEEDED:
        context |= _build_result_context(rollback, request.person, context)
    return context


def _build_step_controls(
    request: Request, run: LoadedRun, status: dict[str, Any], options: PanelOptions
) -> StepControls | None:
    if not options.is_embedded:
        return build_step_controls(request, run, options.return_url, HostPage.RUN)
    # A monitoring period needs no one, so it must not cost the incident's page any queries.
    needs_person = run.awaits_manual_step or status["is_open_step_awaiting_votes"]
    return build_step_controls(request, run, options.return_url, HostPage.INCIDENT) if needs_person else None


def _build_worse_context(rollback: Rollback, person: Person) -> dict[str, object]:
    worse = find_worse_outcome(rollback)
    if worse is None:
        return {}
    permission = may_propose(person, rollback)
    is_proposed = worse.undo_run is not None and is_duplicate_undo(worse.undo_run, person)
    return {
        "worse": worse,
        "is_undo_advised": not worse.undo_refusal,
        "surviving_incident": get_survivor(rollback.incident),
        "can_propose_undo": permission and not worse.undo_refusal and not is_proposed,
        "undo_denial": "" if permission else permission.reason,
    }


def _get_replacement_url(run: LoadedRun, person: Person, status: dict[str, Any]) -> str:
    """Return the proposal form for a responder who cannot update a pending plan that is out of date, or ""."""
    rollback = run.rollback
    if not status["is_stale"] and rollback.approval_request.state != ApprovalState.VOID:
        return ""
    can_update = person.pk == rollback.requester_id and not status["new_verdict"]
    if can_update or rollback.group_id or not status["incident_url"] or not may_propose(person, rollback):
        return ""
    reproposal = build_reproposal(rollback, run.plan)
    if reproposal is None:
        return ""
    if status["new_verdict"]:  # let the form suggest another target
        query = {"incident": rollback.incident_id, "kind": rollback.kind, "environment": rollback.environment_id}
        return f"{reverse('rollbacks:new')}?{urlencode(query)}"
    return reproposal.url


def _will_miss_rto(rollback: Rollback, finish_at: datetime | None) -> bool:
    """Return True if the recovery time objective (RTO) has not expired yet, but will before `finish_at`."""
    incident = rollback.incident
    if finish_at is None or incident.resolved_at:
        return False
    expires_during_run = timezone.now() < get_recovery_deadline(incident) < finish_at
    return expires_during_run and get_recovery(incident).recovered_at is None


def _build_result_context(rollback: Rollback, person: Person, status: dict[str, Any]) -> dict[str, object]:
    """Return what a successful run did, and what the viewer may do in its incident."""
    incident = rollback.incident
    is_incident_open = bool(status["incident_url"]) and not incident.resolved_at and not rollback.is_unattended_drill
    step = status["report"].next_step if status["report"] else None
    return {
        "is_recovered": step is not None and step.rule is Rule.RECOVERED,
        "action_taken": describe_action(rollback),
        "is_measuring": bool(list_unassessed_ids([rollback])),
        "is_incident_open": is_incident_open,
        "hotfix": _find_hotfix(rollback, person) if is_incident_open and status["pin"] else None,
        "can_post_update": is_incident_open and may(person, COMMUNICATE, incident),
        "can_resolve": is_incident_open and not rollback.purpose.restores_known_fault and may_resolve(person, incident),
    }


def _load_report(rollback: Rollback, options: PanelOptions) -> StateReport | None:
    """Return the present state for the page of a run that has a result. The incident's page has its own."""
    has_result = rollback.state == RollbackState.SUCCEEDED or rollback.is_still_worse
    if options.is_embedded or not has_result or rollback.is_unattended_drill:
        return None
    incident = get_survivor(rollback.incident)
    return None if incident.resolved_at else diagnose(rollback.environment, incident).report


def _find_hotfix(rollback: Rollback, person: Person) -> Remedy | None:
    remedies = list_remedies(rollback.environment, person, rollback.incident)
    return next((remedy for remedy in remedies if remedy.operation == Operation.SHIP_BUILD), None)


def build_controls_context(run: LoadedRun, person: Person) -> dict[str, object]:
    """Return the viewer's actions on a run, which has none once it has ended."""
    rollback = run.rollback
    if rollback.state in FINAL_STATES:
        return {"pending_requests": ()}
    outcome_summary = summarise_outcomes(run.steps)
    # Active toggles, such as a maintenance page, are turned off by their cleanup steps even if the run is cancelled.
    step_rows = annotate_cleanup(build_step_outlines(rollback, run.steps, run.plan), run.active_toggles)
    current_step = find_current_step(rollback, run.steps, run.active_toggles)
    needs_operator = rollback.state == RollbackState.NEEDS_OPERATOR
    step_awaits_approval = any(step.approval_state == StepApprovalState.ASKED for step in run.steps)
    may_have_open_requests = step_awaits_approval or needs_operator  # otherwise the query can be skipped
    is_stuck = needs_operator and not run.awaits_manual_step
    step_options = list_options(rollback, current_step, person) if current_step and is_stuck else []
    enabled_options = [option for option in step_options if not option.unavailable_reason]
    return {
        "outcome_summary": outcome_summary,
        "step_options": enabled_options,
        "has_manual_fallback": bool(current_step and get_manual_fallback(rollback, current_step, person)),
        "pending_requests": get_open_requests([step.pk for step in run.steps]) if may_have_open_requests else (),
        "cancel_dialog": build_cancel_dialog(rollback, step_rows, outcome_summary),
        "actions": get_available_actions(rollback, person, step_rows, outcome_summary),
    }
