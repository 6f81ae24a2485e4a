"""Combine the results of a workload group's members into one observation, outcome or verification."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime

from rollback_portal.sdk.contract import (
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ProviderError,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.http_client import InvalidResponseError, NotSentError, ResponseLostError
from rollback_portal.sdk.outcomes import get_cause, response_lost_outcome

WORST_FIRST = (VerificationStatus.VIOLATED, VerificationStatus.NOT_YET, VerificationStatus.SATISFIED)


def merge_observations(observations: Sequence[Observation], identity: Mapping[str, object]) -> Observation:
    """Return the desired state only if every member has reached it."""
    is_desired = all(observation.state is ObservedState.DESIRED for observation in observations)
    return Observation(
        ObservedState.DESIRED if is_desired else ObservedState.OTHER,
        " ".join(observation.summary for observation in observations),
        identity,
        as_of=datetime.now(UTC),
        in_progress=any(observation.in_progress for observation in observations),
    )


def merge_verifications(verifications: Mapping[str, Verification]) -> Verification:
    """Return the worst status of the members, by name. Every message and reading names its member."""
    statuses = [result.status for result in verifications.values()]
    worst_status = min(statuses, key=WORST_FIRST.index, default=VerificationStatus.SATISFIED)
    messages = []
    readings: list[tuple[str, str]] = []
    for name, result in verifications.items():
        if result.status is worst_status:
            messages.append(label(name, result.message))
        readings += [(state, label(name, text)) for state, text in result.readings]
    return Verification(worst_status, " ".join(messages) or "No changes were needed.", tuple(readings))


def apply_each(operations: Mapping[str, Callable[[], Outcome]], completed: Sequence[str] = ()) -> Outcome:
    """Run each member's operation until one fails. `completed` names the members that an earlier attempt changed.

    A member that needs another attempt to finish does not hold up the others. Raises what the first operation raises.
    """
    changed = list(completed)
    accepted: list[Outcome] = []
    remaining = list(operations)
    for name, operation in operations.items():
        remaining.remove(name)
        # Once a member has changed, an exception must become an outcome that reports the partial change.
        outcome = _capture_errors(operation) if changed else operation()
        has_failed = get_cause(outcome) is not None
        if has_failed:
            return _build_failure(outcome, changed, name, remaining)
        changed.append(name)
        accepted.append(outcome)

    if not accepted:
        return Outcome(OutcomeKind.SUCCEEDED, "No workload needed a change.")
    # If any member needs another attempt, so does the group. Otherwise, any successful outcome can represent it.
    unfinished = next((outcome for outcome in accepted if outcome.kind is OutcomeKind.RETRY_LATER), None)
    message = " ".join(outcome.message for outcome in accepted)
    return replace(unfinished or accepted[0], message=message)


def _capture_errors(operation: Callable[[], Outcome]) -> Outcome:
    """Run an operation and return any provider error as an outcome.

    Use this once something has changed, because the default error handling would report that nothing did.
    """
    try:
        return operation()
    except NotSentError as error:
        return Outcome(
            OutcomeKind.RETRY_LATER, "The next request could not be sent.", retryable=True, cause=error.cause
        )
    except (ResponseLostError, InvalidResponseError) as error:
        return response_lost_outcome(error)
    except ProviderError as error:
        return Outcome(OutcomeKind.REJECTED, str(error), cause=error.cause)


def _build_failure(outcome: Outcome, changed: Sequence[str], failed: str, remaining: Sequence[str]) -> Outcome:
    """Extend the outcome of the `failed` member with a summary of which members have changed."""
    is_unknown = outcome.kind is OutcomeKind.AMBIGUOUS
    if is_unknown:
        sections = {"Changed": changed, "Unknown": [failed], "Not changed": remaining}
    elif outcome.partial:
        sections = {"Changed": changed, "Partly changed": [failed], "Not changed": remaining}
    else:
        sections = {"Changed": changed, "Not changed": [failed, *remaining]}
    status = " ".join(f"{title}: {', '.join(names)}." for title, names in sections.items() if names)
    if not changed:
        return replace(outcome, message=f"{outcome.message} {status}")

    # An ambiguous outcome would be resolved by checking whether the whole group changed, which cannot detect a
    # partial change. Request a retry instead, because that checks each workload.
    kind = OutcomeKind.RETRY_LATER if is_unknown else outcome.kind
    message = f"{status} {outcome.message} A retry changes only the remaining workloads."
    # Wait for an operator instead of failing the run, which could not be retried and would leave mixed versions.
    needs_operator = kind is OutcomeKind.REJECTED
    return replace(
        outcome, kind=kind, message=message, cause=get_cause(outcome), partial=True, needs_operator=needs_operator
    )


def label(name: str, text: str) -> str:
    """Prefix a message with the member's name, unless it already contains it."""
    return text if name in text else f"{name}: {text}"
