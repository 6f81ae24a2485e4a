"""Find an incident by the marker in its metadata, by ID or by name.

Statuspage has no idempotency keys: a repeated POST creates a second incident and emails every subscriber again.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from rollback_portal.adapters.statuspage.client import get_json, paginate
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig, sanitise_text

METADATA_NAMESPACE = "rollback_portal"  # top-level metadata values must be objects
_INCIDENT_ID_RE = re.compile(r"[a-z0-9]{8,32}\Z")


def has_marker(incident: object, marker: str) -> bool:
    """Return True if the step with this marker has written to the incident."""
    return marker in (dig(incident, "metadata", METADATA_NAMESPACE) or {})


def build_marked_metadata(incident: object, marker: str, action: str) -> dict[str, object]:
    """Return the incident's metadata with `marker` added, by which a retry recognises that `action` was applied."""
    metadata = dig(incident, "metadata")
    if not isinstance(metadata, dict):
        metadata = {}
    markers = metadata.get(METADATA_NAMESPACE)
    if not isinstance(markers, dict):
        markers = {}
    return {**metadata, METADATA_NAMESPACE: {**markers, marker: action}}


def find_incident_by_marker(access: ConnectionConfig, marker: str) -> dict[str, object] | None:
    """Return the incident that carries the marker, or None. Raises ProviderError."""
    return next((incident for incident in _iter_unresolved_then_all(access) if has_marker(incident, marker)), None)


def find_incident(access: ConnectionConfig, id_or_name: str) -> dict[str, object] | None:
    """Return the incident with this ID or exact name, preferring an unresolved one, or None.

    Raises ProviderError. An ambiguous name raises AccessDeniedError, the subclass that means retrying will not help.
    """
    if _INCIDENT_ID_RE.match(id_or_name):
        incident_by_id = get_json(access, f"/incidents/{id_or_name}", subject="The incident", allow_missing=True)
        if isinstance(incident_by_id, dict):
            return incident_by_id
    open_matches = [incident for incident in iter_unresolved_incidents(access) if incident.get("name") == id_or_name]
    if len(open_matches) > 1:
        raise AccessDeniedError(
            f"Multiple open incidents are named “{sanitise_text(id_or_name)}”. Use the incident ID instead."
        )
    if open_matches:
        return open_matches[0]
    return next((incident for incident in _iter_all_incidents(access) if incident.get("name") == id_or_name), None)


def iter_unresolved_incidents(access: ConnectionConfig) -> Iterator[dict[str, object]]:
    """Yield the unresolved incidents. Raises ProviderError."""
    return paginate(access, "/incidents/unresolved", "per_page", "The unresolved incident list")


def _iter_unresolved_then_all(access: ConnectionConfig) -> Iterator[dict[str, object]]:
    """Yield the unresolved incidents, then the most recent incidents of any status."""
    yield from iter_unresolved_incidents(access)
    yield from _iter_all_incidents(access)


def _iter_all_incidents(access: ConnectionConfig) -> Iterator[dict[str, object]]:
    return paginate(access, "/incidents", "limit", "The incident list")
