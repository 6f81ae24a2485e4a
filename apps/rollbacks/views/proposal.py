"""Views for proposing a rollback or roll-forward: select the playbook and target, fill in inputs, view the plan."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import replace
from urllib.parse import urlencode
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.utils import timezone
from django.views.decorators.http import require_GET, require_http_methods

from apps.accounts.models import Person
from apps.accounts.requests import Request
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.lifecycle import get_role_names
from apps.approvals.rules.slots import describe_requirement, expand_slots
from apps.core.exceptions import ApplicationError, InvalidInputError, NotFoundError
from apps.core.forms import clean_or_raise
from apps.deployments import reservations
from apps.deployments.models import Environment
from apps.deployments.permissions import get_release_visibility
from apps.deployments.production import host_polling
from apps.deployments.production.merging import resolve_deployment_id
from apps.deployments.releases.windows import find_window
from apps.deployments.schedule_models import Reservation
from apps.deployments.targets import candidates
from apps.deployments.targets.identifiers import list_unstored_releases
from apps.incidents import scope
from apps.incidents.duplicates import get_survivor, redirect_if_merged
from apps.incidents.models import Incident
from apps.incidents.page.situation import build_header_context
from apps.playbooks import upkeep
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.models import Playbook
from apps.rollbacks import proposals
from apps.rollbacks.advice import reproposal
from apps.rollbacks.models import Rollback
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.planning import backup_choices
from apps.rollbacks.planning.applicable_steps import (
    RevertedChanges,
    build_condition_facts,
    filter_steps,
    get_reverted_changes,
    preview_steps,
)
from apps.rollbacks.planning.approval_rules import predict_start_policy
from apps.rollbacks.planning.available_playbooks import (
    PlaybookOption,
    PlaybookOptions,
    list_available,
    list_unavailable,
)
from apps.rollbacks.planning.schema_compatibility import (
    AppliedMigration,
    SchemaVerdict,
    assess_targets,
    predict_database_steps,
)
from apps.rollbacks.progress.queue_position import find_run_ahead
from apps.rollbacks.states import FINAL_STATES
from apps.rollbacks.views.environment_selection import EnvironmentSelection, select_environment
from apps.rollbacks.views.playbook_picker import PlaybookForm
from apps.rollbacks.views.proposal_form import ProposalForm, SelectionForm
from apps.rollbacks.views.viewer_context import get_rollback_or_404


@require_http_methods(["GET", "POST"])
def new_rollback(request: Request) -> HttpResponse:
    """The proposal form. A POST with `refresh` only renders it again, for the selected playbook and target."""
    incident = get_incident_or_404(request)
    if "again" in request.GET:  # the ID of an earlier run to propose again
        _prefill_from_run(request, incident)
    form = ProposalForm(request.POST, request.GET)
    data = clean_or_raise(form)
    kind = request.GET.get("kind") or data["kind"] or "rollback"

    environment_selection = select_environment(request, incident, request.path, incident=incident.pk, kind=kind)
    may_propose(request.person, environment_selection.environment).raise_if_denied()
    incident = environment_selection.focused_incident  # its `environment` is the selected one

    playbooks = list_available(incident, kind)
    playbook_form = PlaybookForm(incident, kind, playbooks, form.get_selection("playbook"))
    playbook_option = playbook_form.get_selected(playbooks)
    if playbook_option:
        _drop_inherited_defaults(form, playbooks, playbook_option.playbook)

    is_submitted = request.method == "POST" and not form.is_refresh
    has_valid_playbook = bool(data["playbook"]) and playbook_form.is_valid()
    if is_submitted and not has_valid_playbook:
        messages.error(
            request, "This playbook is no longer available, so no proposal was created. Select another playbook."
        )
    elif is_submitted and playbook_option:
        try:
            return _submit_proposal(request, form, environment_selection, playbook_option)
        except (InvalidInputError, ApplicationError) as error:
            messages.error(request, error.message)
    status = 422 if is_submitted else 200
    context = {
        **_build_context(request, form, incident, playbook_option),
        "playbook_form": playbook_form,
        "refresh_attributes": _build_refresh_attributes(),
        "selection": environment_selection,
        "strip": build_header_context(environment_selection.incident),
    }
    return render(request, "rollbacks/new.html", context, status=status)


@require_GET
def roll_forward(request: Request, environment: UUID) -> HttpResponse:
    """Redirect to the proposal form for a roll-forward after the environment's last rollback."""
    last_rollback = (
        Rollback.objects.visible_to(request.person)
        .filter(environment_id=environment, kind="rollback")
        .order_by("-proposed_at")
        .first()
    )
    if last_rollback is None:
        raise NotFoundError("Not found.")
    query = urlencode({"incident": last_rollback.incident_id, "kind": "forward", "environment": environment})
    return redirect(f"{reverse('rollbacks:new')}?{query}")


