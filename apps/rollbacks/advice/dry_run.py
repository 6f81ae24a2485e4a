"""Read-only dry run of a playbook in an environment, or against an incident and compared with what happened."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from operator import itemgetter
from typing import Any, NamedTuple

from django.db.models import Case, F, When
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import can_see, may
from apps.approvals.permissions import get_role_names
from apps.approvals.rules import describe_requirement
from apps.core.exceptions import InvalidInputError, NotFoundError
from apps.core.ids import new_id
from apps.deployments.models import Deployment, Environment
from apps.deployments.pickers import PRODUCTION_FIRST, build_environment_picker
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.impact import focus_on_environment
from apps.incidents.models import Incident
from apps.playbooks import permissions
from apps.playbooks.definition import Checklist, Definition, Input, InputKind, preview_checklists
from apps.playbooks.file_format import mark_required_inputs, resolve_inputs
from apps.playbooks.library import get_definition
from apps.playbooks.models import Revision
from apps.playbooks.yaml_text import InvalidPlaybookError
from apps.releases.targets import filter_eligible
from apps.rollbacks.advice import dry_run_issues
from apps.rollbacks.advice.approvers import list_approval_cards
from apps.rollbacks.advice.dry_run_issues import Issue, IssueLevel
from apps.rollbacks.advice.proposal_preview import ProposalPreview
from apps.rollbacks.advice.step_predictions import StepPrediction, predict_steps
from apps.rollbacks.advice.step_results import StepResult, list_step_results
from apps.rollbacks.models import Finding, Rollback
from apps.rollbacks.planning.applicable_steps import serialize_omitted
from apps.rollbacks.planning.effect_types import Effects
from apps.rollbacks.planning.effects import names_own_release, needs_target
from apps.rollbacks.planning.formatting import build_plan_row
from apps.rollbacks.planning.plan_types import OmittedStepSpec, PlanDocument, parse_plan
from apps.rollbacks.planning.planner import PlanResult, UnresolvedStep, build_plan
from apps.rollbacks.planning.proposal_input import ProposalInput, build_checklist_values
from apps.rollbacks.planning.switches import follow_switches
from apps.rollbacks.planning.target_choice import TargetPolicy, resolve_target
from apps.rollbacks.progress.forecast import get_duration

MAX_INCIDENTS = 20
MAX_SUGGESTED_ENVIRONMENTS = 8
DEFAULT_SEVERITY = "P1"
SAMPLE_INPUTS = {InputKind.NUMBER: "1", InputKind.YES_NO: "no"}


@dataclass(frozen=True)
class DryRun:
    """The result of a dry run.

    Each row holds a step's current observations and predicted action. If no complete plan could be built, `plan` is
    None, `error` gives the first reason, and the rows cover the steps as far as they could be resolved.
    """

    incident: Incident
    previous: Deployment | None
    target: Deployment | None = None
    error: str = ""
    plan: PlanDocument | None = None
    effects: Effects = field(default_factory=Effects)
    rows: list[dict[str, Any]] = field(default_factory=list)
    findings: list[Finding] = field(default_factory=list)
    approvers: str = ""
    approval_cards: Sequence[Mapping[str, Any]] = ()  # the start, then each step that needs approval
    estimated_duration: timedelta = timedelta()
    actual_run: Rollback | None = None
    issues: list[Issue] = field(default_factory=list)
    omitted_steps: Sequence[OmittedStepSpec] = ()
    step_results: Sequence[StepResult] = ()  # one for each step of the playbook, unlike `rows`
    checklists: Sequence[Checklist] = ()

    @property
    def blockers(self) -> list[Issue]:
        """The issues that would prevent the run from being proposed or completed."""
        return [issue for issue in self.issues if issue.level is IssueLevel.BLOCKER]

    @property
    def has_unknowns(self) -> bool:
        """Whether something could not be determined, so that there may be more blockers."""
        return any(issue.level is IssueLevel.UNKNOWN for issue in self.issues)

    @property
    def actual_duration(self) -> timedelta | None:
        """The duration of the actual rollback, from approval to end."""
        return get_duration(self.actual_run) if self.actual_run else None

    @property
    def time_to_approval(self) -> timedelta | None:
        run = self.actual_run
        return run.approved_at - run.proposed_at if run and run.approved_at else None


def list_recent_incidents(person: Person) -> list[Incident]:
    """Return the latest incidents that the person can use for a dry run."""
    incidents = (
        Incident.objects.visible_to(person)
        .unmerged()
        .select_related("service", "environment__service", "environment__live")
    )
    return list(incidents.order_by("-declared_at")[:MAX_INCIDENTS])


def list_likely_environments(definition: Definition | None, person: Person) -> list[Environment]:
    """Return the environments to suggest: those of the playbook's services, then production, then recently released."""
    service_slugs = definition.applies_to.services if definition else ()
    playbook_services_first = Case(When(service__slug__in=service_slugs, then=0), default=1)
    # A drill-only playbook cannot run in production, so production comes last for it.
    is_drill_only = definition is not None and definition.drill_only
    production_order = PRODUCTION_FIRST.desc() if is_drill_only else PRODUCTION_FIRST
    environments = build_environment_picker(person, SEE_INTERNAL).rows.order_by(
        playbook_services_first,
        production_order,
        F("live__deployed_at").desc(nulls_last=True),
        "service__name",
        "name",
    )
    return list(environments[:MAX_SUGGESTED_ENVIRONMENTS])


