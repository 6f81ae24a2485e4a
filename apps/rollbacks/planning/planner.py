"""Plans a playbook's steps for a proposal, a preview or a dry run.

Read-only, but it calls providers, so it must run outside a transaction.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import NamedTuple

from apps.approvals.rules import START_KIND, Assessment, Situation, is_team_of_one
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.deployments.models import Environment
from apps.incidents.impact import focus_on_environment
from apps.playbooks.definition import (
    ActionStep,
    CheckStep,
    Step,
    get_installed_catalogue,
    iter_nested_names,
    may_revert_code,
    only_starts_service,
    render_name,
    restores_release,
    starts_service,
)
from apps.playbooks.reviewed_revisions import find_reviewed_definition
from apps.providers.models import Connection
from apps.rollbacks.models import Finding, Rollback
from apps.rollbacks.planning import (
    applicable_steps,
    availability,
    manual_conversion,
    promotion,
    repair_step,
    restore_steps,
)
from apps.rollbacks.planning.applicable_steps import RevertedChanges, get_reverted_changes
from apps.rollbacks.planning.builder import PlanDraft, build_draft
from apps.rollbacks.planning.cache import PlanningCache
from apps.rollbacks.planning.effects import switches_release
from apps.rollbacks.planning.error_limit import add_error_rate_checks
from apps.rollbacks.planning.hooks import add_skip_hooks_parameter
from apps.rollbacks.planning.next_actions import list_next_action_warnings
from apps.rollbacks.planning.plan_types import StepSpec
from apps.rollbacks.planning.preconditions import evaluate_preconditions
from apps.rollbacks.planning.production_reach import would_change
from apps.rollbacks.planning.proposal_input import PlanOutline, ProposalInput, build_placeholder_values
from apps.rollbacks.planning.provider_state import PartReading, StepObservations, group_observations, observe_all
from apps.rollbacks.planning.public_url import skip_url_checks
from apps.rollbacks.planning.redundant_steps import omit_redundant_steps
from apps.rollbacks.planning.release_gate import reject_frozen_self_approval
from apps.rollbacks.planning.release_identity import add_identity_parameters
from apps.rollbacks.planning.reviewed_steps import PlanComparison, PlanVersion, RetainedGate
from apps.rollbacks.planning.runner_availability import iter_outdated_runner_errors, list_runner_warnings
from apps.rollbacks.planning.schema_compatibility import (
    SchemaVerdict,
    add_unidentified_release,
)
from apps.rollbacks.planning.steps import FOLLOW_UP_POSITION, plan_step, sketch_steps
from apps.rollbacks.planning.target_check import (
    add_outage_risk,
    list_target_warnings,
    mark_untargeted_switches,
    refresh_target_images,
    require_available_target,
)
from apps.rollbacks.planning.tracking_issue import add_tracking_issue_step
from apps.rollbacks.planning.unattended_steps import DrillSteps
from apps.rollbacks.planning.undo import drop_own_schema_changes

SERVICE_START_REFUSAL = "The playbook starts or restarts a service, so a person must propose it."


class PlanProblem(NamedTuple):
    """A reason for which a proposal is refused. `code` classifies it in a dry run."""

    error: ApplicationError
    code: str = "plan_rejected"
    position: int | None = None


class UnresolvedStep(NamedTuple):
    """A step that could not be planned, and why."""

    position: int
    name: str
    reason: str
    is_blocked: bool = True  # False if it only lacks a value that a proposal would supply


@dataclass
class PlanResult:
    """The steps that could be planned, and the problems. `draft` is None after a problem, or if a value is unknown."""

    reports_all: bool = False
    draft: PlanDraft | None = None
    problems: list[PlanProblem] = field(default_factory=list)
    steps: list[StepSpec] = field(default_factory=list)
    unresolved: list[UnresolvedStep] = field(default_factory=list)
    omitted: list[applicable_steps.OmittedStep] = field(default_factory=list)
    readings: list[PartReading] = field(default_factory=list)
    findings: list[Finding] = field(default_factory=list)
    connections: dict[str, Connection] = field(default_factory=dict)  # those of the steps, by role
    values: Mapping[str, object] = field(default_factory=dict)  # of the placeholders
    unsendable: dict[int, str] = field(default_factory=dict)  # why each optional message is omitted, by position
    selected_steps: Sequence[Step] = ()  # what `steps` and `unresolved` were planned from, by position

    @property
    def observations(self) -> StepObservations:
        return group_observations(self.readings)

    def require_draft(self) -> PlanDraft:
        """Return the complete plan, or raise the error of the first problem."""
        if self.problems:
            raise self.problems[0].error
        assert self.draft is not None
        return self.draft

    def add_problem(self, problem: PlanProblem) -> None:
        if not self.reports_all:
            raise problem.error
        self.problems.append(problem)


def build_plan(
    proposal_input: ProposalInput, *, check_preconditions: bool = True, report_all: bool = False
) -> PlanResult:
    """Plan a run. Planning stops at the first problem and returns only that, unless `report_all` is set."""
    result = PlanResult(reports_all=report_all)
    try:
        result.values = values = build_placeholder_values(proposal_input)
        outline = _build_outline(result, proposal_input, values)
        outline = _plan_available_steps(result, replace(proposal_input, definition=outline.definition), outline, values)
        proposal_input = replace(proposal_input, definition=outline.definition)
        for refusal in iter_outdated_runner_errors(result.steps, result.connections):
            result.add_problem(PlanProblem(refusal, "step_rejected", refusal.position))
        can_complete = not result.problems and not proposal_input.unknown_names
        result.findings += list_runner_warnings(proposal_input.environment, result.steps)
        if can_complete:
            result.findings += _check_target(result, proposal_input, outline)
        _read_providers(result, proposal_input, check_preconditions=check_preconditions and can_complete)
        mark_untargeted_switches(proposal_input, result.steps)
        if can_complete and not result.problems:
            draft = build_draft(proposal_input, outline, result.steps, result.readings, result.findings)
            reject_frozen_self_approval(proposal_input.environment, proposal_input.requester, draft.policy_decision)
            result.draft = draft
    except ApplicationError as error:
        if not report_all:
            return PlanResult(problems=[PlanProblem(error)])
        result.problems.append(PlanProblem(error))
    return result


def select_steps(
    proposal_input: ProposalInput, values: Mapping[str, object] | None = None, cache: PlanningCache | None = None
) -> PlanOutline:
    """Select the steps whose conditions hold, or depend on a value that is not known yet. Calls no provider.

    The gates of the plan's reviewed versions are kept. Pass the placeholder `values` if they are already built.
    """
    playbook = proposal_input.definition
    environment = proposal_input.environment
    cache = cache or PlanningCache(environment, [playbook.slug])
    previous = proposal_input.previous
    target = proposal_input.assessed_release
    verdict = SchemaVerdict(proposal_input.target.version)
    migrations = None  # without a rollback target, conditions test the migrations of the live release
    is_backward = proposal_input.purpose.is_backward
    assesses_schema = is_backward or bool(target and target != previous and target.served_at)
    # Undoing a roll-forward goes back, so it reverts that release's changes as any rollback does.
    undone = (
        Rollback.objects.backward().filter(pk=proposal_input.undoes_id).first() if proposal_input.undoes_id else None
    )
    if target and assesses_schema:
        verdict = cache.assess_targets([target], previous)[target.pk]
        if undone:
            verdict = drop_own_schema_changes(verdict, undone)
        migrations = verdict.migrations if is_backward else None
    if unidentified := [switch.label for switch in proposal_input.untargeted_switches if switch.deployment is None]:
        assesses_schema = True
        migrations = migrations or None
        verdict = add_unidentified_release(verdict, unidentified[0], environment.pk)
    reverted = RevertedChanges() if undone else cache.get_reverted_changes(previous, target)
    incident = focus_on_environment(proposal_input.incident, environment)
    facts = applicable_steps.build_condition_facts(incident, previous, proposal_input.inputs, migrations, reverted)

    unknown_names = proposal_input.unknown_names
    steps = tuple(
        replace(step, only_if=tuple(test for test in step.only_if if test.qualified_fact not in unknown_names))
        for step in playbook.steps
    )
    live = PlanVersion(replace(playbook, steps=steps), facts, values or build_placeholder_values(proposal_input))
    comparison = PlanComparison(cache, lambda: _list_assessments(proposal_input, cache))
    definition, omitted = applicable_steps.select_steps(live.definition, facts)
    retained_gates: list[RetainedGate] = []
    if any(step.approvals for step in steps):  # removing the last gate needed approval when it was published
        start = Situation(START_KIND, procedure=playbook.slug, revision_hash=proposal_input.revision.content_hash)
        is_reviewed = cache.configuration.is_revision_approved(start)
        reviewed = None if is_reviewed else find_reviewed_definition(proposal_input.revision)
        definition, retained_gates = comparison.retain_gates(live, reviewed)
        omitted = [step for step in omitted if all(step.name != gate.name for gate in retained_gates)]
    definition, omitted = omit_redundant_steps(applicable_steps.StepSelection(definition, omitted), cache)
    effective_target = proposal_input.target
    if omitted and switches_release(playbook, environment) and not switches_release(definition, environment):
        # Conditions omit the switch, so the target does not matter. A revert still affects the live release.
        reverted = get_reverted_changes(previous) if may_revert_code(definition) else RevertedChanges()
        verdict = SchemaVerdict(verdict.target, is_target_live=True)
        effective_target = previous or proposal_input.target
    if not proposal_input.is_unattended_drill:
        definition = promotion.add_promotion_step(definition, environment)
        definition = restore_steps.add_point_steps(proposal_input, definition, cache)
    cause = comparison.find_difference(live, is_automatic=proposal_input.automatic)
    outline = PlanOutline(definition, omitted, verdict, reverted, effective_target, assesses_schema)
    return replace(outline, retained_gates=retained_gates, difference_cause=cause)


def _list_assessments(proposal_input: ProposalInput, cache: PlanningCache) -> tuple[Assessment, ...]:
    reaches_production = would_change(proposal_input.definition, get_installed_catalogue(), cache.production_roles)
    return proposal_input.list_assessments(cache, reaches_production=reaches_production)


def _build_outline(result: PlanResult, proposal_input: ProposalInput, values: Mapping[str, object]) -> PlanOutline:
    """Select the playbook's steps, and add the error rate, tracking issue and schema repair steps."""
    environment = proposal_input.environment
    outline = select_steps(proposal_input, values)
    verdict = outline.schema_verdict
    result.omitted = list(outline.omitted)
    try:
        applicable_steps.require_effective_plan(proposal_input.definition, outline.definition.steps, outline.omitted)
    except InvalidInputError as error:
        result.add_problem(PlanProblem(error))
    definition = outline.definition
    restore_steps.require_restorable(proposal_input, definition)
    if (proposal_input.automatic or proposal_input.is_unattended_drill) and starts_service(definition):
        raise ApplicationError(SERVICE_START_REFUSAL, code="needs_person")
    # A known fault would fail them. So would a second stopped service, whose start would then have to wait.
    if not proposal_input.purpose.restores_known_fault and not only_starts_service(definition):
        definition = add_error_rate_checks(definition, environment)
    definition = add_tracking_issue_step(definition, environment, verdict, values)
    if proposal_input.is_unattended_drill:
        definition, omitted_in_drill = DrillSteps(environment).select(definition)
        result.omitted += omitted_in_drill
    try:
        definition, skipped_checks = skip_url_checks(definition, environment)
    except InvalidInputError as error:
        result.add_problem(PlanProblem(error, error.code))
        skipped_checks = []
    result.omitted += skipped_checks

    if proposal_input.repair_schema and verdict.repair.repairs and not restores_release(definition):
        if proposal_input.automatic or proposal_input.is_unattended_drill:
            raise ApplicationError("A schema repair cannot run automatically.", code="repair_unavailable")
        verdict = verdict.with_steps(sketch_steps(definition, values))
        definition, position = repair_step.add_repair_step(definition, environment, verdict)
        verdict = replace(verdict, repair_step=position)
    return replace(
        outline, definition=definition, omitted=result.omitted, schema_verdict=verdict, skipped_checks=skipped_checks
    )