def get_incident_or_404(request: Request) -> Incident:
    """Return the incident that the `incident` parameter names."""
    incident_id = SelectionForm(request.POST, request.GET).get_selection("incident")
    try:
        incidents = Incident.objects.visible_to(request.person).filter(pk=UUID(incident_id))
    except ValueError:
        raise NotFoundError("Select an incident first.")
    incident = incidents.select_related("service", "environment__service", "environment__live").first()
    if incident is None:
        raise NotFoundError("Not found.")
    redirect_if_merged(request, incident)
    return incident


def _prefill_from_run(request: Request, incident: Incident) -> None:
    """Add the values of the earlier run named by `again` to the query parameters, which prefill the form."""
    try:
        rollback = get_rollback_or_404(request, UUID(request.GET["again"]))
    except ValueError:
        raise NotFoundError("Not found.") from None
    if get_survivor(rollback.incident) != incident:
        raise NotFoundError("Not found.")
    query = request.GET.copy()
    query.update({**reproposal.get_form_values(rollback), "environment": str(rollback.environment_id)})
    request.GET = query  # type: ignore[assignment]  # the stubs declare it immutable


def _drop_inherited_defaults(form: ProposalForm, playbooks: PlaybookOptions, selected: Playbook) -> None:
    """If the form was rendered for another playbook, drop its unedited inputs, so that the new defaults apply."""
    for playbook, definition in playbooks:
        if playbook.slug == form.cleaned_data["rendered_playbook"] and playbook.slug != selected.slug:
            form.drop_unedited_inputs(definition)


def _submit_proposal(
    request: Request, form: ProposalForm, selection: EnvironmentSelection, selected: PlaybookOption
) -> HttpResponse:
    """Refresh the live release from the host, plan and store the proposal, and redirect to its page."""
    incident = selection.incident
    playbook, definition = selected
    environment = host_polling.poll_now(selection.environment)
    inputs = form.read_inputs(definition)
    assert playbook.published is not None
    target = proposals.select_target(
        scope.focus_on(incident, environment), playbook.published, form.cleaned_data["target"]
    )
    proposal_input, draft = proposals.prepare(
        incident,
        by=request.person,
        revision=playbook.published,
        target=target,
        inputs=inputs,
        environment=environment,
        reason=form.cleaned_data["reason"],
    )
    rollback = proposals.propose_deduplicated(proposal_input, draft)
    return redirect("rollbacks:detail", rollback.pk)


