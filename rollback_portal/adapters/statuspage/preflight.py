"""Read-only connection check: can the API key see the page, and what is on it?"""

from __future__ import annotations

from rollback_portal.adapters.statuspage.client import get_json, list_components
from rollback_portal.adapters.statuspage.outcomes import format_status
from rollback_portal.adapters.statuspage.search import iter_unresolved_incidents
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text

PERMISSIONS_MESSAGE = (
    "Statuspage does not offer restricted keys. This key has full access to every page that its owner manages."
)
RATE_LIMIT_MESSAGE = "Rate limit: 60 requests per minute, shared with any other integrations that use this key."
MAX_LISTED_COMPONENTS = 10
MAX_LISTED_INCIDENTS = 3


def run_checks(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Never raises."""
    try:
        page = get_json(access, "", subject="The page")
        page_components = list_components(access)
        open_incidents = list(iter_unresolved_incidents(access))
    except ProviderError as error:
        return [Finding.from_error(error, "sign-in")]

    page_name = sanitise_text(dig(page, "name") or "(unnamed)")
    results = [Finding("ok", f"Authenticated. Found page {page_name}.", "sign-in")]
    if page_components:
        names = ", ".join(sanitise_text(component.get("name")) for component in page_components[:MAX_LISTED_COMPONENTS])
        results.append(Finding("ok", f"Components ({len(page_components)}): {names}.", "components"))
    else:
        results.append(Finding("warning", "No components found, so component statuses cannot be set.", "components"))
    for incident in open_incidents[:MAX_LISTED_INCIDENTS]:
        name = sanitise_text(incident.get("name"))
        status = format_status(incident.get("status"))
        results.append(Finding("warning", f"The page has an open incident: “{name}” ({status}).", "open"))
    return [*results, Finding("ok", PERMISSIONS_MESSAGE, "rights"), Finding("ok", RATE_LIMIT_MESSAGE, "limits")]
