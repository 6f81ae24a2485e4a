"""Value types that adapters return: observations, outcomes, verifications, findings and check results."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum
from typing import Any

from rollback_portal.sdk.availability import Availability
from rollback_portal.sdk.next_actions import Consequence


class ErrorCategory(StrEnum):
    """The kind of error that a provider call ended with."""

    CREDENTIALS = "credentials"
    PERMISSION = "permission"
    QUOTA = "quota"
    RATE_LIMIT = "rate_limit"
    SERVER_ERROR = "server_error"
    NO_RESPONSE = "no_response"
    UNREACHABLE = "unreachable"
    REJECTED = "rejected"
    UNEXPECTED_RESPONSE = "unexpected_response"


FIXABLE_CATEGORIES = frozenset({ErrorCategory.CREDENTIALS, ErrorCategory.PERMISSION, ErrorCategory.QUOTA})
# These say nothing about the credentials or the settings, and may clear without anyone's help.
INCONCLUSIVE_CATEGORIES = frozenset(ErrorCategory) - FIXABLE_CATEGORIES - {ErrorCategory.REJECTED}
CATEGORY_BY_STATUS = {
    401: ErrorCategory.CREDENTIALS,
    402: ErrorCategory.QUOTA,
    403: ErrorCategory.PERMISSION,
    408: ErrorCategory.NO_RESPONSE,
    429: ErrorCategory.RATE_LIMIT,
}


@dataclass(frozen=True)
class ErrorCause:
    """Why a call did not succeed. `provider_message` is the provider's own error text, already redacted."""

    category: ErrorCategory
    status: int | None = None
    provider_message: str = ""

    @classmethod
    def from_status(cls, status: int, provider_message: str = "") -> ErrorCause:
        """Categorise an HTTP response by its status code."""
        if status >= 500:
            return cls(ErrorCategory.SERVER_ERROR, status, provider_message)
        # A 2xx response is an error only because of an unexpected body.
        default = ErrorCategory.REJECTED if status >= 300 else ErrorCategory.UNEXPECTED_RESPONSE
        return cls(CATEGORY_BY_STATUS.get(status, default), status, provider_message)

    @property
    def is_fixable(self) -> bool:
        """Whether an operator can remove the cause. A run then waits for them instead of failing."""
        return self.category in FIXABLE_CATEGORIES


class ObservedState(StrEnum):
    """How the observed state compares with the call's desired state."""

    DESIRED = "desired"
    OTHER = "other"
    UNREADABLE = "unreadable"


@dataclass(frozen=True)
class Observation:
    """The provider's current state. `identity` holds only the facts whose change counts as drift.

    `readings` is for display. `in_progress` means that the provider is still applying the desired change. That is
    neither the baseline nor drift, so poll again before deciding. `cause` is the provider's error, if one made the
    state unreadable. `is_partial` means that part of the desired change is in effect, and that applying the call again
    sends only the rest.
    """

    state: ObservedState
    summary: str
    identity: Mapping[str, Any] = field(default_factory=dict)
    readings: Mapping[str, Any] = field(default_factory=dict)
    as_of: datetime | None = None
    in_progress: bool = False
    cause: ErrorCause | None = None
    is_partial: bool = False


class OutcomeKind(StrEnum):
    """The five possible outcomes of a mutating call."""

    NOT_SENT = "not_sent"
    REJECTED = "rejected"
    RETRY_LATER = "retry_later"
    SUCCEEDED = "succeeded"
    AMBIGUOUS = "ambiguous"


@dataclass(frozen=True)
class Outcome:
    """The result of one mutating call: a `kind` for the engine and a user-facing `message`.

    Without a `cause`, it is inferred from `kind` and `status`. `partial` means that an earlier request of the same call
    changed something before this one failed. `not_started` means that the job or command never began, so that sending
    it again cannot repeat anything.
    """

    kind: OutcomeKind
    message: str
    status: int | None = None
    retry_after_seconds: float | None = None
    retryable: bool = False
    needs_operator: bool = False
    evidence: Mapping[str, Any] = field(default_factory=dict)
    external_url: str = ""
    cause: ErrorCause | None = None
    partial: bool = False
    not_started: bool = False


class VerificationStatus(StrEnum):
    """Whether the call's effect has been observed, as opposed to only acknowledged."""

    SATISFIED = "satisfied"
    NOT_YET = "not_yet"
    VIOLATED = "violated"


@dataclass(frozen=True)
class Build:
    """A finished build that a call created or found. `reference` is the ID of its deployment at the host.

    `message` is the commit message, and `url` the build's page. `is_live` means that it serves all production traffic.
    """

    reference: str
    commit: str = ""
    message: str = ""
    author: str = ""
    url: str = ""
    is_live: bool = False


@dataclass(frozen=True)
class Verification:
    """The result of verifying a call. `readings` are `(mark, text)` lines for display.

    A mark is "done", "running" or "failed". `counts` holds row counts by name, if any were taken. `cause` is the
    provider's error, if one prevented verification. `merge_commit` is the commit that a verified merge produced,
    and `build` what a verified build or promotion produced. A CI run reports its `workflow_url` and `workflow_commit`.
    """

    status: VerificationStatus
    message: str
    readings: Sequence[tuple[str, str]] = ()
    counts: Mapping[str, int] = field(default_factory=dict)
    cause: ErrorCause | None = None
    is_transient: bool = False
    merge_commit: str = ""
    build: Build | None = None
    workflow_url: str = ""
    workflow_commit: str = ""


