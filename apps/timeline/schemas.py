"""Response schemas for events, shared by the REST API, the event streams and the exports."""

from __future__ import annotations

from typing import Self
from uuid import UUID

from pydantic import Field, JsonValue

from apps.core.api.responses import PreciseTimestamp, ResponseSchema
from apps.timeline.event_kinds import EVENT_KINDS
from apps.timeline.models import Event

PUBLIC_DETAIL_KEYS = ("text", "title", "severity", "next_update_at")  # no names or internal data


class EventSubject(ResponseSchema):
    """The object that an event is about."""

    kind: str
    id: str


class EventResponse(ResponseSchema):
    """An event in a timeline or in the audit log."""

    seq: int | None = Field(description="The sequence number. Null in the response that creates the event.")
    kind: str
    occurred_at: PreciseTimestamp
    recorded_at: PreciseTimestamp | None
    actor: str = Field(description="The name of the user or system that acted.")
    actor_id: UUID | None
    subject: EventSubject
    text: str
    details: dict[str, JsonValue] = Field(description="The keys depend on `kind`.")
    visibility: str = Field(description="`internal`, `stakeholder` or `public`.")

    @classmethod
    def from_model(cls, event: Event) -> Self:
        return cls.from_row(
            event, actor=event.actor_name, subject=EventSubject(kind=event.subject_kind, id=event.subject_id)
        )

    @classmethod
    def for_anonymous_reader(cls, event: Event) -> Self:
        """Attribute the event to the organisation, and omit names and internal details."""
        response = cls.from_model(event)
        kind = EVENT_KINDS.get(event.kind)
        response.actor = ""
        response.actor_id = None
        response.text = kind.render({**event.details, "actor": "We"}) if kind else ""
        response.details = {name: event.details[name] for name in PUBLIC_DETAIL_KEYS if name in event.details}
        return response


class TimelineEventResponse(EventResponse):
    """An event in an incident's timeline."""

    merged_from: str | None = Field(
        default=None,
        exclude_if=lambda reference: reference is None,
        description="The reference of the merged duplicate that the event belongs to. Absent for other events.",
    )


class AuditEventResponse(EventResponse):
    """An event with the fields needed to recompute its hash. Hashes are hexadecimal."""

    id: UUID
    incident: UUID | None
    revises: UUID | None = Field(description="The event that this one corrects.")
    body: str | None = Field(description="The canonical JSON that was hashed.")
    previous_hash: str
    hash: str

    @classmethod
    def from_model(cls, event: Event) -> Self:
        return cls(
            **dict(EventResponse.from_model(event)),
            id=event.pk,
            incident=event.incident_id,
            revises=event.revises_id,
            body=event.body,
            previous_hash=bytes(event.previous_hash or b"").hex(),
            hash=bytes(event.hash or b"").hex(),
        )
