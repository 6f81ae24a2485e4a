"""The view for proposing a coordinated rollback."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from itertools import islice

from django.contrib import messages
from django.db import transaction
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.utils import timezone
from django.views.decorators.http import require_http_methods

from apps.accounts.permission_codes import PROPOSE, SEE_INTERNAL
from apps.accounts.permissions import may, may_in_any_scope
from apps.core.exceptions import ApplicationError, NotFoundError
from apps.core.forms import clean_or_raise
from apps.deployments.models import Environment
from apps.incidents.duplicates import get_survivor
from apps.incidents.impact import MAX_ENVIRONMENTS, list_statuses
from apps.incidents.models import Incident
from apps.rollbacks.advice.proposal_preview import ProposalPreview, add_plans
from apps.rollbacks.advice.reproposal import get_form_values
from apps.rollbacks.diagnosis import diagnose
from apps.rollbacks.groups import proposals
from apps.rollbacks.groups.views.approval_panel import list_reports
from apps.rollbacks.groups.views.pages import get_progress_or_404
from apps.rollbacks.groups.views.proposal_form import (
    AddEnvironmentForm,
    EditActionForm,
    GroupProposalForm,
    Rows,
    list_visible_environments,
    parse_ids,
    parse_rows,
)
from apps.rollbacks.groups.views.viewer_context import list_remaining
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.planning.recent_changes import SUGGESTION_FINDING_CODE
from apps.rollbacks.presenters import group_by_value
from apps.rollbacks.progress.queue_position import RunAhead, find_run_ahead
from apps.rollbacks.proposals import get_reusable_reason
from apps.rollbacks.proposals.declaration import AlertLookup, ConcurrentDeclarationError
from apps.rollbacks.views import proposal_origin
from apps.rollbacks.views.plan_decision import merge_facets
from apps.rollbacks.views.proposal_panel import list_cautions
from apps.rollbacks.views.proposal_pickers import attach_pickers, build_proposal_pickers
from apps.rollbacks.views.proposal_submission import UNREVIEWED_MESSAGE, Submission, retry_concurrent_declaration
from apps.rollbacks.views.proposal_summary import ProposalSummary
from apps.web.decision_panel import Changes, DecisionPanel, Header, Risk, RiskRank
from apps.web.requests import Request

SELECTED = {"selected": "on"}


@require_http_methods(["GET", "POST"])
def new_group(request: Request, alert_lookup: AlertLookup) -> HttpResponse:
    """Show or submit the form that proposes a rollback of several environments.

    A POST that only changes the form (applying a stage preset, adding or editing an environment) re-renders it.
    """
    return retry_concurrent_declaration(partial(_handle_request, alert_lookup=alert_lookup), request)


def _handle_request(request: Request, alert_lookup: AlertLookup) -> HttpResponse:
    """Build the multi-environment proposal form from the request, then show it again or submit it."""
    person = request.person
    incident = proposal_origin.find_incident(request)
    may_in_any_scope(person, PROPOSE).raise_if_denied()
    # Each row holds one environment's form values, keyed by environment ID.
    rows = parse_rows(request.POST) if request.method == "POST" else _get_initial_rows(request, incident)
    add_form = AddEnvironmentForm(person, request.POST or None)
    edit_action = clean_or_raise(EditActionForm(request.POST))  # which editing button was pressed, if any
    is_still_editing = add_form.errors or any(edit_action.values())
    is_submitted = request.method == "POST" and not is_still_editing

    added_environment = add_form.cleaned_data["add"] if add_form.is_valid() else None
    if added_environment:
        existing_values = rows.get(added_environment.pk, {})
        rows[added_environment.pk] = {**existing_values, **SELECTED}  # tick its checkbox
        add_form = AddEnvironmentForm(person)  # clear the picker

    permitted_environments = [
        environment for environment in list_visible_environments(person, rows) if may_propose(person, environment)
    ]
    if not permitted_environments and incident is None:
        return redirect("rollbacks:new")
    ticked = [environment for environment in permitted_environments if rows[environment.pk].get("selected")]
    environments = ticked or permitted_environments[:1]  # at least one is needed to find or declare the incident
    submission = Submission(request, environments, incident, proposal_origin.find_alert(request, alert_lookup))
    if incident and request.method == "GET" and "again" in request.GET:
        submission.request_reason = _get_earlier_reason(request)
    form = GroupProposalForm(submission.incident, person, rows, preset=edit_action["preset"], is_submitted=is_submitted)
    if not is_submitted:
        return _render_form(submission, form, add_form)
    submission.permission.raise_if_denied()
    double_submit_redirect = submission.redirect_if_repeated()
    return double_submit_redirect or _submit_proposal(submission, form, add_form)


def _submit_proposal(submission: Submission, form: GroupProposalForm, add_form: AddEnvironmentForm) -> HttpResponse:
    """Plan every selected environment, and store the plans if they are what the page showed."""
    if not form.is_valid():
        return _render_form(submission, form, add_form)
    try:
        drafts = proposals.prepare(
            submission.incident,
            by=submission.person,
            stages=form.get_stages(),
            request_reason=submission.request_reason,
        )
        previews = [ProposalPreview.from_draft(member.proposal_input, member.draft) for member in drafts]
        if submission.was_reviewed(previews):
            return redirect(_store_group(submission, drafts))
    except ConcurrentDeclarationError:
        raise  # `retry_concurrent_declaration` handles the request again
    except ApplicationError as error:
        form.add_error(error)
        return _render_form(submission, form, add_form)
    # The plans differ from those shown. Planning refreshed the live releases, so rebuild the form for another review.
    messages.warning(submission.request, UNREVIEWED_MESSAGE)
    rows = {member.environment.pk: member.values for member in form.members}
    return _render_form(submission, GroupProposalForm(submission.incident, submission.person, rows), add_form, previews)


@transaction.atomic
def _store_group(submission: Submission, drafts: Sequence[proposals.MemberDraft]) -> RollbackGroup:
    """Store the incident, if it is new, and the proposal. A double submit returns the existing group."""
    incident = submission.store_incident()
    drafts = [replace(member, proposal_input=replace(member.proposal_input, incident=incident)) for member in drafts]
    return proposals.propose(drafts)


def _render_form(
    submission: Submission,
    form: GroupProposalForm,
    add_form: AddEnvironmentForm,
    previews: Sequence[ProposalPreview] = (),
) -> HttpResponse:
    """Render the form with a preview of each selected environment's plan, building the previews if none are given."""
    if not previews:
        members = [member for member in form.selected if member.selected_playbook]
        previews = add_plans([member.to_preview(submission.incident, submission.person) for member in members])
    member_rows = []
    for member in form.members:
        pickers = build_proposal_pickers(submission, member.environment, member.definition) if member.definition else {}
        member_rows.append((member, attach_pickers(member, pickers)))
    summary = ProposalSummary(submission, previews, is_partial=len(previews) < len(form.selected))
    context = {
        **summary.build_context(),
        "panel": _build_panel(summary, len(form.selected)),
        "reports": list_reports([preview.environment for preview in previews], submission.person),
        "form": form,
        "member_rows": member_rows,
        "add_form": add_form,
        "single_url": proposal_origin.build_proposal_url(submission.environments[:1], **submission.origin_params),
        "proposal_url": proposal_origin.build_proposal_url(submission.environments, **submission.origin_params),
        "stopped_runs": _list_stopped_runs(form),
        "edited_row": clean_or_raise(EditActionForm(submission.request.POST))["edit"],  # the row to show expanded
    }
    return render(submission.request, "rollbacks/groups/new.html", context, status=422 if form.error else 200)


