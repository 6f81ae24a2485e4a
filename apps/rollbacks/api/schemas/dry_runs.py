"""Response schemas for a dry run."""

from __future__ import annotations

from typing import Self
from uuid import UUID

from pydantic import Field

from apps.rollbacks.advice.dry_run import DryRun
from apps.rollbacks.advice.dry_run_issues import IssueLevel
from apps.rollbacks.advice.step_predictions import StepPrediction
from apps.rollbacks.api.schemas.base import Verbatim
from apps.rollbacks.api.schemas.outcomes import PlannedEffect
from apps.rollbacks.api.schemas.plans import PlanFinding
from apps.rollbacks.planning.plan_types import PlanDocument
from apps.rollbacks.states import RollbackState
from apps.web.rest_api import ResponseSchema


class DryRunIssue(ResponseSchema):
    """Something that would block or affect the run."""

    level: IssueLevel
    code: str
    message: str
    position: int | None = Field(description="The affected step, if there is exactly one.")


class DryRunObservation(ResponseSchema):
    """The current state of something that a step would change or check."""

    state: str = Field(description="`passed`, `pending`, `failed` or `unknown`.")
    text: str


class DryRunStep(ResponseSchema):
    """A step's current observations and predicted action."""

    position: int
    name: str
    observations: list[DryRunObservation]
    expected_action: str = Field(description="What the step would do.")

    @classmethod
    def from_prediction(cls, position: int, name: str, prediction: StepPrediction) -> Self:
        observations = [DryRunObservation(state=state, text=text) for state, text in prediction.observations]
        return cls(position=position, name=name, observations=observations, expected_action=prediction.expected_action)


class DryRunChecklistItem(ResponseSchema):
    """A checklist item as responders would read it."""

    text: str
    role: str = Field(description="The name of the assigned role, or empty.")
    due_minutes: int | None
    due_business_days: int | None
    verified_by: str = Field(description="The step whose success completes it, or empty.")


class DryRunChecklist(ResponseSchema):
    """A checklist that the run would open."""

    title: str
    when: str = Field(description="`before`, `during` or `after` the run.")
    items: list[DryRunChecklistItem]


class DryRunActualRollback(ResponseSchema):
    """The rollback that was actually run for the incident."""

    rollback: UUID
    state: RollbackState
    seconds: float | None = Field(description="From approval to end.")

    @classmethod
    def find_for(cls, dry_run: DryRun) -> Self | None:
        rollback = dry_run.actual_run
        if rollback is None:
            return None
        seconds = dry_run.actual_duration.total_seconds() if dry_run.actual_duration else None
        return cls(rollback=rollback.pk, state=RollbackState(rollback.state), seconds=seconds)


class DryRunResponse(ResponseSchema):
    """What a playbook revision would do."""

    error: str = Field(description="Why no complete plan could be built, or empty.")
    previous: str | None = Field(description="The version that would be replaced.")
    target: str | None = Field(description="The version that would be restored.")
    plan: Verbatim[PlanDocument] | None
    planned_effects: list[PlannedEffect] = Field(description="What the plan does. Empty without a complete plan.")
    approvers: str = Field(description="The required approvers.")
    expected_seconds: float = Field(description="The estimated duration.")
    findings: list[PlanFinding]
    issues: list[DryRunIssue]
    steps: list[DryRunStep]
    checklists: list[DryRunChecklist]
    actual_rollback: DryRunActualRollback | None

    @classmethod
    def from_dry_run(cls, dry_run: DryRun) -> Self:
        return cls.from_row(
            dry_run,
            previous=dry_run.previous.version if dry_run.previous else None,
            target=dry_run.target.version if dry_run.target else None,
            planned_effects=[PlannedEffect.model_validate(effect) for effect in dry_run.effects],
            expected_seconds=dry_run.estimated_duration.total_seconds(),
            findings=[PlanFinding.model_validate(finding) for finding in dry_run.findings],
            issues=[DryRunIssue.model_validate(issue) for issue in dry_run.issues],
            # Each row describes a step, with its StepPrediction under "foreseen".
            steps=[DryRunStep.from_prediction(row["position"], row["name"], row["foreseen"]) for row in dry_run.rows],
            checklists=[DryRunChecklist.model_validate(checklist) for checklist in dry_run.checklists],
            actual_rollback=DryRunActualRollback.find_for(dry_run),
        )
