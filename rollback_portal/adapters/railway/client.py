"""Railway's GraphQL client. Errors arrive in the body, usually with status 200."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, NamedTuple

from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, ErrorCause, Outcome, ProviderError
from rollback_portal.sdk.http_client import InvalidResponseError, Response
from rollback_portal.sdk.outcomes import (
    UNKNOWN_EFFECT_MESSAGE,
    ambiguous_outcome,
    classify_error_response,
    dig,
    rejected_outcome,
    sanitise_text,
)
from rollback_portal.sdk.redaction import extract_secrets, redact

GRAPHQL_PATH = "/graphql/v2"
PROJECT_TOKEN, ACCOUNT_TOKEN = "project token", "account or workspace token"
# Railway has no error code for a denial. Its own CLI recognises one by this constant.
NOT_AUTHORIZED = "Not Authorized"
# No code is known for this refusal either. If Railway rewords it, the outcome is unknown, which is safe.
PEAK_HOURS_RE = re.compile(r"Free-tier deploys .*during peak hours")
PEAK_HOURS_ADVICE = "Upgrade the Railway plan to roll back at any time."
PROJECT_TOKEN_ADVICE = "If Railway denies rollbacks to a project token, use a workspace token."  # noqa: S105


class QueryResult(NamedTuple):
    data: dict[str, Any]
    response: Response


def uses_project_token(access: ConnectionConfig) -> bool:
    """Return True unless the connection says otherwise. All token types look the same."""
    return access.settings.get("token_type") != ACCOUNT_TOKEN


def _build_auth_headers(access: ConnectionConfig) -> dict[str, str]:
    token = require_credential(access, "token", "Railway")
    return {"Project-Access-Token": token} if uses_project_token(access) else {"Authorization": f"Bearer {token}"}


API = ApiClient("Railway", "https://backboard.railway.com", _build_auth_headers)


def run_query(access: ConnectionConfig, query: str, variables: Mapping[str, object], subject: str) -> QueryResult:
    """Return a query's `data` and the response. A nullable field that failed is None. Raises ProviderError."""
    response = API.read(access, GRAPHQL_PATH, method="POST", body={"query": query, "variables": dict(variables)})
    if not response.ok:
        raise API.build_read_error(access, response, subject)
    data = dig(response.json(), "data")
    if isinstance(data, dict):
        return QueryResult(data, response)

    error_text = _extract_error_text(access, response)
    if not error_text:
        raise InvalidResponseError("Railway returned a response with no data.")
    message = f"{subject} could not be read. Railway error: “{error_text}”."
    if error_text == NOT_AUTHORIZED:
        raise AccessDeniedError(
            f"{message} Check that the token is valid, is of the selected type and covers this environment.",
            cause=ErrorCause(ErrorCategory.CREDENTIALS, provider_message=error_text),
        )
    raise ProviderError(message, cause=ErrorCause(ErrorCategory.REJECTED, provider_message=error_text))


def classify_mutation_error(access: ConnectionConfig, response: Response, operation: str) -> Outcome | None:
    """Return the outcome of a failed GraphQL mutation, or None if it reported no error.

    Of the GraphQL errors, only a denial and a refusal in peak hours prove that nothing changed.
    """
    error_text = _extract_error_text(access, response)
    if not response.ok:
        return classify_error_response(response, operation, error_text)
    if not error_text:
        return None
    summary = f"Railway returned an error for the request to {operation}: “{error_text}”."
    if error_text == NOT_AUTHORIZED:
        message = f"{summary} Nothing was changed. Check the connection's credentials and permissions."
        if uses_project_token(access):
            message += f" {PROJECT_TOKEN_ADVICE}"
        return rejected_outcome(message, error_text=error_text, category=ErrorCategory.PERMISSION)
    if PEAK_HOURS_RE.match(error_text):
        message = f"{summary} Nothing was changed. {PEAK_HOURS_ADVICE}"
        return rejected_outcome(message, error_text=error_text, category=ErrorCategory.QUOTA)
    cause = ErrorCause(ErrorCategory.UNEXPECTED_RESPONSE, provider_message=error_text)
    return replace(ambiguous_outcome(f"{summary} {UNKNOWN_EFFECT_MESSAGE}", response), cause=cause)


def _extract_error_text(access: ConnectionConfig, response: Response) -> str:
    try:
        message = dig(response.json(), "errors", 0, "message")
    except ProviderError:
        return ""  # not JSON, such as a proxy's error page
    return sanitise_text(redact(str(message or ""), extract_secrets(access.credentials)))
