"""Views for proposing a rollback or roll-forward: select the playbook and target, fill in inputs, view the plan."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from uuid import UUID

from django.contrib import messages
from django.db import transaction
from django.http import HttpResponse
from django.shortcuts import redirect
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods

from apps.core.exceptions import ApplicationError, InvalidInputError, NotFoundError
from apps.deployments.models import Environment
from apps.incidents.duplicates import get_survivor
from apps.incidents.models import Incident
from apps.releases.tracking import poll_host_now
from apps.rollbacks import proposals
from apps.rollbacks.advice import reproposal
from apps.rollbacks.advice.proposal_preview import ProposalPreview
from apps.rollbacks.models import Rollback
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.planning.effects import selects_target
from apps.rollbacks.proposals.declaration import AlertLookup, ConcurrentDeclarationError
from apps.rollbacks.views import proposal_origin
from apps.rollbacks.views.proposal_page import ProposalPage
from apps.rollbacks.views.proposal_submission import UNREVIEWED_MESSAGE, Submission, retry_concurrent_declaration
from apps.rollbacks.views.viewer_context import get_rollback_or_404
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


@require_http_methods(["GET", "POST"])
def new_rollback(request: Request, alert_lookup: AlertLookup) -> HttpResponse:
    """The proposal form. A POST with `refresh` only renders it again, for the selected playbook and target."""
    return retry_concurrent_declaration(partial(_handle_request, alert_lookup=alert_lookup), request)


def _handle_request(request: Request, alert_lookup: AlertLookup) -> HttpResponse:
    """Show the proposal form for one environment, or submit it. Without an environment, ask the user to select one."""
    incident = proposal_origin.find_incident(request)
    # `?again=<run ID>` proposes an earlier run again.
    earlier_run = _prefill_from_run(request, incident) if incident and "again" in request.GET else None
    alert = proposal_origin.find_alert(request, alert_lookup)
    environment = proposal_origin.find_environment(request, incident, alert)
    if environment is None:
        return proposal_origin.choose_environment(request, alert)
    may_propose(request.person, environment).raise_if_denied()

    page = ProposalPage(Submission(request, [environment], incident, alert))
    if earlier_run and request.method == "GET":
        page.submission.request_reason = proposals.get_reusable_reason(earlier_run, request.person)
    if "choices" in request.GET:
        return page.render_choices(request.GET["choices"])
    if request.method != "POST" or page.form.is_refresh:  # changing a field posts the form only to refresh it
        return page.render()
    # Submitting may also declare an incident or add this environment to one, which needs its own permission.
    page.submission.permission.raise_if_denied()
    if response := page.submission.redirect_if_repeated():
        return response
    try:
        return _submit_proposal(page)
    except ConcurrentDeclarationError:
        raise  # `retry_concurrent_declaration` handles the request again
    except ApplicationError as error:
        return page.render(error=error.message)


@require_GET
def roll_forward(request: Request, environment: UUID) -> HttpResponse:
    """Redirect to the proposal form for a roll-forward, under an open incident or that of a rollback in effect.

    Without an incident in its URL, the form selects an open one or declares one, as it does for a rollback.
    """
    incidents = Incident.objects.visible_to(request.person)
    open_incidents = incidents.active().affecting(get_or_404(Environment, request, pk=environment)).filter(drill=None)
    query = {"kind": "forward", "environment": str(environment)}
    if last_rollback := Rollback.objects.backward().filter(environment=environment).order_by("-proposed_at").first():
        incident = get_survivor(last_rollback.incident)
        is_current = incident.resolved_at is None or (last_rollback.is_target_in_place and not open_incidents.exists())
        if is_current and incidents.filter(pk=incident.pk).exists():
            query = {"incident": str(incident.pk), **query}
    return redirect(reverse("rollbacks:new", query=query))


def _prefill_from_run(request: Request, incident: Incident) -> Rollback:
    """Return the earlier run named by `again`, and add its values to the query parameters, which prefill the form."""
    try:
        rollback = get_rollback_or_404(request, UUID(request.GET["again"]))
    except ValueError:
        raise NotFoundError("Not found.") from None
    if get_survivor(rollback.incident) != incident:
        raise NotFoundError("Not found.")
    query = request.GET.copy()
    query.update({**reproposal.get_form_values(rollback), "environment": str(rollback.environment_id)})
    request.GET = query  # type: ignore[assignment]  # the stubs declare it immutable
    return rollback


def _submit_proposal(page: ProposalPage) -> HttpResponse:
    """Plan the rollback against the host's current state and propose it, declaring its incident if necessary."""
    submission = page.submission
    data = page.form.cleaned_data
    has_valid_playbook = bool(data["playbook"]) and page.playbook_form.is_valid()
    if page.selected is None or not has_valid_playbook:
        raise InvalidInputError(
            "This playbook is no longer available, so nothing was proposed. Select another playbook."
        )
    revision = page.selected.playbook.published
    assert revision is not None
    page.environment = poll_host_now(page.environment)
    target = data["target"] if selects_target(page.selected.definition, page.environment) else ""
    proposal_input, draft = proposals.prepare(
        submission.incident,
        by=submission.person,
        revision=revision,
        target=proposals.select_target(page.incident, revision, target),
        inputs=page.form.read_inputs(page.selected.definition),
        environment=page.environment,
        reason=data["reason"],
        request_reason=submission.request_reason,
        repair_schema=page.form.repair_schema,
        restore_database=page.form.restore_database,
        skip_hooks=page.form.skip_hooks,
    )
    preview = ProposalPreview.from_draft(proposal_input, draft)
    if not submission.was_reviewed([preview]):  # the plan differs from the one that the user saw, so show the new one
        messages.warning(submission.request, UNREVIEWED_MESSAGE)
        return page.render(preview)

    with transaction.atomic():
        incident = submission.store_incident()
        rollback = proposals.propose_deduplicated(replace(proposal_input, incident=incident), draft)
    return redirect("rollbacks:detail", rollback.pk)
