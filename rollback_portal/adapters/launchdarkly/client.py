"""LaunchDarkly REST API client. Source: its OpenAPI description, version 20240415."""

from __future__ import annotations

from rollback_portal.sdk.api_client import ApiClient, quote_path_segment, require_credential
from rollback_portal.sdk.capabilities.choices import MAX_CHOICES, Choice
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.timestamps import parse_timestamp

MAX_KEY_LENGTH = 256
# Without this, a change is rejected (400) if it would break a pending scheduled change or approval request.
IGNORE_CONFLICTS_QUERY = {"ignoreConflicts": "true"}
SEMANTIC_PATCH_CONTENT_TYPE = "application/json; domain-model=launchdarkly.semanticpatch"

API = ApiClient(
    "LaunchDarkly",
    "https://app.launchdarkly.com",
    # The token has no “Bearer” prefix. Without the version header, responses depend on when the token was created.
    lambda access: {
        "Authorization": require_credential(access, "token", "LaunchDarkly"),
        "LD-API-Version": "20240415",
    },
)


def get_project_key(access: ConnectionConfig) -> str:
    """Return the project key as a path segment. Raises ProviderError."""
    return quote_path_segment(access.settings.get("project_key"), "a project key", MAX_KEY_LENGTH)


def get_environment_key(access: ConnectionConfig) -> str:
    """Return the environment key as a path segment. Raises ProviderError."""
    return quote_path_segment(access.settings.get("environment_key"), "an environment key", MAX_KEY_LENGTH)


def get_flag_path(access: ConnectionConfig, flag: str) -> str:
    """Return a flag's API path. Raises ProviderError."""
    return f"/api/v2/flags/{get_project_key(access)}/{quote_path_segment(flag, 'a flag key', MAX_KEY_LENGTH)}"


def format_time_suffix(milliseconds: object) -> str:
    """Format epoch milliseconds as “ on … UTC”, or return "" if the value is invalid."""
    timestamp = parse_timestamp(milliseconds, allow_epoch=True)
    return f" on {timestamp:%Y-%m-%d %H:%M} UTC" if timestamp else ""


def fetch_flag(access: ConnectionConfig, flag: str) -> object:
    """Fetch a flag with its settings in the connection's environment. Raises ProviderError."""
    return API.read_json(access, get_flag_path(access, flag), f"Flag {flag}", {"env": get_environment_key(access)})


def list_flags(access: ConnectionConfig) -> list[Choice]:
    """List the newest flags with their states in the connection's environment. Raises ProviderError."""
    environment = get_environment_key(access)
    query = {"env": environment, "sort": "-creationDate", "limit": str(MAX_CHOICES)}
    flags = dig(API.read_json(access, f"/api/v2/flags/{get_project_key(access)}", "The flag list", query), "items")
    if not isinstance(flags, list):
        raise ProviderError("Unexpected response from LaunchDarkly: expected a list of flags.")
    return [
        Choice(
            str(dig(flag, "key")), detail=dig(flag, "name") or "", is_on=dig(flag, "environments", environment, "on")
        )
        for flag in flags
    ]
