"""Plans a proposal without storing it, so that the proposer sees what the approvers will see.

Read-only, but it calls providers, so it must run outside a transaction.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from functools import cached_property

from django.db import connection, connections

from apps.accounts.models import Person
from apps.approvals.break_glass.rule import may_use
from apps.approvals.requests import hash_content
from apps.approvals.rules import PolicyDecision
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.deployments.models import Deployment, Environment
from apps.incidents.models import Incident
from apps.playbooks.definition import Definition
from apps.playbooks.file_format import validate_inputs
from apps.playbooks.library import get_definition
from apps.playbooks.models import Revision
from apps.rollbacks import emergency, proposals
from apps.rollbacks.groups.proposals import MAX_CONCURRENT_PLANS
from apps.rollbacks.models import Finding
from apps.rollbacks.outcomes.data_loss import list_planned_losses, list_planned_risks
from apps.rollbacks.planning.assessment import RunAssessment
from apps.rollbacks.planning.builder import PlanDraft, to_canonical_json
from apps.rollbacks.planning.database_steps import find_restore_step
from apps.rollbacks.planning.effect_types import Effects
from apps.rollbacks.planning.effects import needs_target
from apps.rollbacks.planning.formatting import is_irreversible
from apps.rollbacks.planning.hooks import runs_hooks
from apps.rollbacks.planning.plan_types import PlanDocument, get_playbook_name, parse_plan
from apps.rollbacks.planning.planner import build_plan
from apps.rollbacks.planning.prediction import build_prediction_input, predict_run
from apps.rollbacks.planning.proposal_input import ProposalInput
from apps.rollbacks.planning.read_policy import (
    NOT_PERMITTED_MESSAGE,
    NOT_STARTED_MESSAGE,
    find_steps_with_custom_inputs,
)
from apps.rollbacks.planning.switches import follow_switches
from apps.rollbacks.planning.target_check import require_available_target, require_open_incident
from apps.timeline.isolation.row_security import clear_tenant, set_tenant
from rollback_portal.sdk.shared.restore_points import POINT

READ_TIMEOUT_SECONDS = 4.0
MAX_PREVIEWED_PLANS = 10
SKIPPED_READ_MESSAGES = (NOT_PERMITTED_MESSAGE, NOT_STARTED_MESSAGE)


@dataclass(frozen=True)
class ProposalPreview:
    """What a user has selected for one environment and, once it is planned, the result.

    `blocker` is the reason for which the proposal would be refused. `target` is None if no registered release is
    selected.
    """

    incident: Incident
    environment: Environment
    revision: Revision
    target: Deployment | None
    inputs: Mapping[str, object]
    requester: Person
    reason: str = ""
    repair_schema: bool = False
    restore_database: bool = False
    skip_hooks: bool = False
    draft: PlanDraft | None = None
    blocker: str = ""
    lacks_approver: bool = False  # whether that is the blocker

    @classmethod
    def from_draft(cls, proposal_input: ProposalInput, draft: PlanDraft | None) -> ProposalPreview:
        return cls(
            incident=proposal_input.incident,
            environment=proposal_input.environment,
            revision=proposal_input.revision,
            target=proposal_input.selected_target or proposal_input.target,
            inputs=proposal_input.inputs,
            requester=proposal_input.requester,
            repair_schema=proposal_input.repair_schema,
            restore_database=proposal_input.restore_database,
            skip_hooks=proposal_input.skip_hooks,
            draft=draft,
        )

    @property
    def definition(self) -> Definition:
        return get_definition(self.revision)

    @property
    def source(self) -> Deployment | None:
        """The release that the run replaces."""
        if self.draft:
            return self.draft.assessment.proposal_input.previous
        if self.definition.kind == "rollback" and needs_target(self.definition, self.environment):
            return self.environment.rollback_source(self.target)
        return self.environment.live

    @cached_property
    def plan(self) -> PlanDocument | None:
        return parse_plan(self.draft.canonical) if self.draft else None

    @property
    def may_skip_hooks(self) -> bool:
        return self.skip_hooks or (self.draft is not None and runs_hooks(self.draft.steps))

    @property
    def effects(self) -> Effects:
        return self.draft.effects if self.draft else Effects()

    @cached_property
    def assessment(self) -> RunAssessment:
        """What the run does and who must approve it. Without a plan, this is predicted."""
        if self.draft:
            return self.draft.assessment
        proposal_input = build_prediction_input(
            self.incident,
            self.environment,
            self.revision,
            self.definition,
            requester=self.requester,
            target=self.target,
            inputs=self.inputs,
        )
        return predict_run(
            replace(proposal_input, repair_schema=self.repair_schema, restore_database=self.restore_database)
        )

    @property
    def policy(self) -> PolicyDecision:
        return self.assessment.start_policy

    @cached_property
    def may_use_break_glass(self) -> bool:
        """Whether the requester could skip the run's approvals. Without a plan, this is predicted."""
        if not self.requester.organisation.break_glass_allowed:
            return False
        return may_use(self.requester, emergency.describe_assessment(self.assessment)).ok

    @property
    def needs_break_glass(self) -> bool:
        return any(finding.get("code") == "needs_break_glass" for finding in self.findings)

    @property
    def losses(self) -> Sequence[str]:
        return list_planned_losses(self.plan) if self.plan else ()

    @property
    def risks(self) -> Sequence[str]:
        return list_planned_risks(self.plan) if self.plan else ()

    @property
    def findings(self) -> list[Finding]:
        """The findings for approvers, except those about reads that only a preview skips."""
        findings = self.draft.findings if self.draft else ()
        return [finding for finding in findings if not finding["text"].endswith(SKIPPED_READ_MESSAGES)]

    @property
    def typical_seconds(self) -> float:
        return sum(step["usual_seconds"] for step in self.draft.steps) if self.draft else 0

    @property
    def is_complete(self) -> bool:
        """Whether every provider that could report a data loss was read."""
        if self.draft is None:
            return False
        for step in self.draft.steps:
            is_message_step = step.get("rendered_when_sent")
            if is_message_step:  # sending a message loses no data
                continue
            for _, observation in self.draft.observations.get(step["position"], ()):
                has_read_error = bool(observation.cause)
                was_skipped = observation.summary in SKIPPED_READ_MESSAGES
                if has_read_error or was_skipped:
                    return False
        return True

    @property
    def fingerprint(self) -> str:
        """A hash of what the proposer reviews, used to detect a plan that changes before the form is submitted."""
        steps = self.draft.steps if self.draft else ()
        content = {
            "source": str(self.source.pk) if self.source else None,
            "target": str(self.target.pk) if self.target else None,
            "revision": str(self.revision.pk),
            "severity": self.incident.severity,
            "approvers": self.policy.required_approvers,
            "loss_count": len(self.losses),  # not their text, which can contain live figures
            "risk_count": len(self.risks),
            "repair": [step["parameters"] for step in steps if step.get("repairs_schema")],
            # Inputs matter only if one of them, such as a restore point, decides what a step destroys.
            "inputs": dict(self.inputs) if self._has_custom_irreversible_step() else None,
        }
        if restore := find_restore_step(steps):
            content["point"] = str(restore["parameters"][POINT.name])
        return hash_content(to_canonical_json(content))

    def _has_custom_irreversible_step(self) -> bool:
        """Return whether a typed input, such as a restore point, decides what a step destroys."""
        step_names = find_steps_with_custom_inputs(self.definition, self.inputs)
        steps = self.draft.steps if self.draft else ()
        return any(is_irreversible(step) for step in steps if get_playbook_name(step) in step_names)