def _build_panel(summary: ProposalSummary, environment_count: int) -> DecisionPanel:
    """The form's own rows show each environment's releases."""
    title = f"Roll back {environment_count if environment_count > 1 else 'several'} environments"
    header = Header(icon="undo-2", title=title, caption="One approval covers them all")
    risks = [
        Risk(RiskRank.WARNING, f"{item.label}:", item.value, code=SUGGESTION_FINDING_CODE)
        for item in group_by_value(summary.previews, _list_cautions)
    ]
    return summary.build_panel(header, Changes(facets=merge_facets(summary.previews)), risks)


def _list_cautions(preview: ProposalPreview) -> list[str]:
    if not may(preview.requester, SEE_INTERNAL, preview.environment):
        return []
    return list_cautions(preview, diagnose(preview.environment, preview.incident).changes)


def _get_initial_rows(request: Request, incident: Incident | None) -> Rows:
    """Return the initial form values by environment ID. An environment with empty values is listed, but unticked."""
    if incident and "again" in request.GET:  # the ID of an earlier group to propose again
        return _get_remaining_rows(request, incident)
    requested_ids = parse_ids(request.GET.getlist("environment"))
    url_has_full_selection = len(requested_ids) > 1  # a single ID is added to the incident's environments instead
    rows: Rows = {}
    for status in list_statuses(incident) if incident else ():
        is_selected = not status.is_mitigated and not url_has_full_selection
        rows[status.environment.pk] = SELECTED if is_selected else {}
    for environment_id in requested_ids:
        rows[environment_id] = SELECTED

    # Also list the other environments that run the same releases as the selected ones.
    selected_rows = {environment_id: values for environment_id, values in rows.items() if values}
    selected_environments = list_visible_environments(request.person, selected_rows)
    deployments_to_replace = [environment.rollback_source() for environment in selected_environments]
    deployment_by_release = {deployment.release_id: deployment for deployment in deployments_to_replace if deployment}
    for deployment in deployment_by_release.values():
        for environment in proposal_origin.list_running(deployment, request.person):
            rows.setdefault(environment.pk, {})
    return dict(islice(rows.items(), MAX_ENVIRONMENTS))


def _get_earlier_reason(request: Request) -> str:
    """Return the user's own reason for the group that `again` names, which `_get_remaining_rows` has validated."""
    member = Rollback.objects.filter(group__in=parse_ids([request.GET["again"]])).first()
    return get_reusable_reason(member, request.person) if member else ""


def _get_remaining_rows(request: Request, incident: Incident) -> Rows:
    """Return form values, by environment, for retrying the runs of an earlier rollback group that did not succeed.

    The `again` query parameter has that group's ID.
    """
    group_ids = parse_ids([request.GET["again"]])
    progress = get_progress_or_404(request, group_ids[0]) if group_ids else None
    if progress is None or get_survivor(progress.group.incident) != incident:
        raise NotFoundError("Not found.")
    members = list_remaining(progress)
    stages = sorted({member.rollback.group_stage for member in members})
    # Keep the order of the stages, but close the gaps left by those that succeeded.
    new_stage_numbers = {stage: number for number, stage in enumerate(stages, start=1)}
    return {
        member.rollback.environment_id: {
            **SELECTED,
            **get_form_values(member.rollback),
            "playbook": member.rollback.revision.playbook.slug,
            "stage": str(new_stage_numbers[member.rollback.group_stage]),
        }
        for member in members
    }


def _list_stopped_runs(form: GroupProposalForm) -> list[tuple[Environment, RunAhead]]:
    """Return the selected environments that a stopped run holds, each with that run."""
    environments = [member.environment for member in form.selected if member.unfinished_run]
    runs = [find_run_ahead(Rollback(environment=environment), timezone.now()) for environment in environments]
    return [(environment, run) for environment, run in zip(environments, runs, strict=True) if run and run.is_stopped]
