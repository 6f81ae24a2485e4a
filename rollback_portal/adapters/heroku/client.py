"""Client for the Heroku Platform API, version 3. Source: the JSON Hyper-Schema in heroku/platform-api."""

from __future__ import annotations

from typing import Any, NamedTuple

from rollback_portal.sdk.api_client import ApiClient, quote_path_segment, require_credential
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.http_client import InvalidResponseError, Response

Json = dict[str, Any]

API = ApiClient(
    "Heroku",
    "https://api.heroku.com",
    lambda access: {
        "Authorization": f"Bearer {require_credential(access, 'token', 'Heroku')}",
        "Accept": "application/vnd.heroku+json; version=3",
    },
)


class ListRange(NamedTuple):
    items: list[Json]
    response: Response


def get_app_path(access: ConnectionConfig) -> str:
    """Return the API path of the connection's app."""
    return f"/apps/{quote_path_segment(access.settings.get('app'), 'a Heroku app name')}"


def fetch_object(access: ConnectionConfig, path: str, subject: str) -> Json:
    """GET a single resource. Raises ProviderError."""
    body = _fetch(access, path, subject, {}).json()
    if not isinstance(body, dict):
        raise InvalidResponseError(f"{subject} could not be read: Heroku did not return an object.")
    return body


def fetch_range(access: ConnectionConfig, path: str, subject: str, page_range: str) -> ListRange:
    """GET the part of a list that a `Range` header selects. The status is 206 if there is more."""
    response = _fetch(access, path, subject, {"Range": page_range})
    items = response.json()
    if not isinstance(items, list):
        raise InvalidResponseError(f"{subject} could not be read: Heroku did not return a list.")
    return ListRange(items, response)


def _fetch(access: ConnectionConfig, path: str, subject: str, headers: dict[str, str]) -> Response:
    response = API.read(access, path, headers=headers)
    if not response.ok:
        raise API.build_read_error(access, response, subject)
    return response
