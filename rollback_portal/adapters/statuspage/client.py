"""Client for the Statuspage manage API. Source: Atlassian's OpenAPI spec for api.statuspage.io, version 1."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, Query, quote_path_segment, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.pagination import Page, iter_items
from rollback_portal.sdk.redaction import extract_secrets, redact

PAGE_SIZE, MAX_PAGES = 100, 5
RATE_LIMIT_STATUSES = (420, 429)  # the limit is one request per second, averaged over a minute
RATE_LIMIT_WAIT_SECONDS = 60.0  # one window; Retry-After is not documented
COMPONENT_STATES = ("operational", "degraded_performance", "partial_outage", "major_outage", "under_maintenance")

API = ApiClient(
    "Statuspage",
    "https://api.statuspage.io",
    # The scheme is literally "OAuth". A key in the URL would end up in logs.
    lambda access: {"Authorization": f"OAuth {require_credential(access, 'api_key', 'Statuspage')}"},
)


def get_page_path(access: ConnectionConfig) -> str:
    """Return the API path of the connection's page. Raises ProviderError."""
    return f"/v1/pages/{quote_path_segment(access.settings.get('page_id'), 'a Statuspage page ID')}"


def get_json(
    access: ConnectionConfig, path: str, query: Query | None = None, subject: str = "", *, allow_missing: bool = False
) -> object:
    """Fetch a path under the page and return its JSON body. With `allow_missing`, a 404 returns None.

    Raises ProviderError (AccessDeniedError for a definitive rejection).
    """
    response = API.read(access, f"{get_page_path(access)}{path}", query)
    if response.status in RATE_LIMIT_STATUSES:
        text = (
            f"{subject} could not be read: Statuspage's rate limit of one request per second was exceeded "
            f"({response.status})."
        )
        raise ProviderError(f"{text} Try again in a minute.")
    if response.status == 404 and allow_missing:
        return None
    if not response.ok:
        raise API.build_read_error(access, response, subject)
    return response.json()


def get_error_text(access: ConnectionConfig, response: Response) -> str:
    """Return Statuspage's error text, redacted, from `message` or from a list under `error`."""
    body = response.json_or_none()
    error = dig(body, "message") or dig(body, "error")
    text = "; ".join(map(str, error)) if isinstance(error, list) else error
    return sanitise_text(redact(str(text or ""), extract_secrets(access.credentials)))


def paginate(access: ConnectionConfig, path: str, size_param: str, subject: str) -> Iterator[dict[str, object]]:
    """Yield the rows of a list endpoint. `size_param` names its page size parameter. Raises ProviderError."""

    def fetch_page(number: int) -> Page[dict[str, object], int]:
        body = get_json(access, path, {"page": number, size_param: PAGE_SIZE}, subject)
        if not isinstance(body, list):
            raise ProviderError(f"{subject} could not be read: expected a list in Statuspage's response.")
        rows = [row for row in body if isinstance(row, dict)]
        next_number = number + 1 if len(body) >= PAGE_SIZE else None
        return Page(rows, next_number)

    return iter_items(fetch_page, start=1, max_pages=MAX_PAGES)


def list_components(access: ConnectionConfig) -> list[dict[str, object]]:
    """Return the page's components. Raises ProviderError."""
    return list(paginate(access, "/components", "per_page", "The component list"))


def get_component(access: ConnectionConfig, id_or_name: str) -> dict[str, Any]:
    """Return the component with this ID or exact name. Raises ProviderError."""
    matches = _filter_components(list_components(access), id_or_name)
    if len(matches) == 1 and isinstance(matches[0].get("id"), str):
        return matches[0]
    count_text = "multiple components" if matches else "no component"
    advice = "Use the component ID instead." if matches else "Check the name."
    raise AccessDeniedError(f"The status page has {count_text} named “{sanitise_text(id_or_name)}”. {advice}")


def resolve_component_ids(access: ConnectionConfig, statuses: Mapping[str, str]) -> dict[str, str]:
    """Return `statuses` with each component name replaced by its ID. Raises ProviderError."""
    if not statuses:
        return {}
    page_components = list_components(access)
    statuses_by_id: dict[str, str] = {}
    for name, status in statuses.items():
        matches = _filter_components(page_components, name)
        if len(matches) != 1:
            # AccessDeniedError marks any permanent failure, which the caller must not retry.
            raise AccessDeniedError(
                f"“{sanitise_text(name)}” must match exactly one component on the status page. Check the name."
            )
        component_id = str(matches[0].get("id"))
        statuses_by_id[component_id] = status
    return statuses_by_id


def _filter_components(components: list[dict[str, object]], id_or_name: str) -> list[dict[str, object]]:
    return [component for component in components if id_or_name in (component.get("id"), component.get("name"))]
