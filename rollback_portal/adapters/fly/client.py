"""Fly.io's two APIs: REST for machines, and GraphQL for apps, releases and images."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, quote_path_segment, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, ErrorCause, ProviderError
from rollback_portal.sdk.http_client import InvalidResponseError
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.redaction import extract_secrets, redact

GRAPHQL_BASE_URL = "https://api.fly.io"


class QueryResult(NamedTuple):
    """A root field, and the errors of any nested fields that failed."""

    data: dict[str, Any]
    errors: list[object]


def _build_auth_headers(access: ConnectionConfig) -> dict[str, str]:
    """Accept a token with or without its scheme. Macaroons, which `fly tokens create` prints, use FlyV1."""
    token = require_credential(access, "token", "Fly.io").removeprefix("FlyV1 ").removeprefix("Bearer ").strip()
    is_macaroon = any(part.startswith(("fm1r_", "fm2_")) for part in token.split(","))
    scheme = "FlyV1" if is_macaroon else "Bearer"
    return {"Authorization": f"{scheme} {token}"}


API = ApiClient("Fly.io", "https://api.machines.dev", _build_auth_headers)


def get_app_name(access: ConnectionConfig) -> str:
    """Return the app's name, which is safe in a URL. Raises ProviderError."""
    return quote_path_segment(access.settings.get("app", "").strip(), "a Fly.io app name")


def build_machines_path(access: ConnectionConfig, machine_id: str = "") -> str:
    """Return the path of the app's machines, or of one machine."""
    path = f"/v1/apps/{get_app_name(access)}/machines"
    return f"{path}/{quote_path_segment(machine_id, 'a machine ID')}" if machine_id else path


def run_query(
    access: ConnectionConfig, query: str, variables: Mapping[str, object], field: str, subject: str
) -> QueryResult:
    """Query one root field. Raises ProviderError."""
    body = {"query": query, "variables": dict(variables)}
    result = API.read_json(access, "/graphql", subject, method="POST", body=body, base_url=GRAPHQL_BASE_URL)
    value = dig(result, "data", field)
    if isinstance(value, dict):
        return QueryResult(value, dig(result, "errors") or [])

    first_error = dig(result, "errors", 0)
    raw_message = str(dig(first_error, "message") or "")
    error_text = sanitise_text(redact(raw_message, extract_secrets(access.credentials)))
    if not error_text:
        raise InvalidResponseError("Fly.io returned a response with no data.")
    message = f"{subject} could not be read. Fly.io error: “{error_text}”."
    if dig(first_error, "extensions", "code") == "UNAUTHORIZED":
        cause = ErrorCause(ErrorCategory.CREDENTIALS, provider_message=error_text)
        raise AccessDeniedError(f"{message} Check the connection's token.", cause=cause)
    raise ProviderError(message, cause=ErrorCause(ErrorCategory.REJECTED, provider_message=error_text))