def _build_context(
    request: Request, form: ProposalForm, incident: Incident, selected: PlaybookOption | None
) -> dict[str, object]:
    """Return the proposal form's context: the targets, the inputs, and previews of the steps and approvals."""
    environment = incident.environment
    kind = str(selected.definition.kind) if selected else request.GET.get("kind", "rollback")
    is_rollback = kind == "rollback"
    keeps_release = selected is not None and selected.definition.keeps_release
    rolls_back_release = is_rollback and not keeps_release

    targets = _list_targets(request, incident, is_rollback=is_rollback)
    if keeps_release:  # the playbook leaves the live release in place, so there is no target to select
        targets = []
    requested_id = form.get_selection("target")
    target_id = resolve_deployment_id(requested_id) if requested_id else _get_default_target_id(targets, incident, kind)
    target = next((candidate.deployment for candidate in targets if str(candidate.deployment.pk) == target_id), None)
    current_release = environment.rollback_source(target) if rolls_back_release else environment.live
    reverted = get_reverted_changes(current_release, target)  # what the target lacks; affects steps and approvals

    inputs = form.read_inputs(selected.definition) if selected else {}
    schema_verdicts = {}
    if selected and is_rollback:
        schema_verdicts = _assess_schema_compatibility(targets, incident, selected.definition, inputs)
    schema_verdict = schema_verdicts.get(target_id)

    context: dict[str, object] = {
        "incident": incident,
        "kind": kind,
        "unavailable_playbooks": list_unavailable(incident, kind),
        "selected_playbook": selected,
        "targets": [(candidate, schema_verdicts.get(str(candidate.deployment.pk))) for candidate in targets],
        # These are further targets that only the hosting provider knows about.
        "unstored_releases": list_unstored_releases(environment) if rolls_back_release else [],
        "selected_target_id": target_id,
        "versions_needing_reason": [candidate.deployment.version for candidate in targets if candidate.needs_reason],
        "reason": form.get_text("reason"),
        "schema_verdict": schema_verdict,
        "time_zone": timezone.get_current_timezone_name(),
        "unfinished_run": _find_unfinished_run(incident),
        # An unsaved rollback stands in for the proposal, to find the run that it would have to wait for.
        "run_ahead": find_run_ahead(Rollback(environment=environment), timezone.now()),
        "maintenance_window": find_window(environment.live) if is_rollback else None,
    }
    if selected is None:
        return {**context, "stale_reasons": [], "steps": [], "inputs": [], "approval_preview": None, "reservations": []}
    playbook, definition = selected
    facts = _build_facts(incident, inputs, schema_verdict.migrations if schema_verdict else None, reverted)
    return {
        **context,
        "stale_reasons": list(upkeep.list_current_stale_reasons(playbook).values()),
        "steps": preview_steps(definition, facts),
        "inputs": _build_input_fields(incident, definition, form),
        "approval_preview": _preview_approval(playbook, definition, incident, request.person, inputs, reverted),
        "reservations": _list_conflicting_reservations(definition, incident, request),
    }


def _list_targets(request: Request, incident: Incident, *, is_rollback: bool) -> list[candidates.Target]:
    """Return the selectable releases. The live one is among them only to undo a rollout in progress."""
    environment = incident.environment
    issue_started_at = incident.started_at if is_rollback else None  # a rollback target should predate the issue
    targets = candidates.list_targets(environment, issue_started_at, visibility=get_release_visibility(request.person))
    is_rolling_out = environment.desired_id is not None and environment.desired_id != environment.live_id
    can_undo_rollout = is_rollback and is_rolling_out
    return [target for target in targets if can_undo_rollout or not target.is_live]


def _build_refresh_attributes() -> dict[str, str]:
    """Return the htmx attributes of an element that renders the page again when a field in it changes."""
    return {
        "hx-post": reverse("rollbacks:new"),
        "hx-trigger": "change",
        "hx-vals": json.dumps({"refresh": "on"}),
        "hx-target": "#content",
        "hx-select": "#content",
        "hx-swap": "outerMorph",
        "hx-sync": "#propose:replace",
    }


def _build_facts(
    incident: Incident,
    inputs: dict[str, object],
    migrations: Sequence[AppliedMigration] | None,
    reverted: RevertedChanges | None = None,
) -> dict[str, object]:
    return build_condition_facts(incident, incident.environment.rollback_source(), inputs, migrations, reverted)


