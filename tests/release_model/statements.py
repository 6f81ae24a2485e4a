"""The state of the portal, in the form that the oracle compares with the journal."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Row:
    """A deployment in production, as the portal lists it."""

    id: str
    reference: str
    version: str
    commit: str
    image_digest: str
    migrations: tuple[str, ...]
    is_live: bool
    is_unconfirmed: bool
    is_rolled_back: bool
    good: bool | None
    target_status: str
    verification: str
    verification_reason: str


@dataclass(frozen=True)
class TimelineEntry:
    """An audit event, without its text."""

    kind: str
    subject_id: str
    details: Mapping[str, Any]


@dataclass(frozen=True)
class GateQuestion:
    """One way to name a build at the deploy gate. An empty field is not sent."""

    version: str
    commit: str = ""
    image_digest: str = ""
