"""The Cloudflare API client: account paths, the response envelope and its errors."""

from __future__ import annotations

from typing import Any

from rollback_portal.sdk.api_client import ApiClient, Query, quote_path_segment, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.http_client import InvalidResponseError, Response
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.redaction import extract_secrets, redact

API_ROOT = "/client/v4"


class CloudflareClient(ApiClient):
    """Reads errors from Cloudflare's envelope, which lists them as objects."""

    def extract_error_text(self, access: ConnectionConfig, response: Response) -> str:
        """Return the error messages of a response, redacted and truncated, or ""."""
        text = "; ".join(str(error.get("message", "")) for error in list_errors(response))
        return sanitise_text(redact(text, extract_secrets(access.credentials)))


API = CloudflareClient(
    "Cloudflare",
    "https://api.cloudflare.com",
    lambda access: {"Authorization": f"Bearer {require_credential(access, 'token', 'Cloudflare')}"},
)


def list_errors(response: Response) -> list[dict[str, Any]]:
    """Return the errors of a response. A proxy's error page has none."""
    try:
        errors = dig(response.json(), "errors")
    except ProviderError:
        return []
    return [error for error in errors if isinstance(error, dict)] if isinstance(errors, list) else []


def get_account_path(access: ConnectionConfig) -> str:
    """Return the path of the connection's account."""
    return f"{API_ROOT}/accounts/{quote_path_segment(access.settings.get('account_id', '').strip(), 'an account ID')}"


def get_project_name(access: ConnectionConfig) -> str:
    """Return the name of the Worker or Pages project, as a path segment."""
    return quote_path_segment(access.settings.get("name", "").strip(), "a Worker or project name", max_length=255)


def fetch_result(access: ConnectionConfig, path: str, subject: str, query: Query | None = None) -> Any:
    """Return the `result` of a read. Raises ProviderError."""
    return parse_result(access, API.read(access, path, query), subject)


def parse_result(access: ConnectionConfig, response: Response, subject: str) -> Any:
    """Return the `result` of a response. Raises ProviderError unless it reports success."""
    if not response.ok:
        raise API.build_read_error(access, response, subject)
    if (result := get_result(response.json())) is None:
        raise InvalidResponseError(f"{subject} could not be read: Cloudflare did not report success.")
    return result


def get_result(body: object) -> Any:
    """Return the `result` of a response body that reports success, or None."""
    return dig(body, "result") if dig(body, "success") is True else None
