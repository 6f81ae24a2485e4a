"""Response schemas of the signals API."""

from __future__ import annotations

from datetime import datetime
from typing import Self
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from pydantic import Field

from apps.detection.alerts.alert_rules import describe_rule
from apps.detection.alerts.received_alerts import AlertSummary, RuleResult, RuleTest
from apps.detection.models import AlertOutcome, AlertRule, AlertState, IncidentDetection, UserReport
from apps.detection.pre_approvals import explain_uncovered_verification
from apps.detection.views.signals_page import TriggerSummary, WatchSummary
from apps.web.rest_api import ResponseSchema


class MonitorTrigger(ResponseSchema):
    """A playbook trigger with its latest reading."""

    key: str
    mode: str = Field(description="`off`, `suggest` or `auto`")
    text: str = Field(description="The trigger as a sentence")
    state: str = Field(description="`unknown`, `calm`, `high` (above the threshold, not yet for long enough) or `met`")
    value: int | float | None
    reading: str = Field(description="The latest reading as a sentence")
    since: datetime | None = Field(description="Since when the value has been above the threshold")

    @classmethod
    def from_summary(cls, trigger: TriggerSummary) -> Self:
        reading = trigger.last_reading
        return cls.from_row(
            trigger,
            text=trigger.description,
            value=reading.value if reading else None,
            reading=reading.text if reading else "",
            since=reading.breach_started_at if reading else None,
        )


class MonitorPreApproval(ResponseSchema):
    """Advance approval for a monitor to start a rollback automatically."""

    state: str = Field(description="`asked` (pending), `armed` (active) or `over` (expired or outdated)")
    is_suspended: bool = Field(description="Whether it is `armed` but starts nothing. The monitor's `warning` says why")
    approval_request: UUID = Field(description="ID of the approval request")
    revision: int = Field(description="Number of the pre-approved playbook revision")
    approved_by: str = Field(description="The approvers' names")
    every_minutes: int = Field(description="Minimum interval between automatic starts")
    until: datetime
    covers_verification: bool = Field(description="Whether it also applies to a failed release verification")
    accepts_unknown_migrations: bool = Field(description="Whether it also applies when migrations are unknown")
    renewal_request: UUID | None = Field(description="ID of the approval request for a pending renewal")

    @classmethod
    def from_summary(cls, summary: WatchSummary) -> Self | None:
        pre_approval = summary.pre_approval
        if pre_approval is None:
            return None
        return cls(
            state=summary.state,
            is_suspended=summary.is_suspended,
            approval_request=pre_approval.approval_request_id,
            revision=pre_approval.revision.number,
            approved_by=summary.approver_names,
            every_minutes=pre_approval.every_minutes,
            until=pre_approval.until,
            accepts_unknown_migrations=pre_approval.accepts_unknown_migrations,
            renewal_request=summary.renewal.approval_request_id if summary.renewal else None,
            covers_verification=not explain_uncovered_verification(summary.watch, pre_approval),
        )


class MonitorResponse(ResponseSchema):
    """Proposes a playbook's rollback when a trigger is met or, if pre-approved, a release fails verification."""

    id: UUID
    playbook: str = Field(description="Playbook slug")
    service: str = Field(description="Service slug")
    environment: str = Field(description="Environment name")
    severity: str
    proposes_as: str = Field(description="Name of the user on whose behalf rollbacks are proposed")
    checked_at: datetime | None = Field(description="When the triggers were last evaluated")
    problem: str = Field(description="Why the last rollback could not be proposed")
    warning: str = Field(description="Why its pre-approval has lapsed, or its playbook or owner cannot be used")
    is_monitoring: bool = Field(description="Whether it responds to a trigger or a failed verification")
    starts_automatically: bool = Field(
        description="Whether a failure would start the rollback now, unless planning finds a risk"
    )
    start_blocker: str = Field(description="Why it would not start automatically, or empty")
    verification_blocker: str = Field(description="Why it does not respond to a failed verification, or empty")
    awaits_pre_approval: bool = Field(description="Whether the pending pre-approval is the only verification blocker")
    triggers: list[MonitorTrigger]
    pre_approval: MonitorPreApproval | None

    @classmethod
    def from_summary(cls, summary: WatchSummary) -> Self:
        watch = summary.watch
        return cls.from_row(
            watch,
            playbook=watch.playbook.slug,
            service=watch.environment.service.slug,
            environment=watch.environment.name,
            proposes_as=summary.requester.name,
            warning=summary.warning,
            is_monitoring=summary.is_monitoring,
            starts_automatically=summary.starts_automatically,
            start_blocker=summary.start_blocker,
            verification_blocker=summary.verification_blocker,
            awaits_pre_approval=summary.awaits_pre_approval,
            triggers=[MonitorTrigger.from_summary(trigger) for trigger in summary.triggers],
            pre_approval=MonitorPreApproval.from_summary(summary),
        )


