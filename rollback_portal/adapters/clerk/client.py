"""Client for Clerk's Backend API. Sources: clerk/openapi-specs (bapi/2026-05-12), Clerk's rate limit docs."""

from __future__ import annotations

from rollback_portal.sdk.api_client import ApiClient, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.redaction import extract_secrets, redact

INSTANCE_BY_KEY_PREFIX = {"sk_live_": "production", "sk_test_": "development"}


class ClerkClient(ApiClient):
    """Clerk returns a list of errors, each with a short and a long message."""

    def extract_error_text(self, access: ConnectionConfig, response: Response) -> str:
        """Return Clerk's error message, redacted and truncated, or an empty string."""
        first_error = dig(response.json_or_none(), "errors", 0)
        message = dig(first_error, "long_message") or dig(first_error, "message") or ""
        return sanitise_text(redact(str(message), extract_secrets(access.credentials)))


API = ClerkClient(
    "Clerk",
    "https://api.clerk.com",
    lambda access: {"Authorization": f"Bearer {require_credential(access, 'secret_key', 'Clerk')}"},
)


def get_json(access: ConnectionConfig, path: str, subject: str) -> object:
    """GET a path under `/v1` and return the body. Raises ProviderError."""
    return API.read_json(access, f"/v1{path}", subject)


def count_users(access: ConnectionConfig) -> int:
    """Return the number of users. Raises ProviderError."""
    total = dig(get_json(access, "/users/count", "The user count"), "total_count")
    if not isinstance(total, int) or isinstance(total, bool):
        raise ProviderError("Clerk returned an invalid user count.")
    return total


def get_instance_type(access: ConnectionConfig) -> str:
    """Return "production" or "development" based on the key's prefix, or an empty string."""
    key = str(access.credentials.get("secret_key") or "").strip()
    return next((name for prefix, name in INSTANCE_BY_KEY_PREFIX.items() if key.startswith(prefix)), "")