def simulate_in(
    revision: Revision,
    environment: Environment,
    *,
    by: Person,
    severity: str = DEFAULT_SEVERITY,
    target: str = "",
    inputs: Mapping[str, object] | None = None,
    runs_custom_reads: bool = False,
) -> DryRun:
    """Dry-run a playbook revision for a hypothetical incident that starts now in the environment.

    `runs_custom_reads` allows queries and requests that the playbook's author wrote.
    See `simulate_playbook` for the rest.
    """
    incident = build_unsaved_incident(environment, by=by, now=timezone.now(), severity=severity)
    return simulate_playbook(
        revision, incident, by=by, target=target, inputs=inputs, runs_custom_reads=runs_custom_reads
    )


def build_unsaved_incident(
    environment: Environment, *, by: Person, now: datetime, severity: str = DEFAULT_SEVERITY
) -> Incident:
    """Return an unsaved incident that starts at `now` in the environment."""
    return Incident(
        organisation=by.organisation,
        service=environment.service,
        environment=environment,
        number=0,
        title="Dry run",
        severity=severity,
        started_at=now,
        declared_at=now,
        declared_by=by,
    )


def simulate_playbook(
    revision: Revision,
    incident: Incident,
    *,
    by: Person,
    environment: Environment | None = None,
    target: str = "",
    inputs: Mapping[str, object] | None = None,
    runs_custom_reads: bool = False,
) -> DryRun:
    """Dry-run a playbook revision for an incident, using the providers' current state. Nothing is proposed or changed.

    `target` identifies the release to switch to. It defaults to that of the incident's real rollback, if it had one.
    `runs_custom_reads` allows queries and requests that the playbook's author wrote. Set it only when handling a POST
    request, so that following a link cannot run them.

    Call this outside a transaction. Raises `ForbiddenError` or `NotFoundError`.
    """
    permissions.may_edit(by, revision).raise_if_denied()
    environment = environment or incident.environment
    if not (can_see(by, incident) and can_see(by, environment)):
        raise NotFoundError("Not found.")
    may(by, SEE_INTERNAL, environment).raise_if_denied()

    incident = focus_on_environment(incident, environment)  # a copy with `environment` as its primary environment
    definition = get_definition(revision)
    actual_run = _find_actual_run(incident, str(definition.kind))  # the incident's real rollback, to replay
    source_deployment = actual_run.previous if actual_run else _get_live_deployment(incident)
    if inputs is None:
        inputs = _build_sample_inputs(definition, incident)
    input_values, issues = _resolve_inputs(definition, inputs)

    target_deployment: Deployment | None = None
    try:
        if actual_run and not target and not names_own_release(definition):
            target_deployment = actual_run.target
        else:
            target_deployment = _get_target(definition, incident, source_deployment, target)
    except InvalidInputError as error:
        issues.insert(0, Issue(IssueLevel.BLOCKER, "no_target", error.message))

    # `ProposalInput` requires a target. If there is none, pass an unsaved placeholder, which planning never reads.
    target_or_placeholder = target_deployment or Deployment(environment=environment)
    proposal_input = ProposalInput(
        incident=incident,
        environment=environment,
        target=target_or_placeholder,
        previous=source_deployment,
        revision=revision,
        definition=definition,
        inputs={},
        requester=by,
        rollback_id=new_id(),
        is_dry_run=True,
        runs_custom_reads=runs_custom_reads,
        has_target=target_deployment is not None,
    ).with_partial_inputs(input_values)
    try:
        proposal_input = follow_switches(proposal_input)
    except InvalidInputError as error:
        issues.insert(0, Issue(IssueLevel.BLOCKER, "no_target", error.message))
        proposal_input = replace(proposal_input, has_target=False)
    target_deployment = proposal_input.target if proposal_input.has_target else None
    simulation = DryRun(incident, source_deployment, target_deployment, actual_run=actual_run, issues=issues)
    result = build_plan(proposal_input, check_preconditions=False, report_all=True)  # the predictions run the checks
    return _add_result(simulation, proposal_input, result)


