"""The view for proposing a coordinated rollback."""

from __future__ import annotations

from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods

from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may_in_any_scope
from apps.accounts.requests import Request
from apps.core.exceptions import ApplicationError, NotFoundError
from apps.core.forms import clean_or_raise
from apps.incidents.duplicates import get_survivor
from apps.incidents.environment_status import list_statuses
from apps.incidents.models import Incident
from apps.incidents.page.situation import build_header_context
from apps.rollbacks.advice.reproposal import get_form_values
from apps.rollbacks.groups import proposals
from apps.rollbacks.groups.views.pages import get_progress_or_404
from apps.rollbacks.groups.views.proposal_form import (
    AddEnvironmentForm,
    EditActionForm,
    GroupProposalForm,
    Rows,
    parse_ids,
    parse_rows,
)
from apps.rollbacks.groups.views.viewer_context import list_remaining
from apps.rollbacks.views.proposal import get_incident_or_404

SELECTED = {"selected": "on"}


@require_http_methods(["GET", "POST"])
def new_group(request: Request) -> HttpResponse:
    """Show or submit the form that proposes a rollback of several environments.

    A POST that only changes the form (applying a stage preset, adding or editing an environment) re-renders it.
    """
    incident = get_incident_or_404(request)
    may_in_any_scope(request.person, PROPOSE).raise_if_denied()
    # Each row holds one environment's form values, keyed by environment ID.
    rows = parse_rows(request.POST) if request.method == "POST" else _get_initial_rows(request, incident)
    add_form = AddEnvironmentForm(request.person, request.POST or None)
    edit_action = clean_or_raise(EditActionForm(request.POST))  # which editing button was pressed, if any
    is_still_editing = add_form.errors or any(edit_action.values())
    is_submitted = request.method == "POST" and not is_still_editing

    added_environment = add_form.cleaned_data["add"] if add_form.is_valid() else None
    if added_environment:
        existing_values = rows.get(added_environment.pk, {})
        rows[added_environment.pk] = {**existing_values, **SELECTED}  # tick its checkbox
        add_form = AddEnvironmentForm(request.person)  # clear the picker

    form = GroupProposalForm(incident, request.person, rows, preset=edit_action["preset"], is_submitted=is_submitted)
    if is_submitted and form.is_valid():
        try:
            drafts = proposals.prepare(incident, by=request.person, stages=form.get_stages())
            group = proposals.propose(drafts)
            return redirect(group)
        except ApplicationError as error:
            form.add_error(error)
    context = {
        "incident": incident,
        "strip": build_header_context(incident),  # the incident header
        "form": form,
        "add_form": add_form,
        "edited_row": edit_action["edit"],
    }
    return render(request, "rollbacks/groups/new.html", context, status=422 if is_submitted else 200)


def _get_initial_rows(request: Request, incident: Incident) -> Rows:
    """Return the initial form values by environment ID. Unmitigated environments and those in the URL are ticked."""
    if "again" in request.GET:  # the ID of an earlier group to propose again
        return _get_remaining_rows(request, incident)
    rows: Rows = {}
    for status in list_statuses(incident):
        rows[status.environment.pk] = {} if status.is_mitigated else SELECTED  # an empty row is listed, but unticked
    for environment_id in parse_ids(request.GET.getlist("environment")):
        rows[environment_id] = SELECTED
    return rows


def _get_remaining_rows(request: Request, incident: Incident) -> Rows:
    """Return form values, by environment, for retrying the runs of an earlier rollback group that did not succeed.

    The `again` query parameter has that group's ID.
    """
    group_ids = parse_ids([request.GET["again"]])
    progress = get_progress_or_404(request, group_ids[0]) if group_ids else None
    if progress is None or get_survivor(progress.group.incident) != incident:
        raise NotFoundError("Not found.")
    members = list_remaining(progress)
    stages = sorted({member.run.group_stage for member in members})
    # Keep the order of the stages, but close the gaps left by those that succeeded.
    new_stage_numbers = {stage: number for number, stage in enumerate(stages, start=1)}
    return {
        member.run.environment_id: {
            **SELECTED,
            **get_form_values(member.run),
            "playbook": member.run.revision.playbook.slug,
            "stage": str(new_stage_numbers[member.run.group_stage]),
        }
        for member in members
    }
