"""Assesses a run that has no complete plan, from the planner's outline. Read-only, and calls no provider.

A plan can still differ by what only a provider reports, such as a further loss or an unavailable step.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from apps.accounts.models import Person
from apps.core.exceptions import InvalidInputError
from apps.core.ids import new_id
from apps.deployments.models import Deployment, Environment
from apps.incidents.models import Incident
from apps.playbooks.definition import Definition, PlaybookKind, get_references, iter_nested_names, restores_release
from apps.playbooks.file_format import validate_inputs
from apps.playbooks.models import Revision
from apps.rollbacks.planning import repair_step
from apps.rollbacks.planning.assessment import RunAssessment, assess_run
from apps.rollbacks.planning.builder import build_header
from apps.rollbacks.planning.cache import PlanningCache
from apps.rollbacks.planning.effects import names_own_release, needs_target
from apps.rollbacks.planning.new_releases import NewRelease, find_new_release
from apps.rollbacks.planning.plan_types import StepSpec
from apps.rollbacks.planning.planner import select_steps
from apps.rollbacks.planning.proposal_input import PlanOutline, ProposalInput, build_placeholder_values
from apps.rollbacks.planning.release_gate import add_new_release
from apps.rollbacks.planning.steps import sketch_step, sketch_steps
from apps.rollbacks.planning.switches import follow_switches
from apps.rollbacks.planning.target_check import mark_untargeted_switches


def build_prediction_input(
    incident: Incident,
    environment: Environment,
    revision: Revision,
    definition: Definition,
    *,
    requester: Person,
    target: Deployment | None,
    inputs: Mapping[str, object] | None = None,
) -> ProposalInput:
    """Return the planner's input for a selection that may lack a target, or have missing or invalid inputs."""
    previous = environment.rollback_source(target) if definition.kind == PlaybookKind.ROLLBACK else environment.live
    if environment.live and not needs_target(definition, environment):
        target = previous = environment.live
    known_inputs: dict[str, object] = {}
    for spec in definition.inputs:
        submitted = {spec.name: inputs[spec.name]} if inputs and spec.name in inputs else {}
        try:
            known_inputs |= validate_inputs(replace(definition, inputs=(spec,), steps=()), submitted)
        except InvalidInputError:
            continue  # it counts as unknown, so every step that depends on it is kept
    unknown_target = Deployment(
        environment=environment, reference="{target.reference}", version="{target.version}", commit="{target.commit}"
    )
    if target is None and names_own_release(definition):
        target = previous
    proposal_input = ProposalInput(
        incident=incident,
        environment=environment,
        target=target or unknown_target,
        previous=previous,
        revision=revision,
        definition=definition,
        inputs={},
        requester=requester,
        rollback_id=new_id(),
        has_target=target is not None,
    ).with_partial_inputs(known_inputs)
    try:
        return follow_switches(proposal_input, query_host=False)
    except InvalidInputError:  # a proposal would be refused, so there is no target to assess
        return replace(proposal_input, has_target=False)


def predict_outline(proposal_input: ProposalInput, cache: PlanningCache) -> PlanOutline:
    return select_steps(proposal_input, _build_values(proposal_input), cache)


def predict_step_specs(proposal_input: ProposalInput, cache: PlanningCache) -> list[StepSpec]:
    values = _build_values(proposal_input)
    return sketch_steps(select_steps(proposal_input, values, cache).definition, values)


def predict_run(
    proposal_input: ProposalInput, cache: PlanningCache | None = None, planned: RunAssessment | None = None
) -> RunAssessment:
    """Return what the run would do and who would have to approve it.

    `planned` is a plan of the same run for another incident. If it has the same steps, what its providers reported
    counts too.
    """
    environment = proposal_input.environment
    cache = cache or PlanningCache(environment, [proposal_input.definition.slug])
    values = _build_values(proposal_input)
    outline = select_steps(proposal_input, values, cache)
    if planned:
        selected = predict_outline(replace(proposal_input, incident=planned.proposal_input.incident), cache)
        if selected.definition == outline.definition:
            # A cause that only planning finds, such as an unavailable safeguard, does not depend on the incident.
            planning_cause = "" if selected.difference_cause else planned.outline.difference_cause
            outline = replace(planned.outline, difference_cause=outline.difference_cause or planning_cause)
            return assess_run(proposal_input, outline, planned.steps, planned.new_release, values, cache)

    needs_repair = outline.schema_verdict.repair.repairs and not restores_release(outline.definition)
    if proposal_input.repair_schema and needs_repair:
        verdict = replace(outline.schema_verdict, repair_step=1)
        outline = replace(
            outline, definition=repair_step.predict_repair_step(outline.definition), schema_verdict=verdict
        )
    steps = [
        sketch_step(step, position, values, cache.connections)
        for position, step in enumerate(outline.definition.steps, start=1)
    ]
    repair_step.describe_repair_step(steps, outline.schema_verdict)
    mark_untargeted_switches(proposal_input, steps)

    header = build_header(replace(proposal_input, definition=outline.definition))
    if proposal_input.has_target:
        release = find_new_release(environment, proposal_input.target, header, steps, cache.was_live)
    elif proposal_input.purpose.deploys_fix:
        release = NewRelease()
    else:  # assume that the responder will select a release that has been live
        release = find_new_release(environment, proposal_input.target, header, steps, lambda *_: True)
    add_new_release(header, environment, release)
    return assess_run(proposal_input, outline, steps, header.get("new_release"), values, cache)


def _build_values(proposal_input: ProposalInput) -> dict[str, object]:
    """Return the placeholder values. One that is not known yet stands for itself."""
    # Listing the affected components takes queries, and matters only if a change names them.
    needs_components = "incident.affected" in get_references(proposal_input.definition)
    values = build_placeholder_values(
        proposal_input, affected="" if needs_components else proposal_input.environment.service.name
    )
    values |= dict.fromkeys(proposal_input.unknown_names)
    for name in iter_nested_names([loss.text for loss in proposal_input.definition.all_losses]):
        values.setdefault(name, None)  # a draft can name one that only messages have
    return {name: f"{{{name}}}" if value is None else value for name, value in values.items()}
