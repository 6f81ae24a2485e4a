"""Audit event kinds for alerts, user reports, watches and pre-approvals."""

from dataclasses import dataclass, field

from apps.timeline.event_kinds import EventDetails, register_event_kind

ALERT_FIRED = register_event_kind("alert.told", "Alert from {source}: {title}")
ALERT_RESOLVED = register_event_kind("alert.ended", "Alert resolved in {source}: {title}")
ALERT_LATE = register_event_kind(
    "alert.late", "Late alert from {source}: {title}. No incident was declared because {because}."
)
ALERT_CHANGED = register_event_kind("alert.changed", "Alert changed in {source}: {title}")
ALERT_SUPPRESSED = register_event_kind(
    "alert.suppressed", "Alert from {source} suppressed during maintenance “{maintenance}”: {title}"
)
ALARM_RAISED = register_event_kind("alarm.raised", "Alert raised: {told}")
ALARM_REVIEWED = register_event_kind("alarm.judged", "{actor} reviewed the alert: {verdict}")
RULE_CREATED = register_event_kind("alert_rule.made", "{actor} created an alert rule: {says}")
RULE_RETIRED = register_event_kind("alert_rule.retired", "{actor} deleted an alert rule: {says}")
USER_REPORTED = register_event_kind("user_report.taken", "User report received{critical}{text}")
WATCH_STARTED = register_event_kind(
    "watch.begun", "{actor} enabled automatic proposals for “{playbook}” in {environment}"
)
WATCH_ENDED = register_event_kind(
    "watch.ended", "{actor} disabled automatic proposals for “{playbook}” in {environment}"
)
TRIGGER_MODE_SET = register_event_kind(
    "watch.trigger_set", "{actor} set trigger “{trigger}” in {environment} to {mode}"
)
PROPOSED = register_event_kind("watch.proposed", "Rollback proposed automatically: {told}")
PROPOSAL_FAILED = register_event_kind(
    "watch.refused", "Could not automatically propose playbook “{playbook}”: {because}"
)
AUTO_START_DENIED = register_event_kind("watch.waited", "Rollback did not start automatically: {because}")
UNKNOWN_MIGRATIONS_ANNOUNCED = register_event_kind(
    "watch.unknown_migrations_announced",
    "The pre-approval for playbook “{playbook}” in {environment} did not cover its unknown migrations",
)
PRE_APPROVAL_GRANTED = register_event_kind(
    "standing_agreement.given",
    "Playbook “{playbook}” is pre-approved to start automatically in {environment} until {until}",
)
PRE_APPROVAL_SUSPENDED = register_event_kind(
    "pre_approval.suspended",
    "Pre-approval for playbook “{playbook}” in {environment} is suspended",
)
PRE_APPROVAL_RESUMED = register_event_kind(
    "pre_approval.resumed", "Pre-approval for playbook “{playbook}” in {environment} applies again"
)
PRE_APPROVAL_CARRIED_OVER = register_event_kind(
    "pre_approval.reissued", "Pre-approval for playbook “{playbook}” in {environment} now covers a change by {actor}"
)
PRE_APPROVAL_EXPIRING = register_event_kind(
    "pre_approval.expiry_announced", "Pre-approval for playbook “{playbook}” in {environment} expires on {until}"
)
PRE_APPROVAL_EXPIRED = register_event_kind(
    "pre_approval.expired", "Pre-approval for playbook “{playbook}” in {environment} has expired"
)
PRE_APPROVAL_ENDED = register_event_kind(
    "standing_agreement.ended",
    "Pre-approval for playbook “{playbook}” in {environment} ended: {because}",
)
# Their details are `FailureReport` and `FailureEnd`, in `response.notices`.
FAILURE_REPORTED = register_event_kind("failure.reported", "{title}. {next_step}")
FAILURE_ENDED = register_event_kind("failure.closed", "The failure in {environment} was closed. {summary}")
CHECKS_SIGNED_OUT = register_event_kind("failure.checks_signed_out", "{title}. {summary}")


@dataclass(frozen=True)
class SignedOutReport(EventDetails):
    """The details of CHECKS_SIGNED_OUT."""

    deduplication_key: str
    title: str
    summary: str
    next_step: str


@dataclass(frozen=True)
class AutoStartDenial(EventDetails):
    """The details of AUTO_START_DENIED."""

    reason: str = field(metadata={"key": "because"})
