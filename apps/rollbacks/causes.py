"""Why an attempt or a step did not succeed, as structured data, and the sentences derived from it."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Literal, TypedDict

from apps.rollbacks.states import RollbackState
from rollback_portal.sdk.results import FIXABLE_CATEGORIES, ErrorCategory

if TYPE_CHECKING:
    from apps.rollbacks.models import Rollback, Step

Phase = Literal["baseline", "request", "reconciliation", "verification"]


class CauseConnection(TypedDict):
    """The connection through which the provider was called."""

    id: str
    name: str


class Cause(TypedDict):
    """The stored form of an `ErrorCause`, with where and when it occurred. The API returns it unchanged."""

    category: str  # an `ErrorCategory` value
    status: int | None
    provider_message: str
    provider: str  # display name
    connection: CauseConnection
    phase: Phase


SUMMARIES: dict[str, str] = {
    ErrorCategory.CREDENTIALS: "{provider} rejected the credentials",
    ErrorCategory.PERMISSION: "{provider} denied access",
    ErrorCategory.QUOTA: "{provider} reported a quota or plan limit",
    ErrorCategory.RATE_LIMIT: "{provider} reported a rate limit",
    ErrorCategory.SERVER_ERROR: "{provider} reported an internal error",
    ErrorCategory.NO_RESPONSE: "No conclusive response was received from {provider}",
    ErrorCategory.UNREACHABLE: "The request to {provider} could not be sent",
    ErrorCategory.REJECTED: "{provider} rejected the request",
    ErrorCategory.UNEXPECTED_RESPONSE: "{provider} did not confirm the request",
}
ADVICE: dict[str, str] = {
    ErrorCategory.CREDENTIALS: "Replace the credentials for “{connection}”, then retry.",
    ErrorCategory.PERMISSION: "Grant the missing permission or replace the credentials for “{connection}”, then retry.",
    ErrorCategory.QUOTA: "Raise the limit or free up capacity in the account used by “{connection}”, then retry.",
}
PHASE_CLAUSES: dict[Phase, str] = {
    "baseline": " while the current state was being read",
    "reconciliation": " while the outcome was being checked",
    "verification": " during verification",
}


def is_fixable(cause: Cause | None) -> bool:
    """Return True if an operator can remove the cause, after which the same request may succeed."""
    return cause is not None and cause["category"] in FIXABLE_CATEGORIES


def describe(cause: Cause, attempt_count: int = 1) -> str:
    """Describe the provider's response: "Vercel returned 500 on 5 attempts: “Internal error”."."""
    text = SUMMARIES[cause["category"]].format(provider=cause["provider"])
    status = cause["status"]
    if status and status >= 300:  # some providers report errors with a 2xx status, which is not worth showing
        if is_fixable(cause):
            text += f" ({status})"  # keep the summary, which tells the operator what to fix
        else:
            text = f"{cause['provider']} returned {status}"
    text += PHASE_CLAUSES.get(cause["phase"], "")  # such as " during verification"
    if attempt_count > 1:
        text += f" on {attempt_count} attempts"
    quote = cause["provider_message"].removesuffix(".")
    return f"{text}: “{quote}”." if quote else f"{text}."


def get_advice(cause: Cause) -> str:
    """Return what an operator should do about a fixable cause, or "" for any other."""
    return ADVICE.get(cause["category"], "").format(connection=cause["connection"]["name"])


def describe_with_advice(cause: Cause) -> str:
    """Return the reason shown on a run that a fixable cause has stopped."""
    return f"{describe(cause)} {get_advice(cause)}".strip()


def find_run_cause(rollback: Rollback, steps: Iterable[Step]) -> Cause | None:
    """Return the provider error that stopped the run, or None if it is not stopped or had another reason."""
    if rollback.state not in {RollbackState.NEEDS_OPERATOR, RollbackState.FAILED}:
        return None
    errored_steps = [step for step in steps if step.cause]
    # A step that succeeded or was skipped has an error only if undoing it failed. Undos run last, so report that.
    failed_undos = [step for step in errored_steps if step.is_done]
    if failed_undos:
        return failed_undos[0].cause
    # Ignore failures that the run moved past because of `on_failure: continue`.
    blocking_steps = [step for step in errored_steps if not step.is_finished]
    return blocking_steps[-1].cause if blocking_steps else None