def _add_result(simulation: DryRun, proposal_input: ProposalInput, result: PlanResult) -> DryRun:
    """Return the dry run with a predicted outcome for each step, its issues and, if it is complete, the plan."""
    environment = proposal_input.environment
    role_labels = get_role_names(environment.organisation_id)
    predictions = predict_steps(environment, result.steps, result.observations, read_policy=proposal_input.read_policy)
    rows = [{**build_plan_row(spec, role_labels), "foreseen": predictions[spec["position"]]} for spec in result.steps]
    rows += map(_build_unresolved_row, result.unresolved)
    draft = result.draft
    issues = [
        *simulation.issues,
        *(Issue(IssueLevel.BLOCKER, code, error.message, position) for error, code, position in result.problems),
        *dry_run_issues.iter_step_issues(result.steps, predictions),
        *dry_run_issues.iter_message_issues(environment, result.steps, by=proposal_input.requester),
        *(dry_run_issues.iter_plan_issues(proposal_input, draft) if draft else ()),
        *dry_run_issues.iter_finding_issues(result.findings),
        *dry_run_issues.iter_environment_issues(proposal_input.definition, environment),
    ]
    preview = replace(ProposalPreview.from_draft(proposal_input, draft), target=simulation.target)
    simulation = replace(
        simulation,
        approval_cards=list_approval_cards(preview),
        rows=sorted(rows, key=itemgetter("position")),
        issues=dry_run_issues.sort_issues(issues),
        omitted_steps=serialize_omitted(result.omitted, result.values),
        step_results=list_step_results(proposal_input, result, predictions, issues),
        checklists=preview_checklists(proposal_input.definition, build_checklist_values(proposal_input), role_labels),
    )
    if draft is None:
        return replace(simulation, error=issues[0].message)
    return replace(
        simulation,
        plan=parse_plan(draft.canonical),
        effects=draft.effects,
        findings=list(draft.findings),
        approvers=describe_requirement(draft.policy_decision.required_approvers, role_labels),
        estimated_duration=timedelta(seconds=sum(spec["usual_seconds"] for spec in draft.steps)),
    )


def _build_unresolved_row(step: UnresolvedStep) -> dict[str, object]:
    """Return the plan table row of a step that could not be planned."""
    status = "failed" if step.is_blocked else "unknown"
    expected_action = "This step cannot run." if step.is_blocked else "What this step would do is unknown."
    observation = (status, step.reason)
    prediction = StepPrediction(observations=(observation,), expected_action=expected_action)
    # These keys are the table's columns. Only "foreseen", the predicted outcome, has content for such a step.
    empty_cells = dict.fromkeys(("detail", "by", "risk", "undo", "usual"), "")
    return {**empty_cells, "position": step.position, "name": step.name, "is_unresolved": True, "foreseen": prediction}


