"""Map the API server's responses to outcomes, with troubleshooting hints."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from http import HTTPStatus

from rollback_portal.adapters.kubernetes import client
from rollback_portal.sdk.contract import ConnectionConfig, Outcome, OutcomeKind
from rollback_portal.sdk.http_client import NotSentError, Response
from rollback_portal.sdk.outcomes import classify_error_response, rejected_outcome

ERROR_HINTS = (  # (substring of the error, hint)
    ("exceeded quota", "Increase the namespace quota or free up resources."),
    ("admission webhook", "An admission webhook denied the request. Contact the webhook's owner."),
    ("violates PodSecurity", "The namespace's Pod Security level does not allow these pods."),
    ("cannot patch resource", "Grant the service account the Role from the provider's README."),
)
MAX_CONFLICT_RETRIES = 4


def build_failure(access: ConnectionConfig, response: Response, operation: str) -> Outcome:
    """Return the outcome of a write that was not accepted. `operation` is a verb phrase."""
    error_text = client.extract_error_text(access, response)
    # This generic message is how the API server reports a failed `test` operation in a JSON Patch.
    has_failed_patch_test = response.status == 422 and "rejected our request due to an error" in error_text
    if response.status == 409 or has_failed_patch_test:
        # Every write has preconditions, so a conflict means that nothing was written.
        message = f"Could not {operation}: the object was modified concurrently. This request changed nothing."
        return rejected_outcome(f"{message} Check its current state and try again.", response=response)
    outcome = classify_error_response(response, operation, error_text, unchanged="This request changed nothing")
    hint = next((message for substring, message in ERROR_HINTS if substring in error_text), "")
    return replace(outcome, message=f"{outcome.message} {hint}") if hint else outcome


def retry_on_conflict(read_and_write: Callable[[], Outcome | None]) -> Outcome | None:
    """Call `read_and_write`, which returns its failure or None, and retry while it fails with 409 Conflict.

    The write is conditional on the `resourceVersion` that was read, so a conflict writes nothing. Status updates also
    change that version, which makes conflicts routine during a rollout.
    """
    for _ in range(MAX_CONFLICT_RETRIES):
        outcome = read_and_write()
        if outcome is None or outcome.status != HTTPStatus.CONFLICT:
            return outcome
    return read_and_write()  # the last attempt, whose conflict is returned


def run_in_sequence(*operations: Callable[[], Outcome | None]) -> Outcome:
    """Run idempotent operations until one fails. Return the last outcome, with the messages of all.

    An operation returns None if it was not needed, but at least one must return an outcome.
    """
    completed: list[Outcome] = []
    messages = []
    for operation in operations:
        try:
            outcome = operation()
        except NotSentError as error:
            if not completed:
                raise
            # NotSentError would tell the caller that nothing changed, so report a partial failure instead.
            outcome = Outcome(
                OutcomeKind.REJECTED, "The next request could not be sent.", retryable=True, cause=error.cause
            )
        if outcome is None:
            continue
        messages.append(outcome.message)
        if outcome.kind is not OutcomeKind.SUCCEEDED:
            return replace(outcome, message=" ".join(messages), partial=outcome.partial or bool(completed))
        completed.append(outcome)
    return replace(completed[-1], message=" ".join(messages))
