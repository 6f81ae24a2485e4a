"""Decides what a run reaches, ships and loses, and who must approve it. Calls no provider.

Plans and predictions both come through `assess_run`. They differ only in how much is known about the steps.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from apps.approvals.rules import (
    AUTOMATIC_ROLLBACK_POLICY_NAME,
    START_KIND,
    ChangeTarget,
    PolicyDecision,
    decide_policy,
    evaluate_automatic_action,
)
from apps.playbooks.definition import (
    Definition,
    build_playbook_rule,
    build_rule,
    get_step_impacts,
    may_revert_code,
    reverts_configuration,
)
from apps.rollbacks.planning import repair_step, restore_steps
from apps.rollbacks.planning.applicable_steps import RevertedChanges
from apps.rollbacks.planning.approval_rules import STEP_KIND, get_approval_kind
from apps.rollbacks.planning.cache import PlanningCache
from apps.rollbacks.planning.database_steps import find_restore_step
from apps.rollbacks.planning.formatting import is_irreversible, list_step_losses
from apps.rollbacks.planning.loss_order import sort_plan_losses
from apps.rollbacks.planning.plan_types import NewReleaseSpec, StepSpec
from apps.rollbacks.planning.production_reach import (
    get_changing_connection_ids,
    has_changing_step,
)
from apps.rollbacks.planning.proposal_input import PlanOutline, ProposalInput
from apps.rollbacks.planning.schema_compatibility import (
    SchemaVerdict,
    describe_live_migration_risk,
)
from apps.rollbacks.planning.situations import RunContext
from apps.rollbacks.planning.steps import render_loss
from rollback_portal.sdk.contract import Risk
from rollback_portal.sdk.shared.runner_hosting import RESTORE_CONFIGURATION

CONFIGURATION_POLICY_NAME = "Restoring a configuration requires approval"


@dataclass(frozen=True)
class RunAssessment:
    """What a run's steps do, and the approvals that they need."""

    proposal_input: ProposalInput
    outline: PlanOutline
    steps: Sequence[StepSpec]
    targets: tuple[ChangeTarget, ...]
    changes_production: bool
    new_release: NewReleaseSpec | None
    schema_verdict: SchemaVerdict
    schema_risk: str
    losses: list[str]
    start_policy: PolicyDecision
    step_policies: Mapping[int, PolicyDecision]  # by position

    @property
    def ships_new_release(self) -> bool:
        return self.new_release is not None

    @property
    def loses_data(self) -> bool:
        return can_lose_data(self.steps, self.losses, self.schema_risk)

    @property
    def has_unhandled_schema_risk(self) -> bool:
        """Whether it brings back older code that is known not to fit the database, and cannot resolve that."""
        if not self.schema_risk or self.schema_verdict.may_be_resolved:
            return False
        target, replaced = self.outline.effective_target, self.proposal_input.previous
        return may_revert_code(self.outline.definition) if target == replaced else not target.has_same_release(replaced)

    @property
    def named_step_policies(self) -> list[tuple[str, PolicyDecision]]:
        """The step approvals by name. A prediction's positions are not final, as planning adds and omits checks."""
        return [(self.steps[position - 1]["name"], policy) for position, policy in self.step_policies.items()]


def assess_run(
    proposal_input: ProposalInput,
    outline: PlanOutline,
    steps: Sequence[StepSpec],
    new_release: NewReleaseSpec | None,
    values: Mapping[str, object],
    cache: PlanningCache,
) -> RunAssessment:
    """Assess the outline, given an entry in `steps` for each of its steps. `values` fill its placeholders."""
    targets = tuple(
        ChangeTarget(role, connection_id, tuple(cache.reached_environments.get(role, ())))
        for role, connection_id in sorted(get_changing_connection_ids(steps).items())
    )
    changes_production = has_changing_step(steps, cache.production_roles)
    schema_verdict = outline.schema_verdict.with_steps(steps)
    schema_risk = _describe_schema_risk(proposal_input, outline, schema_verdict, steps)
    reverts_code = may_revert_code(outline.definition) or _rebuilds_older_release(proposal_input, outline, steps)
    reverted = outline.reverted if reverts_code else RevertedChanges()
    losses = _collect_losses(outline.definition, reverted, steps, values, schema_risk)
    context = RunContext(
        proposal_input.incident,
        proposal_input.environment,
        outline.definition,
        proposal_input.list_assessments(cache, reaches_production=changes_production),
        targets,
        is_automatic=proposal_input.automatic,
        difference_cause=outline.difference_cause,
        new_release=new_release,
    )
    situation = context.build_situation(
        START_KIND,
        get_step_impacts(steps, losses),
        in_production=changes_production,
        revision_hash=proposal_input.revision.content_hash,
    )
    playbook_rule = build_playbook_rule(outline.definition, proposal_input.revision.number, situation.severity)
    if minimum_name := _find_unwaivable_minimum(proposal_input, steps, changes_production=changes_production):
        start_policy = evaluate_automatic_action(cache.environment, situation, playbook_rule, minimum_name)
    else:
        start_policy = decide_policy(cache.configuration, situation, playbook_rule)
    return RunAssessment(
        proposal_input=proposal_input,
        outline=outline,
        steps=steps,
        targets=targets,
        changes_production=changes_production,
        new_release=new_release,
        schema_verdict=schema_verdict,
        schema_risk=schema_risk,
        losses=losses,
        start_policy=start_policy,
        step_policies=_decide_step_policies(context, steps, cache),
    )