def _plan_available_steps(
    result: PlanResult, proposal_input: ProposalInput, outline: PlanOutline, values: Mapping[str, object]
) -> PlanOutline:
    """Plan the steps. An unavailable step becomes manual or, if it is optional, is omitted from the outline."""
    earlier_problems = list(result.problems)
    _plan_steps(result, proposal_input, values)
    probes = availability.list_probes(result.steps, result.readings, result.connections)
    unavailable = availability.find_unavailable_steps(
        probes, proposal_input.read_policy, proposal_input.read_timeout_seconds
    )
    steps = outline.definition.steps
    optional = {}
    for spec in result.steps:
        position = spec["position"]
        if position in unavailable and availability.is_optional(steps[position - 1], spec):
            if unavailable[position].is_partial:
                del unavailable[position]  # its other parts are worth trying
            else:
                optional[position] = unavailable[position]

    if reasons := availability.select_omitted(steps, optional) | result.unsendable:
        result.omitted += [applicable_steps.OmittedStep(steps[old - 1].name, reasons[old]) for old in sorted(reasons)]
        kept_positions = [old for old in range(1, len(steps) + 1) if old not in reasons]
        new_positions = {old: new for new, old in enumerate(kept_positions, start=1)}
        unavailable = {new_positions[old]: step for old, step in unavailable.items() if old not in reasons}
        definition = replace(outline.definition, steps=tuple(steps[old - 1] for old in kept_positions))
        verdict = outline.schema_verdict
        if verdict.repair_step:
            verdict = replace(verdict, repair_step=new_positions[verdict.repair_step])
        outline = replace(outline, definition=definition, omitted=result.omitted, schema_verdict=verdict)
        # Plan again, because errors and plan entries cite positions.
        result.steps, result.readings, result.unresolved, result.problems = [], [], [], earlier_problems
        _plan_steps(result, replace(proposal_input, definition=definition), values)
    unavailable |= promotion.complete_promotion(proposal_input.environment, result.readings, unavailable)
    result.findings += promotion.list_blocked_build_warnings(outline.definition, proposal_input.environment)
    result.findings += manual_conversion.convert_steps(result.steps, result.readings, unavailable)
    # One user can make a safeguard unavailable and then confirm it, so no waiver covers such a plan.
    safeguard = manual_conversion.find_manual_safeguard(result.steps)
    if safeguard and not outline.difference_cause and not is_team_of_one(proposal_input.environment.organisation_id):
        outline = replace(outline, difference_cause=f"the unavailable step “{safeguard['name']}”")
    return outline