def add_plan(preview: ProposalPreview) -> ProposalPreview:
    """Return the preview with a draft plan and, if the proposal would be refused, the reason in `blocker`.

    No plan is built if the target or an input is missing or invalid, or if a provider times out.
    """
    if preview.target is None:
        return preview
    try:
        inputs = validate_inputs(preview.definition, preview.inputs)
    except InvalidInputError:
        return preview  # the error is shown when the form is submitted
    preview = replace(preview, inputs=inputs)
    try:
        proposal_input = follow_switches(_build_input(preview))
        preview = replace(preview, target=proposal_input.selected_target or proposal_input.target)
        # Skip the precondition checks, because running one can write to the audit log.
        draft = build_plan(proposal_input, check_preconditions=False).require_draft()
        preview = replace(preview, draft=draft)  # keep the plan even if the proposal is refused below
        kind = str(proposal_input.definition.kind)
        require_open_incident(preview.incident, kind)
        require_available_target(preview.environment, proposal_input.target, kind, draft.steps, preview.reason)
        draft = proposals.require_approvable(proposal_input, draft)  # may add a warning
    except ApplicationError as error:
        return replace(preview, blocker=error.message, lacks_approver=error.code == "nobody_can_approve")
    except TimeoutError:
        return preview
    return replace(preview, draft=draft)


def add_plans(previews: Sequence[ProposalPreview]) -> list[ProposalPreview]:
    """Return the previews with their plans, built concurrently."""
    if len(previews) > MAX_PREVIEWED_PLANS:
        return list(previews)  # a large selection is planned only when it is submitted
    if connection.in_atomic_block:  # other threads would not see this transaction's uncommitted rows
        return [add_plan(preview) for preview in previews]
    with ThreadPoolExecutor(MAX_CONCURRENT_PLANS, thread_name_prefix="previews") as pool:
        return list(pool.map(_add_plan_in_thread, previews))


def _add_plan_in_thread(preview: ProposalPreview) -> ProposalPreview:
    set_tenant(preview.environment.organisation_id)  # the thread has its own connection
    try:
        return add_plan(preview)
    finally:
        clear_tenant()
        connections.close_all()


def _build_input(preview: ProposalPreview) -> ProposalInput:
    """Return the planner's input for a preview."""
    assert preview.target is not None
    proposal_input = proposals.build_input(
        preview.incident,
        by=preview.requester,
        revision=preview.revision,
        target=preview.target,
        environment=preview.environment,
        reason="Preview",  # a placeholder: a known-bad target needs a reason, which the user may not have entered yet
        restore_database=preview.restore_database,
    )
    return replace(
        proposal_input,
        inputs=preview.inputs,
        reason=preview.reason,
        repair_schema=preview.repair_schema,
        skip_hooks=preview.skip_hooks,
        is_dry_run=True,
        runs_custom_reads=False,  # merely following a link builds a preview, so run no user-written query
        read_timeout_seconds=READ_TIMEOUT_SECONDS,
    )
