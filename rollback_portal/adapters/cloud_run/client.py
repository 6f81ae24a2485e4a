"""Requests to the Cloud Run Admin API v2."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, Query, quote_path_segment
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCause
from rollback_portal.sdk.http_client import InvalidResponseError, Response
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shared import google_cloud

DEFAULT_BASE_URL = "https://run.googleapis.com"
TRAFFIC_ONLY = {"updateMask": "traffic"}


def _get_token_config(access: ConnectionConfig) -> ConnectionConfig:
    return replace(access, base_url="") if access.base_url.rstrip("/") == DEFAULT_BASE_URL else access


def _build_auth_headers(access: ConnectionConfig) -> Mapping[str, str]:
    return {"Authorization": f"Bearer {google_cloud.get_access_token(_get_token_config(access))}"}


API = ApiClient("Google Cloud Run", DEFAULT_BASE_URL, _build_auth_headers)


def get_services_path(access: ConnectionConfig) -> str:
    """Return the path of the region's services. Raises ProviderError for an invalid setting."""
    parts = access.settings.get("project_id", "").split(":", 1)  # a domain-scoped ID is example.com:shop
    project = ":".join(quote_path_segment(part, "a project ID") for part in parts)
    region = quote_path_segment(access.settings.get("region"), "a region")
    return f"/v2/projects/{project}/locations/{region}/services"


def get_service_path(access: ConnectionConfig) -> str:
    """Return the path of the connection's service. Raises ProviderError for an invalid setting."""
    return f"{get_services_path(access)}/{quote_path_segment(access.settings.get('service'), 'a service name')}"


def get_json(
    access: ConnectionConfig, path: str, subject: str, query: Query | None = None, **request_kwargs: Any
) -> dict[str, Any]:
    """Return the object that a read-only request responds with. Raises ProviderError."""
    response = API.read(access, path, query, **request_kwargs)
    discard_rejected_token(access, response)
    if response.status == 404:
        raise AccessDeniedError(
            f"{subject} was not found in the region {access.settings.get('region')}. Check the connection's project, "
            "region and service.",
            cause=ErrorCause.from_status(response.status),
        )
    if not response.ok:
        raise API.build_read_error(access, response, subject)
    body = response.json()
    if not isinstance(body, dict):
        raise InvalidResponseError(f"{subject} could not be read: Cloud Run did not return an object.")
    return body


def validate_traffic(access: ConnectionConfig, traffic: Sequence[Mapping[str, object]]) -> Response:
    """Send a traffic update as a dry run, which changes nothing, and return the response whatever its status."""
    query = {**TRAFFIC_ONLY, "validateOnly": "true"}
    return API.read(access, get_service_path(access), query, method="PATCH", body={"traffic": traffic})


def is_concurrent_update(response: Response) -> bool:
    """Return True for a stale ETag. Other conflicts, such as ALREADY_EXISTS, are also 409 but are permanent."""
    if response.status != 409:
        return response.status == 412
    try:
        return bool(dig(response.json(), "error", "status") == "ABORTED")
    except InvalidResponseError:
        return False


def discard_rejected_token(access: ConnectionConfig, response: Response) -> None:
    """Make the next request fetch a new token if this one was rejected."""
    if response.status == 401:
        google_cloud.discard_access_token(_get_token_config(access))