def _plan_steps(result: PlanResult, proposal_input: ProposalInput, values: Mapping[str, object]) -> None:
    """Add each step to `result`, with the provider reads that it needs, or record why it cannot be planned."""
    environment = proposal_input.environment
    result.selected_steps = proposal_input.definition.steps
    for position, step in enumerate(proposal_input.definition.steps, start=1):
        unknown_names = proposal_input.unknown_names.intersection(iter_nested_names(asdict(step) | {"name": ""}))
        if unknown_names and not _lacks_connection(step, environment):
            placeholders = ", ".join("{" + name + "}" for name in sorted(unknown_names))
            reason = f"The step needs a value for {placeholders}."
            result.unresolved.append(UnresolvedStep(position, render_name(step.name, values), reason, is_blocked=False))
        else:
            _plan_step(result, proposal_input, step, position, values)
    for stage in proposal_input.definition.verification:
        for check in stage.checks:
            if _lacks_connection(check, environment):  # records the problem; `build_draft` plans the other checks
                _plan_step(result, proposal_input, check, FOLLOW_UP_POSITION, values)
    target = proposal_input.target if proposal_input.has_target else None
    sent = [switch.deployment for switch in proposal_input.untargeted_switches]
    add_identity_parameters(result.readings, (proposal_input.previous, target, *sent))
    if proposal_input.skip_hooks:
        add_skip_hooks_parameter(result.readings)


