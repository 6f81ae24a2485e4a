"""State machines for rollbacks, steps, follow-up stages and attempts."""

from __future__ import annotations

from enum import StrEnum

from django.db.models import TextChoices


class RollbackState(TextChoices):
    """The state of a rollback. Values are used in the API; labels are shown in the UI."""

    AWAITING_APPROVAL = "awaiting_approval", "Waiting for approval"
    QUEUED = "queued", "Waiting"
    RUNNING = "running", "Running"
    PAUSED = "paused", "Paused"
    CANCELLING = "cancelling", "Cancelling"
    CANCELLED = "cancelled", "Cancelled"
    NEEDS_OPERATOR = "needs_operator", "Action needed"
    SUCCEEDED = "succeeded", "Succeeded"
    FAILED = "failed", "Failed"
    REJECTED = "rejected", "Rejected"
    EXPIRED = "expired", "Expired"
    SUPERSEDED = "superseded", "Superseded"


class StepKind(StrEnum):
    """The kind of a planned step. Stored plans and rows return plain strings, so compare with `==`."""

    ACTION = "action"
    CHECK = "check"
    MANUAL = "human"
    GATE = "gate"


class StepState(TextChoices):
    """The state of a step."""

    PENDING = "pending", "Waiting"
    RUNNING = "running", "Running"
    VERIFYING = "verifying", "Verifying"
    SUCCEEDED = "succeeded", "Done"
    FAILED = "failed", "Failed"
    SKIPPED = "skipped", "Skipped"
    UNKNOWN = "unknown", "Unknown"


class StepApprovalState(TextChoices):
    """The state of the approval that a step needs before it starts. Empty if the plan requires none."""

    NONE = "", "Not required"
    NEEDED = "needed", "Required"
    ASKED = "asked", "Requested"
    GRANTED = "granted", "Approved"
    REFUSED = "refused", "Rejected"


class ComparisonStatus(TextChoices):
    """What is known about the commits between two releases. The first four values are stored; the rest are derived."""

    LOADING = "loading", "Loading"
    READY = "ready", "Ready"
    UNKNOWN_COMMIT = "unknown_commit", "Commit unknown"
    FAILED = "failed", "Could not fetch"
    SAME_COMMIT = "same_commit", "Same commit"
    NO_REPOSITORY = "no_repository", "No repository connected"
    NOT_FETCHED = "not_fetched", "Not fetched"


class StageState(TextChoices):
    """The state of a stage of follow-up checks after a run."""

    WAITING = "waiting", "Scheduled"
    ASKING = "asking", "Running"
    PASSED = "passed", "Passed"
    FAILED = "failed", "Failed"
    UNKNOWN = "unknown", "Unknown"
    SUPERSEDED = "superseded", "Superseded"


class AttemptState(TextChoices):
    """The outcome of one provider request."""

    IN_FLIGHT = "in_flight", "Running"
    SUCCEEDED = "succeeded", "Accepted"
    REJECTED = "rejected", "Rejected"
    NOT_SENT = "not_sent", "Not sent"
    AMBIGUOUS = "ambiguous", "No conclusive response"
    RECONCILED_APPLIED = "reconciled_applied", "Confirmed applied"
    RECONCILED_NOT_APPLIED = "reconciled_not_applied", "Confirmed not applied"
    CONFLICT = "conflict", "Outcome unknown"


S = RollbackState


ROLLBACK_TRANSITIONS: dict[str, frozenset[str]] = {
    S.AWAITING_APPROVAL: frozenset({S.QUEUED, S.REJECTED, S.EXPIRED, S.CANCELLED}),
    S.QUEUED: frozenset({S.RUNNING, S.PAUSED, S.CANCELLING, S.CANCELLED}),
    S.RUNNING: frozenset({S.SUCCEEDED, S.FAILED, S.PAUSED, S.CANCELLING, S.NEEDS_OPERATOR, S.SUPERSEDED}),
    S.PAUSED: frozenset({S.RUNNING, S.QUEUED, S.CANCELLING, S.CANCELLED}),
    S.CANCELLING: frozenset({S.CANCELLED, S.NEEDS_OPERATOR}),
    S.NEEDS_OPERATOR: frozenset({S.RUNNING, S.CANCELLING, S.CANCELLED, S.FAILED}),
    S.SUCCEEDED: frozenset(),
    S.FAILED: frozenset(),
    S.CANCELLED: frozenset(),
    S.REJECTED: frozenset(),
    S.EXPIRED: frozenset(),
    S.SUPERSEDED: frozenset(),
}

