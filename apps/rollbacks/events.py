"""Audit event kinds for rollbacks, each with a one-sentence message template."""

from dataclasses import dataclass, field

from apps.timeline.event_kinds import EventDetails, register_event_kind

RECOVERY_OPTION_CHOSEN = register_event_kind("way.chosen", "{actor} chose “{name}”{against}: {reason}")
PROPOSED = register_event_kind("rollback.proposed", "{actor} proposed: {title}")
SOURCE_ALERT_RECORDED = register_event_kind(
    "incident.source_alert_recorded", "{actor} declared the incident from an alert.", verbose=True
)
LOGS_VIEWED = register_event_kind("environment.logs_viewed", "{actor} read the container logs of {environment}.")
TARGET_TRIED = register_event_kind("rollback.target_tried", "Tried the rollback target: {summary}")
REPLANNED = register_event_kind(
    "rollback.planned_again", "{actor} updated the plan: {title}. Previous approvals were cleared."
)
APPROVED = register_event_kind("rollback.approved", "Approved: {title}")
AUTHORISED = register_event_kind("rollback.authorised", "Started without approval under {rule}: {title}")
LOSS_ACCEPTED = register_event_kind("rollback.loss_accepted", "{actor} accepted data loss: {loss}")
RISK_ACCEPTED = register_event_kind("rollback.risk_accepted", "{actor} accepted a risk: {risk}")
REJECTED = register_event_kind("rollback.rejected", "{actor} rejected: {title}")
EXPIRED = register_event_kind("rollback.expired", "Approval expired: {title}. Nothing was changed.")
HELPED = register_event_kind("rollback.helped", "The failure ended after {reference}. {reason}")
DID_NOT_HELP = register_event_kind(
    "rollback.found_ineffective",
    "{reference} did not help. {reason} The releases that it replaced no longer count as rolled back.",
)
EFFECT_UNKNOWN = register_event_kind("rollback.left_unassessed", "No verdict on {reference}. {reason}", verbose=True)
PARTLY_HELPED = register_event_kind("rollback.partly_helped", "{reference} helped only in part. {reason}")
MADE_WORSE = register_event_kind("rollback.outcome_worsened", "{reference} made things worse. {reason}")
# Only earlier versions recorded these two.
WORSE_OUTCOME_ENDED = register_event_kind(
    "rollback.regression_ended", "The service is no longer worse than before {reference}."
)
TARGET_RECOVERED = register_event_kind(
    "rollback.target_recovered", "{version} failed after {reference}, but has recovered without another switch."
)
UNDO_ASSESSED = register_event_kind("rollback.undo_assessed", "Result of undo {reference}: {reason}")
ROLL_FORWARD_ASSESSED = register_event_kind(
    "rollback.roll_forward_assessed", "Result of roll-forward {reference}: {reason}"
)
OUTCOME_EVENTS = (HELPED, PARTLY_HELPED, DID_NOT_HELP, MADE_WORSE, EFFECT_UNKNOWN, UNDO_ASSESSED, ROLL_FORWARD_ASSESSED)
RUN_STARTED = register_event_kind("rollback.started", "Started: {title}", verbose=True)
ROWS_COUNTED = register_event_kind(
    "rollback.rows_counted", "Baseline row counts recorded for step {position}. {message}"
)
ROWS_NOT_COUNTED = register_event_kind(
    "rollback.rows_not_counted",
    "Could not record baseline row counts. Compare them manually in step {position}. {message}",
)
STEP_STARTED = register_event_kind("rollback.step_started", "Step {position} started: {name}", verbose=True)
ATTEMPT_INTENDED = register_event_kind(
    "rollback.attempt_intended",
    "Step {position}: sending request to {provider} ({name}), attempt {number}.",
    verbose=True,
)
STEP_REPORTED = register_event_kind("rollback.step_reported", "Step {position} progress: {message}", verbose=True)
ATTEMPT_ENDED = register_event_kind("rollback.attempt_ended", "Step {position}: {message}")
STEP_ALREADY_SATISFIED = register_event_kind(
    "rollback.step_already_so", "Step {position}: no request needed. {message}"
)
STEP_ACCEPTED = register_event_kind(
    "rollback.step_accepted", "Step {position}: request accepted, verifying.", verbose=True
)
STEP_OBSERVED = register_event_kind("rollback.step_seen", "Step {position}: {message}")
HOLD_STARTED = register_event_kind(
    "rollback.holding_begun", "Step {position} is passing and must keep passing for {needed}: {name}"
)
HOLD_INTERRUPTED = register_event_kind(
    "rollback.holding_interrupted", "Step {position} failed after passing for {held}. The timer was reset. {message}"
)
STEP_SUCCEEDED = register_event_kind("rollback.step_succeeded", "Step {position} completed: {name}. {message}")
STEP_FAILED = register_event_kind("rollback.step_failed", "Step {position} failed: {name}. {message}")
STEP_CONTINUED = register_event_kind(
    "rollback.step_passed_over", "Step {position} failed, continuing as planned: {name}. {message}"
)
NEEDS_OPERATOR = register_event_kind("rollback.person_needed", "Waiting for a responder: {title}. {reason}")
OPERATORS_NOTIFIED = register_event_kind(
    "rollback.people_called", "Notified {people} via {ways}: {title} needs a decision.", verbose=True
)
NO_OPERATOR_NOTIFIED = register_event_kind(
    "rollback.nobody_called", "No one was notified that {title} needs a decision. {because}"
)
BLOCKED_BY_FREEZE = register_event_kind("rollback.held_by_freeze", "Waiting for a freeze to be lifted: {title}")
BLOCKED_BY_SHARED_FREEZE = register_event_kind("rollback.held_by_reach", "Waiting: {title}. {reason}")
SUCCEEDED = register_event_kind("rollback.succeeded", "Succeeded: {title}")
STAGE_OBSERVED = register_event_kind("rollback.proof_seen", "{stage}: {name}. {message}", verbose=True)
STAGE_PASSED = register_event_kind("rollback.proof_passed", "Follow-up checks passed ({stage}): {title}.{message}")
STAGE_FAILED = register_event_kind("rollback.proof_failed", "Follow-up checks failed ({stage}): {title}. {message}")
STAGE_UNKNOWN = register_event_kind(
    "rollback.proof_unknown", "Follow-up checks were inconclusive ({stage}): {title}. {message}"
)
STAGE_SUPERSEDED = register_event_kind(
    "rollback.proof_superseded",
    "Follow-up checks stopped ({stage}): {title}. {message}",
)
DRIFTED = register_event_kind("rollback.drifted", "Drift detected for step {position}: {title}. {message}")
FAILED = register_event_kind("rollback.failed", "Failed: {title}. {reason}")
PAUSE_REQUESTED = register_event_kind(
    "rollback.pause_asked", "{actor} requested a pause before the next step: {reason}"
)
PAUSED = register_event_kind("rollback.paused", "Paused: {title}. {reason}")
RESUME_REQUESTED = register_event_kind(
    "rollback.resumption_asked", "{actor} requested approval to resume the run: {reason}"
)
RESUMED = register_event_kind("rollback.resumed", "{actor} resumed: {title}. {reason}")
CANCEL_REQUESTED = register_event_kind("rollback.cancellation_asked", "{actor} cancelled: {title}. {reason}")
CANCELLED = register_event_kind("rollback.cancelled", "Cancelled: {title}. {summary}")
RETRY_REQUESTED = register_event_kind("rollback.retry_asked", "{actor} requested a retry of step {position}: {reason}")
CREDENTIALS_ACCEPTED = register_event_kind(
    "rollback.credentials_accepted",
    "{actor} accepted the new credentials for “{name}” in step {position}: {reason}",
)
RESEND_REQUESTED = register_event_kind(
    "rollback.repeat_asked", "{actor} requested a resend of step {position}, which may apply the change twice: {reason}"
)
RESEND_APPROVED = register_event_kind(
    "rollback.repeat_agreed", "Resending step {position} with two-person approval. {reason}"
)
SKIP_REQUESTED = register_event_kind("rollback.skip_asked", "{actor} requested to skip step {position}: {reason}")
SKIPPED = register_event_kind("rollback.step_skipped", "Step {position} was skipped: {name}. {reason}")
ADOPTION_REQUESTED = register_event_kind(
    "rollback.adoption_asked", "{actor} requested to mark step {position} as done: {reason}"
)
ADOPTED = register_event_kind(
    "rollback.step_adopted", "Step {position} was marked as done without verification: {name}. {reason}"
)
MANUAL_STEP_COMPLETED = register_event_kind(
    "rollback.step_done_by_person", "{actor} completed step {position} manually: {name}. {reason}"
)
STEP_APPROVAL_REQUESTED = register_event_kind(
    "rollback.agreement_asked", "Step {position} is waiting for approval: {name}"
)
STEP_APPROVED = register_event_kind("rollback.step_agreed", "Step {position} was approved: {name}")
STEP_NOT_APPROVED = register_event_kind("rollback.step_refused", "Run stopped: {reason}")
STEP_APPROVAL_REQUESTED_AGAIN = register_event_kind(
    "rollback.people_asked_again", "{actor} requested approval of step {position} again: {reason}"
)
UNDO_REQUESTED = register_event_kind(
    "rollback.putting_back_asked", "{actor} chose to undo the completed steps: {reason}"
)
COMPENSATING = register_event_kind("rollback.compensation_started", "Undoing completed steps in reverse order: {title}")
UNDO_ACCEPTED = register_event_kind(
    "rollback.undo_accepted",
    "Step {position}: undo request accepted, verifying.",
    verbose=True,
)
COMPENSATED = register_event_kind("rollback.step_put_back", "Step {position} was undone: {name}. {message}")