class AlertRuleResponse(ResponseSchema):
    """Which alerts declare an incident, and in which environment."""

    id: UUID
    connection: UUID | None = Field(description="Null if alerts from any source match")
    is_connection_removed: bool = Field(description="If true, the rule matches no new alert")
    labels: dict[str, str]
    service: str = Field(description="Service slug")
    environment: str = Field(description="Environment name")
    severity: str
    externally_visible: bool
    description: str = Field(description="The rule as a sentence")

    @classmethod
    def from_model(cls, rule: AlertRule) -> Self:
        return cls.from_row(
            rule,
            connection=rule.connection_id,
            is_connection_removed=bool(rule.connection and rule.connection.removed_at),
            service=rule.environment.service.slug,
            environment=rule.environment.name,
            description=describe_rule(rule),
        )


class UserReportResponse(ResponseSchema):
    """A problem reported by one user."""

    id: UUID
    service: str = Field(description="Service slug")
    environment: str = Field(description="Environment name")
    incident: UUID | None
    text: str
    critical: bool = Field(description="Whether the problem blocks the user's work")
    reported_at: datetime

    @classmethod
    def from_model(cls, report: UserReport) -> Self:
        return cls.from_row(
            report,
            service=report.environment.service.slug,
            environment=report.environment.name,
            incident=report.incident_id,
        )


class DetectionResponse(ResponseSchema):
    """The alert or trigger that declared or escalated an incident."""

    incident: UUID
    description: str = Field(description="What the alert or trigger reported")
    severity: str
    raised_at: datetime
    true_positive: bool | None = Field(
        description="True for a real problem, false for a false positive, null until reviewed"
    )

    @classmethod
    def from_model(cls, detection: IncidentDetection) -> Self:
        return cls.from_row(detection, incident=detection.incident_id, true_positive=detection.confirmed)


class AlertLabelMismatch(ResponseSchema):
    """A label that a rule requires. `actual` is null if the alert does not have it."""

    name: str
    expected: str
    actual: str | None


class ReceivedAlertResponse(ResponseSchema):
    """One firing of an alert, from its first notification until it resolves."""

    id: UUID
    connection: UUID
    key: str = Field(description="The source's ID for the alert. Each firing has the same key.")
    title: str
    labels: dict[str, str]
    url: str
    state: AlertState
    outcome: AlertOutcome
    explanation: str = Field(description="Which rule matched, or why none did.")
    mismatches: list[AlertLabelMismatch] = Field(
        description="If no rule matched, the differences from the closest one."
    )
    rule: UUID | None
    service: str | None
    environment: str | None
    incident: UUID | None
    began_at: datetime | None
    received_at: datetime
    last_received_at: datetime
    ended_at: datetime | None
    html_url: str

    @classmethod
    def from_summary(cls, summary: AlertSummary) -> ReceivedAlertResponse:
        alert = summary.alert
        return ReceivedAlertResponse.from_row(
            alert,
            connection=alert.connection_id,
            outcome=AlertOutcome(alert.outcome),
            explanation=summary.explanation,
            mismatches=[AlertLabelMismatch.model_validate(mismatch) for mismatch in summary.mismatches],
            rule=alert.rule_id,
            service=alert.environment.service.slug if alert.environment else None,
            environment=alert.environment.name if alert.environment else None,
            incident=summary.incident.pk if summary.incident else None,
            html_url=settings.BASE_URL + reverse("detection:alert", args=[alert.pk]),
        )


class AlertHistoryEntry(ResponseSchema):
    """`kind` is started, received, changed, repeated or resolved."""

    at: datetime
    kind: str
    text: str


class ReceivedAlertDetailResponse(ReceivedAlertResponse):
    """An alert with its history."""

    history: list[AlertHistoryEntry]
    other_firings: list[ReceivedAlertResponse] = Field(description="The latest ten, newest first.")


class RuleTestResponse(ResponseSchema):
    """What a rule would do with the alert if it arrived now."""

    rule: UUID | None = Field(description="Null for a rule that is not saved.")
    description: str
    result: RuleResult
    explanation: str
    mismatches: list[AlertLabelMismatch]

    @classmethod
    def from_test(cls, test: RuleTest, *, is_saved: bool = True) -> Self:
        return cls.from_row(
            test,
            rule=test.rule.pk if is_saved else None,
            mismatches=[AlertLabelMismatch.model_validate(mismatch) for mismatch in test.mismatches],
        )
