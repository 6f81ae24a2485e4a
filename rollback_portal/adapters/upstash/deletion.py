"""Idempotent key deletion in Upstash: it can stop at any point and be retried with the same result."""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import replace

from rollback_portal.adapters.upstash.client import (
    API,
    ScanTimeoutError,
    get_error_category,
    run_write_command,
    scan_keys,
)
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import (
    AttemptContext,
    ConnectionConfig,
    ErrorCategory,
    Outcome,
    OutcomeKind,
    ProviderError,
)
from rollback_portal.sdk.http_client import InvalidResponseError, NotSentError, Response, ResponseLostError
from rollback_portal.sdk.outcomes import (
    UNKNOWN_EFFECT_MESSAGE,
    ambiguous_outcome,
    classify_error_response,
    dig,
    not_sent_outcome,
    rejected_outcome,
    response_lost_outcome,
)
from rollback_portal.sdk.shared.partial_changes import mark_partial

CHUNK_SIZE = 500
MAX_PASSES = 3
WORK_TIME_FRACTION = 0.75  # of the deadline; the rest is for the last response


class _DeletionAbortedError(Exception):
    """Deletion cannot continue. Carries the outcome of the attempt."""

    def __init__(self, outcome: Outcome) -> None:
        super().__init__()
        self.outcome = outcome


def delete_by_prefix(access: ConnectionConfig, attempt: AttemptContext, prefix: str) -> Outcome:
    """Delete every key with the prefix, rescanning up to MAX_PASSES times because a live cache keeps gaining keys.

    Succeeds if a pass finds no keys, or if the last pass finds fewer than the first.
    """
    deadline = time.monotonic() + attempt.deadline_seconds * WORK_TIME_FRACTION
    deleted_per_pass: list[int] = []
    total_deleted = 0
    try:
        for _ in range(MAX_PASSES):
            deleted_in_pass = 0
            for keys in _rebatch(scan_keys(access, prefix, deadline)):
                count = _unlink_keys(access, attempt, keys)
                deleted_in_pass += count
                total_deleted += count
                if time.monotonic() > deadline:
                    raise ScanTimeoutError("The attempt timed out.")
            if not deleted_in_pass:
                return _build_success_outcome(prefix, total_deleted)
            deleted_per_pass.append(deleted_in_pass)
    except _DeletionAbortedError as aborted:
        return _add_progress(aborted.outcome, prefix, total_deleted)
    except ResponseLostError as error:
        return _add_progress(response_lost_outcome(error), prefix, total_deleted)
    except ProviderError as error:
        return _build_interrupted_outcome(prefix, total_deleted, error)

    if deleted_per_pass[-1] < deleted_per_pass[0]:
        return _build_success_outcome(prefix, total_deleted)
    text = (
        f"Upstash deleted keys with prefix “{prefix}”, but at least as many have reappeared. {UNKNOWN_EFFECT_MESSAGE}"
    )
    return Outcome(OutcomeKind.AMBIGUOUS, text, evidence={"deleted": deleted_per_pass}, partial=True)


def flush_database(access: ConnectionConfig, attempt: AttemptContext) -> Outcome:
    """Delete all keys with FLUSHDB."""
    response = run_write_command(access, attempt, "FLUSHDB")
    if not response.ok:
        return _classify_error(access, response, "flush the database")
    if dig(response.json(), "result") != "OK":
        return ambiguous_outcome(
            f"Upstash returned {response.status} but did not confirm the flush. {UNKNOWN_EFFECT_MESSAGE}", response
        )
    return Outcome(OutcomeKind.SUCCEEDED, "Flushed the Upstash database.", status=response.status)


def _rebatch(batches: Iterator[list[str]]) -> Iterator[list[str]]:
    """Regroup SCAN's many small batches into as few chunks as possible."""
    pending_keys: list[str] = []
    for keys in batches:
        pending_keys += keys
        while len(pending_keys) >= CHUNK_SIZE:
            yield pending_keys[:CHUNK_SIZE]
            del pending_keys[:CHUNK_SIZE]
    if pending_keys:
        yield pending_keys


def _unlink_keys(access: ConnectionConfig, attempt: AttemptContext, keys: list[str]) -> int:
    """Delete the keys and return how many existed. Raises _DeletionAbortedError."""
    response = run_write_command(access, attempt, "UNLINK", *keys)
    if response.status == 400 and "unknown command" in API.extract_error_text(access, response).lower():
        response = run_write_command(access, attempt, "DEL", *keys)  # the server does not support UNLINK
    if not response.ok:
        raise _DeletionAbortedError(_classify_error(access, response, f"delete {len(keys)} keys"))
    try:
        count = dig(response.json(), "result")
    except InvalidResponseError as error:
        raise _DeletionAbortedError(response_lost_outcome(error)) from None
    if isinstance(count, bool) or not isinstance(count, int):
        text = f"Upstash returned {response.status} without the number of deleted keys. {UNKNOWN_EFFECT_MESSAGE}"
        raise _DeletionAbortedError(ambiguous_outcome(text, response))
    return count


def _classify_error(access: ConnectionConfig, response: Response, operation: str) -> Outcome:
    error_text = API.extract_error_text(access, response)
    category = get_error_category(error_text)
    rejection = f"Upstash rejected the request to {operation}: “{error_text}”. Nothing was changed."
    if category is ErrorCategory.PERMISSION:
        text = f"{rejection} Use the standard REST token."
        return rejected_outcome(text, response=response, error_text=error_text, category=category)
    if category is ErrorCategory.QUOTA:
        text = f"{rejection} Increase your plan's limit."
        return rejected_outcome(text, needs_operator=True, response=response, error_text=error_text, category=category)
    return classify_error_response(response, operation, error_text)


def _build_success_outcome(prefix: str, count: int) -> Outcome:
    text = f"Deleted {count} keys with prefix “{prefix}”." if count else f"No keys with prefix “{prefix}” to delete."
    return Outcome(OutcomeKind.SUCCEEDED, text, evidence={"deleted": count})


def _add_progress(outcome: Outcome, prefix: str, count: int) -> Outcome:
    """Report a failure as a partial change if keys were deleted before it."""
    if not count:
        return outcome
    outcome = replace(outcome, evidence={"deleted": count})
    return mark_partial(outcome, f"Deletion stopped after {count} keys with prefix “{prefix}”.")


def _build_interrupted_outcome(prefix: str, count: int, error: ProviderError) -> Outcome:
    """Return the outcome of a deletion that failed with `error` after deleting `count` keys.

    No write was in flight, so a retry is safe. Only an access error before the first deletion is permanent.
    """
    if count == 0:
        text = f"{error} No keys were deleted."
        if isinstance(error, AccessDeniedError):
            return Outcome(OutcomeKind.REJECTED, text, cause=error.cause)
        kind = OutcomeKind.NOT_SENT if isinstance(error, NotSentError) else OutcomeKind.RETRY_LATER
        return Outcome(kind, text, retryable=True, cause=error.cause)

    # Some keys are gone, so `_add_progress` turns either outcome into a partial change that can be retried.
    if isinstance(error, NotSentError):
        outcome = not_sent_outcome(error)
    else:
        # Setting `partial` here keeps the error's own message.
        outcome = Outcome(OutcomeKind.RETRY_LATER, str(error), retryable=True, cause=error.cause, partial=True)
    return _add_progress(outcome, prefix, count)
