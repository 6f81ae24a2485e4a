"""Fake PagerDuty: the Events API v2 and the REST endpoints for incidents and their notes."""

from __future__ import annotations

import re
import socket
import uuid
from typing import Any

from tests.acceptance.foreign.server import FakeProvider, FakeResponse, JournalEntry

NOTES_PATH_RE = re.compile(r"^/incidents/([^/]+)/notes$")


class FakePagerDuty(FakeProvider):
    """One service. `variant` is full, or minimal (only enqueue, incidents and notes)."""

    def __init__(
        self,
        bound_socket: socket.socket,
        *,
        token: str,
        routing_key: str,
        service: str = "PSVC001",
        sender: str = "oncall@foreign.example",
        prefix: str = "",
        variant: str = "full",
    ) -> None:
        self.token, self.routing_key, self.service, self.sender = token, routing_key, service, sender
        self.variant, self.incidents, self.notes = variant, list[dict[str, Any]](), dict[str, list[dict[str, Any]]]()
        super().__init__(bound_socket, prefix)

    def respond(self, entry: JournalEntry) -> FakeResponse:
        if entry.path == "/v2/enqueue" and entry.method == "POST":
            return self._enqueue(entry)
        if entry.headers.get("authorization") != f"Token token={self.token}":
            return _error_response(401, 2006, "Authentication failed")
        if entry.method == "POST" and entry.headers.get("from") != self.sender:
            return _error_response(400, 1008, "Requester User Not Found")
        if entry.path == "/incidents":
            return self._create_incident(entry) if entry.method == "POST" else self._list_incidents(entry)
        if match := NOTES_PATH_RE.match(entry.path):
            return self._handle_notes(entry, match[1])
        if entry.method == "GET" and (match := re.match(r"^/incidents/([^/]+)$", entry.path)):
            incident = self._find_incident(match[1])
            return FakeResponse(200, {"incident": incident}) if incident else _error_response(404, 2100, "Not Found")
        return self._handle_optional_endpoint(entry)

    def _handle_optional_endpoint(self, entry: JournalEntry) -> FakeResponse:
        if self.variant == "full" and entry.method == "GET":
            if entry.path == f"/services/{self.service}":
                return FakeResponse(200, {"service": {"id": self.service, "name": "Portal", "status": "active"}})
            if entry.path == "/users":
                return FakeResponse(
                    200, {"users": [{"id": "P1", "email": self.sender, "name": "On call"}], "more": False}
                )
            if entry.path == "/abilities":
                return FakeResponse(200, {"abilities": []})
        return _error_response(404, 2100, "Not Found")

    def _enqueue(self, entry: JournalEntry) -> FakeResponse:
        body = entry.body if isinstance(entry.body, dict) else {}
        payload = body.get("payload") or {}
        if body.get("routing_key") != self.routing_key:
            return FakeResponse(
                400, {"status": "invalid event", "message": "Event object is invalid", "errors": ["key"]}
            )
        dedup_key = body.get("dedup_key") or uuid.uuid4().hex
        if body.get("event_action") == "trigger":
            if not all(payload.get(name) for name in ("summary", "source", "severity")):
                return FakeResponse(400, {"status": "invalid event", "message": "invalid", "errors": ["payload"]})
            self._open_incident(entry, payload["summary"], dedup_key)
        return FakeResponse(202, {"status": "success", "message": "Event processed", "dedup_key": dedup_key})

    def _open_incident(self, entry: JournalEntry, title: str, dedup_key: str) -> dict[str, Any] | None:
        """Open an incident and return it, or return None if an unresolved one has the same deduplication key."""
        if any(
            existing["incident_key"] == dedup_key and existing["status"] != "resolved" for existing in self.incidents
        ):
            return None
        number = len(self.incidents) + 1
        incident = {
            "id": f"PINC{number:03}",
            "type": "incident",
            "incident_number": number,
            "title": title,
            "status": "triggered",
            "urgency": "high",
            "incident_key": dedup_key,
            "created_at": "2026-11-20T10:00:00Z",
            "html_url": f"https://foreign.pagerduty.com/incidents/PINC{number:03}",
            "service": {"id": self.service, "type": "service_reference"},
        }
        self.incidents.append(incident)
        entry.effect = f"opened {title}"
        return incident

    def _create_incident(self, entry: JournalEntry) -> FakeResponse:
        fields = (entry.body or {}).get("incident") or {}
        incident = self._open_incident(entry, fields.get("title", ""), fields.get("incident_key") or uuid.uuid4().hex)
        if incident is None:
            return _error_response(
                400, 2001, "Invalid Input Provided", ["Open incident with matching dedup key already exists"]
            )
        return FakeResponse(201, {"incident": incident})

    def _list_incidents(self, entry: JournalEntry) -> FakeResponse:
        key, statuses = entry.query.get("incident_key"), entry.query.get("statuses[]")
        matches = [
            incident
            for incident in self.incidents
            if (not key or incident["incident_key"] == key[0]) and (not statuses or incident["status"] in statuses)
        ]
        return FakeResponse(200, {"incidents": matches, "limit": 25, "offset": 0, "more": False, "total": None})

    def _find_incident(self, id_or_number: str) -> dict[str, Any] | None:
        return next(
            (
                incident
                for incident in self.incidents
                if id_or_number in {incident["id"], str(incident["incident_number"])}
            ),
            None,
        )

    def _handle_notes(self, entry: JournalEntry, id_or_number: str) -> FakeResponse:
        incident = self._find_incident(id_or_number)
        if incident is None:
            return _error_response(404, 2100, "Not Found")
        notes = self.notes.setdefault(incident["id"], [])
        if entry.method == "GET":
            return FakeResponse(200, {"notes": notes})
        content = ((entry.body or {}).get("note") or {}).get("content")
        if not content:
            return _error_response(400, 2001, "Invalid Input Provided", ["Content can't be empty"])
        note = {"id": f"PNOTE{len(notes)}", "content": content, "created_at": "2026-11-20T10:00:00Z"}
        notes.append(note)
        entry.effect = f"noted {content}"
        return FakeResponse(200, {"note": note})


def _error_response(status: int, code: int, message: str, errors: list[str] | None = None) -> FakeResponse:
    """Return an error in PagerDuty's format; `code` is PagerDuty's own error number, not the HTTP status."""
    return FakeResponse(status, {"error": {"message": message, "code": code, "errors": errors or []}})