def _plan_step(
    result: PlanResult, proposal_input: ProposalInput, step: Step, position: int, values: Mapping[str, object]
) -> None:
    environment = proposal_input.environment
    readings: list[PartReading] = []
    try:
        spec = plan_step(environment, step, position, values, readings, result.connections)
    except InvalidInputError as error:
        code = error.code if error.code == "credentials_unreadable" else "step_invalid"
        reason = error.message.removeprefix(f"Step {position}: ").removesuffix(".")
        if _lacks_connection(step, environment):
            code, reason = "connection_missing", f"{environment} has no connection for it"
        if proposal_input.definition.is_optional_message(step):
            result.unsendable[position] = f"it is optional and cannot be sent. {reason}"
            return
        result.add_problem(PlanProblem(error, code, position or None))
        if position != FOLLOW_UP_POSITION:
            result.unresolved.append(UnresolvedStep(position, render_name(step.name, values), error.message))
        return
    if position != FOLLOW_UP_POSITION:
        result.steps.append(spec)
        result.readings += readings


def _lacks_connection(step: Step, environment: Environment) -> bool:
    role = step.role if isinstance(step, ActionStep) else step.check.role if isinstance(step, CheckStep) else ""
    return bool(role) and role not in environment.connected_roles


def _check_target(result: PlanResult, proposal_input: ProposalInput, outline: PlanOutline) -> list[Finding]:
    """Return the findings about the target release. Raises if a proposal's target is no longer available."""
    environment = proposal_input.environment
    previous = proposal_input.previous
    target = outline.effective_target
    kind = str(proposal_input.definition.kind)
    if not proposal_input.is_dry_run:
        refresh_target_images(environment, target, result.steps)
        require_available_target(environment, target, kind, result.steps, proposal_input.reason)
    return list_target_warnings(environment, target, previous, kind, proposal_input.reason, by=proposal_input.requester)


