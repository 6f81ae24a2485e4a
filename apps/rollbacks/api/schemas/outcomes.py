"""Response schemas for what a run has changed, why it stopped, and what can be done next."""

from __future__ import annotations

from datetime import datetime
from typing import Self
from uuid import UUID

from django.conf import settings
from pydantic import Field, JsonValue

from apps.accounts.models import Person
from apps.accounts.permissions import Principal
from apps.health.path_types import PathState
from apps.health.run_outcome import OutcomeVerdict
from apps.playbooks.definition import EffectKind
from apps.rollbacks.advice.fallback_playbook import Fallback
from apps.rollbacks.advice.reproposal import Reproposal
from apps.rollbacks.api.schemas.base import AliasedSchema, Verbatim
from apps.rollbacks.causes import Cause
from apps.rollbacks.interventions.failure_summary import FailureSummary, StopKind
from apps.rollbacks.interventions.manual_fallback import get_manual_fallback
from apps.rollbacks.interventions.options import list_options
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.changes import Outcome
from apps.rollbacks.outcomes.worse import find_worse_outcome
from apps.rollbacks.planning.effect_types import EffectOutcome
from apps.rollbacks.progress.attempt_groups import AttemptGroup
from apps.rollbacks.states import RollbackState
from apps.web.rest_api import ResponseSchema


class PlannedEffect(ResponseSchema):
    """Something that a plan does."""

    kind: EffectKind
    summary: str


class RollbackEffectResult(PlannedEffect):
    """A planned effect and what the run was observed to have done about it."""

    outcome: EffectOutcome
    result: str = Field(description="The outcome in words, such as `Rolled back to v2.30.4`.")


class RollbackChange(ResponseSchema):
    """The effect of a step on the systems that it targets."""

    position: int
    name: str
    effect: Outcome
    parts: list[str] = Field(description="The items that it changed, such as flags.")


class RollbackInFlightRequest(ResponseSchema):
    """A request whose outcome is not yet known."""

    position: int
    until: datetime | None = Field(description="Its deadline, or null while it is being reconciled.")


class RollbackStepsByOutcome(AliasedSchema):
    """The positions of the steps, grouped by outcome. Every step is in exactly one group."""

    applied: list[int]
    partially_applied: list[int] = Field(serialization_alias="partly_applied")
    unclear: list[int] = Field(description="The outcome is unknown.")
    in_flight: list[RollbackInFlightRequest]
    skipped: list[int]
    undo_unverified: list[int] = Field(description="The undo is not yet verified.")
    undone: list[int] = Field(description="The undo is verified.")
    not_applied: list[int]


class RollbackActiveToggle(ResponseSchema):
    """A toggle that the run has turned on, such as a maintenance page."""

    name: str
    confirmed: bool = Field(description="False while its step is in progress or its outcome is unknown.")
    since: datetime | None
    position: int = Field(description="The step that turned it on.")
    off_position: int = Field(description="The step that turns it off, however the run ends.")
    off_name: str


class FailureAttemptGroup(ResponseSchema):
    """Consecutive attempts for the same part that ended in the same way."""

    kind: str
    part: str
    state: str
    status: int | None
    count: int
    first_at: datetime
    last_at: datetime

    @classmethod
    def from_group(cls, group: AttemptGroup) -> Self:
        return cls(
            kind=group.latest.kind,
            part=group.latest.part,
            state=group.latest.state,
            status=group.latest.status,
            count=len(group.attempts),
            first_at=group.started_at,
            last_at=group.latest.intended_at,  # when the attempt was stored, just before it was sent
        )


class FailureOption(ResponseSchema):
    """An action that an operator can take, regardless of the caller's permissions."""

    name: str
    label: str
    unavailable_reason: str = Field(description="Empty if the action is available.")


