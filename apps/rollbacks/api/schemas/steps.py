"""Response schemas for the steps of a run, their attempts, and the checks that follow the run."""

from __future__ import annotations

from datetime import datetime
from typing import NotRequired, Self, TypedDict, cast
from uuid import UUID

from pydantic import Field

from apps.providers.api import RunnerJobResponse
from apps.providers.runners import JobSummary
from apps.rollbacks.api.schemas.base import AliasedSchema, Verbatim
from apps.rollbacks.causes import Cause
from apps.rollbacks.models import FollowUpStage, Step
from apps.rollbacks.planning.plan_types import StepSpec
from apps.rollbacks.progress.runner_jobs import StepJobs
from apps.rollbacks.progress.stages import build_stage_row
from apps.rollbacks.progress.steps import get_support_url
from apps.rollbacks.states import StageState, StepKind, StepState
from apps.rollbacks.verification.row_counts import serialize_counts
from apps.web.rest_api import ResponseSchema


class StepAttempt(AliasedSchema):
    """One request to a provider."""

    number: int
    part: str = Field(description="The item that the request changes, such as a flag. Empty if the step has only one.")
    kind: str = Field(description="`apply`, or `compensate` for an undo.")
    state: str
    status: int | None = Field(description="The HTTP status of the provider's response.")
    message: str
    cause: Verbatim[Cause] | None
    reconciliation_message: str = Field(
        serialization_alias="verdict", description="What reconciliation concluded about an unknown outcome, or empty."
    )
    is_partial: bool = Field(serialization_alias="partial", description="Whether it made changes before it failed.")
    sent_at: datetime | None
    finished_at: datetime | None


class StepIndicator(TypedDict):
    """The status of one phase of an action. `at` is in RFC 3339 format."""

    state: str
    text: str
    at: str


class StepRowCount(TypedDict):
    """A row count before and after the run. `after` is null until the recount."""

    name: str
    before: int
    after: int | None
    difference: int | None
    lost: int
    before_release: NotRequired[int | None]  # missing in older runs
    lost_since_release: NotRequired[int | None]
    within_limits: bool


class RollbackStep(ResponseSchema):
    """The execution state of one step of the plan."""

    position: int = Field(description="Starts at 1.")
    name: str
    kind: str = Field(description="`action`, `check`, `human` or `gate`.")
    provider: str
    action: str
    state: StepState
    message: str
    cause: Verbatim[Cause] | None
    support: str = Field(description="The provider's support contact if the step failed or its outcome is unknown.")
    started_at: datetime | None
    finished_at: datetime | None
    indicators: Verbatim[dict[str, StepIndicator]] = Field(
        description="An action's progress, by phase: `requested`, `accepted`, `serving`."
    )
    counts: Verbatim[list[StepRowCount]]
    approval_state: str = Field(description="The state of the step's own approval, or empty if it needs none.")
    approval: UUID | None = Field(description="The step's latest approval request.")
    attempts: list[StepAttempt]
    runner_job: RunnerJobResponse | None = Field(description="The latest job, if the step runs on a runner.")
    instructions: str = Field(description="What to do in a manual step, in Markdown. Empty for other steps.")
    requires_evidence: bool = Field(description="Whether this is a manual step that needs `evidence` to complete.")
    expected_result: str = Field(description="What a manual step should result in, or empty.")
    unavailable_reason: str = Field(description="Why the playbook's action or check became a manual step, or empty.")
    provider_url: str = Field(description="The provider's page on which to perform such a step, or empty.")

    @classmethod
    def from_model(cls, step: Step, spec: StepSpec, jobs: StepJobs | None) -> Self:
        row_counts = serialize_counts(step.baseline) if step.kind == StepKind.CHECK else []
        return cls.from_row(
            step,
            state=StepState(step.state),
            instructions=spec.get("instructions", ""),
            requires_evidence=spec.get("evidence", False),
            expected_result=spec.get("expect", ""),
            unavailable_reason=spec.get("unavailable_reason", ""),
            provider_url=spec.get("url", ""),
            support=get_support_url(step),
            counts=cast(list[StepRowCount], row_counts),
            approval_state=step.approval_state,
            approval=step.approval_request_id,
            attempts=[StepAttempt.model_validate(attempt) for attempt in step.attempts.all()],
            runner_job=RunnerJobResponse.from_summary(jobs.latest) if jobs and jobs.latest else None,
        )


class StepFinding(ResponseSchema):
    """A fact about a step."""

    state: str = Field(validation_alias="mark", description="`passed`, `failed`, `unknown`, `running` or `none`.")
    text: str
    at: datetime | None


class StepReading(ResponseSchema):
    """The provider's state at one point in time."""

    at: datetime
    text: str
    meaning: str = Field(description="`as expected`, `mismatch` or `unknown`.")


class StepReadingsResponse(ResponseSchema):
    """The provider's current state."""

    items: list[StepReading]


class StepOperatorOption(ResponseSchema):
    """An action that an operator can take on a step."""

    name: str
    title: str
    text: str
    approvers: str = Field(validation_alias="who", description="Who must approve it.")
    unavailable_reason: str = Field(description="Why it is unavailable, or empty.")


class StepRunnerJob(RunnerJobResponse):
    """A runner job with its output."""

    output: str
    after_switch_output: str | None = Field(
        description="What a Compose project's `after_switch` command printed, with the project's variables masked. "
        "Null unless you may propose rollbacks in the environment."
    )
    after_switch_withheld_reason: str | None = Field(
        description="Why that output is empty although the command printed something, or empty. Null like the output."
    )

    @classmethod
    def from_summary(cls, summary: JobSummary, *, may_propose: bool = False) -> Self:
        return cls(
            **dict(RunnerJobResponse.from_summary(summary)),
            output="\n".join(summary.list_output_lines()),
            after_switch_output=summary.after_switch_output if may_propose else None,
            after_switch_withheld_reason=summary.after_switch_withheld_reason if may_propose else None,
        )


class StepDiagnosisResponse(ResponseSchema):
    """What is known about a step, and what an operator can do about it."""

    position: int
    state: StepState
    needs_operator: bool = Field(description="Whether it is waiting for an operator's decision.")
    findings: list[StepFinding]
    readings: list[StepReading] = Field(description="The latest readings that the run took, oldest first.")
    instructions: str = Field(
        description="How to perform a manual step, or an action that its provider denied, in Markdown. Otherwise empty."
    )
    choices: list[StepOperatorOption]
    runner_jobs: list[StepRunnerJob]


class FollowUpCheck(ResponseSchema):
    """A follow-up check with its latest result. `at` is null if it has not run yet."""

    name: str
    state: str = Field(validation_alias="mark", description="`passed`, `failed`, `unknown` or `running`.")
    text: str
    at: datetime | None


class RollbackFollowUpStage(ResponseSchema):
    """A period after a run in which follow-up checks are run."""

    title: str
    state: StageState
    message: str
    begins_at: datetime
    ends_at: datetime
    next_at: datetime | None = Field(description="When the checks run next.")
    checks: list[FollowUpCheck]

    @classmethod
    def from_model(cls, stage: FollowUpStage) -> Self:
        return cls.model_validate(build_stage_row(stage))
