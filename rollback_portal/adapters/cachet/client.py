"""Client for the Cachet 3 API. Source: the routes, request data and API tests of cachethq/core."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, Query, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.pagination import Page, iter_items

PAGE_SIZE, MAX_PAGES = 100, 10
# Playbooks use the same state names for every status page; Cachet uses numbers.
COMPONENT_STATES = {
    "operational": 1,
    "degraded_performance": 2,
    "partial_outage": 3,
    "major_outage": 4,
    "unknown": 5,
    "under_maintenance": 6,
}
INCIDENT_STATES = {"unknown": 0, "investigating": 1, "identified": 2, "monitoring": 3, "resolved": 4}

API = ApiClient(
    "Cachet",
    "",  # self-hosted, so no default URL
    lambda access: {"Authorization": f"Bearer {require_credential(access, 'token', 'Cachet')}"},
)


def get_json(
    access: ConnectionConfig, path: str, query: Query | None = None, subject: str = "", *, or_none: bool = False
) -> Any:
    """GET a path under `/api` and return the body. With `or_none`, return None for a 404.

    Raises ProviderError (AccessDeniedError for a definitive rejection).
    """
    response = API.read(access, f"/api{path}", query)
    if response.status == 404 and or_none:
        return None
    if not response.ok:
        raise API.build_read_error(access, response, subject)
    body = response.json()
    if not isinstance(body, dict) or "data" not in body:
        raise ProviderError(f"{subject} could not be read: the response is not a valid Cachet API response.")
    return body


def paginate(access: ConnectionConfig, path: str, subject: str) -> Iterator[dict[str, object]]:
    """Yield the resources of a list endpoint, following its next-page links. Raises ProviderError."""

    def fetch_page(number: int) -> Page[dict[str, object], int]:
        body = get_json(access, path, {"page": number, "per_page": PAGE_SIZE}, subject)
        resources = body["data"]
        if not isinstance(resources, list):
            raise ProviderError(f"{subject} could not be read: expected a list in Cachet's response.")
        next_number = number + 1 if resources and dig(body, "links", "next") else None
        return Page([resource for resource in resources if isinstance(resource, dict)], next_number)

    return iter_items(fetch_page, start=1, max_pages=MAX_PAGES)


def get_component(access: ConnectionConfig, id_or_name: str) -> dict[str, object]:
    """Return the only component with this ID or exact name.

    Raises AccessDeniedError if there is none or several, or another ProviderError if the list cannot be read.
    """
    components = paginate(access, "/components", "The component list")
    matches = [
        candidate
        for candidate in components
        if id_or_name in (str(candidate.get("id")), dig(candidate, "attributes", "name"))
    ]
    has_one_valid_match = len(matches) == 1 and str(matches[0].get("id")).isdigit()  # Cachet IDs are numeric
    if has_one_valid_match:
        return matches[0]
    count_text = "no component" if not matches else "multiple components"
    advice = "Check the name." if not matches else "Use the component ID instead."
    raise AccessDeniedError(f"Cachet has {count_text} named “{sanitise_text(id_or_name)}”. {advice}")


def get_state_name(resource: object, state_numbers: dict[str, int]) -> str:
    """Return the state name of a component or incident, or an empty string if Cachet reports none."""
    status_number = dig(resource, "attributes", "status", "value")
    return next((name for name, value in state_numbers.items() if value == status_number), "")
