"""One piece of access that the restored database has and the replaced one had ended."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from typing import NoReturn
from uuid import UUID

from apps.core.exceptions import ApplicationError
from apps.providers.encryption import LOST_KEY, get_key_status
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.event_kinds import EVENT_KINDS
from apps.timeline.isolation.foreign_keys import OrganisationRow
from apps.timeline.models import Event


@dataclass(frozen=True)
class Revocation:
    """`action` is an imperative phrase for the operator, such as "revoke the token “ci”".

    `apply` runs in a transaction and acts as SYSTEM. Its audit events get the actor and time of `event`, the original
    one, if that is known. It raises ApplicationError, with a remedy, if the access cannot be ended.
    """

    subject: OrganisationRow
    action: str
    apply: Callable[[], object]
    event: Event | None
    ended_at: datetime | None = None  # if the row itself stored the time
    outcome: str = ""  # reported instead of `action` after success
    review_if_applied: str = ""  # what to check, if it carries over a way to sign in that an intruder may have chosen
    review_if_skipped: str = ""  # replaces the general advice
    is_skippable: bool = True  # whether --skip-changes-since can leave it out

    @property
    def event_id(self) -> UUID | None:
        return self.event.pk if self.event else None

    @property
    def occurred_at(self) -> datetime | None:
        return self.ended_at or (self.event.occurred_at if self.event else None)


def repeat_event(event: Event | None, subject: OrganisationRow) -> None:
    """Record a lost event again, for a change whose lifecycle function cannot act as SYSTEM."""
    if event:
        incident_id = getattr(subject, "incident_id", None)
        record_event(EVENT_KINDS[event.kind], subject, event.details, by=SYSTEM, incident=incident_id)


def update_row(row: OrganisationRow, event: Event | None, **values: object) -> None:
    """Set the row's fields, and record the event that originally did so."""
    type(row)._base_manager.filter(pk=row.pk).update(**values)
    repeat_event(event, row)


def require_readable(ciphertext: str, remedy: str) -> None:
    """Raise ApplicationError if ENCRYPTION_KEYS lacks the key, as it can after being changed for the restore."""
    if get_key_status(ciphertext) == LOST_KEY:
        refuse(f"ENCRYPTION_KEYS cannot decrypt the newer secret. {remedy}")


def refuse(reason: str) -> NoReturn:
    raise ApplicationError(reason)
