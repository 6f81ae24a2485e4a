"""Outcomes for actions that send several requests, where a later one can fail after an earlier one took effect."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from rollback_portal.sdk.contract import Outcome, OutcomeKind, ProviderError
from rollback_portal.sdk.http_client import InvalidResponseError, NotSentError, ResponseLostError
from rollback_portal.sdk.outcomes import get_cause, not_sent_outcome, response_lost_outcome
from rollback_portal.sdk.shared.action_handler import PrerequisiteReadError


def mark_partial(outcome: Outcome, completed: str) -> Outcome:
    """Rewrite a failed outcome to report that earlier requests took effect, as the sentence `completed` describes."""
    cause = get_cause(outcome)
    if cause is None:  # not a failure
        return outcome

    kind = outcome.kind
    if outcome.kind is OutcomeKind.NOT_SENT:
        kind = OutcomeKind.RETRY_LATER  # NOT_SENT would claim that the whole call had no effect
        failure = "The next request could not be sent."
    elif outcome.kind is OutcomeKind.AMBIGUOUS or outcome.partial:
        failure = outcome.message
    else:
        # A rejection's own message says that nothing was changed, so build a new one from its cause.
        status = f" ({cause.status})" if cause.status else ""
        quote = f": “{cause.provider_message}”" if cause.provider_message else ""
        failure = f"The next request was rejected{status}{quote}."
    return replace(outcome, kind=kind, message=f"{completed} {failure}", cause=cause, partial=True, not_started=False)


def continue_after_change(completed: str, send: Callable[[], Outcome]) -> Outcome:
    """Call `send` after an earlier request has taken effect, and report any failure as a partial change.

    `completed` is a sentence that describes what has already changed.
    """
    try:
        outcome = send()
    except NotSentError as error:
        outcome = not_sent_outcome(error)
    except PrerequisiteReadError as error:  # a read failed before the next change could be sent
        outcome = Outcome(OutcomeKind.NOT_SENT, str(error), retryable=True)
    except (ResponseLostError, InvalidResponseError) as error:
        outcome = response_lost_outcome(error)
    except ProviderError as error:
        # Marking it as already partial keeps the error's own message, which `mark_partial` would otherwise replace.
        outcome = Outcome(OutcomeKind.REJECTED, str(error), cause=error.cause, partial=True)
    return mark_partial(outcome, completed)
