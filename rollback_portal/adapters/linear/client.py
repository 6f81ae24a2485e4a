"""Linear GraphQL client. Errors are reported in the body, whatever the HTTP status.

It authenticates with a personal API key or an OAuth token.

Sources: linear/linear packages/sdk (client.ts, error.ts, schema.graphql).
"""

from __future__ import annotations

import re
import uuid
from collections.abc import Mapping
from dataclasses import dataclass
from hashlib import sha256

from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, require_credential
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, ErrorCategory, ErrorCause, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, parse_retry_delay, sanitise_text
from rollback_portal.sdk.redaction import extract_secrets, redact

RATE_LIMITED = "ratelimited"
# Error types that guarantee nothing was changed. For all others the effect is unknown (the SDK's LinearErrorType).
PERMANENT_ERROR_TYPES = frozenset(
    {
        "authentication error",
        "feature not accessible",
        "forbidden",
        "graphql error",
        "invalid input",
        "usage limit exceeded",
        "user error",
    }
)
CATEGORY_BY_ERROR_TYPE = {
    "authentication error": ErrorCategory.CREDENTIALS,
    "forbidden": ErrorCategory.PERMISSION,
    "feature not accessible": ErrorCategory.QUOTA,
    "usage limit exceeded": ErrorCategory.QUOTA,
}
NOT_FOUND_RE = re.compile(r"not found|could not find|does not exist", re.IGNORECASE)
RATE_LIMIT_BUDGETS = ("requests", "complexity", "endpoint-requests")


def uses_oauth(access: ConnectionConfig) -> bool:
    """Return True for an OAuth token. Unless the connection sets the method, it is inferred from the token's prefix."""
    if auth_method := access.settings.get("sign_in", ""):
        return auth_method == "OAuth token"
    return require_credential(access, "token", "Linear").startswith(("Bearer ", "lin_oauth_"))


def build_authorization_header(access: ConnectionConfig) -> str:
    """Return the header value: a personal API key as it is, an OAuth token with the “Bearer” prefix."""
    token = require_credential(access, "token", "Linear").removeprefix("Bearer ").strip()
    return f"Bearer {token}" if uses_oauth(access) else token


API = ApiClient(
    "Linear", "https://api.linear.app", lambda access: {"Authorization": build_authorization_header(access)}
)


@dataclass(frozen=True)
class GraphQLErrorInfo:
    """The type and the redacted message of the first error in a response."""

    error_type: str
    message: str


def parse_error(access: ConnectionConfig, response: Response) -> GraphQLErrorInfo | None:
    """Return the first GraphQL error in a response, or None, regardless of the HTTP status."""
    errors = dig(response.json_or_none(), "errors")
    error = dig(errors, 0)
    if not isinstance(error, dict):
        return None

    extensions = error.get("extensions")
    # Linear classifies an error by `type` ("invalid input") or `code` ("INVALID_INPUT"). Normalise both to the former.
    code = str(dig(extensions, "code") or "").lower().replace("_", " ")
    reported_type = str(dig(extensions, "type") or "").lower()
    error_type = reported_type or code or "unknown"
    if code == RATE_LIMITED:  # takes precedence over the reported type
        error_type = RATE_LIMITED

    message = dig(extensions, "userPresentableMessage") or error.get("message") or error_type
    redacted_message = redact(str(message), extract_secrets(access.credentials))
    return GraphQLErrorInfo(error_type, sanitise_text(redacted_message))


def get_retry_delay(response: Response, now: float | None = None) -> float | None:
    """Return the seconds to wait after a rate limit. The reset header is in epoch seconds or milliseconds."""
    headers = response.headers
    if "retry-after" not in headers:  # Linear has several rate limits (budgets); wait for the exhausted one to reset
        for budget in RATE_LIMIT_BUDGETS:
            if headers.get(f"x-ratelimit-{budget}-remaining") == "0":
                reset_at = headers.get(f"x-ratelimit-{budget}-reset", "")
                return parse_retry_delay({"x-ratelimit-reset": reset_at}, now)
    return parse_retry_delay({"retry-after": headers.get("retry-after", "")}, now)


def run_query(
    access: ConnectionConfig, query: str, variables: Mapping[str, object] | None = None, subject: str = ""
) -> object:
    """Return a query's `data`. Raises ProviderError (AccessDeniedError for a permanent rejection)."""
    response = API.read(access, "/graphql", method="POST", body={"query": query, "variables": dict(variables or {})})
    if error := parse_error(access, response):
        raise _build_query_error(error, response.status, subject or "Linear")
    if not response.ok:
        raise API.build_read_error(access, response, subject or "Linear")
    data = dig(response.json(), "data")
    if not isinstance(data, dict):
        raise ProviderError("Linear returned a response with no data.")
    return data


def _build_query_error(error: GraphQLErrorInfo, status: int, subject: str) -> ProviderError:
    """Return the exception for a failed query: AccessDeniedError if the failure is permanent."""
    message = f"{subject} could not be read. Linear error: “{error.message}” ({error.error_type})."
    if error.error_type in PERMANENT_ERROR_TYPES or NOT_FOUND_RE.search(error.message):
        category = CATEGORY_BY_ERROR_TYPE.get(error.error_type, ErrorCategory.REJECTED)
        return AccessDeniedError(message, cause=ErrorCause(category, status, error.message))
    category = ErrorCategory.RATE_LIMIT if error.error_type == RATE_LIMITED else ErrorCategory.SERVER_ERROR
    return ProviderError(message, cause=ErrorCause(category, status, error.message))


def send_mutation(
    access: ConnectionConfig, attempt: AttemptContext, query: str, variables: Mapping[str, object]
) -> Response:
    """Send one mutation. Raises NotSentError or ResponseLostError."""
    return API.mutate(access, attempt, "POST", "/graphql", body={"query": query, "variables": dict(variables)})


def derive_entity_id(attempt: AttemptContext) -> str:
    """Derive a UUID v4 from the idempotency key, so that Linear creates the object only once across attempts."""
    return str(uuid.UUID(bytes=sha256(attempt.idempotency_key.encode()).digest()[:16], version=4))
