"""Lookup of Cachet incidents and updates by idempotency marker, ID or name.

Cachet has no idempotency key. The marker is an unreferenced Markdown link definition, so it is invisible on the page
and in emails. It works in every version, whereas `meta` exists only in newer versions and only on incidents.
"""

from __future__ import annotations

from rollback_portal.adapters.cachet.client import INCIDENT_STATES, get_json, get_state_name, paginate
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig, sanitise_text

INCIDENT_LIST_SUBJECT = "The incident list"


def append_marker(text: str, marker: str) -> str:
    """Return the text with the marker appended in a form that is not rendered."""
    return f"{text.strip()}\n\n[//]: # ({marker})"


def has_marker(resource: object, marker: str) -> bool:
    """Return True if the incident or update contains the marker."""
    return f"[//]: # ({marker})" in str(dig(resource, "attributes", "message") or "")


def get_name(resource: object) -> str:
    """Return the name of an incident or component."""
    return str(dig(resource, "attributes", "name") or "")


def find_incident_by_marker(access: ConnectionConfig, marker: str) -> dict[str, object] | None:
    """Return the incident that contains the marker, or None. Raises ProviderError."""
    incidents = paginate(access, "/incidents", INCIDENT_LIST_SUBJECT)
    return next((incident for incident in incidents if has_marker(incident, marker)), None)


def find_update_by_marker(
    access: ConnectionConfig, incident: dict[str, object], marker: str
) -> dict[str, object] | None:
    """Return the incident's update that contains the marker, or None. Raises ProviderError."""
    updates = paginate(access, f"/incidents/{incident['id']}/updates", "The incident's updates")
    return next((update for update in updates if has_marker(update, marker)), None)


def find_incident(access: ConnectionConfig, id_or_name: str) -> dict[str, object] | None:
    """Return the incident with this ID or exact name, preferring an unresolved one, or None. Raises ProviderError."""
    # Up to 18 digits always fit in a 64-bit ID.
    if id_or_name.isascii() and id_or_name.isdigit() and len(id_or_name) <= 18:
        body = get_json(access, f"/incidents/{id_or_name}", subject="The incident", or_none=True)
        if isinstance(dig(body, "data"), dict):
            return _if_valid_id(body["data"])
    matches = [
        incident
        for incident in paginate(access, "/incidents", INCIDENT_LIST_SUBJECT)
        if get_name(incident) == id_or_name
    ]
    open_matches = [incident for incident in matches if get_state_name(incident, INCIDENT_STATES) != "resolved"]
    if len(open_matches) > 1:
        # This error type marks the failure as permanent: a retry would find the same duplicates.
        raise AccessDeniedError(
            f"Multiple open incidents are named “{sanitise_text(id_or_name)}”. Use the incident ID instead."
        )
    candidates = open_matches or matches
    return _if_valid_id(candidates[0] if candidates else None)


def _if_valid_id(incident: dict[str, object] | None) -> dict[str, object] | None:
    """Return the incident if its ID is numeric, otherwise None."""
    return incident if incident and str(incident.get("id")).isdigit() else None
