"""Map the result of a mutating request to an `Outcome`, with clear messages that are the same for every provider.

Provider-specific deviations belong in the adapter.
"""

from __future__ import annotations

import functools
import logging
import re
import time
from collections.abc import Callable, Mapping
from dataclasses import replace
from email.utils import parsedate_to_datetime
from http import HTTPStatus
from typing import Any

from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ErrorCategory,
    ErrorCause,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Provider,
    ProviderError,
)
from rollback_portal.sdk.http_client import InvalidResponseError, NotSentError, Response, ResponseLostError
from rollback_portal.sdk.results import CATEGORY_BY_STATUS, FIXABLE_CATEGORIES

logger = logging.getLogger(__name__)

MAX_WAIT_SECONDS = 300.0
MAX_QUOTE_LENGTH = 200
MAX_URL_LENGTH = 500
_LINK_URL_RE = re.compile(r"https?://[A-Za-z0-9_][A-Za-z0-9_.-]*(:[0-9]{1,5})?([/?#][A-Za-z0-9._~:/?#@!$&+,;=%-]*)?")
RESET_HEADERS = ("x-ratelimit-reset", "ratelimit-reset", "x-sentry-rate-limit-reset", "x-ratelimit-auth-token-reset")
NON_DEFINITIVE_STATUSES = {408, 409, 423, 425, 429}  # 4xx that are not final
UNKNOWN_EFFECT_MESSAGE = "The outcome is unknown. Check the provider's state before retrying."


def parse_retry_delay(
    headers: Mapping[str, str], now: float | None = None, *, max_seconds: float = MAX_WAIT_SECONDS
) -> float | None:
    """Return the delay that the provider requests, from 0 to `max_seconds`, or None if there is none.

    Reads Retry-After as seconds or an HTTP date. Falls back to a rate limit reset header in epoch milliseconds
    (LaunchDarkly), epoch seconds (Vercel, Sentry) or seconds from now (PagerDuty, Datadog). `now` is in epoch seconds.
    """
    if now is None:
        now = time.time()
    seconds = _parse_retry_after(headers.get("retry-after", ""), now)
    if seconds is None:
        # A response can report several limits, any of which may be the exhausted one.
        resets = [_parse_reset_header(headers.get(name, ""), now) for name in RESET_HEADERS]
        seconds = max((reset for reset in resets if reset is not None), default=None)
    if seconds is None:
        return None
    return min(max(seconds, 0.0), max_seconds)


def _parse_retry_after(text: str, now: float) -> float | None:
    """Return the delay in seconds from a Retry-After value, which is a number or an HTTP date, or None."""
    if re.fullmatch(r"\s*\d{1,12}(\.\d+)?\s*", text):
        return float(text)
    try:
        return parsedate_to_datetime(text).timestamp() - now
    except ValueError, TypeError, OverflowError:
        return None


def _parse_reset_header(text: str, now: float) -> float | None:
    """Return the seconds until a rate limit resets. The header's unit is inferred from its magnitude."""
    if not re.fullmatch(r"\d{1,15}(\.\d+)?", text.strip()):
        return None
    number = float(text)
    if number >= 1e11:  # epoch milliseconds
        return number / 1000 - now
    if number >= 1e9:  # epoch seconds
        return number - now
    return number  # seconds from now


def get_retry_delay(response: Response) -> float | None:
    """Return the seconds to wait before a retry, if the response says.

    Providers send rate limit reset headers even when the limit is not reached, so those count only with status 429.
    """
    headers = response.headers
    if response.status != 429:
        headers = {name: value for name, value in headers.items() if name not in RESET_HEADERS}
    return parse_retry_delay(headers)


def not_sent_outcome(error: NotSentError) -> Outcome:
    """Return the outcome for a request of which no byte was sent."""
    return Outcome(OutcomeKind.NOT_SENT, str(error), retryable=True, cause=error.cause)


def response_lost_outcome(error: ResponseLostError | InvalidResponseError) -> Outcome:
    """Return the ambiguous outcome for a response that was incomplete or unparseable."""
    category = ErrorCategory.NO_RESPONSE if isinstance(error, ResponseLostError) else ErrorCategory.UNEXPECTED_RESPONSE
    return Outcome(
        OutcomeKind.AMBIGUOUS, f"{error} {UNKNOWN_EFFECT_MESSAGE}", retryable=True, cause=ErrorCause(category)
    )


