"""The only writer of the audit log. `record_event()` adds an event to the transaction of the change it describes."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence, Set
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from datetime import date, datetime
from functools import partial
from typing import Protocol, TypeAlias
from uuid import UUID

from django.db import models
from django.utils import timezone

from apps.timeline import consumers
from apps.timeline.audit import batch
from apps.timeline.event_kinds import EventKind
from apps.timeline.isolation.foreign_keys import OrganisationRow
from apps.timeline.models import Event, EventQuerySet, JsonValue

# A value that `record_event` accepts as a detail. UUIDs, dates and times are stored as strings.
DetailValue: TypeAlias = (
    "str | int | float | UUID | date | Sequence[DetailValue] | Set[DetailValue] | Mapping[str, DetailValue] | None"
)


class EventActor(Protocol):
    """What an event stores about its actor. The common implementations are in `apps.accounts.permissions.actors`."""

    @property
    def pk(self) -> UUID | None:
        """The person's ID, or None for a service account or SYSTEM."""

    @property
    def name(self) -> str:
        """The display name."""


class System:
    """The portal itself, as the actor of automatic actions."""

    pk = None
    name = "Rollback Portal"


SYSTEM = System()

ASSISTANT_KEY = "via_assistant"  # in an event's details
ASSISTANT_LABEL = "(via assistant)"  # follows the person's name
_is_assistant_call: ContextVar[bool] = ContextVar("is_assistant_call", default=False)


@contextmanager
def attribute_to_assistant() -> Iterator[None]:
    """Mark every event in the block whose actor is a person as the action of their assistant."""
    token = _is_assistant_call.set(True)
    try:
        yield
    finally:
        _is_assistant_call.reset(token)


def is_assistant_call() -> bool:
    return _is_assistant_call.get()


@dataclass(frozen=True)
class Attribution:
    """Who originally made a change that is being repeated, and when."""

    pk: UUID | None
    name: str
    occurred_at: datetime | None


_attribution: ContextVar[Attribution | None] = ContextVar("attribution", default=None)


@contextmanager
def attribute_to(attribution: Attribution) -> Iterator[None]:
    """Give every event in the block this actor and time. `recorded_at` still shows when it was written."""
    token = _attribution.set(attribution)
    try:
        yield
    finally:
        _attribution.reset(token)


def record_event(
    event_kind: EventKind,
    subject: models.Model,
    details: Mapping[str, DetailValue] | None = None,
    /,
    *,
    by: EventActor,
    incident: models.Model | UUID | None = None,
    occurred_at: datetime | None = None,
    visibility: str = "",
    revises: Event | None = None,
    **keyword_details: DetailValue,
) -> Event:
    """Write an event about `subject`, attributed to `by`, in the caller's transaction.

    `incident` is the incident (or its ID) whose timeline shows the event. The details, given as a mapping or as keyword
    arguments, fill the message template and are stored as JSON. Raises RuntimeError outside a transaction, because the
    event could then outlive a rolled back change.
    """
    if not batch.in_transaction():
        raise RuntimeError("record_event() must be called inside the transaction that makes the change.")
    if attribution := _attribution.get():
        by, occurred_at = attribution, attribution.occurred_at
    all_details = {**(details or {}), **keyword_details}
    clean_details = {key: _to_json_safe(value) for key, value in all_details.items()}
    actor_label = by.name
    if by.pk and _is_assistant_call.get():
        actor_label = f"{by.name} {ASSISTANT_LABEL}"
        clean_details[ASSISTANT_KEY] = True
    event = Event(
        organisation_id=_get_organisation_id(subject),
        kind=event_kind.name,
        text=_sanitise_text(event_kind.render({"actor": actor_label, **clean_details})),
        details=clean_details,
        visibility=visibility or event_kind.visibility,
        actor_id=by.pk,
        actor_name=_sanitise_text(by.name or "")[:200],
        subject_kind=get_subject_kind(subject),
        subject_id=str(subject.pk),
        incident_id=_get_pk(incident),
        revises=revises,
        occurred_at=occurred_at or timezone.now(),
    )
    batch.insert(event, last=True)  # if the caller batches its writes, the event is written after the other rows
    if event_kind.sends_signal:
        _send_signal_on_commit(event)
    return event


def get_subject_kind(subject: models.Model | type[models.Model]) -> str:
    """Return the name under which events and approval requests refer to this model.

    It is the table name without the app label, which stays the same when the model is renamed or moved to another app.
    """
    table, prefix = subject._meta.db_table, f"{subject._meta.app_label}_"
    return table.removeprefix(prefix) if table.startswith(prefix) else table.partition("_")[2]


def get_events_about(subject: OrganisationRow) -> EventQuerySet:
    """Return the events that have this subject, in no particular order."""
    kind = get_subject_kind(subject)
    return Event.objects.filter(organisation_id=subject.organisation_id, subject_kind=kind, subject_id=str(subject.pk))


def _get_organisation_id(subject: models.Model) -> UUID:
    return getattr(subject, "organisation_id", None) or subject.pk


def _send_signal_on_commit(event: Event) -> None:
    """Wake the consumers of the event. If the signal is lost, a worker finds the event by polling."""
    batch.after_commit(partial(consumers.wake, event))


def _get_pk(instance_or_pk: models.Model | UUID | None) -> UUID | None:
    return instance_or_pk.pk if isinstance(instance_or_pk, models.Model) else instance_or_pk


def _to_json_safe(value: object) -> JsonValue:
    """Convert to a value that JSON and Postgres both accept: no NUL, no NaN, and strings for IDs and times."""
    if isinstance(value, str):
        return _sanitise_text(value)
    if isinstance(value, bool | int) or value is None:
        return value
    if isinstance(value, float):
        return value if math.isfinite(value) else str(value)
    if isinstance(value, dict):
        return {_sanitise_text(str(key)): _to_json_safe(element) for key, element in value.items()}
    if isinstance(value, list | tuple | set | frozenset):
        return [_to_json_safe(element) for element in value]
    if isinstance(value, datetime):
        return value.isoformat()
    return _sanitise_text(str(value))


def _sanitise_text(text: str) -> str:
    """Replace what Postgres cannot store: NUL and lone surrogates."""
    return text.replace("\x00", "␀").encode("utf-8", "replace").decode("utf-8")
