"""Response schemas for a rollback, in a list and in full."""

from __future__ import annotations

from datetime import datetime
from typing import Self
from uuid import UUID

from django.conf import settings
from django.db.models import Prefetch
from django.utils import timezone
from pydantic import Field

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import Principal, may
from apps.approvals.api import ApprovalStatus
from apps.approvals.views import list_pending_approvers
from apps.rollbacks.advice.fallback_playbook import find_fallback
from apps.rollbacks.advice.reproposal import find_reproposal
from apps.rollbacks.api.schemas.base import AliasedSchema, Verbatim
from apps.rollbacks.api.schemas.outcomes import (
    PlannedEffect,
    RollbackActiveToggle,
    RollbackChange,
    RollbackEffectResult,
    RollbackFailureSummary,
    RollbackFallback,
    RollbackOutcome,
    RollbackReproposal,
    RollbackStepsByOutcome,
)
from apps.rollbacks.api.schemas.plans import (
    PlanDestructivePreview,
    PlanFinding,
    PlanNextAction,
    PlanRecentChanges,
    RollbackCodeChanges,
    RollbackDependentService,
    RollbackDeployment,
    RollbackPlaybook,
)
from apps.rollbacks.api.schemas.steps import RollbackFollowUpStage, RollbackStep
from apps.rollbacks.api.schemas.target_trials import TRIAL_DESCRIPTION, RollbackTargetTrial
from apps.rollbacks.causes import Cause, find_run_cause
from apps.rollbacks.dependents import list_dependents
from apps.rollbacks.interventions.failure_summary import build_summary
from apps.rollbacks.models import Attempt, Rollback
from apps.rollbacks.outcomes.changes import get_changes
from apps.rollbacks.outcomes.effectiveness import has_helped
from apps.rollbacks.outcomes.effects import get_effects, get_planned_effects
from apps.rollbacks.outcomes.step_outcomes import get_uninterruptible_notice, summarise_outcomes
from apps.rollbacks.planning.next_actions import list_next_action_notes
from apps.rollbacks.planning.plan_types import OmittedStepSpec, SchemaVerdictSpec, load_plan
from apps.rollbacks.planning.recent_changes import find_suggestion_finding
from apps.rollbacks.planning.remarks import list_smoke_test_findings
from apps.rollbacks.planning.runner_availability import UnavailableRunner
from apps.rollbacks.planning.schema_changes import find_read_time
from apps.rollbacks.planning.schema_compatibility import get_plan_verdict
from apps.rollbacks.progress.pending_cleanup import list_active_toggles
from apps.rollbacks.progress.queue_position import find_run_ahead
from apps.rollbacks.progress.runner_jobs import list_awaited_runners, load_step_jobs
from apps.rollbacks.proposals import get_reusable_reason
from apps.rollbacks.states import RollbackState
from apps.web.rest_api import ResponseSchema

ORDERED_ATTEMPTS = Prefetch("attempts", Attempt.objects.order_by("intended_at"))


class RollbackMembership(ResponseSchema):
    """The coordinated rollback that a run belongs to."""

    id: UUID
    reference: str
    stage: int
    plan_hash: str = Field(description="The hash to send with a decision, instead of the run's.")

    @classmethod
    def find_for(cls, rollback: Rollback) -> Self | None:
        group = rollback.group
        if group is None:
            return None
        return cls.from_row(
            group,
            stage=rollback.group_stage,
        )


class RollbackAhead(ResponseSchema):
    """The run that is ahead in the environment's queue."""

    id: UUID
    reference: str
    is_stopped: bool = Field(description="Whether it holds the environment until a user continues or cancels it.")
    ends_at: datetime | None = Field(description="An estimate, or null if there is none.")
    can_be_superseded: bool = Field(description="Whether it is only monitoring, so that this run supersedes it.")

    @classmethod
    def find_for(cls, rollback: Rollback) -> Self | None:
        ahead = find_run_ahead(rollback, timezone.now())
        if ahead is None:
            return None
        return cls.from_row(ahead, id=ahead.rollback.pk, reference=ahead.rollback.reference)


class RollbackUnavailableRunner(ResponseSchema):
    """A runner that is not online or is outdated, and the unfinished steps that need it."""

    id: UUID
    name: str
    state: str
    positions: list[int]

    @classmethod
    def from_runner(cls, unavailable: UnavailableRunner) -> Self:
        runner = unavailable.runner
        return cls.from_row(runner, positions=list(unavailable.positions))


class RollbackTimings(ResponseSchema):
    """When a run reached each milestone."""

    proposed_at: datetime
    approved_at: datetime | None
    first_call_at: datetime | None = Field(description="When the first change was requested from a provider.")
    finished_at: datetime | None