def rejected_outcome(
    message: str,
    *,
    needs_operator: bool = False,
    response: Response | None = None,
    error_text: str = "",
    category: ErrorCategory | None = None,
) -> Outcome:
    """Return the outcome for a definitive rejection: nothing changed, and an automatic retry will not help.

    `error_text` is the provider's redacted error text. Pass `category` if the status code does not imply it.
    """
    status = response.status if response else None
    if category is None:
        category = CATEGORY_BY_STATUS.get(status or 0, ErrorCategory.REJECTED)
    cause = ErrorCause(category, status, error_text)
    return Outcome(OutcomeKind.REJECTED, message, status=status, needs_operator=needs_operator, cause=cause)


def retry_later_outcome(message: str, response: Response, default_delay: float | None = None) -> Outcome:
    """Return the outcome for a temporary rejection: nothing changed; retry after the requested delay."""
    requested_delay = get_retry_delay(response)
    return Outcome(
        OutcomeKind.RETRY_LATER,
        message,
        status=response.status,
        retry_after_seconds=default_delay if requested_delay is None else requested_delay,
        retryable=True,
    )


def continue_later_outcome(message: str, response: Response, default_delay: float) -> Outcome:
    """Return the outcome for an accepted request that does part of the work. The next attempt continues it."""
    return replace(retry_later_outcome(message, response, default_delay), partial=True)


def ambiguous_outcome(message: str, response: Response) -> Outcome:
    """Return the outcome for a response that does not show whether anything changed."""
    return Outcome(
        OutcomeKind.AMBIGUOUS,
        message,
        status=response.status,
        retry_after_seconds=get_retry_delay(response),
        retryable=True,
    )


def classify_error_response(
    response: Response, operation: str, error_text: str = "", *, unchanged: str = "Nothing was changed"
) -> Outcome:
    """Classify a non-2xx response by its status code alone.

    `operation` completes "the request to …". `error_text` is the provider's error text, already redacted. `unchanged`
    is the sentence that follows a rejection. Override it if earlier requests of the same step did change something.
    """
    outcome = _classify_status(response, operation, error_text, unchanged)
    return replace(outcome, cause=ErrorCause.from_status(response.status, error_text))


def _classify_status(response: Response, operation: str, error_text: str, unchanged: str) -> Outcome:
    """Map an error status to an outcome: retry later, rejected, or ambiguous if the request may have taken effect.

    `unchanged` is a sentence without its full stop, such as "Nothing was changed".
    """
    detail = f" Response: “{error_text}”." if error_text else ""
    summary = (
        f"{response.name} returned {response.status} {_get_status_phrase(response.status)} for the request to "
        f"{operation}.{detail}"
    )
    if response.status in (HTTPStatus.LOCKED, HTTPStatus.TOO_EARLY, HTTPStatus.TOO_MANY_REQUESTS):
        return retry_later_outcome(f"{summary} {unchanged}. The request can be retried later.", response)
    if response.status in (HTTPStatus.TEMPORARY_REDIRECT, HTTPStatus.PERMANENT_REDIRECT):
        return rejected_outcome(f"{summary} Redirects are not followed. {unchanged}. Update the connection's URL.")
    if response.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
        return rejected_outcome(
            f"{summary} {unchanged}. Check the connection's credentials and permissions.", response=response
        )
    if 400 <= response.status < 500 and response.status not in NON_DEFINITIVE_STATUSES:
        return rejected_outcome(f"{summary} {unchanged}.", response=response)
    return ambiguous_outcome(f"{summary} {UNKNOWN_EFFECT_MESSAGE}", response)


def get_cause(outcome: Outcome) -> ErrorCause | None:
    """Return why a call did not succeed, or None if there was no error. Infers the cause if the adapter gave none."""
    if outcome.kind is OutcomeKind.SUCCEEDED:
        return None
    if outcome.cause:
        return outcome.cause
    has_success_status = outcome.status is not None and 200 <= outcome.status < 300
    is_partial_success = outcome.partial and has_success_status
    if outcome.kind is OutcomeKind.RETRY_LATER and is_partial_success:
        return None  # the provider did part of the work, and the next attempt continues it
    if outcome.kind is OutcomeKind.NOT_SENT:
        return ErrorCause(ErrorCategory.UNREACHABLE)
    if outcome.kind is OutcomeKind.AMBIGUOUS:
        if outcome.status:
            return ErrorCause.from_status(outcome.status)
        return ErrorCause(ErrorCategory.NO_RESPONSE)

    # What remains is a definitive or a temporary rejection.
    category = CATEGORY_BY_STATUS.get(outcome.status or 0, ErrorCategory.REJECTED)
    if outcome.kind is OutcomeKind.RETRY_LATER and category in FIXABLE_CATEGORIES:
        # A temporary rejection that looks like a permission or quota error is a rate limit, such as GitHub's 403.
        category = ErrorCategory.RATE_LIMIT
    return ErrorCause(category, outcome.status)


