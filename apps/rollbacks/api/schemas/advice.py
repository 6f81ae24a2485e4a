"""Response schemas for recovery advice. The answers and options have the same form as in the audit log."""

from __future__ import annotations

from typing import Self
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from pydantic import Field

from apps.playbooks.matrix import MatrixRow
from apps.rollbacks.advice.advisor import IncidentAdvice
from apps.rollbacks.advice.decision_record import option_as_json, serialize_answers
from apps.rollbacks.advice.ranking import RecoveryStrategy
from apps.rollbacks.api.schemas.base import Verbatim
from apps.web.rest_api import PreciseTimestamp, ResponseSchema


# Read from `serialize_answers`, whose keys are those of the audit log.
class AdviceAnswers(ResponseSchema):
    """The triage answers that the advice is based on."""

    symptom: str = Field(validation_alias="wrong", description="The symptom, or empty if it is unknown.")
    affected_users_percent: Verbatim[float] | None = Field(
        validation_alias="percent", description="The percentage of affected users."
    )
    fix_minutes: int | None = Field(validation_alias="fix", description="Estimated minutes until a fix is live.")
    workaround: bool
    error_rate_percent: Verbatim[float] | None = Field(
        validation_alias="error_rate",
        default=None,
        exclude_if=lambda rate: rate is None,
        description="In percent. Absent if it is unknown.",
    )


class AdviceMatrixRow(ResponseSchema):
    """A row of the decision matrix, and where it is defined."""

    issue: str
    severity: str
    playbook: str
    line: int | None

    @classmethod
    def from_matrix_row(cls, row: MatrixRow) -> Self:
        return cls(issue=row.rule.issue, severity=row.rule.severity, playbook=row.slug, line=row.rule.line)


class AdviceSeverity(ResponseSchema):
    """The incident's severity, and the one that the decision matrix gives."""

    current: str
    recommended: str | None
    rule: AdviceMatrixRow | None = Field(description="The deciding row.")
    respond_minutes: int | None
    conflicts: list[AdviceMatrixRow] = Field(description="Matching rows that conflict with it by being milder.")
    overruled: list[AdviceMatrixRow] = Field(description="Matching rows that it overrules.")

    @classmethod
    def from_advice(cls, advice: IncidentAdvice) -> Self:
        judgement = advice.judgement  # the result of applying the decision matrix to the incident
        return cls(
            current=advice.incident.severity,
            recommended=judgement.severity or None,
            rule=AdviceMatrixRow.from_matrix_row(judgement.deciding_row) if judgement.deciding_row else None,
            respond_minutes=judgement.respond_minutes,
            # Matching rules that lost to one with a stricter severity.
            conflicts=[AdviceMatrixRow.from_matrix_row(conflict.milder) for conflict in judgement.conflicts],
            # Matching rules that lost to a narrower, milder exception.
            overruled=[AdviceMatrixRow.from_matrix_row(row) for row in judgement.overruled],
        )


class AdviceTargetRisk(ResponseSchema):
    """A reason why a rollback to the target may not work."""

    code: str = Field(description="A stable identifier, such as `schema_incompatible`, `trial_failed` or `stale`.")
    message: str


class AdviceTarget(ResponseSchema):
    """The deployment that a rollback would restore."""

    id: UUID
    version: str
    risk: AdviceTargetRisk | None = Field(description="Its worst known risk. Null if none is known.")


# Read from `option_as_json`, whose keys are those of the audit log.
class AdviceOption(ResponseSchema):
    """A recovery option as it would run if started now."""

    strategy: RecoveryStrategy = Field(validation_alias="way")
    playbook: str | None
    name: str
    approval_minutes: int = Field(validation_alias="agree_minutes", description="The time allowed for approval.")
    run_minutes: int | None = Field(description="The estimated time from approval to recovery.")
    finish_at: str | None = Field(description="In RFC 3339 format.")
    in_time: bool | None = Field(description="Whether it would finish by `recover_by`.")
    selected_by_matrix: bool = Field(
        validation_alias="by_the_matrix", description="Whether the decision matrix selects it."
    )
    scope: str = Field(validation_alias="reach", description="How much is rolled back.")
    data_loss: str
    data_loss_description: str = Field(validation_alias="lost", description="A description of the data loss.")
    migrations_unknown: bool
    target: UUID | None = Field(
        description="The deployment to propose. It differs from the default target if that does not fit the database."
    )
    repair_schema: bool = Field(description="Whether to propose it with `repair_schema`.")
    schema_risk: str = Field(description="The schema risk that approvers must accept, or empty.")
    approvers: str = Field(validation_alias="who_agrees", description="The required approvers.")
    impact: str
    best_for: str


class AdviceResponse(ResponseSchema):
    """An incident's assessment and ranked recovery options."""

    answers: AdviceAnswers
    severity: AdviceSeverity
    reason: str = Field(description="Names the options that the decision matrix selects. Empty if it selects none.")
    recover_by: PreciseTimestamp
    target: AdviceTarget | None
    options: list[AdviceOption]
    html_url: str

    @classmethod
    def from_advice(cls, assessment: IncidentAdvice) -> Self:
        target = assessment.target
        risk = AdviceTargetRisk.model_validate(assessment.target_risk) if assessment.target_risk else None
        return cls(
            answers=AdviceAnswers.model_validate(serialize_answers(assessment.answers)),
            severity=AdviceSeverity.from_advice(assessment),
            reason=assessment.matrix_choice,
            recover_by=assessment.recovery_deadline,
            target=AdviceTarget.from_row(target, risk=risk) if target else None,
            options=[AdviceOption.model_validate(option_as_json(option)) for option in assessment.options],
            html_url=settings.BASE_URL + reverse("rollbacks:advice", args=[assessment.incident.pk]),
        )