def _read_providers(result: PlanResult, proposal_input: ProposalInput, *, check_preconditions: bool) -> None:
    """Read the current state of what each step changes. Records the findings, and the steps that a provider rejects."""
    read_policy = proposal_input.read_policy
    read_policy.authorise_readings(result.readings)  # marks those that the requester may not make as skipped
    # The preconditions run in the background during this block, and their findings are filled in when it ends.
    with evaluate_preconditions(result.steps if check_preconditions else (), read_policy) as precondition_findings:
        provider_findings = observe_all(result.readings, proposal_input.read_timeout_seconds)
    manual_conversion.add_action_instructions(result.steps, result.readings)
    result.findings += precondition_findings + provider_findings
    for reading in result.readings:
        if reading.stops_first:
            add_outage_risk(reading.spec, proposal_input.target)
        if rejection := reading.rejection:
            result.add_problem(PlanProblem(rejection, "step_rejected", rejection.position))
        is_message_step = reading.spec.get("rendered_when_sent")  # only a message is rendered as late as that
        if is_message_step and reading.skip_reason and not reading.findings:
            text = f"Step {reading.spec['position']}: {reading.skip_reason}"
            result.findings.append({"level": "warning", "text": text})
    result.findings += list_next_action_warnings(result.steps)
    if proposal_input.revision.playbook.file_deleted_at:
        result.findings.append({"level": "warning", "text": "This playbook was deleted in Git."})