ACTIVE_STATES = frozenset({S.QUEUED, S.RUNNING, S.PAUSED, S.CANCELLING, S.NEEDS_OPERATOR})
PROGRESSING_STATES = frozenset({S.QUEUED, S.RUNNING, S.CANCELLING})  # active, and not waiting for a person
EXCLUSIVE_STATES = ACTIVE_STATES - {S.QUEUED}  # blocks other runs in the environment
FINAL_STATES = frozenset(state for state, next_states in ROLLBACK_TRANSITIONS.items() if not next_states)


T = StepState


STEP_TRANSITIONS: dict[str, frozenset[str]] = {
    T.PENDING: frozenset({T.RUNNING, T.SKIPPED}),
    T.RUNNING: frozenset({T.VERIFYING, T.SUCCEEDED, T.FAILED, T.UNKNOWN, T.SKIPPED, T.PENDING}),
    T.VERIFYING: frozenset({T.SUCCEEDED, T.FAILED, T.UNKNOWN, T.RUNNING, T.SKIPPED}),
    T.FAILED: frozenset({T.RUNNING, T.SKIPPED, T.SUCCEEDED}),
    T.UNKNOWN: frozenset({T.RUNNING, T.VERIFYING, T.SKIPPED, T.SUCCEEDED, T.FAILED}),
    T.SUCCEEDED: frozenset(),
    T.SKIPPED: frozenset(),
}


G = StageState


STAGE_TRANSITIONS: dict[str, frozenset[str]] = {
    G.WAITING: frozenset({G.ASKING}),
    G.ASKING: frozenset({G.ASKING, G.PASSED, G.FAILED, G.UNKNOWN, G.SUPERSEDED}),  # polled repeatedly
    G.PASSED: frozenset(),
    G.FAILED: frozenset(),
    G.UNKNOWN: frozenset(),
    G.SUPERSEDED: frozenset(),
}


A = AttemptState


# Postgres requires a runner's stored result to reopen an attempt, or to close an ambiguous one as rejected or not sent.
ATTEMPT_TRANSITIONS: dict[str, frozenset[str]] = {
    A.IN_FLIGHT: frozenset({A.SUCCEEDED, A.REJECTED, A.NOT_SENT, A.AMBIGUOUS}),
    A.AMBIGUOUS: frozenset({A.RECONCILED_APPLIED, A.RECONCILED_NOT_APPLIED, A.CONFLICT, A.REJECTED, A.NOT_SENT}),
    A.SUCCEEDED: frozenset(),
    A.REJECTED: frozenset(),
    A.NOT_SENT: frozenset(),
    A.RECONCILED_APPLIED: frozenset(),
    A.RECONCILED_NOT_APPLIED: frozenset(),
    A.CONFLICT: frozenset({A.AMBIGUOUS}),
}

APPLIED_STATES = frozenset({A.SUCCEEDED, A.RECONCILED_APPLIED})
OPEN_ATTEMPT_STATES = frozenset({A.IN_FLIGHT, A.AMBIGUOUS})
POSSIBLY_APPLIED_STATES = APPLIED_STATES | OPEN_ATTEMPT_STATES | {A.CONFLICT}
NO_EFFECT_STATES = frozenset({A.REJECTED, A.NOT_SENT})  # rejected by the provider, or never sent

STEP_IN_PROGRESS_STATES = frozenset({T.RUNNING, T.VERIFYING})
DONE_STEP_STATES = frozenset({T.SUCCEEDED, T.SKIPPED})
STUCK_STEP_STATES = frozenset({T.FAILED, T.UNKNOWN})
