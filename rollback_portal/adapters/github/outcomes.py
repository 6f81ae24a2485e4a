"""Classification of GitHub's responses to writes, including 403 rate limits and missing permissions."""

from __future__ import annotations

from rollback_portal.adapters.github.client import (
    detect_move,
    extract_error_text,
    get_permission_hint,
    get_rate_limit_delay,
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
)


def classify_failure(access: ConnectionConfig, response: Response, operation: str) -> Outcome:
    """Return the outcome of a write that GitHub did not confirm. `operation` is a verb phrase, such as "freeze main".

    Raises RepositoryMovedError for a redirect to the repository's ID, which changes nothing.
    """
    if moved_error := detect_move(response):
        raise moved_error
    error_text = extract_error_text(access, response)
    detail = f" Error: “{error_text}”." if error_text else ""
    limit_seconds = get_rate_limit_delay(response)
    if limit_seconds is not None:
        message = f"Could not {operation}: GitHub rate limit exceeded ({response.status}).{detail} Nothing was changed."
        retry_after = min(limit_seconds, MAX_WAIT_SECONDS)
        return Outcome(OutcomeKind.RETRY_LATER, message, response.status, retry_after, retryable=True)
    if response.status in (401, 403, 404):
        not_found_hint = (
            " GitHub also returns 404 for resources that the token cannot access." if response.status == 404 else ""
        )
        message = (
            f"Could not {operation}: GitHub returned "
            f"{response.status}.{detail}{get_permission_hint(response)}{not_found_hint}"
        )
        return rejected_outcome(
            f"{message} Nothing was changed. Check the token and its permissions.",
            response=response,
            error_text=error_text,
        )
    return classify_error_response(response, operation, error_text)


def confirmed(
    response: Response, message: str, *, evidence: dict[str, object] | None = None, html_url: str = ""
) -> Outcome:
    return Outcome(
        OutcomeKind.SUCCEEDED,
        message,
        status=response.status,
        evidence=evidence or {},
        external_url=str(html_url or ""),
    )


def unconfirmed(response: Response, expected: str) -> Outcome:
    """Return the ambiguous outcome of a 2xx response that does not match the request."""
    return ambiguous_outcome(
        f"GitHub returned {response.status}, but the response did not include {expected}. {UNKNOWN_EFFECT_MESSAGE}",
        response,
    )


def classify_ref_response(
    access: ConnectionConfig, response: Response, branch: str, sha: str, operation: str, success_message: str
) -> Outcome:
    if not response.ok:
        return classify_failure(access, response, operation)
    body = response.json()
    if dig(body, "ref") != f"refs/heads/{branch}" or dig(body, "object", "sha") != sha:
        return unconfirmed(response, f"branch {branch} at {sha[:7]}")
    return confirmed(response, success_message, evidence={"branch": branch, "sha": sha})


def classify_pull_response(access: ConnectionConfig, response: Response, pull: object, operation: str) -> Outcome:
    """Return the outcome of opening a pull request. `pull` is the pull request in the response."""
    if not response.ok:
        return classify_failure(access, response, operation)
    number = dig(pull, "number")
    if not isinstance(number, int):
        return unconfirmed(response, "a pull request")
    html_url = str(dig(pull, "html_url") or dig(pull, "url") or "")
    message = f"Opened pull request #{number}. It is not merged yet."
    return confirmed(response, message, evidence={"pull_request": number}, html_url=html_url)


def already_applied(message: str, evidence: dict[str, object]) -> Outcome:
    """Return a successful outcome for a change that was already in effect."""
    return Outcome(OutcomeKind.SUCCEEDED, message, evidence=evidence)