@dataclass(frozen=True)
class Finding:
    """One result of the connection preflight check. `level` is ok, warning or error.

    `names` is the provider's own identification of the target account, {"id": …, "name": …}; see `Account`.
    `category` is that of the failed request behind an error. A warning with the category `CREDENTIALS` means that they
    will expire at an unknown time. `expires_at` is when the credentials expire, with a time zone. `may_write` is the
    answer of the provider's own permission test, if the finding reports one. `availability` holds what the finding
    shows about actions and checks, by name; the message is the reason. Those that no finding names are unknown.
    A warning that has a category and makes a restore unavailable, such as a used-up quota, puts readiness at risk.
    So does a hosting provider's warning with the category `QUOTA`.
    """

    level: str
    message: str
    code: str = ""
    names: Mapping[str, str] = field(default_factory=dict)
    category: ErrorCategory | None = None
    expires_at: datetime | None = None
    may_write: bool | None = None
    availability: Mapping[str, Availability] = field(default_factory=dict)

    @classmethod
    def from_error(cls, error: ProviderError, code: str, advice: str = "") -> Finding:
        """Return the error finding for a failed read."""
        return cls("error", f"{error} {advice}".strip(), code, category=error.category)


@dataclass(frozen=True)
class CheckResult:
    """The result of a check. `passed` is None if the provider could not be read, so the result is unknown.

    `readings` are `(mark, text)` lines for display; a mark is done, failed or unknown. A row count check sets `counts`
    by name. `cause` is the provider's error, if one made the result unknown. A failure `is_transient` if the check may
    pass while its step waits, as CI does; it then never blocks a proposal. `has_error` tells an unknown result whose
    read failed from one where the provider has no data. `build` is the build that a passing check found to be live.

    A metric check sets `value` in the check's unit, and states what it measured:

    - `window_seconds` and `as_of`: the length and the end of the period that the data covers.
    - `requests` and `failures`: the incoming requests in that period, and those that failed with a server error. They
      are estimates if the source samples. An idle service has 0 requests and no value; None means not measured.
    - `samples`: how many requests the source actually observed. Tests of significance use this number.
    - `resolution_seconds`: the time between the source's data points.
    - `delay_seconds`: the longest time that a request normally takes to appear in a result.
    - `incomplete_reason`: why data is known to be missing, such as an exhausted quota. The value may then be too low.
    """

    passed: bool | None
    message: str
    readings: Sequence[tuple[str, str]] = ()
    value: float | None = None
    window_seconds: float | None = None
    samples: int | None = None
    as_of: datetime | None = None
    counts: Mapping[str, int] = field(default_factory=dict)
    cause: ErrorCause | None = None
    is_transient: bool = False
    has_error: bool = field(default=False, compare=False)
    requests: float | None = None
    failures: float | None = None
    resolution_seconds: float | None = None
    delay_seconds: float | None = None
    incomplete_reason: str = ""
    build: Build | None = None

    @classmethod
    def from_message(
        cls, passed: bool, message: str, *, as_of: datetime | None = None, is_transient: bool = False
    ) -> CheckResult:
        """Return a result that shows its message as the only line of evidence (reading)."""
        status = "done" if passed else "failed"
        readings = ((status, message),)
        return cls(passed, message, readings, as_of=as_of, is_transient=is_transient)


@dataclass(frozen=True)
class ResolvedParameters:
    """Parameters that a provider resolves at planning time, with messages for the approvers.

    `notes` are `(level, message)` pairs; a level is ok or warning. `losses` describe data that this call deletes, and
    `risks` other ways in which it may do harm; approvers must accept each. Any entry in `refusals` blocks the plan.
    A value for the action's `parts_of` parameter sets the order of the parts. It cannot add or remove any.

    `next_actions` says what the team's next actions do after a rollback. `rollout_seconds` is the time that the host is
    configured to spend on a rollout, such as bake time. It is added to the time limits of the step and its undo.
    So is `progress_deadline_seconds`, after which the host fails a stalled rollout. A healthy one does not wait for it.
    `stops_first` means that the host stops every instance before it starts the target's, so that nothing serves if
    those cannot start. The portal makes that a risk if it knows that one of the target's images is missing.

    `mismatches` are risks that readiness shows too: what the target no longer fits, such as a changed port.
    `is_unsafe_to_retry` withdraws the action's `safe_to_retry_manually` for this call.
    """

    parameters: Mapping[str, Any] = field(default_factory=dict)
    notes: Sequence[tuple[str, str]] = ()
    losses: Sequence[str] = ()
    refusals: Sequence[str] = ()
    risks: Sequence[str] = ()
    next_actions: Sequence[Consequence] = ()
    rollout_seconds: float = 0.0
    progress_deadline_seconds: float = 0.0
    stops_first: bool = False
    mismatches: Sequence[str] = ()
    is_unsafe_to_retry: bool = False

    @property
    def extra_timeout_seconds(self) -> float:
        """The time that the host's settings add to the action's time limit."""
        return self.rollout_seconds + self.progress_deadline_seconds


@dataclass(frozen=True)
class DestructivePreview:
    """The impact of a destructive call, read from the provider at planning time.

    `loses` is the loss statement that approvers accept. Data written between `lost_from` and `lost_until` is lost; both
    are None if the loss is not time-based. `safety_copy` describes the backup taken first, or why there is none.
    `refusals` are reasons why the call is impossible.
    """

    loses: str
    safety_copy: str
    lost_from: datetime | None = None
    lost_until: datetime | None = None
    refusals: Sequence[str] = ()


class ProviderError(Exception):
    """The only exception that an adapter's reads may raise. Its message is user-facing and contains no secrets."""

    default_category: ErrorCategory | None = None

    def __init__(self, *args: object, cause: ErrorCause | None = None) -> None:
        super().__init__(*args)
        self.cause = cause

    @property
    def category(self) -> ErrorCategory | None:
        """The category of the cause, or else the one that the exception's class implies."""
        return self.cause.category if self.cause else self.default_category