def _assess_schema_compatibility(
    targets: list[candidates.Target], incident: Incident, definition: Definition, inputs: dict[str, object]
) -> dict[str, SchemaVerdict]:
    """Return whether each target can run on the current database schema, given the playbook's database steps."""
    verdicts = {}
    assessments = assess_targets([target.deployment for target in targets], incident.environment.rollback_source())
    for target in targets:
        verdict = assessments[target.deployment.pk]
        # Step conditions can depend on the migrations being reverted, so the steps differ between targets.
        applicable = filter_steps(definition, _build_facts(incident, inputs, verdict.migrations))
        verdicts[str(target.deployment.pk)] = replace(verdict, steps=predict_database_steps(applicable))
    return verdicts


def _get_default_target_id(targets: list[candidates.Target], incident: Incident, kind: str) -> str:
    """Return the ID of the first eligible target or, for a roll-forward, the first newer one not known to be bad."""
    live = incident.environment.live
    for target in targets:
        if kind == "rollback":
            is_default = target.is_eligible
        else:
            is_newer = live is None or target.deployment.deployed_at > live.deployed_at
            is_ruled_out = target.verdict is not None  # it was rolled back or marked bad
            is_default = is_newer and not is_ruled_out and not target.is_stuck
        if is_default:
            return str(target.deployment.pk)
    return ""


def _preview_approval(
    playbook: Playbook,
    definition: Definition,
    incident: Incident,
    requester: Person,
    inputs: dict[str, object],
    reverted: RevertedChanges,
) -> dict[str, object]:
    """Return who will have to approve at this severity, under which rule, and within how many minutes."""
    revision_number = playbook.published.number if playbook.published else 0
    policy_decision = predict_start_policy(incident, definition, revision_number, inputs, reverted)
    # The explanation starts with the approvers, which the page shows separately.
    _approvers, _, rule_explanation = policy_decision.explanation.partition(": ")
    # Never saved. The page uses it to show who could not be reached.
    approval_request = ApprovalRequest(
        organisation_id=incident.organisation_id,
        requester=requester,
        environment=incident.environment,
        service_id=incident.service_id,
        required_permission=policy_decision.required_permission,
        incident=incident,
    )
    return {
        "needs_no_approval": policy_decision.needs_no_approval,
        "pending_requests": [] if policy_decision.needs_no_approval else [approval_request],
        "slot_roles": expand_slots(policy_decision.required_approvers),
        "approvers": describe_requirement(policy_decision.required_approvers, get_role_names(incident.organisation_id)),
        "explanation": rule_explanation,
        "due_minutes": policy_decision.due_minutes,
        "expires_minutes": policy_decision.expires_minutes,
    }


def _list_conflicting_reservations(definition: Definition, incident: Incident, request: Request) -> list[Reservation]:
    """Return other people's reservations of the environments that the playbook would use.

    Those are the incident's environment, and any whose name or kind is in a step's name, as in "Test in staging".
    """
    step_name_words = {word for step in definition.steps for word in step.name.casefold().split()}
    environments = Environment.objects.visible_to(request.person).active().filter(service_id=incident.service_id)
    required_environments = []
    for environment in environments:
        is_named_in_step = any(name in step_name_words for name in (*environment.known_names, environment.kind))
        if is_named_in_step or environment.pk == incident.environment_id:
            required_environments.append(environment)
    return [
        reservation
        for reservation in reservations.get_active_reservations(required_environments).values()
        if reservation.person_id != request.person.pk
    ]


def _find_unfinished_run(incident: Incident) -> Rollback | None:
    """Return an unfinished run in the same environment, to warn against a duplicate proposal."""
    runs = Rollback.objects.filter(environment_id=incident.environment_id).exclude(state__in=sorted(FINAL_STATES))
    return runs.select_related("approval_request").order_by("-proposed_at").first()


def _build_input_fields(incident: Incident, definition: Definition, form: ProposalForm) -> list[dict[str, object]]:
    backups = backup_choices.fetch_backups(incident.environment, definition)
    return [
        {
            "spec": input_spec,
            "value": form.get_input_text(input_spec),
            "backups": backups.get(input_spec.name, []),
        }
        for input_spec in definition.inputs
    ]
