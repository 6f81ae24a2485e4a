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
    """Combine the observations of a group's workloads. The group is in the desired state only if all of them are.

    `identity` holds the values that are compared between observations to detect drift.
    """
    is_desired = all(observation.state is ObservedState.DESIRED for observation in observations)
    return Observation(
        ObservedState.DESIRED if is_desired else ObservedState.OTHER,
        " ".join(observation.summary for observation in observations),
        identity,
        as_of=datetime.now(UTC),
        in_progress=any(observation.in_progress for observation in observations),
    )


def merge_verifications(verifications: Mapping[str, Verification]) -> Verification:
    """Combine verifications, keyed by workload name. Keep the worst status and its messages, and all readings."""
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
    """Run each workload's operation until one fails, and return the outcome for the whole group.

    `completed` names the workloads that an earlier attempt changed.
    """
    changed_names = list(completed)
    remaining_names = list(operations)
    outcomes: list[Outcome] = []
    for name, operation in operations.items():
        remaining_names.remove(name)
        # Once a workload has changed, an exception must become an outcome that reports the partial change.
        outcome = _capture_errors(operation) if changed_names else operation()
        error_cause = get_cause(outcome)  # None for a success, or for progress that a later attempt continues
        if error_cause is not None:
            return _build_failure(outcome, changed_names, name, remaining_names)
        changed_names.append(name)
        outcomes.append(outcome)
    return _merge_outcomes(outcomes)


def _merge_outcomes(outcomes: Sequence[Outcome]) -> Outcome:
    """Combine outcomes without errors into one with all their messages. If any needs a retry, so does the result."""
    if not outcomes:
        return Outcome(OutcomeKind.SUCCEEDED, "No workload needed a change.")
    message = " ".join(outcome.message for outcome in outcomes)
    unfinished = [outcome for outcome in outcomes if outcome.kind is OutcomeKind.RETRY_LATER]
    representative = unfinished[0] if unfinished else outcomes[0]
    return replace(representative, message=message)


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


def _build_failure(outcome: Outcome, changed: Sequence[str], failed_name: str, remaining: Sequence[str]) -> Outcome:
    """Turn one workload's failed outcome into the group's, listing by name which workloads were changed."""
    is_unknown = outcome.kind is OutcomeKind.AMBIGUOUS
    if is_unknown:
        sections = {"Changed": changed, "Unknown": [failed_name], "Not changed": remaining}
    elif outcome.partial:
        sections = {"Changed": changed, "Partly changed": [failed_name], "Not changed": remaining}
    else:
        sections = {"Changed": changed, "Not changed": [failed_name, *remaining]}
    status = " ".join(f"{title}: {', '.join(names)}." for title, names in sections.items() if names)
    if not changed:
        return replace(outcome, message=f"{outcome.message} {status}")

    # The engine treats AMBIGUOUS as fully applied or not at all, but this change is partial, so ask for a retry.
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