class RollbackFailureSummary(ResponseSchema):
    """What stopped a run, and what the run has changed."""

    kind: StopKind
    position: int
    headline: str
    error: str
    advice: str
    cause: Verbatim[Cause] | None
    attempt_count: int = Field(description="The number of attempts for the request that failed.")
    attempts: list[FailureAttemptGroup]
    effects: dict[str, list[int]] = Field(description="The positions of the steps, by `effect`.")
    not_run: list[int]
    live_version: str | None
    may_continue: bool = Field(description="Whether a runner's late result can continue the run without a decision.")
    lines: list[str] = Field(description="The summary as plain text.")
    connection_url: str | None = Field(description="The connection's page, if changing it can remove the cause.")
    html_url: str
    options: list[FailureOption]
    manual_procedure: str = Field(
        description="How the caller can perform an action that its provider denied, in Markdown. Otherwise empty."
    )

    @classmethod
    def from_summary(cls, summary: FailureSummary, rollback: Rollback, viewer: Principal | None = None) -> Self:
        needs_operator = rollback.state == RollbackState.NEEDS_OPERATOR
        options = list_options(rollback, summary.step, person=None) if needs_operator else []
        positions_by_effect = {
            effect.value: [change.position for change in summary.changes if change.effect == effect]
            for effect in Outcome
        }
        return cls.from_row(
            summary,
            position=summary.step.position,
            attempts=[FailureAttemptGroup.from_group(group) for group in summary.attempt_groups],
            effects=positions_by_effect,
            manual_procedure=get_manual_fallback(rollback, summary.step, viewer) if isinstance(viewer, Person) else "",
            not_run=list(summary.not_run),
            live_version=summary.live_version or None,
            connection_url=settings.BASE_URL + summary.connection_url if summary.connection_url else None,
            html_url=settings.BASE_URL + summary.step_url,
            options=[FailureOption.model_validate(option) for option in options],
        )


class ReproposalBody(ResponseSchema):
    """A request body for proposing a rollback."""

    playbook: str
    target: str
    inputs: dict[str, JsonValue]
    reason: str
    request_reason: str = Field("", exclude_if=lambda reason: not reason, description="Only for its author.")
    repair_schema: bool = Field(False, exclude_if=lambda is_requested: not is_requested)
    restore_database: bool = Field(False, exclude_if=lambda is_requested: not is_requested)
    skip_hooks: bool = Field(False, exclude_if=lambda is_requested: not is_requested)


class RollbackReproposal(ResponseSchema):
    """A proposal that repeats this run. `body` can be posted to the incident's rollbacks as it is."""

    body: ReproposalBody
    html_url: str

    @classmethod
    def from_reproposal(cls, reproposal: Reproposal, request_reason: str) -> Self:
        return cls(
            body=ReproposalBody.from_row(reproposal, request_reason=request_reason),
            html_url=settings.BASE_URL + reproposal.url,
        )


class RollbackFallback(ResponseSchema):
    """The playbook that the plan names for this failure."""

    playbook: str
    name: str
    reason: str
    recommended: bool = Field(description="Whether it is a better next step than repeating this run.")
    html_url: str

    @classmethod
    def from_fallback(cls, fallback: Fallback) -> Self:
        return cls(
            playbook=fallback.slug,
            name=fallback.name,
            reason=fallback.reason,
            recommended=fallback.is_recommended,
            html_url=settings.BASE_URL + fallback.url,
        )


class RollbackPathReading(ResponseSchema):
    """A monitored path on one release."""

    state: PathState
    status: int | None = Field(description="The HTTP status, or null without a response.")
    error_percent: float | None = Field(description="The error rate. Null if no request failed, or it is not known.")
    label: str


class RollbackPathOutcome(ResponseSchema):
    """A monitored path before and after the run."""

    path: str
    verdict: OutcomeVerdict
    before: RollbackPathReading
    after: RollbackPathReading


class RollbackUndoOffer(ResponseSchema):
    """The advice for a rollback that is still making things worse."""

    likely_cause: str = Field(description="Always empty. See `accepted_risks`.")
    accepted_risks: list[str] = Field(description="The plan's warnings. None is known to explain the failure.")
    description: str = Field(description="What failed on the release that an undo restores, and what it does not undo.")
    unavailable_reason: str = Field(description="Empty if an undo can be proposed.")
    run: UUID | None = Field(description="An undo that has been proposed and has not ended.")


class RollbackOutcome(ResponseSchema):
    """Whether the run left the service better, the same or worse."""

    verdict: OutcomeVerdict = Field(description="`better` includes a fault that is smaller, but has not ended.")
    reason: str
    paths: list[RollbackPathOutcome]
    target_recovered: bool = Field(description="Whether the target failed, and then recovered without another switch.")
    undo: RollbackUndoOffer | None = Field(description="Null unless it is worse, and after a repair or a release.")

    @classmethod
    def find_for(cls, rollback: Rollback) -> Self | None:
        outcome = rollback.outcome
        if outcome is None:
            return None
        undo = None
        if worse := find_worse_outcome(rollback):
            undo = RollbackUndoOffer(
                likely_cause="",
                accepted_risks=worse.accepted_risks,
                description=worse.undo_description,
                unavailable_reason=worse.undo_refusal,
                run=worse.undo_run.pk if worse.undo_run else None,
            )
        paths = [RollbackPathOutcome.model_validate(row) for row in outcome.paths]
        return cls(
            verdict=outcome.verdict,
            reason=outcome.reason,
            paths=paths,
            target_recovered=rollback.has_target_recovered,
            undo=undo,
        )