QUEUED = register_event_kind("rollback.queued", "Approved and queued behind {ahead}: {title}")
DEQUEUED = register_event_kind("rollback.taken_up", "Starting queued run: {title}", verbose=True)
SUPERSEDED = register_event_kind(
    "rollback.superseded", "Superseded by {next}: {title}. Changes were already applied. {seen}"
)

TERMINAL_EVENTS = (
    SUCCEEDED,
    FAILED,
    CANCELLED,
    REJECTED,
    EXPIRED,
    SUPERSEDED,
)  # each of these ends a rollback

# Coordinated rollbacks. Their members record their own events too.
GROUP_PROPOSED = register_event_kind("rollback_group.proposed", "{actor} proposed a coordinated rollback: {title}")
GROUP_REPLANNED = register_event_kind(
    "rollback_group.replanned", "{actor} updated the plans: {title}. Previous approvals were cleared."
)
GROUP_APPROVED = register_event_kind("rollback_group.approved", "Approved: {title}")
GROUP_STAGE_STARTED = register_event_kind("rollback_group.stage_started", "Stage {stage} of {stages} started: {title}")
GROUP_NEEDS_OPERATOR = register_event_kind(
    "rollback_group.operator_needed", "Waiting for a responder: {title}. {reason}"
)
GROUP_CONTINUED = register_event_kind(
    "rollback_group.continued", "{actor} continued although stage {stage} did not succeed: {title}. {reason}"
)
GROUP_PAUSE_REQUESTED = register_event_kind("rollback_group.pause_requested", "{actor} paused: {title}. {reason}")
GROUP_RESUMED = register_event_kind("rollback_group.resumed", "{actor} resumed: {title}. {reason}")
GROUP_CANCEL_REQUESTED = register_event_kind("rollback_group.cancel_requested", "{actor} cancelled: {title}. {reason}")
GROUP_STATE_CHANGED = register_event_kind("rollback_group.state_changed", "{label}: {title}", verbose=True)
GROUP_SUCCEEDED = register_event_kind("rollback_group.succeeded", "Succeeded: {title}")
GROUP_FAILED = register_event_kind("rollback_group.failed", "Failed: {title}. {reason}")
GROUP_CANCELLED = register_event_kind("rollback_group.cancelled", "Cancelled: {title}. {reason}")
GROUP_SUPERSEDED = register_event_kind("rollback_group.superseded", "Superseded: {title}. {reason}")
GROUP_REJECTED = register_event_kind("rollback_group.rejected", "Rejected: {title}. {reason}")
GROUP_EXPIRED = register_event_kind("rollback_group.expired", "Approval expired: {title}. {reason}")

