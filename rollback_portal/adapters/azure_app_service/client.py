"""Requests to Azure Resource Manager."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any
from urllib.parse import quote

from rollback_portal.sdk.api_client import ApiClient, quote_path_segment
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.http_client import InvalidResponseError, Response
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.redaction import extract_secrets, redact
from rollback_portal.sdk.shared import azure

NAME = "Azure App Service"
WEB_API_VERSION = "2023-12-01"
MAX_PAGES = 10
MAX_RESOURCE_GROUP_LENGTH = 90


class ResourceManagerClient(ApiClient):
    """Also reads App Service's own error format, whose keys are capitalised."""

    def extract_error_text(self, access: ConnectionConfig, response: Response) -> str:
        """Return the error message from a response, redacted and truncated, or ""."""
        try:
            message = dig(response.json(), "Message")  # App Service's own error format has capitalised keys
        except InvalidResponseError:
            return ""
        if isinstance(message, str):
            return sanitise_text(redact(message, extract_secrets(access.credentials)))
        return super().extract_error_text(access, response)


def get_base_url(access: ConnectionConfig) -> str:
    """Return the connection's custom URL, or Resource Manager's URL in its cloud."""
    return _get_custom_url(access) or azure.get_cloud(access).management_url


def _get_custom_url(access: ConnectionConfig) -> str:
    url = access.base_url.rstrip("/")
    return "" if any(url == cloud.management_url for cloud in azure.CLOUDS.values()) else url


def _get_scope(access: ConnectionConfig) -> str:
    return f"{azure.get_cloud(access).management_url}/.default"


def _build_auth_headers(access: ConnectionConfig) -> Mapping[str, str]:
    token = azure.get_access_token(access, _get_scope(access), authority_url=_get_custom_url(access))
    return {"Authorization": f"Bearer {token}"}


API = ResourceManagerClient(NAME, azure.CLOUDS["public"].management_url, _build_auth_headers)


def get_app_path(access: ConnectionConfig) -> str:
    """Return the app's resource ID, which is also its production slot's. Raises ProviderError."""
    subscription = quote_path_segment(access.settings.get("subscription_id", "").strip(), "a subscription ID")
    app = quote_path_segment(access.settings.get("app", "").strip(), "an app name")
    group = access.settings.get("resource_group", "").strip()  # may contain parentheses and any letters
    if not group or group.endswith(".") or len(group) > MAX_RESOURCE_GROUP_LENGTH:
        raise ProviderError(f"“{sanitise_text(group)}” is not valid as a resource group name.")
    return f"/subscriptions/{subscription}/resourceGroups/{quote(group, safe='')}/providers/Microsoft.Web/sites/{app}"


def get_slot_path(access: ConnectionConfig, name: str) -> str:
    """Return a deployment slot's resource ID. Raises ProviderError."""
    return f"{get_app_path(access)}/slots/{quote_path_segment(name, 'a slot name')}"


def get_relative_url(access: ConnectionConfig, url: str) -> str:
    """Return the path and query of a URL from a response, or "" if it would send the token to another server."""
    base_url = get_base_url(access)
    for prefix in (base_url, f"{base_url}:443"):
        if url.startswith(f"{prefix}/"):
            return url.removeprefix(prefix)
    return ""


def send_read(access: ConnectionConfig, url: str, **request_kwargs: Any) -> Response:
    """Send a read-only request to a relative URL that includes its API version."""
    response = API.read(access, url, base_url=get_base_url(access), **request_kwargs)
    if response.status == 401:  # drop the cached token, so that the next request fetches a new one
        azure.discard_access_token(access, _get_scope(access), authority_url=_get_custom_url(access))
    return response


def fetch_properties(access: ConnectionConfig, path: str, subject: str, **request_kwargs: Any) -> dict[str, Any]:
    """Return a resource's `properties`. Raises ProviderError."""
    properties = dig(_fetch(access, f"{path}?api-version={WEB_API_VERSION}", subject, **request_kwargs), "properties")
    if not isinstance(properties, dict):
        raise InvalidResponseError(f"{subject} could not be read: {NAME} returned an unexpected response.")
    return properties


def iter_collection(
    access: ConnectionConfig, path: str, subject: str, api_version: str = WEB_API_VERSION, **request_kwargs: Any
) -> Iterator[dict[str, Any]]:
    """Yield a collection's items. Raises ProviderError rather than leave any out."""
    url = f"{path}?api-version={api_version}"
    for _ in range(MAX_PAGES):
        page = _fetch(access, url, subject, **request_kwargs)
        items = dig(page, "value")
        if not isinstance(items, list) or not all(isinstance(item, dict) for item in items):
            raise InvalidResponseError(f"{subject} could not be read: {NAME} returned an unexpected response.")
        yield from items
        if not page.get("nextLink"):
            return
        url = get_relative_url(access, str(page["nextLink"]))
        request_kwargs = {}  # later pages are plain GET requests
        if not url:
            raise InvalidResponseError(f"{subject} could not be read: the next page is on another server.")
    raise ProviderError(f"{subject} could not be read: there are more than {MAX_PAGES} pages.")


def _fetch(access: ConnectionConfig, url: str, subject: str, **request_kwargs: Any) -> Any:
    response = send_read(access, url, **request_kwargs)
    if not response.ok:
        raise API.build_read_error(access, response, subject)
    return response.json()
