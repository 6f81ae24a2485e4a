"""Client for Render's REST API. Source: the generated client in Render's Python SDK (`render` 1.10)."""

from __future__ import annotations

from typing import Any

from rollback_portal.sdk.api_client import ApiClient, Query, quote_path_segment, require_credential
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.http_client import InvalidResponseError

Json = dict[str, Any]
PAGE_SIZE = 100  # the API's maximum

API = ApiClient(
    "Render",
    "https://api.render.com",
    lambda access: {"Authorization": f"Bearer {require_credential(access, 'api_key', 'Render')}"},
)


def get_service_path(access: ConnectionConfig) -> str:
    """Return the API path of the connection's service."""
    return f"/v1/services/{quote_path_segment(access.settings.get('service_id'), 'a Render service ID')}"


def fetch_page(access: ConnectionConfig, path: str, subject: str, query: Query | None = None) -> list[Json]:
    """GET one page of a list. Each entry wraps an object and its cursor. Raises ProviderError."""
    entries = API.read_json(access, path, subject, {**(query or {}), "limit": PAGE_SIZE})
    if not isinstance(entries, list):
        raise InvalidResponseError(f"{subject} could not be read: Render did not return a list.")
    return entries


def list_event_details(access: ConnectionConfig, event_type: str, since: str) -> list[Json]:
    """Return the details of the service's events of one type, oldest first."""
    query = {"type": event_type, "startTime": since}
    entries = fetch_page(access, f"{get_service_path(access)}/events", "The service's events", query)
    # Render lists newest first. Reverse before sorting, so that events with equal timestamps are also oldest first.
    events = [entry["event"] for entry in reversed(entries)]
    events.sort(key=lambda event: event["timestamp"])
    return [event["details"] for event in events]