class RollbackBase(AliasedSchema):
    """The fields that every representation of a rollback has."""

    id: UUID
    reference: str = Field(description="The human-readable identifier, such as RB-7.")
    kind: str = Field(description="`rollback`, or `forward` for a roll-forward.")
    state: RollbackState
    outdated: bool = Field(description="Whether it awaits approval, but its plan must be updated first.")
    plan_hash: str
    group: RollbackMembership | None
    incident: UUID
    service: str
    service_name: str = Field(description="The display name of the service whose slug is `service`.")
    environment: str
    target: RollbackDeployment = Field(description="Only a stand-in unless there is an effect of kind `release`.")
    planned_effects: list[PlannedEffect] = Field(description="What the plan does, most serious first.")
    html_url: str

    @staticmethod
    def from_run(rollback: Rollback) -> RollbackBase:
        return RollbackBase.from_row(
            rollback,
            state=RollbackState(rollback.state),
            outdated=rollback.is_outdated,
            group=RollbackMembership.find_for(rollback),
            incident=rollback.incident_id,
            service=rollback.service.slug,
            service_name=rollback.service.name,
            environment=rollback.environment.name,
            target=RollbackDeployment.model_validate(rollback.target),
            planned_effects=[PlannedEffect.model_validate(effect) for effect in get_planned_effects(rollback)],
            html_url=settings.BASE_URL + rollback.get_absolute_url(),
        )


class RollbackSummaryResponse(RollbackBase):
    """A rollback without its steps."""

    proposed_at: datetime
    finished_at: datetime | None

    @classmethod
    def from_model(cls, rollback: Rollback) -> Self:
        base_fields = dict(RollbackBase.from_run(rollback))
        return cls(**base_fields, proposed_at=rollback.proposed_at, finished_at=rollback.finished_at)


