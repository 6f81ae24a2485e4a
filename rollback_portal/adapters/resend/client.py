"""Client for Resend's API. Sources: resend/resend-openapi, resend.com/docs/api-reference (errors, rate-limit)."""

from __future__ import annotations

from typing import NamedTuple

from rollback_portal.sdk.api_client import ApiClient, require_credential
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, sanitise_text

BATCH_PATH = "/emails/batch"
MAX_IDEMPOTENCY_KEY_LENGTH = 256
RESTRICTED_KEY_ERROR = "restricted_api_key"  # a send-only key gets this on all other endpoints

API = ApiClient(
    "Resend",
    "https://api.resend.com",
    lambda access: {"Authorization": f"Bearer {require_credential(access, 'api_key', 'Resend')}"},
)


class DomainStatuses(NamedTuple):
    """Each sending domain's status by name, which is None for a send-only key, and the response that gave it."""

    response: Response
    by_name: dict[str, str] | None


def get_error_name(response: Response) -> str:
    """Return the name of the error in the response, or ""."""
    return sanitise_text(dig(response.json_or_none(), "name"))


def fetch_domain_statuses(access: ConnectionConfig) -> DomainStatuses:
    """List the sending domains. Raises ProviderError."""
    response = API.read(access, "/domains", {"limit": 100})
    if response.status in (401, 403) and get_error_name(response) == RESTRICTED_KEY_ERROR:
        return DomainStatuses(response, None)  # a send-only key is valid, but cannot list domains
    domains = dig(response.json(), "data") if response.ok else None
    if not isinstance(domains, list):
        raise API.build_read_error(access, response, "The sending domain list")
    by_name = {str(dig(domain, "name")).lower(): sanitise_text(dig(domain, "status")) for domain in domains}
    return DomainStatuses(response, by_name)
