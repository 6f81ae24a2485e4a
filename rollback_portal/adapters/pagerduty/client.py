"""Clients for PagerDuty's REST API (API token) and Events API (routing key, no authentication header).

Source: PagerDuty/api-schema (REST and Events v2).
"""

from __future__ import annotations

from dataclasses import replace
from urllib.parse import urlencode

from rollback_portal.sdk.api_client import ApiClient, Query, quote_path_segment, require_credential
from rollback_portal.sdk.capabilities.choices import MAX_CHOICES, Choice
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.timestamps import parse_timestamp

OAUTH_TOKEN_PREFIXES = ("pdus+", "pdeu+")  # scoped OAuth tokens


def _build_authorization_header(token: str) -> str:
    return f"Bearer {token}" if token.startswith(OAUTH_TOKEN_PREFIXES) else f"Token token={token}"


REST_API = ApiClient(
    "PagerDuty",
    "https://api.pagerduty.com",
    lambda access: {
        "Authorization": _build_authorization_header(require_credential(access, "api_token", "PagerDuty")),
        "Accept": "application/vnd.pagerduty+json;version=2",
        "Content-Type": "application/json",
        "From": access.settings.get("from_email", ""),
    },
)
EVENTS_API = ApiClient("PagerDuty", "https://events.pagerduty.com", lambda access: {})
EU_BASE_URL = "https://api.eu.pagerduty.com"
RESOLVED = "resolved"
OPEN_STATUS_QUERY = urlencode({"statuses[]": ["triggered", "acknowledged"]}, doseq=True)
PORTAL_KEY_PREFIX = "rollback-portal-"  # prefix of portal-generated dedup keys
CLIENT_NAME = "Rollback Portal"  # sent with every page, even with a user-supplied key
SIGNATURE = f"Sent by {CLIENT_NAME}."
MAX_KEYLESS_INCIDENTS = 5  # limits alert lookups per search


def has_credential(access: ConnectionConfig, name: str) -> bool:
    return bool(access.credentials.get(name))


def get_events_config(access: ConnectionConfig) -> ConnectionConfig:
    """Return the connection config for the Events API host in the same region as the REST host."""
    events_url_by_rest_url = {
        REST_API.default_base_url: EVENTS_API.default_base_url,
        EU_BASE_URL: "https://events.eu.pagerduty.com",
    }
    base_url = events_url_by_rest_url.get(access.base_url.rstrip("/"), access.base_url)
    return replace(access, base_url=base_url)


def incident_path(id_or_number: str) -> str:
    """Return the incident's API path. Raises ProviderError."""
    return f"/incidents/{quote_path_segment(id_or_number, 'a PagerDuty incident')}"


def get_json(access: ConnectionConfig, path: str, query: Query | None = None, subject: str = "") -> object:
    """GET a REST path and return the parsed body. Raises ProviderError (AccessDeniedError if denied)."""
    return REST_API.read_json(access, path, subject or path, query)


def fetch_incident(access: ConnectionConfig, id_or_number: str) -> object:
    """Return an incident by its id or number. Raises ProviderError."""
    body = get_json(access, incident_path(id_or_number), subject=f"Incident {id_or_number}")
    incident = dig(body, "incident")
    if not dig(incident, "id"):
        raise ProviderError("PagerDuty returned an invalid incident.")
    return incident


def is_portal_incident(access: ConnectionConfig, incident_id: str) -> bool:
    """Return True if the portal triggered the incident. Raises ProviderError.

    Checks the incident's alerts or, if it has none, its key and body.
    """
    alerts = _list_alerts(access, incident_id)
    if alerts:
        return any(_is_portal_alert(alert) for alert in alerts)
    body = get_json(access, incident_path(incident_id), {"include[]": "body"}, f"Incident {incident_id}")
    key = str(dig(body, "incident", "incident_key") or "")
    details = str(dig(body, "incident", "body", "details") or "")
    return key.startswith(PORTAL_KEY_PREFIX) or details.endswith(SIGNATURE)


def list_open_incidents(access: ConnectionConfig) -> list[Choice]:
    """List the newest open incidents, of the connection's service if it has one. Raises ProviderError."""
    service_id = access.settings.get("service_id") or None
    query: Query = {
        "service_ids[]": service_id,
        "sort_by": "created_at:desc",
        "limit": MAX_CHOICES,
        "date_range": "all",
    }
    body = get_json(access, f"/incidents?{OPEN_STATUS_QUERY}", query, "The incident list")
    return [
        Choice(
            value=str(dig(incident, "id")),
            label=f"#{dig(incident, 'incident_number')} {dig(incident, 'title')}",
            timestamp=parse_timestamp(dig(incident, "created_at")),
        )
        for incident in _require_list(body, "incidents")
    ]


def find_incident_by_key(access: ConnectionConfig, key: str) -> object:
    """Return the incident with this key, preferring open, then most recent, or None. Raises ProviderError.

    An incident created through the Events API may have no key of its own, so the keys of its alerts are checked too.
    """
    query: Query = {"incident_key": key, "limit": 100, "date_range": "all"}
    incidents = _require_list(get_json(access, "/incidents", query, "The incident list"), "incidents")
    matches = [incident for incident in incidents if dig(incident, "incident_key") == key]
    if not matches:
        keyless = [incident for incident in incidents if not dig(incident, "incident_key")]
        candidates = keyless[-MAX_KEYLESS_INCIDENTS:]  # each costs one more request
        matches = [incident for incident in candidates if _has_alert_with_key(access, incident, key)]

    open_matches = [incident for incident in matches if dig(incident, "status") != RESOLVED]
    oldest_first = sorted(open_matches or matches, key=lambda incident: dig(incident, "incident_number") or 0)
    return oldest_first[-1] if oldest_first else None


def find_user_by_email(access: ConnectionConfig, email: str) -> object:
    """Return the user with this email (case-insensitive), or None. Raises ProviderError."""
    body = get_json(access, "/users", {"query": email, "limit": 100}, "The user list")
    users = _require_list(body, "users")
    return next((user for user in users if str(dig(user, "email")).lower() == email.lower()), None)


def _has_alert_with_key(access: ConnectionConfig, incident: object, key: str) -> bool:
    return any(dig(alert, "alert_key") == key for alert in _list_alerts(access, str(dig(incident, "id"))))


def _list_alerts(access: ConnectionConfig, incident_id: str) -> list[object]:
    body = get_json(access, f"{incident_path(incident_id)}/alerts", {"limit": 100}, "The incident's alerts")
    return _require_list(body, "alerts")


def _is_portal_alert(alert: object) -> bool:
    if str(dig(alert, "alert_key") or "").startswith(PORTAL_KEY_PREFIX):
        return True
    return CLIENT_NAME in (dig(alert, "body", "client"), dig(alert, "body", "details", "sent_by"))


def find_note_by_marker(access: ConnectionConfig, incident_id: str, marker: str) -> object:
    """Return the incident's note that contains the marker, or None. Raises ProviderError."""
    body = get_json(access, f"{incident_path(incident_id)}/notes", subject=f"The notes on incident {incident_id}")
    return next((note for note in _require_list(body, "notes") if marker in str(dig(note, "content"))), None)


def _require_list(body: object, key: str) -> list[object]:
    """Return `body[key]`. Raises ProviderError if it is not a list, so that missing never reads as empty."""
    entries = dig(body, key)
    if not isinstance(entries, list):
        raise ProviderError(f"PagerDuty returned an invalid list of {key}.")
    return entries