class RollbackResponse(RollbackBase):
    """A rollback with its plan, approvals, steps and attempts."""

    reason: str = Field(description="Why it needs an operator, failed or was cancelled.")
    cause: Verbatim[Cause] | None = Field(description="The provider error that stopped it.")
    failure_summary: RollbackFailureSummary | None
    playbook: RollbackPlaybook
    previous: RollbackDeployment | None = Field(description="The deployment that was live when it was planned.")
    configuration_only: bool = Field(description="Whether `target` and `previous` run the same code.")
    requester: str = Field(description="The requester's email address.")
    request_reason: str = Field(description="The requester's reason. Empty if there is none, or if it is hidden.")
    approval_request: UUID = Field(description="The plan's approval request.")
    pause_requested: bool
    losses: list[str] = Field(description="The data loss that an approver must accept.")
    risks: list[str] = Field(description="The risks that an approver must accept.")
    confirm: str = Field(description="The text that an approver must send as `confirm`, if any.")
    findings: list[PlanFinding]
    recent_changes: PlanRecentChanges | None = Field(description="Null if it is hidden, and for a roll-forward.")
    helped: bool | None = Field(description="Whether the failure ended after the switch. Null if that is not known.")
    outcome: RollbackOutcome | None = Field(description="Null until it has been assessed, or if it is hidden.")
    undoes: UUID | None = Field(description="The rollback that this run undoes.")
    next_actions: list[PlanNextAction]
    target_trial: RollbackTargetTrial | None = Field(description=TRIAL_DESCRIPTION)
    code_changes: RollbackCodeChanges | None = Field(description="Null if it replaces no release or is hidden.")
    dependent_services: list[RollbackDependentService]
    schema_verdict: Verbatim[SchemaVerdictSpec] | None = Field(serialization_alias="schema")
    schema_read_at: str | None = Field(description="When the database schema was read, in RFC 3339 format.")
    destructive_previews: list[PlanDestructivePreview] = Field(description="Previews of the destructive steps.")
    steps: list[RollbackStep]
    unavailable_runners: list[RollbackUnavailableRunner]
    left_out: Verbatim[list[OmittedStepSpec]]
    verification: list[RollbackFollowUpStage]
    active_toggles: list[RollbackActiveToggle]
    uninterruptible_notice: str = Field(
        description="A sentence about the step that cannot be interrupted now, or empty."
    )
    ahead: RollbackAhead | None
    propose_again: RollbackReproposal | None
    fallback: RollbackFallback | None
    steps_by_outcome: RollbackStepsByOutcome
    effect_results: list[RollbackEffectResult] = Field(description="One for each of `planned_effects`.")
    changes: list[RollbackChange]
    compensated: list[int] = Field(description="The positions of the steps that were undone.")
    approvals: ApprovalStatus
    pending_approvers: list[str] = Field(description="For each missing approval, a phrase that names who can give it.")
    timings: RollbackTimings
    approval: UUID | None = Field(
        default=None,
        exclude_if=lambda approval: approval is None,
        description="Only in the response to an action that needs a further approval: the approval request.",
    )

    @classmethod
    def from_model(cls, rollback: Rollback, viewer: Principal | None = None, *, approval: UUID | None = None) -> Self:
        """Serialize a rollback. Code changes and dependent services are included only if `viewer` may see them.

        `approval` is the ID of a further approval request that the caller's action needs, such as to resume the run.
        """
        steps = list(rollback.steps.prefetch_related(ORDERED_ATTEMPTS).order_by("position"))
        plan = load_plan(rollback)
        specs = {spec["position"]: spec for spec in plan["steps"]}
        jobs = load_step_jobs(plan, steps)
        dependents = list_dependents(rollback.service, viewer) if viewer else []
        may_see_code = viewer is not None and may(viewer, SEE_INTERNAL, rollback)
        failure = build_summary(rollback, plan, steps)
        awaited_runners = list_awaited_runners(rollback, plan, steps)
        toggles = list_active_toggles(rollback, plan, steps)
        reproposal = find_reproposal(rollback, plan)
        own_reason = get_reusable_reason(rollback, viewer) if viewer else ""
        fallback = find_fallback(rollback, plan, steps)
        suggestion = find_suggestion_finding(rollback.plan.findings) if may_see_code else None
        findings = rollback.plan.findings + (list_smoke_test_findings(rollback) if may_see_code else [])
        return cls(
            **dict(RollbackBase.from_run(rollback)),
            reason=rollback.reason,
            cause=find_run_cause(rollback, steps),
            failure_summary=RollbackFailureSummary.from_summary(failure, rollback, viewer) if failure else None,
            playbook=RollbackPlaybook.from_model(rollback.revision),
            previous=RollbackDeployment.model_validate(rollback.previous) if rollback.previous else None,
            configuration_only=plan.get("configuration_only", False),
            requester=rollback.requester.email,
            request_reason=rollback.approval_request.request_reason if may_see_code else "",
            approval_request=rollback.approval_request_id,
            pause_requested=rollback.pause_requested,
            losses=rollback.approval_request.losses,
            risks=rollback.approval_request.risks,
            confirm=rollback.approval_request.confirmation_text,
            findings=[PlanFinding.model_validate(finding) for finding in findings],
            recent_changes=PlanRecentChanges.model_validate(suggestion["recent_changes"]) if suggestion else None,
            helped=has_helped(rollback),
            outcome=RollbackOutcome.find_for(rollback) if may_see_code else None,
            undoes=rollback.undoes_id,
            next_actions=[PlanNextAction.model_validate(note) for note in list_next_action_notes(plan["steps"])],
            target_trial=RollbackTargetTrial.find_for(rollback) if may_see_code else None,
            code_changes=RollbackCodeChanges.find_for(rollback) if may_see_code else None,
            dependent_services=[RollbackDependentService.from_dependent(dependent) for dependent in dependents],
            schema_verdict=get_plan_verdict(plan),
            schema_read_at=find_read_time(rollback.plan.findings),
            destructive_previews=PlanDestructivePreview.list_for(plan),
            steps=[RollbackStep.from_model(step, specs[step.position], jobs.get(step.position)) for step in steps],
            unavailable_runners=[RollbackUnavailableRunner.from_runner(runner) for runner in awaited_runners],
            left_out=plan.get("left_out", []),  # playbook steps that the plan omits
            verification=[RollbackFollowUpStage.from_model(stage) for stage in rollback.stages.all()],
            active_toggles=[RollbackActiveToggle.model_validate(toggle) for toggle in toggles],
            uninterruptible_notice=get_uninterruptible_notice(steps, plan),
            ahead=RollbackAhead.find_for(rollback),  # the run that this one is queued behind
            propose_again=RollbackReproposal.from_reproposal(reproposal, own_reason) if reproposal else None,
            fallback=RollbackFallback.from_fallback(fallback) if fallback else None,
            steps_by_outcome=RollbackStepsByOutcome.model_validate(summarise_outcomes(steps)),
            effect_results=[RollbackEffectResult.model_validate(effect) for effect in get_effects(rollback, steps)],
            changes=[RollbackChange.model_validate(change) for change in get_changes(steps, plan)],
            compensated=[step.position for step in steps if step.compensated],
            approvals=ApprovalStatus.from_model(rollback.approval_request),
            pending_approvers=list_pending_approvers(rollback.approval_request) if may_see_code else [],
            timings=RollbackTimings.model_validate(rollback),
            approval=approval,
        )
