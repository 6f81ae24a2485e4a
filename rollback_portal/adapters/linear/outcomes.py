"""Map Linear's responses to outcomes. The GraphQL error type takes precedence over the HTTP status."""

from __future__ import annotations

from rollback_portal.adapters.linear.client import (
    CATEGORY_BY_ERROR_TYPE,
    PERMANENT_ERROR_TYPES,
    RATE_LIMITED,
    get_retry_delay,
    parse_error,
)
from rollback_portal.sdk.contract import ConnectionConfig, Outcome, OutcomeKind
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import (
    MAX_WAIT_SECONDS,
    UNKNOWN_EFFECT_MESSAGE,
    ambiguous_outcome,
    classify_error_response,
    dig,
    rejected_outcome,
    sanitise_text,
)

DEFAULT_RETRY_SECONDS = 60.0  # if Linear gives no reset time


def from_response(access: ConnectionConfig, response: Response, field: str, entity_key: str, operation: str) -> Outcome:
    """Return the outcome of a mutation whose result is at `data.<field>.<entity_key>`.

    `operation` is a verb phrase, such as "comment on PP-12".
    """
    if (error := parse_error(access, response)) is not None:
        return _from_error(response, error.error_type, error.message, operation)
    if not response.ok:
        return classify_error_response(response, operation, "")

    payload = dig(response.json(), "data", field)
    entity = dig(payload, entity_key)
    if dig(payload, "success") is not True or not isinstance(dig(entity, "id"), str):
        problem = f"Linear returned {response.status}, but did not confirm the request to {operation}."
        return ambiguous_outcome(f"{problem} {UNKNOWN_EFFECT_MESSAGE}", response)

    evidence = {entity_key: dig(entity, "id")}
    identifier = sanitise_text(dig(entity, "identifier") or "")
    suffix = ""
    if identifier:
        evidence["identifier"] = identifier
        suffix = f": {identifier}"
    message = f"Linear completed the request to {operation}{suffix}."
    url = str(dig(entity, "url") or "")
    return Outcome(OutcomeKind.SUCCEEDED, message, response.status, evidence=evidence, external_url=url)


def build_already_applied(message: str, entity: object) -> Outcome:
    """Return a successful outcome for a change that was already in effect."""
    url = str(dig(entity, "url") or "")
    return Outcome(OutcomeKind.SUCCEEDED, message, evidence={"id": dig(entity, "id")}, external_url=url)


def _from_error(response: Response, error_type: str, error_text: str, operation: str) -> Outcome:
    """Map a mutation's GraphQL error to a retry, a rejection or, if its effect is unknown, an ambiguous outcome."""
    prefix = f"The request to {operation} failed. Linear returned {response.status}: “{error_text}” ({error_type})."
    if error_type == RATE_LIMITED:
        requested_delay = get_retry_delay(response)
        delay = min(DEFAULT_RETRY_SECONDS if requested_delay is None else requested_delay, MAX_WAIT_SECONDS)
        message = f"{prefix} Nothing was changed. Try again later."
        return Outcome(OutcomeKind.RETRY_LATER, message, response.status, delay, retryable=True)
    category = CATEGORY_BY_ERROR_TYPE.get(error_type)
    if error_type == "usage limit exceeded":
        message = (
            f"{prefix} Nothing was changed. The Linear plan's limit has been reached. Archive issues or upgrade "
            "the plan."
        )
        return rejected_outcome(
            message, needs_operator=True, response=response, error_text=error_text, category=category
        )
    if error_type in ("authentication error", "forbidden"):
        return rejected_outcome(
            f"{prefix} Nothing was changed. Check the token and its permissions.",
            response=response,
            error_text=error_text,
            category=category,
        )
    if error_type in PERMANENT_ERROR_TYPES:
        return rejected_outcome(
            f"{prefix} Nothing was changed.", response=response, error_text=error_text, category=category
        )
    return ambiguous_outcome(f"{prefix} {UNKNOWN_EFFECT_MESSAGE}", response)


def build_unconfirmed(response: Response, operation: str) -> Outcome:
    """Return an unknown outcome for a successful response that shows a different status than requested."""
    return ambiguous_outcome(
        (
            f"Linear returned {response.status} for the request to {operation}, but reports a different "
            f"status. {UNKNOWN_EFFECT_MESSAGE}"
        ),
        response,
    )