def sanitise_text(text: object) -> str:
    """Return a provider's text as one line without control characters, truncated to 200 characters."""
    raw_text = str(text or "")
    printable_text = "".join(character if character.isprintable() else " " for character in raw_text)
    line = " ".join(printable_text.split())
    if len(line) <= MAX_QUOTE_LENGTH:
        return line
    return line[: MAX_QUOTE_LENGTH - 1] + "…"


def sanitise_url(url: object) -> str:
    """Return a provider's URL if it is safe as a link, otherwise "": HTTP(S), no credentials, no markup characters."""
    if not isinstance(url, str) or len(url) > MAX_URL_LENGTH:
        return ""
    return url if _LINK_URL_RE.fullmatch(url) else ""


def dig(value: object, *path: str | int) -> Any:
    """Return the value at `path` in parsed JSON, or None if the path does not exist."""
    for key in path:
        if isinstance(value, dict) and isinstance(key, str):
            value = value.get(key)
        elif isinstance(value, list) and isinstance(key, int):
            try:
                value = value[key]
            except IndexError:
                return None
        else:
            return None
    return value


def always_returns_outcome(apply: Callable[..., Outcome]) -> Callable[..., Outcome]:
    """Decorate a provider's `apply` to validate the call, and to return an `Outcome` instead of raising.

    After an internal error it is unknown whether anything changed, so the outcome is ambiguous.
    """

    @functools.wraps(apply)
    def wrapper(provider: Provider, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        if problems := provider.validate_action(call):
            return rejected_outcome(f"{' '.join(problems)} Nothing was sent.")
        return capture_outcome(provider, call.action, lambda: apply(provider, access, call, attempt))

    return wrapper


def capture_outcome(provider: Any, operation: str, send: Callable[[], Outcome]) -> Outcome:
    """Call `send` and return its outcome, converting any exception to an `Outcome`."""
    try:
        return send()
    except NotSentError as error:
        return not_sent_outcome(error)
    except (ResponseLostError, InvalidResponseError) as error:
        return response_lost_outcome(error)
    except ProviderError as error:  # any other provider error is raised before the change is sent
        return Outcome(OutcomeKind.REJECTED, f"{error} Nothing was sent.", cause=error.cause)
    except Exception as error:
        logger.exception("%s: internal error while applying %s", provider.slug, operation)
        message = f"Internal error while calling {provider.name} ({type(error).__name__}). {UNKNOWN_EFFECT_MESSAGE}"
        return Outcome(OutcomeKind.AMBIGUOUS, message, needs_operator=True)


def always_returns_observation(observe: Callable[..., Observation]) -> Callable[..., Observation]:
    """Decorate `observe` to validate the call and return an unreadable observation instead of raising."""

    @functools.wraps(observe)
    def wrapper(
        provider: Provider, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None
    ) -> Observation:
        if problems := provider.validate_action(call):
            return Observation(ObservedState.UNREADABLE, " ".join(problems))
        return capture_observation(provider, call.action, lambda: observe(provider, access, call, attempt))

    return wrapper


def capture_observation(provider: Any, operation: str, observe: Callable[[], Observation]) -> Observation:
    """Call `observe` and return its result, converting any exception to an unreadable observation."""
    try:
        return observe()
    except ProviderError as error:
        return Observation(ObservedState.UNREADABLE, str(error), cause=error.cause)
    except Exception as error:
        logger.exception("%s: internal error while observing %s", provider.slug, operation)
        message = f"Could not process the response from {provider.name} ({type(error).__name__})."
        return Observation(ObservedState.UNREADABLE, message)


def _get_status_phrase(status: int) -> str:
    try:
        return HTTPStatus(status).phrase
    except ValueError:
        return ""