GROUP_TERMINAL_EVENTS = (
    GROUP_SUCCEEDED,
    GROUP_FAILED,
    GROUP_CANCELLED,
    GROUP_SUPERSEDED,
    GROUP_REJECTED,
    GROUP_EXPIRED,
)


@dataclass(frozen=True)
class StepDetails(EventDetails):
    """The details of the events about a step. Other events have no position."""

    position: int | None = None
    name: str = ""
    message: str | None = None


@dataclass(frozen=True)
class OperatorNeededDetails(EventDetails):
    """The details of `NEEDS_OPERATOR`. `is_planned` is set at a manual step."""

    reason: str = ""
    is_planned: bool = False


@dataclass(frozen=True)
class SetbackDetails(EventDetails):
    """The details of an event about a run that stopped, ended without success or did not help."""

    reason: str = ""
    message: str = ""  # of `STAGE_FAILED`
    summary: str = ""  # of `CANCELLED`

    @property
    def explanation(self) -> str:
        return self.summary or self.message or self.reason


@dataclass(frozen=True)
class OperatorNotificationDetails(EventDetails):
    """The details of `OPERATORS_NOTIFIED` and `NO_OPERATOR_NOTIFIED`."""

    round_key: str = field(default="", metadata={"key": "key"})
    failure_reason: str = field(default="", metadata={"key": "because"})


@dataclass(frozen=True)
class SourceAlertDetails(EventDetails):
    """The details of `SOURCE_ALERT_RECORDED`."""

    alert_id: str
