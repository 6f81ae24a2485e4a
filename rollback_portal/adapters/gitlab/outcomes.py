"""Map GitLab's responses to outcomes. HTTP 401 means an invalid token, or a merge the user may not perform."""

from __future__ import annotations

from rollback_portal.adapters.gitlab.client import (
    ProjectMovedError,
    build_read_error,
    extract_error_text,
    get_token_hint,
)
from rollback_portal.sdk.contract import ConnectionConfig, Outcome, OutcomeKind
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import (
    UNKNOWN_EFFECT_MESSAGE,
    ambiguous_outcome,
    classify_error_response,
    rejected_outcome,
)


def build_failure(access: ConnectionConfig, response: Response, operation: str) -> Outcome:
    """Return the outcome of a write that GitLab did not confirm. `operation` is a verb phrase, such as "merge !12".

    Raises ProjectMovedError if the project was renamed or transferred; nothing was changed in that case.
    """
    error = build_read_error(access, response, subject="")  # only to detect the redirect for a moved project
    if isinstance(error, ProjectMovedError):
        raise error
    error_text = extract_error_text(access, response)
    if response.status in (401, 403, 404):
        quote = f" Error: “{error_text}”." if error_text else ""
        message = f"Could not {operation}: GitLab returned {response.status}.{quote} Nothing was changed."
        return rejected_outcome(
            message + get_token_hint(response, error_text), response=response, error_text=error_text
        )
    return classify_error_response(response, operation, error_text)


def build_success(
    response: Response, message: str, *, evidence: dict[str, object] | None = None, url: object = ""
) -> Outcome:
    """Return the outcome of a confirmed write. `url` is the web page that shows it."""
    return Outcome(
        OutcomeKind.SUCCEEDED, message, status=response.status, evidence=evidence or {}, external_url=str(url or "")
    )


def build_unconfirmed(response: Response, expected: str) -> Outcome:
    """Return an unknown outcome for a 2xx response that lacks the expected resource."""
    return ambiguous_outcome(
        f"GitLab returned {response.status}, but the response did not include {expected}. {UNKNOWN_EFFECT_MESSAGE}",
        response,
    )


def build_already_applied(message: str, evidence: dict[str, object] | None = None, url: object = "") -> Outcome:
    """Return a successful outcome for a change that was already in effect."""
    return Outcome(OutcomeKind.SUCCEEDED, message, evidence=evidence or {}, external_url=str(url or ""))