def can_lose_data(steps: Sequence[StepSpec], plan_losses: Sequence[str], schema_risk: str, position: int = 1) -> bool:
    """Return whether running the steps from `position` on can lose data.

    A schema risk is listed among the losses so that it must be accepted, but neither it nor its repair removes data.
    """
    remaining_steps = [step for step in steps if step["position"] >= position]
    losses = [loss for step in remaining_steps for loss in list_step_losses(step)]
    if position == 1 or any(step.get("risk", Risk.SAFE) != Risk.SAFE for step in remaining_steps):
        # The losses that the playbook or the release declares could come from any step that changes something.
        step_losses = {loss for step in steps for loss in list_step_losses(step)}
        losses += [loss for loss in plan_losses if loss not in step_losses and loss != schema_risk]
    return bool(get_step_impacts([step for step in remaining_steps if not step.get("repairs_schema")], losses))


def _find_unwaivable_minimum(
    proposal_input: ProposalInput, steps: Sequence[StepSpec], *, changes_production: bool
) -> str:
    """Return the name of the built-in rule that requires an approver despite any waiver, or ""."""
    if proposal_input.automatic:
        return AUTOMATIC_ROLLBACK_POLICY_NAME
    if any(step.get("repairs_schema") for step in steps):  # no reviewer has seen this SQL in a playbook
        return repair_step.POLICY_NAME
    if find_restore_step(steps):
        return restore_steps.POLICY_NAME
    restores_configuration = proposal_input.target.has_same_release(proposal_input.previous) or any(
        reverts_configuration(step.get("action", "")) or step.get("parameters", {}).get(RESTORE_CONFIGURATION.name)
        for step in steps
    )
    # An earlier value may be a password that has been rotated.
    return CONFIGURATION_POLICY_NAME if changes_production and restores_configuration else ""


def _decide_step_policies(
    context: RunContext, steps: Sequence[StepSpec], cache: PlanningCache
) -> dict[int, PolicyDecision]:
    """Return the approvals that the playbook requires for a step, or that a rule requires for an irreversible one."""
    step_rule_ids = {str(rule.pk) for rule in cache.rule_versions if STEP_KIND in rule.kinds}
    policies = {}
    for step, spec in zip(context.definition.steps, steps, strict=True):
        if not step.approvals and not (step_rule_ids and is_irreversible(spec)):
            continue
        situation = context.build_situation(
            get_approval_kind(spec["kind"]),
            get_step_impacts([spec], list_step_losses(spec)),
            in_production=has_changing_step([spec], cache.production_roles),
        )
        own_rule = build_rule(step.approvals, f"step {spec['position']} of the playbook") if step.approvals else None
        policy = decide_policy(cache.configuration, situation, own_rule)
        # General rules do not count, because the approval to start the run has already satisfied them.
        matches_step_rule = any(rule.rule_id in step_rule_ids for rule in policy.considered)
        if own_rule or (matches_step_rule and not policy.needs_no_approval):
            policies[spec["position"]] = policy
    return policies


def _describe_schema_risk(
    proposal_input: ProposalInput, outline: PlanOutline, verdict: SchemaVerdict, steps: Sequence[StepSpec]
) -> str:
    """Return the risk that older code fails against the database, which approvers must accept, or ""."""
    if outline.effective_target == proposal_input.previous and may_revert_code(outline.definition):
        return verdict.loss or describe_live_migration_risk(outline.effective_target, steps)
    return verdict.loss


def _rebuilds_older_release(proposal_input: ProposalInput, outline: PlanOutline, steps: Sequence[StepSpec]) -> bool:
    """Beside a reverted variable, a rebuild counts as a configuration change, whichever release it builds."""
    sent = [switch.deployment for switch in proposal_input.untargeted_switches] or [outline.effective_target]
    names = {name for row in sent if row and row != proposal_input.previous for name in (row.reference, row.version)}
    rebuilds = [step.get("parameters", {}) for step in steps if step.get("action") == "redeploy"]
    return proposal_input.purpose.is_backward and any(row.get("deployment") in names for row in rebuilds)


def _collect_losses(
    definition: Definition,
    reverted: RevertedChanges,
    steps: Sequence[StepSpec],
    values: Mapping[str, object],
    schema_loss: str,
) -> list[str]:
    """Return the data loss warnings from the playbook, its steps, the reverted releases and the schema check."""
    losses = [render_loss(loss.text, values) for loss in definition.all_losses]
    losses += [loss for step in steps for loss in list_step_losses(step)]
    losses += reverted.losses
    losses = list(dict.fromkeys(losses))
    if schema_loss:
        losses.append(schema_loss)
    return sort_plan_losses(losses, steps, schema_loss)  # the most severe first, which includes `schema_loss`