class ResolvedInputs(NamedTuple):
    values: dict[str, object]
    issues: list[Issue]


def _resolve_inputs(definition: Definition, submitted: Mapping[str, object]) -> ResolvedInputs:
    """Return the valid inputs with their defaults, and a blocker for each one that is missing or invalid."""
    values: dict[str, object] = {}
    issues = []
    for spec in mark_required_inputs(definition, submitted).inputs:
        value = submitted.get(spec.name)
        # Resolve each input separately, so that an invalid one does not discard the others.
        single_input_definition = replace(definition, inputs=(spec,))
        try:
            values |= resolve_inputs(single_input_definition, {spec.name: value})
        except InvalidPlaybookError as error:
            effective_value = spec.default if value is None else value
            if effective_value:
                message = f"{spec.title}: {error.problems[0].message}"
                issues.append(Issue(IssueLevel.BLOCKER, "input_invalid", message))
            else:
                message = f"The input “{spec.title}” is required. Enter a value to complete the dry run."
                issues.append(Issue(IssueLevel.BLOCKER, "input_required", message))
    return ResolvedInputs(values, issues)


def _find_actual_run(incident: Incident, kind: str) -> Rollback | None:
    runs = Rollback.objects.filter(build_incident_filter(incident.pk), environment=incident.environment, kind=kind)
    return runs.select_related("previous", "target").order_by("-proposed_at").first()


def _get_live_deployment(incident: Incident) -> Deployment | None:
    """Return the deployment to roll back from. For a resolved incident, that is the last one before its declaration."""
    if incident.resolved_at is None:
        return incident.environment.rollback_source()
    deployments = incident.environment.deployments.filter(deployed_at__lte=incident.declared_at)
    return deployments.order_by("-deployed_at").first()


def _get_target(definition: Definition, incident: Incident, previous: Deployment | None, identifier: str) -> Deployment:
    """Return the release that a proposal would target. Raises `InvalidInputError` if there is none.

    `previous` is the deployment to roll back from. `identifier` is the user's choice, or empty for the default.
    """
    is_named_by_steps = names_own_release(definition) and not identifier
    if previous and (is_named_by_steps or not needs_target(definition, incident.environment)):
        return previous
    is_past_incident = incident.resolved_at is not None
    if is_past_incident and previous is not None and not identifier:  # the usual default depends on what is live now
        return _get_past_target(incident, previous)

    deployment = resolve_target(incident, identifier, definition.kind, TargetPolicy.REVIEWED)
    if deployment == previous:
        raise InvalidInputError(f"{deployment.version} is already live. Select another target.")
    return deployment


def _get_past_target(incident: Incident, previous: Deployment) -> Deployment:
    """Return the default rollback target of a resolved incident, during which `previous` was live."""
    eligible = filter_eligible(incident.environment.deployments.filter(deployed_at__lt=previous.deployed_at))
    if previous.release_id:  # an earlier deployment of the same release would change nothing
        eligible = eligible.exclude(release=previous.release_id)
    target = eligible.order_by("-deployed_at").first()
    if target is None:
        raise InvalidInputError("No rollback target found. No earlier release is known good. Select a target.")
    return target


def _build_sample_inputs(definition: Definition, incident: Incident) -> dict[str, object]:
    """Return sample values for the inputs that have no default."""
    return {
        input_spec.name: get_sample_value(input_spec, incident)
        for input_spec in definition.inputs
        if input_spec.default is None
    }


def get_sample_value(input_spec: Input, incident: Incident) -> str | list[str]:
    """Return a value of the input's type."""
    if input_spec.kind is InputKind.LIST:
        return [input_spec.title]
    if input_spec.kind is InputKind.TIME:
        return incident.started_at.isoformat()
    if input_spec.choices:
        return input_spec.choices[0]
    return SAMPLE_INPUTS.get(input_spec.kind, input_spec.title)
